#pragma once
/// The coordinator of leaderless replication (Dynamo, section 4.5). Every node in a partition's
/// assignment runs one coordinator, and the other nodes run a proxy (multi_writer/routing/). The
/// coordinator also starts the replica (replica.hpp), and the two actors fail together.
/// coordinator.cpp shows the protocol from top to bottom.
///
/// Receives OpenSession, SubmitBatch, WatchLeader and StatusRequest from clients, WatchReplica and
/// ReplicaAvailability from other nodes, and node_status_changed from the heartbeat monitor.
///
/// Guarantees: a write is executed at most once. With R = W = 1, one live replica suffices. With
/// R + W > N, a request sees every acknowledged write, and reads with R > 1 never go back.

#include "actors/replication/multi_writer/group.hpp"
#include "runtime/core/calls/read_policy.hpp"
#include "runtime/node/node_actor.hpp"

namespace understudy::leaderless {

/// Spawns the coordinator of one partition, whose default R is `reads`. The coordinator follows new
/// assignments while it runs. The caller must stop it when an assignment no longer involves the
/// node.
caf::actor spawn_coordinator(caf::actor_system& system, const node_ptr& node,
                             multi_writer::group replica_group, read_policy reads);

}  // namespace understudy::leaderless
