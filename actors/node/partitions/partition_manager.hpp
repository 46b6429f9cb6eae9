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
/// The functions below are thread-safe, and work the same way for every replication pattern.
///
/// Source: the shard region of Apache Pekko, and the versioned layout of Garage.

#include "actors/node/partitions/replica_factory.hpp"
#include "actors/replica/replica_interface.hpp"

#include <string>

namespace understudy {

/// Spawns the partition manager of `node`.
caf::actor spawn_partition_manager(caf::actor_system& system, const node_ptr& node,
                                   replica_environment environment);

/// Makes `next` the cluster view of `node`. The manager ignores a view that is not newer than the
/// current view, and rejects a view whose placements do not match the services' partition counts.
void change_view(const node_context& node, cluster_view next);

/// Names one partition, and a snapshot file relative to the node's data directory.
struct snapshot_location {
  std::string service;
  std::uint32_t partition = 0;
  std::string path;
};

/// Writes the records of the node's replica to a file (snapshot_export.hpp). The replica may lag
/// behind the other replicas. Errors: not_found if the service has no such partition, unreachable
/// if the node has no serving replica, overloaded, and disk errors.
void export_partition(const node_context& node, snapshot_location target,
                      snapshot_callback callback);

/// Replaces the records of the partition, on all replicas, with those of an exported file
/// (snapshot_import.hpp). Errors: not_found, and those of the import.
void import_partition(const node_context& node, snapshot_location source,
                      snapshot_callback callback);

}  // namespace understudy
