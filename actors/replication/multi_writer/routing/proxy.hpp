#pragma once
/// The actor of a multi-writer partition on a node that has no replica. The proxy forwards the
/// requests of the node's clients (request_router.hpp), and follows new assignments while it runs.
///
/// Receives OpenSession, SubmitBatch, WatchLeader and StatusRequest from clients.

#include "actors/replication/multi_writer/group.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy::multi_writer {

/// Spawns the proxy of one partition. The levels `reads` and `writes` give the sizes of the read
/// and the write quorum of a request with the service's defaults.
caf::actor spawn_proxy(caf::actor_system& system, const node_ptr& node, group replica_group,
                       acknowledgement reads, acknowledgement writes);

}  // namespace understudy::multi_writer
