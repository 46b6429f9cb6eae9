#pragma once
/// Estimates the wall clocks of the other nodes from the timestamps in received messages.
/// Thread-safe.
///
/// Callers use the median of all clocks, so that a majority of correct clocks outvotes the wrong
/// clocks. Each remote clock is stored as an offset from this node's monotonic clock, which
/// provides an estimate between messages and while the remote node is down. Network delay can only
/// make a remote clock appear behind, so the estimate uses the largest offset of the last two
/// 5-second windows.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

namespace understudy {

/// If a service's clock is behind the wall clocks by more than this, it steps forward instead of
/// slewing. Such an offset occurs only if the machines booted without a valid clock or were
/// suspended. No lock lasts that long, and slewing would take years.
inline constexpr std::int64_t clock_step_threshold_ms = 24 * 3'600'000;

/// A wall clock that differs from the other clocks by more than this many milliseconds is reported
/// to the operator.
constexpr std::int64_t clock_skew_max_ms = 1000;

/// The lower and upper median of a set of clock readings. The two values can differ only for an
/// even number of readings.
struct clock_median {
  std::int64_t low_ms = 0;
  std::int64_t high_ms = 0;
};
/// Returns the lower and upper median of `readings`, which must not be empty.
clock_median median_of(std::vector<std::int64_t> readings);

class wall_clocks {
 public:
  /// Records that a message from `node` with the send timestamp `wall_ms` (milliseconds since the
  /// Unix epoch) arrived at `now`. Ignores implausible timestamps.
  void record(node_id node, std::int64_t wall_ms, time_point now);
  /// Discards the estimate for `node`, which has left the cluster.
  void forget(node_id node);

  /// Returns the current readings in milliseconds of all known wall clocks, including the local
  /// clock.
  std::vector<std::int64_t> readings(const clock& local_clock) const;
  /// Returns the local wall clock if it lies between the two medians of readings(), and otherwise
  /// the nearer median. Every batch of requests needs this time, so the call sorts nothing.
  std::int64_t cluster_time_ms(const clock& local_clock) const;
  /// Returns how many milliseconds the clock of `node` is ahead of the median of the other clocks.
  /// The null id denotes the local node. A negative result means that the clock is behind. Returns
  /// 0 if the clock of `node` is unknown or no other clock is known.
  std::int64_t offset_ms(node_id node, const clock& local_clock) const;

 private:
  struct clock_estimate {
    /// The largest difference (peer's wall clock minus local monotonic clock) observed in the
    /// current 5-second window.
    std::int64_t delta_ms;
    /// The value that `delta_ms` had at the end of the previous 5-second window.
    std::int64_t previous_delta_ms;
    time_point window_start;

    std::int64_t best_delta_ms() const;
    std::int64_t wall_ms_at(time_point now) const;
  };

  void sort_deltas();

  mutable std::mutex mutex_;
  std::map<node_id, clock_estimate> peers_;
  std::vector<std::int64_t> sorted_deltas_ms_;  ///< The best_delta_ms() of all `peers_`.
};

}  // namespace understudy
