#pragma once
/// The replica of a service with replication "leader-leader" (multi-leader replication). Every node
/// is a leader that executes the requests of its own clients, even when no peer is reachable.
///
/// A request passes the request_router and the session_barrier, executes in the replica_core, and
/// waits in the write_quorum. Receives OpenSession, SubmitBatch, WatchLeader and StatusRequest from
/// clients, and the core's messages from peers.
///
/// After a start, the leader first catches up with the reachable peers, for at most one second. A
/// leader that finds only nodes of another cluster does not serve requests, because its data
/// directory may belong to a different cluster. A joining or retiring leader forwards the requests
/// of its node to another leader.

#include "actors/replication/multi_writer/group.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy::leader_leader {

/// Spawns the leader of one partition. The leader follows new assignments while it runs. The caller
/// must stop the leader when an assignment no longer involves the node.
caf::actor spawn_replica(caf::actor_system& system, const node_ptr& node,
                         multi_writer::group replica_group);

}  // namespace understudy::leader_leader
