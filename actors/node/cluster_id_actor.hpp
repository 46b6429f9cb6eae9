#pragma once
/// The actor that obtains the cluster id, a random value that distinguishes clusters with the same
/// name, for a node that has no id yet. The actor also replies to the id queries of other nodes.
/// Each node runs one such actor. It serves `guard`, which has no `init`, and nodes that have lost
/// only their id. A node that waits for its first view gets the id with that view instead.
///
/// Until the id is known, the actor periodically sends ClusterIdQuery to all other nodes, and
/// adopts the id from any ClusterIdReply that contains an id. If all other configured nodes reply
/// in the same round that they have no id, the node with the smallest name generates a random id.
/// Once the id is durable, the actor sends cluster_id_known to the link broker (the actor that owns
/// the TCP connections to other nodes).
///
/// Invariant: a cluster has at most one id. A node discloses the id only after storing the id on
/// disk, and a node that has lost its disk queries all other nodes before generating an id. No id
/// is generated while a configured node is unreachable. Until an id exists, only node addresses
/// distinguish two clusters with the same name.

#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <string>

namespace understudy {

caf::actor spawn_cluster_id_actor(caf::actor_system& system, const node_ptr& node);

}  // namespace understudy
