#pragma once
/// Measures the room of the local node for the controller. Call the functions on the event loop.

#include "runtime/node/cluster/node_room.hpp"
#include "runtime/node/context.hpp"

namespace understudy::metadata {

/// Returns the node's room, without the deduction of set_memory_aside().
node_room measure_room(const node_context& node);

/// Keeps the clients' writes from taking the memory that the moves to this node still need. The
/// planner has checked that a replica fits, but a long copy would find the room used up.
void set_memory_aside(const node_context& node);

}  // namespace understudy::metadata
