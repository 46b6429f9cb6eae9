#pragma once
/// Opens the owners of virtual addresses on this machine's interfaces.

#include <understudy/config.hpp>

#include "runtime/live/addresses/live_vip_manager.hpp"
#include "runtime/node/context.hpp"

#include <memory>

namespace understudy {

/// Logs what a former process had left on the interface, which is removed. Errors are one line for
/// a person: missing capabilities, no such interface.
result<std::shared_ptr<live_vip_manager>> open_vip_manager(const node_context& node,
                                                           vip_options setup);

/// Whether all nodes of the configuration can run on one machine: an interface holds an address
/// for one of them. The error says what to do instead.
status validate_single_host(const cluster_config& config);

}  // namespace understudy
