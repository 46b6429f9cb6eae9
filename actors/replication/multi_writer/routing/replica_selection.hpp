#pragma once
/// Selects the replica that executes a node's requests. Pure: no actor, no I/O.
///
/// Each node selects for itself, and nodes need not agree. Concurrent writes at different replicas
/// are merged by the conflict rules of actors/replication/multi_writer/crdt.

#include "messages/ids.hpp"

#include <algorithm>
#include <tuple>
#include <vector>

#include "messages/replica_routing.capnp.h"

namespace understudy::multi_writer {

using readiness = message::ReplicaAvailability::Readiness;

struct replica_candidate {
  node_id node;
  multi_writer::readiness readiness = readiness::UNAVAILABLE;
  bool slow = false;  ///< True if speed_table::fastest_of() prefers another replica.
};

/// Returns the replica that should execute the requests of node `self`, or none if all replicas are
/// unavailable. Prefers ready replicas to degraded replicas, and then in this order: the replica on
/// `self`, replicas that are not slow, and the order of `candidates`.
inline node_id select_replica(const std::vector<replica_candidate>& candidates, node_id self) {
  const auto best = std::ranges::max_element(candidates, {}, [self](const auto& each) {
    return std::tuple{each.readiness, each.node == self, !each.slow};
  });
  return best == candidates.end() || best->readiness == readiness::UNAVAILABLE ? node_id{}
                                                                               : best->node;
}

}  // namespace understudy::multi_writer
