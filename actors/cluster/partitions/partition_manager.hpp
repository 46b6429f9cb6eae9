#pragma once
/// The partition manager: the supervisor that runs one actor for each partition of each service.
/// That actor is a replica while the partition's assignment involves the node, and otherwise a
/// proxy (partition_proxy.hpp) or a leaderless coordinator without a replica. The manager restarts
/// a failed or stalled replica (progress_watch.hpp) from disk, with backoff.
///
/// When a newer view arrives, the manager publishes the view, and sends `view_changed` to the
/// actors whose assignment has changed, or to all actors if the nodes have changed. The manager
/// replaces a replica that is no longer involved by a proxy, and then deletes the replica's files
/// (replica_directory.hpp). The replicas themselves move the data.
///
/// No replica starts before a committed view assigns it, and no worker before the first such view.
///
/// Source: the shard region of Apache Pekko, and the versioned layout of Garage.

#include "actors/cluster/partitions/replica_factory.hpp"
#include "actors/replication/replica/replica_interface.hpp"

namespace understudy {

/// Asks the partition manager to keep a replica that the view no longer involves, for as long as
/// `holder` exists. A backup thereby finishes reading a replica that has moved to another node.
struct hold_replica {
  std::string service;
  std::uint32_t partition = 0;
  std::weak_ptr<const void> holder;
};

/// Spawns the partition manager of `node`.
caf::actor spawn_partition_manager(caf::actor_system& system, const node_ptr& node,
                                   replica_environment environment);

/// Makes `next` the cluster view of `node`. The manager ignores a view that is not newer than the
/// current view, and rejects a view whose placements do not match the services' partition counts.
/// Thread-safe.
void change_view(const node_context& node, cluster_view next);

}  // namespace understudy
