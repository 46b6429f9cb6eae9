#pragma once
/// Finds the optional components of a node, which a program gets by linking a CMake target:
///
///   understudy::rocks       for `state = "rocksdb"`, with RocksDB
///   understudy::addresses   for virtual IP addresses, with libnl
///
/// Each component defines one constant with its entry points, and its CMake target tells the linker
/// to keep that constant. The node refers to the constant by a weak symbol, whose address is null
/// in a program without the component. Unlike a registration by a static constructor, this does not
/// depend on the order in which a program initializes its global variables.

#include <understudy/config.hpp>

#include "runtime/live/addresses/addresses_component.hpp"
#include "runtime/storage/rocks/rocks_component.hpp"

namespace understudy {

/// Returns null unless the program links understudy::rocks.
const rocks_component* linked_rocks();

/// Returns null unless the program links understudy::addresses.
const addresses_component* linked_addresses();

/// Fails if `config` needs a component that the program does not link. The error names the target.
status validate_components(const cluster_config& config);

}  // namespace understudy
