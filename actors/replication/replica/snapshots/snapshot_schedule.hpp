#pragma once
/// Makes a snapshot due by age, so that deleted records leave the disk of a quiet replica.
///
/// At the end of each period, the replica rotates its log, and takes a snapshot if it has new
/// entries. One period later, the older log has outlived its retention, and goes together with the
/// older snapshot. A deleted record thus stays for at most two periods.
///
/// The periods are aligned to the wall clock, so a restart postpones nothing. Each replica has a
/// phase of its own, so that the snapshots of a partition do not slow down a majority at once.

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
  void begin(std::int64_t wall_ms) { checked_ms_ = checked_ms_.value_or(wall_ms); }

  /// Returns true if a period has ended since begin() or the previous call.
  bool has_period_ended(std::int64_t wall_ms, duration period, std::uint64_t phase) {
    const auto length_ms = static_cast<std::uint64_t>(period / std::chrono::milliseconds{1});
    const auto number_at = [&](std::int64_t time_ms) {
      return (static_cast<std::uint64_t>(time_ms) + phase % length_ms) / length_ms;
    };
    const auto previous_ms = std::exchange(checked_ms_, wall_ms);
    return previous_ms && number_at(wall_ms) > number_at(*previous_ms);
  }

 private:
  std::optional<std::int64_t> checked_ms_;
};

}  // namespace understudy
