#pragma once
/// Finds out the cluster's id for a node that has none, and tells it to others.
///
/// An actor per node. Sends ClusterQuery to all other nodes again and again until the id is known;
/// answers theirs. Takes the id of whoever has one. When every node of the configuration has
/// answered one and the same round, and none has an id, the first by name makes it. So there is
/// never more than one: it is told to others only once it lies on that node's disk, and a node that
/// lost its disk asks the others first. While any node is missing,
/// there is no id, and clusters of the same name are told apart by addresses only.
/// Tells the links when the id is known (cluster_id_known).

#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <string>

namespace understudy {

caf::actor spawn_cluster_id_actor(caf::actor_system& system, const node_ptr& node);

/// To the links: who is linked and said another id is a stranger.
struct cluster_id_known {};

}  // namespace understudy
