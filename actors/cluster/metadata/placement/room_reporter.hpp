#pragma once
/// Measures the room of the local node for the controller. Call the functions on the event loop.

#include "runtime/node/cluster/node_room.hpp"
#include "runtime/node/context.hpp"

namespace understudy::metadata {

/// The size in bytes of the files of each service that the node does not run.
using unused_service_sizes = std::map<std::string, std::uint64_t>;

/// Returns the node's room, without the deduction of set_memory_aside().
node_room measure_room(const node_context& node, const unused_service_sizes& unused = {});

/// Keeps the clients' writes from taking the memory that the moves to this node still need. The
/// planner has checked that a replica fits, but a long copy would find the room used up.
void set_memory_aside(const node_context& node);

}  // namespace understudy::metadata
