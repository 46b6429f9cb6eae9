#pragma once
/// Detects that one channel or effect is overloaded, and then limits the new flows that await it.
///
/// By Little's law, new work waits for the length of the queue divided by its rate. Only progress
/// is measured, so a receiver that is down never counts as overloaded. The faster of two intervals
/// counts, so neither does a single stall. An interval lasts at least as long as an item, because
/// slow attempts that have started together also end together, with a pause after each such burst.
///
/// An overload begins when the wait exceeds a bound. It ends after an interval in which nothing has
/// waited, or when the progress stops. In between, the allowances steer the wait to half of the
/// bound: the queue then neither runs empty nor delays the accepted flows much.

#include "actors/entity/flows/flow_admission.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace understudy::entities {

/// One observation of a queue.
struct queue_progress {
  std::uint64_t done = 0;       ///< The items that have just ended.
  std::uint64_t waiting = 0;    ///< The items that have not had their turn.
  std::string awaiting_entity;  ///< The entity type that has awaited the ended items, or empty.
  duration service_time{0};     ///< For how long these items have held their permits, in total.
};

class backlog_meter {
 public:
  /// Records the progress of the queue `name`. At the end of an interval, updates the allowances of
  /// that queue in `admission`.
  void on_progress(const std::string& name, queue_progress progress, time_point now,
                   duration request_timeout, flow_admission& admission) {
    // Start afresh once the overload has ended, or when the queue runs empty without one.
    const bool has_recovered =
        overloaded_until_ ? now >= *overloaded_until_ : progress.waiting == 0;
    if (has_recovered) *this = {};
    if (progress.done == 0 || (progress.waiting == 0 && !overloaded_until_)) return;

    // Add the progress to the current interval.
    if (!progress.awaiting_entity.empty()) entities_.insert(std::move(progress.awaiting_entity));
    done_ += static_cast<std::int64_t>(progress.done);
    has_waited_ |= progress.waiting > 0;
    since_ = std::min(since_, now);
    service_time_sum_ += progress.service_time;
    done_sum_ += progress.done;
    const auto service_time = service_time_sum_ / static_cast<std::int64_t>(done_sum_);

    // Half of the request_scheduler's bound on a standing queue, since a flow waits repeatedly.
    const duration short_wait = request_timeout / 20;
    const auto wait_max = std::max(short_wait, service_time);
    if (now - since_ < wait_max) return;

    // The interval is over. By Little's law, new work would wait for `per_item * length`.
    const bool has_waited = std::exchange(has_waited_, false);
    const auto faster = end_interval(now);
    const auto length = static_cast<std::int64_t>(progress.waiting);
    if (!overloaded_until_ && faster.per_item * length <= wait_max) return;

    // The queue is overloaded. The allowances last until the next progress is overdue.
    const auto pause_max = std::min(2 * faster.length, request_timeout) + 2 * service_time;
    overloaded_until_ = has_waited ? now + pause_max : now;
    const auto target = std::max<std::int64_t>(wait_max / 2 / faster.per_item, 1);
    // The queue shows a correction late, so correcting the whole error would overshoot.
    for (const auto& entity : entities_)
      admission.set(
          entity, name,
          {(target - length) / 2 / std::ssize(entities_), *overloaded_until_, short_wait, now});
  }

 private:
  struct interval {
    duration length{0};
    duration per_item{0};
  };

  /// Starts a new interval, and returns the faster of the last two.
  interval end_interval(time_point now) {
    const auto length = now - std::exchange(since_, now);
    const interval latest{length, std::max(length / std::exchange(done_, 0), duration{1})};
    const auto previous = std::exchange(previous_, latest);
    return latest.per_item < previous.per_item ? latest : previous;
  }

  time_point since_ = time_point::max();
  std::int64_t done_ = 0;
  interval previous_;
  duration service_time_sum_{0};  ///< Of the `done_sum_` items since the queue was empty.
  std::uint64_t done_sum_ = 0;
  bool has_waited_ = false;  ///< True if an item has waited in the current interval.
  /// The end of the current allowances, or nullopt without an overload.
  std::optional<time_point> overloaded_until_;
  std::set<std::string> entities_;  ///< The types that have awaited the queue since it was empty.
};

}  // namespace understudy::entities
