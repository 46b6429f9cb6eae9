#pragma once
/// Reports the background work of a node's entities in the node's status.

#include "runtime/node/context.hpp"

#include "messages/status.capnp.h"

namespace understudy {

/// Adds the outboxes and the parked tasks of `node` to `status`. Thread-safe.
void add_entity_status(const node_context& node, message::NodeStatus::Builder status,
                       bool per_partition);

}  // namespace understudy
