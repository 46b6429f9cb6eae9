#pragma once
/// Computes the preference list of a partition (Dynamo, section 4.3) and selects the executor, the
/// replica that executes the partition's requests. Pure: no actor, no I/O.
///
/// The preference list follows from the configuration, and the executor follows from the readiness
/// that the replicas report, so there is no election. If nodes disagree, two replicas execute
/// concurrently, and the conflict rules of runtime/crdt merge their writes.

#include "messages/ids.hpp"
#include "runtime/service/partition.hpp"

#include <cstddef>
#include <vector>

#include "messages/leaderless.capnp.h"

namespace understudy::leaderless {

/// `replicas` of the nodes, the first choice first. Each node owns as many partitions as another,
/// and is the first choice for as many, give or take one. `nodes`: in the same order on every node;
/// `replicas`: 0 or more than there are nodes: all of them.
std::vector<node_id> replicas_of(const partition_id& partition, const std::vector<node_id>& nodes,
                                 std::size_t replication_factor);

struct replica_status {
  node_id node;
  /// As it has said; NONE: it is not heard.
  message::ReplicaAvailability::Readiness readiness =
      message::ReplicaAvailability::Readiness::UNAVAILABLE;
  bool alive = false;          ///< as an owner on another node
  bool suspected = false;      ///< it is suspected: what comes of it now is late
  bool watch_pending = false;  ///< and it has not answered since
  /// Whether the replica has reported its readiness since the local actor started.
  bool has_reported = false;
  bool reconnected = false;  ///< it was silent, and has not answered since
};

/// The first that executes requests, else the first that can say why it does not; none: nobody
/// answers.
node_id select_executor(const std::vector<replica_status>& replicas);

}  // namespace understudy::leaderless
