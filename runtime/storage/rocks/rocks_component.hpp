#pragma once
/// The entry point of the CMake component understudy::rocks. See actors/node/components.hpp.

#include "runtime/storage/rocks/rocks_engine.hpp"

namespace understudy {

/// What a node calls in the component.
struct rocks_component {
  engine_ptr (*make_engine)(const rocks_limits& limits);  ///< See rocks_engine().
};

/// Has C linkage, because runtime/CMakeLists.txt names the symbol to the linker.
extern "C" const rocks_component understudy_rocks_component;

}  // namespace understudy
