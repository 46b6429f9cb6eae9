#pragma once
/// What the wall clocks of the cluster's nodes show, as far as this node has heard. Thread-safe.
///
/// No clock is believed alone: what the middle one shows is what counts, so that a majority of
/// right clocks outvotes the others. Each clock is kept as its distance from this node's monotonic
/// clock: so it is known between two messages, and for a node that is down. A message that was long
/// on its way makes a clock seem late, never early; therefore the highest distance of the last
/// seconds counts.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

namespace understudy {

/// A clock that is further from the others' is off, and people are told.
constexpr std::int64_t clock_skew_max_ms = 1000;

/// What the middle clocks show: the same, but for an even number of clocks that disagree.
struct clock_median {
  std::int64_t low_ms = 0;
  std::int64_t high_ms = 0;
};
/// `shown` is not empty.
clock_median median_of(std::vector<std::int64_t> readings);

class wall_clocks {
 public:
  /// Another node's clock showed `wall_ms` when it sent what has just come.
  void record(node_id node, std::int64_t wall_ms, time_point now);

  /// All that are known, this node's `own` among them.
  std::vector<std::int64_t> readings(const clock& local_clock) const;
  /// How far the clock of `node` (none: this node's) is ahead of what the others agree on;
  /// negative: behind. 0 while it, or every other, is unknown.
  std::int64_t offset_ms(node_id node, const clock& local_clock) const;

 private:
  struct clock_estimate {
    std::int64_t delta_ms;           ///< the highest of this period
    std::int64_t previous_delta_ms;  ///< and of the one before
    time_point window_start;

    std::int64_t wall_ms_at(time_point now) const;
  };

  mutable std::mutex mutex_;
  std::map<node_id, clock_estimate> peers_;
};

}  // namespace understudy
