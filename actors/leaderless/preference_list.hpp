#pragma once
/// Computes the preference list of a partition (Dynamo, section 4.3), and selects the replica that
/// executes a node's requests. Pure: no actor, no I/O.
///
/// Each node selects for itself, and nodes need not agree. Concurrent writes at different replicas
/// are merged by the conflict rules of runtime/crdt.

#include "messages/ids.hpp"
#include "runtime/service/partition.hpp"

#include <cstddef>
#include <vector>

#include "messages/leaderless.capnp.h"

namespace understudy::leaderless {

/// Returns the `replication_factor` nodes that store `partition`, in the order of preference. The
/// partitions are spread evenly over the nodes. `nodes` must have the same order on every node. A
/// factor of 0, or more than the number of nodes, selects all nodes.
std::vector<node_id> replicas_of(const partition_id& partition, const std::vector<node_id>& nodes,
                                 std::size_t replication_factor);

using readiness = message::ReplicaAvailability::Readiness;

struct replica_candidate {
  node_id node;
  leaderless::readiness readiness = readiness::UNAVAILABLE;
  bool slow = false;  ///< True if the replica answers much more slowly than another replica.
};

/// Returns the replica that should execute the requests of node `self`, or none if all replicas are
/// unavailable. Prefers ready replicas to degraded replicas, and then in this order: the replica on
/// `self`, replicas that are not slow, and the order of `candidates`.
node_id select_replica(const std::vector<replica_candidate>& candidates, node_id self);

}  // namespace understudy::leaderless
