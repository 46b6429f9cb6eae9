#pragma once
/// Identifies the replicas of a multi-writer partition to clients. See
/// message::LeaderChanged::Routing.

#include "messages/ids.hpp"

#include <cstdint>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

/// One incarnation of a multi-writer replica. A restart of the replica creates a new incarnation.
struct replica_id {
  node_id node = {};
  std::uint64_t incarnation = 0;

  bool is_none() const { return node.is_none(); }
  friend bool operator==(const replica_id&, const replica_id&) = default;
};

inline replica_id read_replica_id(message::ReplicaId::Reader from) {
  return {{from.getNode()}, from.getIncarnation()};
}

inline void write_replica_id(message::ReplicaId::Builder to, const replica_id& id) {
  to.setNode(id.node.value);
  to.setIncarnation(id.incarnation);
}

/// Tells the clients on one node where to send the requests of a multi-writer partition.
struct replica_routing {
  replica_id executor = {};  ///< The replica for new requests, or none.
  /// The replicas that are presumed to be running. The incarnation 0 stands for any incarnation.
  std::vector<replica_id> replicas = {};
  bool client_coordinates = false;  ///< True if the service has `coordinator = "client"`.
  bool unavailable = false;         ///< True if requests should be rejected without waiting.

  friend bool operator==(const replica_routing&, const replica_routing&) = default;
};

}  // namespace understudy
