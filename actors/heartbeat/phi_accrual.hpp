#pragma once
/// The phi accrual failure detector. Phi is -log10 of the probability that the next heartbeat
/// arrives later than now, given the observed heartbeat intervals. Performs no I/O.
///
/// The detector models the intervals as normally distributed with a standard deviation of at least
/// `deviation_min`. Intervals barely vary on an idle host, so without that minimum the first
/// scheduling delay would look like a failure.
///
/// Source: Hayashibara, Defago, Yared, Katayama: The phi accrual failure detector (2004).

#include "runtime/ports/clock.hpp"

#include <cstddef>
#include <deque>
#include <optional>

namespace understudy {

class phi_accrual {
 public:
  struct options {
    /// The initial value and the lower bound of the mean time between heartbeats.
    duration expected_interval;
    duration deviation_min;
    /// The number of recent heartbeat intervals that the detector keeps.
    std::size_t window = 100;
  };

  explicit phi_accrual(options settings) : options_(settings) {}

  void record_heartbeat(time_point now);
  /// Restarts the measurement of the time since the last heartbeat at `now`, for example after the
  /// local process was paused. The current heartbeat interval is left out of the statistics.
  void skip_interval(time_point now);
  /// Discards the recorded heartbeat intervals and restarts the measurement, because a restarted
  /// peer may send heartbeats at a different rate.
  void reset(time_point now);

  /// Returns the time since the last heartbeat, skip_interval() or reset(), or zero before the
  /// first of these calls.
  duration silence(time_point now) const;
  /// Returns the suspicion level, which starts near 0 and grows without bound while no heartbeat
  /// arrives. Returns infinity once the probability underflows.
  double phi(time_point now) const;

 private:
  double mean() const;
  double deviation() const;

  options options_;
  std::optional<time_point> last_heartbeat_;
  bool sampling_ = false;  ///< True if the next heartbeat adds an interval to `intervals_`.
  std::deque<double> intervals_;
  double sum_ = 0;
  double sum_of_squares_ = 0;
};

}  // namespace understudy
