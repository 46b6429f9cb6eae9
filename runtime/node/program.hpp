#pragma once
/// The entry point of a node: a function that starts the node's actors and returns the root actor.
/// The same program runs in production, in an in-process cluster and in the simulator. Only the
/// implementations of the clock, disk, network and other I/O interfaces differ.

#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <functional>

namespace understudy {

/// Starts the actors of a node and returns the root actor. All other actors of the node terminate
/// with the root. On exit_reason::user_shutdown, the root shuts down gracefully by transferring
/// leadership and draining requests. On exit_reason::kill, the root terminates immediately.
using node_program = std::function<caf::actor(caf::actor_system&, const starting_node_ptr&)>;

}  // namespace understudy
