#pragma once
/// Which nodes own a partition, and which of them executes its requests. Pure.
///
/// Owners follow from the configuration, and who executes from what the owners say, so nobody is
/// elected. Two nodes may have heard different things: then two owners execute at once, and the
/// rules of several writers (runtime/crdt) say what becomes of their writes.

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
  bool has_reported = false;   ///< it has said what it can do, since this seat began
  bool reconnected = false;    ///< it was silent, and has not answered since
};

/// The first that executes requests, else the first that can say why it does not; none: nobody
/// answers.
node_id select_executor(const std::vector<replica_status>& replicas);

}  // namespace understudy::leaderless
