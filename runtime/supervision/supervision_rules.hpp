#pragma once
/// The restart rules of a supervisor: after what delay to restart a child, and when to give up.
/// The rules use no actors, clocks or I/O, so any actor that restarts other actors can use them.
///
/// Source: the supervisor behaviour of Erlang/OTP (restart types, strategies and restart
/// intensity). The backoff is exponential with equal jitter, so that a delay is never close to
/// zero.

#include "runtime/ports/clock.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string_view>

namespace understudy {

/// Determines how the exit of a child counts. Every child is restarted.
enum class restart : unsigned char {
  permanent,  ///< Every exit is a failure.
  /// A clean exit is a request for an immediate restart, and does not count as a failure.
  managed,
  /// The child's failures do not count toward the policy's limit, so they affect no other actor.
  /// For the application's code, which may fail on every request. Requires the strategy
  /// one_for_one.
  isolated,
};

/// Determines which siblings are restarted together with a failed child.
enum class strategy : unsigned char {
  one_for_one,   ///< Restart only the failed child.
  rest_for_one,  ///< Restart the failed child and the children that were started later.
};

/// Limits the restart intensity. The supervisor tolerates `restarts_max` restarts within `window`,
/// and terminates with an error if another restart is needed, or if a child fails at once after
/// twice as many failures in a row.
struct restart_policy {
  std::size_t restarts_max = 5;
  duration window = std::chrono::seconds{10};
  duration backoff_min = std::chrono::milliseconds{50};
  duration backoff_max = std::chrono::seconds{5};
};

namespace supervision {

/// Returns how long to wait before restarting a child actor that has failed `attempt` times in a
/// row (at least 1). The upper bound is min(backoff_min * 2^(attempt-1), backoff_max). `random`
/// selects a delay between half of that bound and the full bound.
duration restart_delay(const restart_policy& policy, std::size_t attempt, std::uint64_t random);

/// Returns true if an actor that has failed `attempt` times in a row *keeps failing*. One or two
/// failures may come from a single bad request and its retry.
constexpr bool is_crash_loop(std::size_t attempt) {
  return attempt >= 3;
}

/// Counts restarts within a sliding window.
class restart_window {
 public:
  explicit restart_window(const restart_policy& policy) : policy_(policy) {}

  /// Records a restart at `now`. Returns false if the restart exceeds the policy's limit.
  [[nodiscard]] bool record_restart(time_point now);
  std::size_t count() const { return times_.size(); }

 private:
  restart_policy policy_;
  std::deque<time_point> times_;
};

/// Counts the consecutive failures of one supervised actor. A failure counts as the first again if
/// the actor had run for at least restart_policy::window.
class failure_streak {
 public:
  /// Records that a child that started at `started_at` failed at `now`. Returns the number of the
  /// next restart attempt, counted from 1.
  std::size_t record_failure(const restart_policy& policy, time_point started_at, time_point now);
  /// Returns the delay before the restart after the last failure. See restart_delay().
  duration delay(const restart_policy& policy, std::uint64_t random) const {
    return restart_delay(policy, attempts_ - forgiven_, random);
  }
  /// Lets the delays start over, because the actor has answered a request since its restart. A rare
  /// bad request would otherwise keep the actor down most of the time. The failures still count.
  void reset_backoff() { forgiven_ = attempts_; }

 private:
  std::size_t attempts_ = 0;
  std::size_t forgiven_ = 0;  ///< The attempts that do not lengthen the delay.
};

}  // namespace supervision

}  // namespace understudy
