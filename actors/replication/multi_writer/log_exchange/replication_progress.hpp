#pragma once
/// A snapshot of how far a replica and its peers have replicated. Read quorums and write quorums
/// are pure functions of this value, so they can run outside the replica's actor.

#include "actors/replication/multi_writer/crdt/version_vector.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <optional>
#include <vector>

namespace understudy::multi_writer {

struct peer_progress {
  node_id node;
  std::uint64_t incarnation = 0;
  bool reachable = false;
  bool serving = false;  ///< True if the peer accepts requests and no rollback was detected.
  /// True if the peer is reachable and initialized, and follows the same assignment.
  bool counts_for_writes = false;
  bool disk_full = false;
  bool reserve_exhausted = false;  ///< True if the disk has no room even for deletes.
  /// The latest round of status queries that the peer has answered while serving, and under the
  /// same assignment.
  std::uint64_t answered_round = 0;
  crdt::version_vector answer = {};  ///< The durable vector in the answer to that round.
  crdt::version_vector durable = {};
};

struct replication_progress {
  std::uint64_t assignment_version = 1;  ///< The assignment under which the peers count.
  bool is_replica = true;  ///< False if the local node is joining or retiring, and does not count.
  crdt::version_vector applied = {};
  crdt::version_vector durable = {};
  crdt::version_vector stable = {};  ///< The entries that are durable on all replicas.
  log_index durable_index = {};      ///< The local log is durable up to this index.
  log_index majority_index = {};     ///< The local log is durable on a majority up to this index.
  bool disk_full = false;
  /// The replica has applied all entries that were durable anywhere at this time. nullopt if no
  /// such time is known.
  std::optional<time_point> synchronized_at = {};
  std::vector<peer_progress> peers = {};  ///< The other replicas, in the order of preference.

  /// Returns N, the number of replicas.
  std::size_t replica_count() const { return peers.size() + (is_replica ? 1 : 0); }
  /// Returns the number of replicas, including the local replica, that have stored `entry`.
  std::size_t copies_of(const crdt::dot& entry) const {
    const auto remote = std::ranges::count_if(peers, [&](const peer_progress& each) {
      return each.counts_for_writes && each.durable.covers(entry);
    });
    return static_cast<std::size_t>(remote) + (is_replica && durable.covers(entry) ? 1 : 0);
  }
};

}  // namespace understudy::multi_writer
