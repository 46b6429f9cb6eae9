#pragma once
/// The partition manager: the actor that starts and stops the replicas of a node while the node
/// runs. The manager runs a replica for each partition that the cluster view assigns to the node,
/// and a coordinator for each leaderless partition. The manager is also the replicas' supervisor,
/// and restarts a failed replica from disk, with backoff.
///
/// When a newer view arrives, the manager publishes the view, drains the replicas that the view no
/// longer assigns to the node, starts the new replicas, and sends `view_changed` to the others. The
/// files of a stopped replica stay on disk. The manager does not move data between nodes.
///
/// Source: the shard region of Apache Pekko, and the versioned layout of Garage.

#include "actors/node/partitions/replica_factory.hpp"
#include "actors/replica/replica_interface.hpp"

namespace understudy {

/// Spawns the partition manager of `node`.
caf::actor spawn_partition_manager(caf::actor_system& system, const node_ptr& node,
                                   replica_environment environment);

/// Makes `next` the cluster view of `node`. The manager ignores a view that is not newer than the
/// current view, and rejects a view whose placements do not match the services' partition counts.
/// Thread-safe.
void change_view(const node_context& node, cluster_view next);

}  // namespace understudy
