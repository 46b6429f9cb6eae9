#pragma once
/// Detects that one channel or effect is overloaded, and then tells how many new flows it can take.
///
/// By Little's law, new work waits for the length of the queue divided by its rate. Only progress
/// is measured, so a receiver that is down never counts as overloaded. The faster of two intervals
/// counts, so neither does a single stall.
///
/// An overload begins when the wait exceeds a bound, and ends after an interval in which nothing
/// has waited. In between, the allowances steer the wait to half of the bound: the queue then
/// neither runs empty nor delays the accepted flows much.

#include "runtime/entity/flow_admission.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace understudy::entities {

class backlog_meter {
 public:
  /// Records that `done` items have ended, while `waiting` items have not had their turn.
  /// @returns the queue's new allowance, or nullopt if the earlier one, if any, still holds.
  std::optional<flow_allowance> on_progress(time_point now, std::uint64_t done,
                                            std::uint64_t waiting, duration request_timeout) {
    // Half of the request_scheduler's bound on a standing queue, since a flow waits repeatedly.
    const duration wait_max = request_timeout / 20;
    if (waiting == 0 && !is_overloaded_) return reset();
    if (done == 0) return std::nullopt;
    done_ += static_cast<std::int64_t>(done);
    has_waited_ |= waiting > 0;
    since_ = std::min(since_, now);
    if (now - since_ < wait_max) return std::nullopt;
    if (!has_waited_) {
      reset();
      return flow_allowance{};
    }
    const auto faster = end_interval(now);
    const auto length = static_cast<std::int64_t>(waiting);
    is_overloaded_ |= faster.per_item * length > wait_max;
    if (!is_overloaded_) return std::nullopt;
    const auto target = std::max<std::int64_t>(wait_max / 2 / faster.per_item, 1);
    // The queue shows a correction late, so correcting the whole error would overshoot.
    return flow_allowance{(target - length) / 2, now + 2 * faster.length};
  }

 private:
  struct interval {
    duration length{0};
    duration per_item{0};
  };

  std::nullopt_t reset() {
    *this = {};
    return std::nullopt;
  }

  /// Starts a new interval, and returns the faster of the last two.
  interval end_interval(time_point now) {
    const auto length = now - std::exchange(since_, now);
    const interval latest{length, std::max(length / std::exchange(done_, 0), duration{1})};
    const auto previous = std::exchange(previous_, latest);
    has_waited_ = false;
    return latest.per_item < previous.per_item ? latest : previous;
  }

  time_point since_ = time_point::max();
  std::int64_t done_ = 0;
  interval previous_;
  bool has_waited_ = false;  ///< True if an item has waited in the current interval.
  bool is_overloaded_ = false;
};

}  // namespace understudy::entities
