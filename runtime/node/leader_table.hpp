#pragma once
/// The leader of each partition, as far as the partition's actor on this node knows it.
///
/// The table belongs to the node, so a subscription survives the restarts of a replica and its
/// replacement by a proxy. A proxy learns of new leaders only while clients use the partition.

#include "messages/ids.hpp"

#include <caf/actor.hpp>

#include <mutex>
#include <unordered_map>
#include <vector>

namespace understudy {

/// The leader of one partition. Subscribers of the leader_table receive this local message.
struct partition_leader {
  /// Identifies the partition; see replica_key().
  actor_key replica;
  /// None if no leader is known, or if the partition's actor is not running. With several writers,
  /// the node that executes this node's requests.
  node_id leader = {};
  /// The epoch of `leader`, or 0 if the replication pattern has no elections.
  understudy::epoch epoch = {};
};

/// Holds the partition_leader of each partition, and notifies subscribers. Thread-safe.
class leader_table {
 public:
  /// Returns the entry of the partition whose actor has the key `replica`.
  partition_leader find(actor_key replica) const;

  /// Sends the partition's entry to `subscriber` now and after each change, until the subscriber
  /// terminates. A repeated call only sends the entry again.
  void subscribe(actor_key replica, const caf::actor& subscriber);

  /// Stores `next`, and notifies the subscribers if the leader or the epoch has changed.
  void update(const partition_leader& next);

 private:
  struct entry {
    node_id leader;
    understudy::epoch epoch;
    std::vector<caf::weak_actor_ptr> subscribers;
  };

  mutable std::mutex mutex_;
  std::unordered_map<actor_key, entry> entries_;
};

}  // namespace understudy
