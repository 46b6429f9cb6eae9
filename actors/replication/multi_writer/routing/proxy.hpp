#pragma once
/// The actor of a multi-writer partition on a node that has no replica. The proxy forwards the
/// requests of the node's clients (request_router.hpp), and follows new assignments while it runs.
///
/// Receives OpenSession, SubmitBatch, WatchLeader and StatusRequest from clients.

#include "actors/replication/multi_writer/group.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy::multi_writer {

/// How the clients of a partition use the replicas.
struct proxy_settings {
  bool client_coordinates = false;  ///< True if clients count the acknowledgements of writes.
  /// The sizes of the read and the write quorum with the service's default levels.
  acknowledgement reads = acknowledgement::async;
  acknowledgement writes = acknowledgement::async;
};

/// Spawns the proxy of one partition.
caf::actor spawn_proxy(caf::actor_system& system, const node_ptr& node, group replica_group,
                       proxy_settings settings);

}  // namespace understudy::multi_writer
