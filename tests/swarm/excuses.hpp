#pragma once
/// Decides which single writes the faults of a run may have lost, by group and by time. The excuses
/// are the gaps that docs/reference/recovery.md lists.
///
/// The class watches the replicas, and notes the times at which a group is *in sync*: each replica
/// has every write that was acknowledged until then. Suppose that a, b and c are in sync at 2 s,
/// and node a loses its disk at 3 s. Only a write between these times, in a group of node a, can
/// have been on that disk alone. Even such a write is excused only if its level is `async`, and
/// its request has reached node a.

#include "runtime/core/calls/acknowledgement.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/inspection.hpp"
#include "runtime/simulation/simulation.hpp"

#include <deque>
#include <set>

namespace understudy::swarm {

/// Where and when a write may have been executed, and how many replicas had to store it.
struct write_span {
  std::string group;
  duration from{};
  duration until = duration::max();
  acknowledgement level = acknowledgement::quorum;
  std::string node = {};  ///< The client's node, or an empty string if there were several.
};

/// The ways in which a node can lose writes.
enum class loss_cause {
  /// The disk is lost, damaged or older, and the node or its peers notice. A majority keeps its
  /// data.
  disk,
  cache,      ///< A power failure or a failed sync, under `durability = "interval"`.
  machine,    ///< The machine is destroyed, without regard for majorities.
  unnoticed,  ///< The disk has lost writes, and the node may not find out.
  recovery,   ///< `recover` has given up the writes that no survivor has.
};

/// Returns the partition whose directory has the file `path`, such as "kv/3" for
/// "kv/leaders/partitions/3/MANIFEST". The result names no partition if the file belongs to none.
std::string group_of_file(std::string_view path);

class excuses {
 public:
  /// `sync_interval_of` returns the longest `sync_interval_ms` that a service has had so far.
  /// observe() must be called at least every `period`.
  excuses(simulation& world, duration period,
          std::function<duration(const std::string&)> sync_interval_of);
  ~excuses();

  /// Looks at all replicas. Also records the recoveries and removals that `view` shows.
  void observe(const cluster_view& view);
  /// Records a start of `node`, which ends its losses that last until the next start.
  void on_start(const std::string& node);
  /// Records that `node` may lose writes from now on for `length`, or until its next start if
  /// `length` is nullopt. A `path` limits the loss to the groups whose writes are in that file.
  void add(const std::string& node, loss_cause cause, std::optional<duration> length = duration{},
           std::string_view path = {});
  /// Records that `node` has returned to a disk image from `time`, and that no peer may notice.
  void add_hidden_rollback(const std::string& node, duration time);
  /// Withdraws the cause `unnoticed` from the damage to `path` that the last start of `node` has
  /// met, because the node has reported that damage.
  void withdraw_unnoticed(const std::string& node, std::string_view path);
  /// Records that a node has reported a gap in the loss journal of `group`.
  void add_journal_gap(const std::string& group);

  /// Returns true if `write` may be gone for good, without an entry in a loss journal.
  bool may_lose(const write_span& write) const;
  /// Returns true if a read may have missed `write`, although its levels promise otherwise.
  bool may_miss(const write_span& write) const;
  /// Returns true if the loss journals may not list `write` although it has lost a conflict.
  bool may_omit(const write_span& write) const;
  /// Returns true if every replica of `group` that served between `start` and `end` had all writes
  /// that were acknowledged before `time`.
  bool had_replicated(const std::string& group, duration time, duration start, duration end) const;
  /// Returns true if `group` was in sync once, and needs no more than a majority of its replicas.
  bool trusts_any_majority(const std::string& group) const;

 private:
  struct loss_window {
    std::string node;
    loss_cause cause;
    duration from, until;
    duration alone_from = from;  ///< See replica_history::shared_until.
    duration recorded_at{};
  };
  struct replica_history {
    duration safe_until{};  ///< All replicas have stored the writes from before this time.
    /// Some other replica has stored the writes that this one had at this time. Unlike
    /// `safe_until`, this time advances while a third replica is down.
    duration shared_until = safe_until;
    bool is_complete = false;  ///< True if this replica has all writes from before `safe_until`.
    duration last_seen{};
    duration synced_until{};  ///< The replica has synced what it had written to its log by then.
    /// The oldest unsynced write to each log file at `unsynced_at`, as path and offset.
    std::set<std::pair<std::string, std::uint64_t>> unsynced = {};
    duration unsynced_at{};
    /// Raft: earlier times, each with the end of this replica's log at that time.
    std::deque<std::pair<duration, log_index>> log_ends = {};
    std::deque<duration> awaiting_disks = {};  ///< The next values of `shared_until`.
  };
  struct group_history {
    std::string service;
    partition_id partition;
    actor_key key;
    bool is_raft = true;
    assignment row;
    /// The fewest copies of the records that a majority has ever had.
    std::size_t quorum_copies = SIZE_MAX;
    std::set<std::string> working;  ///< The nodes whose replicas stored entries at the last look.
    /// Raft: earlier times, each with the end of the longest log at that time.
    std::deque<std::pair<duration, log_index>> log_ends;
    std::vector<duration> in_sync_at;
    std::deque<duration> awaiting_disks;  ///< The times in sync whose writes may not be synced yet.
    duration safe_until{};
    duration journal_gap_at = duration::min();
    std::map<std::string, replica_history> replicas;
    std::vector<loss_window> losses;
  };
  using replica_states = std::map<std::string, inspected_replica>;  ///< By node.

  void follow_assignment(group_history& group, const assignment& row, const cluster_view& view,
                         const replica_states& running);
  void look_for_sync(group_history& group, const cluster_view& view, const replica_states& running);
  void look_for_copies(group_history& group, const replica_states& running);
  void look_into_cache(const group_history& group, const std::string& node,
                       replica_history& replica);
  bool is_working(const std::string& node) const;
  bool may_delay_sync(const group_history& group) const;
  duration synced_until(const group_history& group) const;
  void add_to(group_history& group, const std::string& node, loss_cause cause,
              std::optional<duration> length);
  bool may_have_executed(const std::string& node, const write_span& write) const;
  std::vector<loss_window> losses_during(const write_span& write) const;

  simulation& world_;
  duration period_;
  std::function<duration(const std::string&)> sync_interval_of_;
  std::map<std::string, group_history> groups_;
  std::map<std::string, duration> started_at_;  ///< By node.
  /// By node index and actor: when other nodes have forwarded requests to that actor.
  std::map<std::size_t, std::map<actor_key, std::set<duration>>> forwarded_;
};

}  // namespace understudy::swarm
