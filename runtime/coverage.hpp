#pragma once
/// Marks on rare branches, so that a test can prove that a sweep took them.
///
/// probe() counts in the counts that the running turn was given, and does nothing where
/// there are none, as live: then it costs the reading of one thread-local pointer. The simulation
/// gives every turn those of its world, so simulations side by side count apart.

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

namespace understudy {

enum class coverage_point : unsigned char {
  // follower
  conflict_truncated,   ///< entries of a former leader removed for those of the present one
  append_duplicate,     ///< all entries of a request were there already
  append_stale_epoch,   ///< from a leader that was replaced
  append_after_gap,     ///< the entry before was not there
  append_conflict,      ///< the entry before is of another epoch
  commit_held_back,     ///< the leader has committed more than is verified here
  election_timer_late,  ///< the election timer fired late: the node itself was not scheduled
  leader_busy,          ///< it could not speak for long, and lives
  // votes
  vote_rejected_already_cast,      ///< the vote of this epoch is given
  vote_rejected_log_behind,        ///< the candidate lacks entries
  pre_vote_rejected_leader_alive,  ///< a leader is heard
  pre_vote_rejected_log_behind,    ///< the one that asks lacks entries
  // leader
  old_epoch_committed,          ///< entries of former epochs, through one of the own
  quorum_lost,                  ///< retired, as no majority was heard
  newer_epoch_seen,             ///< retired, as another was elected
  timeout_now_sent,             ///< asked a follower to lead
  leadership_transfer_aborted,  ///< the one that was wanted did not take over
  follower_probed,              ///< went back to find where a follower's log agrees
  window_full,                  ///< a follower has enough on its way
  read_from_disk,               ///< what a follower lacks is no longer in memory
  batch_kept_open,              ///< the disk, or others, are not done with entries before
  batch_split,                  ///< it was too much for one
  entries_lingered,             ///< nobody waits for them: followers get them together
  read_waited,                  ///< a read waited for its round
  group_quiesced,               ///< nothing is under way: no more beats
  // reads that a follower answers
  stale_read_waited,   ///< until the replica is known to be new enough
  stale_read_expired,  ///< refused, as it is not known in time
  // lease
  read_by_lease,
  vote_rejected_by_lease,
  // disks
  disk_stalled,                ///< the leader's has not answered for long: it hands over
  witness_directory_mismatch,  ///< a witness's directory where a replica is wanted
  witness_snapshot_sent,
  // acknowledgement modes
  replied_before_commit,  ///< before a majority had it
  in_sync_shrunk,         ///< a follower lagged beyond the bound
  in_sync_expanded,       ///< and caught up
  loss_journaled,
  loss_survived,    ///< another replica kept the entry
  loss_reexecuted,  ///< by its client's retry
  loss_uncertain,   ///< a snapshot came in between
  // requests
  retry_deduplicated,    ///< from the session table
  retry_before_commit,   ///< from what is executed and not committed
  late_request_dropped,  ///< a request whose client has its answer
  no_op_outcome_logged,  ///< an outcome kept though nothing changed
  client_retried,
  client_timed_out,        ///< outcome unknown
  client_found_no_leader,  ///< rejected: certainly not executed
  // snapshots
  snapshot_created,
  snapshot_fuzzy,             ///< the state changed while it was taken
  snapshot_aborted,           ///< its role ended before it was whole
  snapshot_corrupted,         ///< found at start
  snapshot_without_log,       ///< a crash between its installation and the log's new beginning
  chunk_of_another_snapshot,  ///< while one is being received
  chunk_out_of_order,
  snapshot_installed,
  snapshot_obsolete,  ///< it is whole, and meanwhile the log got there
  snapshot_rejected,  ///< it did not verify where it was sent
  snapshot_transfer_started,
  snapshot_transfer_resumed,  ///< from what a crash or another leader left
  snapshot_transfer_queued,   ///< others are sent to
  snapshot_transfer_aborted,  ///< the follower is silent
  // lost disks
  disk_lost,
  data_corrupted,
  vote_rejected_recovering,
  reply_from_lost_disk,
  admitted,
  // members
  member_added,
  member_promoted,
  member_removed,
  conf_change_deferred,  ///< for an entry of the own epoch, or the change before it
  conf_change_rejected,
  conf_change_reverted,         ///< cut from the log
  configuration_from_snapshot,  ///< learnt from a leader's snapshot
  campaigned_while_removed,     ///< its removal is not known to be committed
  // lost power
  power_lost,              ///< with entries that were not synced
  uncertain_vote_counted,  ///< of a replica that may have forgotten entries
  majority_lost_power,     ///< elected by all, as too few have everything that they acknowledged
  disk_rolled_back,        ///< its files are copies, or it lacks what it had acknowledged
  committed_log_diverged,  ///< a leader lacks what is committed here
  // the change log
  torn_tail,          ///< a crash left a part of the last group
  tail_rewritten,     ///< the last group was written and synced once more
  truncation_waited,  ///< a truncation while the group before it is on its way
  owner_changed_during_write,
  disk_failed,
  count,
};
constexpr std::size_t coverage_point_count = static_cast<std::size_t>(coverage_point::count);

/// As in the enumeration.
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

/// While it lives, this thread's probes count in `counts`.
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

inline void coverage_mark(coverage_point point) {
  if (detail::current_coverage != nullptr) detail::current_coverage->add(point);
}

}  // namespace understudy
