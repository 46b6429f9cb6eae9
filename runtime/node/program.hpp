#pragma once
/// The entry point of a node: a function that starts the node's actors and returns the root actor.
/// The same program runs in production, in an in-process cluster and in the simulator. Only the
/// implementations of the clock, disk, network and other I/O interfaces differ.
///
/// Public headers include this file, so it must not include context.hpp.

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <functional>
#include <memory>

namespace understudy {

struct node_context;

/// A shared, read-only reference to a node's context.
using node_ptr = std::shared_ptr<const node_context>;
/// The reference through which a node_program adds its `entity_host` and `disk_space`.
using starting_node_ptr = std::shared_ptr<node_context>;

/// Spawns one actor on a node.
using actor_spawner = std::function<caf::actor(caf::actor_system&, const node_ptr&)>;

/// Starts the actors of a node and returns the root actor. All other actors of the node terminate
/// with the root. On exit_reason::user_shutdown, the root shuts down gracefully by transferring
/// leadership and draining requests. On exit_reason::kill, the root terminates immediately.
using node_program = std::function<caf::actor(caf::actor_system&, const starting_node_ptr&)>;

}  // namespace understudy
