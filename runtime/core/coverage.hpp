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
  /// A follower postponed an election because the leader's node signaled that it is alive but busy.
  leader_busy,
  // -- Leader.
  timeout_now_sent,             ///< A leader asked a follower to take over leadership.
  leadership_transfer_aborted,  ///< The target of a leadership transfer did not take over in time.
  batch_kept_open,        ///< Group commit kept a batch open while earlier entries were pending.
  group_quiesced,         ///< An idle group stopped sending heartbeats.
  speculation_committed,  ///< The result of a handler that ran in parallel was committed.
  // -- Leases.
  read_by_lease,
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
  // -- Snapshots.
  snapshot_created,
  snapshot_corrupted,    ///< A corrupted snapshot was found at startup.
  snapshot_without_log,  ///< A crash occurred between a snapshot installation and the log reset.
  snapshot_installed,
  snapshot_obsolete,  ///< The log caught up before a downloaded snapshot was installed.
  snapshot_rejected,  ///< A snapshot failed verification on the follower.
  snapshot_transfer_started,
  /// A snapshot transfer to a follower waited because too many others were running.
  snapshot_transfer_queued,
  snapshot_transfer_aborted,  ///< A follower became unreachable while being sent a snapshot.
  // -- Lost disks.
  disk_lost,
  data_corrupted,
  reply_from_lost_disk,
  admitted,
  // -- Membership changes.
  conf_change_reverted,         ///< A configuration entry was truncated.
  configuration_from_snapshot,  ///< A follower learned a newer configuration from a snapshot.
  // -- Power loss and disk rollback.
  power_lost,           ///< A replica restarted after possibly losing unsynced entries.
  majority_lost_power,  ///< An election needed all votes, because too few voters had intact logs.
  disk_rolled_back,     ///< A replica found copied files or a missing acknowledged entry.
  committed_log_diverged,  ///< A leader lacked entries that a follower had committed.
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
