#pragma once
/// The coordinator of leaderless replication (Dynamo, section 4.5). Every node runs one coordinator
/// per partition, and any coordinator accepts any request. On a node in the partition's preference
/// list, the coordinator also starts the replica (replica.hpp), and the two actors fail together.
/// coordinator.cpp shows the protocol from top to bottom.
///
/// Receives OpenSession, SubmitBatch, WatchLeader and StatusRequest from clients, WatchReplica and
/// ReplicaAvailability from other coordinators, and node_status_changed from the heartbeat monitor.
///
/// Guarantees: a write is executed at most once. With R = W = 1, one live replica suffices. With
/// R + W > N, a request sees every acknowledged write, and reads with R > 1 never go back.

#include <understudy/actor.hpp>

#include "actors/multi_writer/group.hpp"
#include "runtime/service/read_policy.hpp"

namespace understudy::leaderless {

/// The settings that only leaderless services have.
struct settings {
  /// The default R. The level `configured` selects `local` if W is 1, and otherwise a quorum.
  read_policy reads = {};
  bool client_coordinates = false;  ///< True if clients count the acknowledgements of writes.
};

/// Spawns the coordinator of one partition. The coordinator drains and exits if a new cluster view
/// changes the partition's replicas.
caf::actor spawn_coordinator(caf::actor_system& system, const node_ptr& node,
                             multi_writer::group replica_group, settings options);

}  // namespace understudy::leaderless
