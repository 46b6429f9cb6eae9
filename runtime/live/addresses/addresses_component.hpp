#pragma once
/// The entry point of the CMake component understudy::addresses. See actors/node/components.hpp.

#include "runtime/live/addresses/live_vip_manager.hpp"

namespace understudy {

/// What a node calls in the component.
struct addresses_component {
  /// See live_vip_manager::open().
  result<std::shared_ptr<vip_manager>> (*open_manager)(vip_options options,
                                                       std::vector<ip_prefix>& stale_addresses);
};

/// Has C linkage, because runtime/CMakeLists.txt names the symbol to the linker.
extern "C" const addresses_component understudy_addresses_component;

}  // namespace understudy
