#pragma once
/// Coverage marks on rarely taken branches, with which a test can prove that a sweep of simulation
/// seeds exercised each branch.
///
/// coverage_mark() increments a counter in the current thread's coverage_scope. Without a scope, as
/// in production, a mark costs only one read of a thread-local pointer. The simulator installs a
/// world's own counters for every event, so concurrent simulations count separately.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

namespace understudy {

enum class coverage_point : unsigned char {
  // -- Follower.
  conflict_truncated,  ///< A follower truncated entries that conflict with the leader's log.
  append_duplicate,    ///< A follower already had all entries of an append request.
  append_stale_epoch,  ///< An append request came from a deposed leader.
  append_after_gap,    ///< A follower lacked the entry that precedes an append request.
  append_conflict,     ///< The entry that precedes an append request had a different epoch.
  /// The leader's commit index exceeded the index up to which the follower's log is known to match.
  commit_held_back,
  election_timer_late,  ///< The election timer fired late because the node was paused.
  /// A follower postponed an election because the leader's node signaled that it is alive but busy.
  leader_busy,
  // -- Elections.
  vote_rejected_already_cast,      ///< The voter had already voted in the epoch.
  vote_rejected_log_behind,        ///< The candidate's log was not up to date.
  pre_vote_rejected_leader_alive,  ///< The voter considered the leader alive.
  pre_vote_rejected_log_behind,    ///< The candidate's log was not up to date.
  // -- Leader.
  /// A leader committed entries of earlier epochs through an entry of its own epoch.
  old_epoch_committed,
  quorum_lost,                  ///< A leader stepped down after losing contact with a majority.
  newer_epoch_seen,             ///< A leader stepped down on seeing a newer epoch.
  timeout_now_sent,             ///< A leader asked a follower to take over leadership.
  leadership_transfer_aborted,  ///< The target of a leadership transfer did not take over in time.
  follower_probed,              ///< A leader backed up to find where a follower's log matches.
  window_full,      ///< A leader reached the limit on unacknowledged bytes sent to one follower.
  read_from_disk,   ///< A follower needed entries that were no longer cached.
  batch_kept_open,  ///< Group commit kept a batch open while earlier entries were pending.
  batch_split,      ///< A batch of requests was too large for one log entry.
  /// A leader held back entries whose replication no client awaited, to send several together.
  entries_lingered,
  read_waited,     ///< A read waited for a heartbeat to confirm the leadership.
  group_quiesced,  ///< An idle group stopped sending heartbeats.
  // -- Follower reads.
  stale_read_waited,   ///< A read waited for the replica to become recent enough.
  stale_read_expired,  ///< A read timed out waiting for the replica to become recent enough.
  // -- Leases.
  read_by_lease,
  vote_rejected_by_lease,
  // -- Disks and witnesses.
  disk_stalled,  ///< A leader transferred leadership because of a stalled disk.
  /// A replica that must store records was started on the data directory of a witness, which has
  /// none.
  witness_directory_mismatch,
  witness_snapshot_sent,
  // -- Acknowledgement modes.
  replied_before_commit,  ///< An async write was acknowledged before a majority had the entry.
  in_sync_shrunk,         ///< A lagging follower left the in-sync set.
  in_sync_expanded,       ///< A follower rejoined the in-sync set.
  loss_journaled,
  loss_survived,    ///< A truncated entry was committed from another replica's log.
  loss_reexecuted,  ///< A lost write was executed again by a client retry.
  /// After installing a snapshot, a replica could not tell whether a truncated write was committed.
  loss_uncertain,
  // -- Client requests.
  retry_deduplicated,  ///< A retry received the reply from the committed session table.
  /// A retry received the stored reply of a request that was not committed yet.
  retry_before_commit,
  late_request_dropped,  ///< A duplicate arrived after the client had received the reply.
  /// The reply to a write that changed no record was stored in the Raft log.
  no_op_outcome_logged,
  client_retried,
  client_timed_out,        ///< A request timed out with an unknown outcome.
  client_found_no_leader,  ///< A request was rejected because no leader was found.
  // -- Snapshots.
  snapshot_created,
  snapshot_fuzzy,  ///< The state changed while a snapshot was being taken.
  /// A role change, or a snapshot received from the leader, aborted the writing of a local
  /// snapshot.
  snapshot_aborted,
  snapshot_corrupted,    ///< A corrupted snapshot was found at startup.
  snapshot_without_log,  ///< A crash occurred between a snapshot installation and the log reset.
  chunk_of_another_snapshot,  ///< A chunk of a different snapshot arrived during a download.
  chunk_out_of_order,
  snapshot_installed,
  snapshot_obsolete,  ///< The log caught up before a downloaded snapshot was installed.
  snapshot_rejected,  ///< A snapshot failed verification on the follower.
  snapshot_transfer_started,
  snapshot_transfer_resumed,  ///< A snapshot download resumed from a partial file.
  /// A snapshot transfer to a follower waited because too many others were running.
  snapshot_transfer_queued,
  snapshot_transfer_aborted,  ///< A follower became unreachable while being sent a snapshot.
  // -- Lost disks.
  disk_lost,
  data_corrupted,
  vote_rejected_recovering,
  reply_from_lost_disk,
  admitted,
  // -- Membership changes.
  member_added,
  member_promoted,
  member_removed,
  /// A membership change had to wait, for example for the previous one to commit.
  conf_change_deferred,
  conf_change_rejected,
  conf_change_reverted,         ///< A configuration entry was truncated.
  configuration_from_snapshot,  ///< A follower learned a newer configuration from a snapshot.
  campaigned_while_removed,     ///< A node campaigned while its removal was uncommitted.
  // -- Power loss and disk rollback.
  power_lost,              ///< A replica restarted after possibly losing unsynced entries.
  uncertain_vote_counted,  ///< An election counted a voter that may have lost entries.
  majority_lost_power,  ///< An election needed all votes, because too few voters had intact logs.
  disk_rolled_back,     ///< A replica found copied files or a missing acknowledged entry.
  committed_log_diverged,  ///< A leader lacked entries that a follower had committed.
  // -- Change log.
  torn_tail,       ///< A crash left the last batch of records written to the log file incomplete.
  tail_rewritten,  ///< The last batch of records in the log file was rewritten and synced again.
  truncation_waited,  ///< A log truncation waited for a disk write in progress.
  owner_changed_during_write,
  disk_failed,
  count,
};
constexpr std::size_t coverage_point_count = static_cast<std::size_t>(coverage_point::count);

/// Returns the name of the enumerator.
std::string to_string(coverage_point point);

class coverage_counts {
 public:
  void add(coverage_point point) { ++counts_[static_cast<std::size_t>(point)]; }
  std::uint64_t count(coverage_point point) const {
    return counts_[static_cast<std::size_t>(point)];
  }
  coverage_counts& operator+=(const coverage_counts& other) {
    for (std::size_t i = 0; i < coverage_point_count; ++i) counts_[i] += other.counts_[i];
    return *this;
  }

 private:
  std::array<std::uint64_t, coverage_point_count> counts_{};
};

namespace detail {
inline thread_local coverage_counts* current_coverage = nullptr;
}

/// Directs the current thread's coverage marks to `counts` for the lifetime of the scope.
class coverage_scope {
 public:
  explicit coverage_scope(coverage_counts& counts) : previous_(detail::current_coverage) {
    detail::current_coverage = &counts;
  }
  ~coverage_scope() { detail::current_coverage = previous_; }
  coverage_scope(const coverage_scope&) = delete;
  coverage_scope& operator=(const coverage_scope&) = delete;

 private:
  coverage_counts* previous_;
};

/// Counts one pass through `point`. Does nothing outside a coverage_scope.
inline void coverage_mark(coverage_point point) {
  if (detail::current_coverage != nullptr) detail::current_coverage->add(point);
}

}  // namespace understudy
