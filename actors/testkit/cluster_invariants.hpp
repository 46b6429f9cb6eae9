#pragma once
/// Checks the invariants across the replicas of a group after every simulation event, and records
/// the leader of each epoch.
///
/// Leader-follower replication (Raft thesis, 3.6.3):
/// - Election safety: each epoch has at most one leader.
/// - State machine safety: all replicas commit the same entry at each index.
/// - The epoch and the commit index of a running replica never decrease. After a restart, the
///   commit index may be lower.
/// - The timestamp, taken from the clock that the replicas share, never decreases from one
///   committed entry to the next.
/// - A deposed leader steps down within a bounded time.
///
/// Committed entries may be lost in one case: so many replicas lost power at once that the next
/// leader needed the votes of all replicas (`elected_after_loss`). Only the entries that some
/// replica still has committed must then survive.
///
/// Leader-leader and leaderless replication: replicas that have applied the same set of entries
/// hold the same records, in any order of application (strong eventual consistency).
///
/// The checker uses eight bytes of memory for each committed entry of the run.

#include <understudy/simulated_cluster.hpp>

#include "runtime/node/inspection.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The invariant checker of a simulated_cluster. Tracks each group by its name, such as "kv" or
/// "kv/5".
class cluster_invariants {
 public:
  /// Creates a checker. A leader may remain in its role for at most `stale_leader_max` after a
  /// leader with a higher epoch has appeared.
  explicit cluster_invariants(duration stale_leader_max) : stale_leader_max_(stale_leader_max) {}

  /// @internal Checks `replica` after an event. `node` is the name of the replica's node,
  ///   `start_count` is the number of starts of that node, and `time` is the virtual time since the
  ///   start of the run. `paused` is true if the node is paused. A paused leader cannot step down,
  ///   so the time of a pause does not count toward `stale_leader_max`.
  /// @returns a description of the violation, or nullopt if all invariants hold.
  std::optional<std::string> check_replica(const std::string& node, std::uint64_t start_count,
                                           const inspectable& replica, duration time,
                                           bool paused = false);

  /// Returns the leader of the highest epoch so far in the group `service`, or nullopt before the
  /// first election.
  std::optional<leadership> latest_leadership(std::string_view service) const;
  /// Returns the first node that has led the group `service` in `term`, or an empty string.
  std::string leader_in(std::string_view service, understudy::epoch term) const;
  /// Returns the highest index that any replica of the group `service` has committed.
  log_index commit_index(std::string_view service) const;
  /// Returns the voter set that each replica of the group `service` last reported, including
  /// replicas on nodes that are down.
  std::vector<std::vector<node_id>> last_known_voters(std::string_view service) const;

 private:
  struct replica_state {
    std::string node;
    std::uint64_t start_count = 0;
    time_point opened_at{};
    understudy::epoch epoch;
    log_index commit;
    /// The timestamp of the last checked log entry, on the clock that the group's replicas share.
    std::int64_t last_entry_ms = 0;
    duration checked_at{0};
    /// How long the replica has kept leading although a newer leader exists.
    duration stale_leader_time{0};
    std::vector<node_id> voters = {};
    /// Leader-leader and leaderless only: the digest of the log entries that the replica had
    /// applied at the last invariant check.
    std::uint64_t entries = 0;
  };
  // Groups and replicas are looked up after every event. There are few of each, so a linear search
  // in a vector is faster than a map.
  struct group_state {
    std::string service;
    std::map<understudy::epoch, std::string> leaders;
    /// The digest of each committed entry, from index 1 on; 0 if the digest is not known yet.
    std::vector<std::uint64_t> entry_digests;
    std::vector<replica_state> replicas;
    /// Leader-leader and leaderless only: maps the digest of a set of applied log entries to the
    /// digest of the resulting records. All replicas must match this mapping.
    std::map<std::uint64_t, std::uint64_t> state_digests;
  };

  group_state& group_of(std::string_view service);
  const group_state* find(std::string_view service) const;
  static replica_state& replica_at(group_state& group, const std::string& node);
  static void discard_lost_entries(group_state& group, const inspected_replica& leader);
  static std::optional<std::string> check_leader(group_state& group, const std::string& node,
                                                 const inspected_replica& view);
  std::optional<std::string> check_stale_leader(const group_state& group, replica_state& previous,
                                                const inspected_replica& view, duration time) const;
  static std::optional<std::string> check_convergence(group_state& group, replica_state& previous,
                                                      const inspected_replica& view,
                                                      const inspectable& replica);
  static std::optional<std::string> check_entries(group_state& group, replica_state& previous,
                                                  const inspectable& replica, log_index commit);

  duration stale_leader_max_;
  std::vector<group_state> groups_;
};

}  // namespace understudy
