#pragma once
/// Makes a snapshot due by age, so that deleted records leave the disk of a quiet replica.
///
/// At the end of each period, the replica rotates its log, and takes a snapshot if it has new
/// entries. One period later, the older log has outlived its retention, and goes together with the
/// older snapshot. A deleted record thus stays for at most two periods.
///
/// The periods are aligned to the wall clock. Each replica has a phase of its own, so that the
/// snapshots of a partition do not slow down a majority at once. A replica may have been down at
/// the end of a period, so one also ends soon after each start.

#include "actors/replication/replica/replica_limits.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace understudy {

class snapshot_schedule {
 public:
  /// Returns the length of a period for a snapshot of `bytes`. That is the age up to which the log
  /// is retained, unless writing the snapshots would then take more than a tenth of the time.
  static duration period_of(const replica_limits& limits, std::uint64_t bytes) {
    const auto rate = std::max<std::uint64_t>(limits.snapshot_rate.get(), 1);
    const std::chrono::seconds tenfold_write{static_cast<std::int64_t>(10 * bytes / rate)};
    return std::max<duration>({limits.retention.age, tenfold_write, std::chrono::seconds{1}});
  }

  /// Starts to watch the wall clock, unless the schedule does so already.
  void begin(std::int64_t wall_ms) {
    if (!checked_ms_) checked_ms_ = started_ms_ = wall_ms;
  }

  /// Returns true if a period has ended since begin() or the previous call.
  bool has_period_ended(std::int64_t wall_ms, duration period, std::uint64_t phase) {
    begin(wall_ms);
    const auto previous_ms = *std::exchange(checked_ms_, wall_ms);
    const auto length_ms = period / std::chrono::milliseconds{1};

    // The nodes of a rolling restart have caught up by then.
    const auto first_end_ms = started_ms_ + length_ms / 16;
    if (previous_ms < first_end_ms && wall_ms >= first_end_ms) return true;

    const auto offset_ms = static_cast<std::int64_t>(phase % static_cast<std::uint64_t>(length_ms));
    return (wall_ms + offset_ms) / length_ms > (previous_ms + offset_ms) / length_ms;
  }

 private:
  std::int64_t started_ms_ = 0;
  std::optional<std::int64_t> checked_ms_;
};

}  // namespace understudy
