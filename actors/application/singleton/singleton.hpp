#pragma once
/// Cluster singletons, as in Akka: plain actors with one instance in the whole cluster. Users
/// define a singleton with on_one_node().
///
/// The nodes elect the node that runs the instance. They use the same election as an active-passive
/// group, but move no virtual IP address. The election follows the nodes' priorities. Each node
/// runs a manager, an actor that runs the instance while the node is active. The actor proxy
/// (actors/application/calls) carries the calls.

#include <understudy/plain_actor.hpp>

#include "runtime/core/config/singleton_config.hpp"
#include "runtime/node/context.hpp"

namespace understudy {

/// Spawns one node's part of the singleton `definition`: the actors that run the instance while
/// this node is active.
/// @returns the supervisor of these actors. On `user_shutdown`, the supervisor hands the singleton
///   over to another node before terminating.
caf::actor spawn_singleton(caf::actor_system& system, const node_ptr& node,
                           const app_actor& definition, const singleton_config& config);

}  // namespace understudy
