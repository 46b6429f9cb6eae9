#include "actors/replication/leader_follower/requests/group_clock.hpp"

#include <chrono>
#include <utility>

namespace understudy::raft {

namespace {

using std::chrono::milliseconds;

/// To *slew* a clock is to correct it gradually, as NTP does. The correction is at most 1 ms for
/// every `slew_divisor` elapsed milliseconds.
constexpr std::int64_t slew_divisor = 128;

}  // namespace

/// Advances the clock by the whole milliseconds since the last call. The fraction carries over.
void group_clock::tick(time_point now) {
  if (!updated_at_) updated_at_ = now;
  const auto elapsed = std::max<std::int64_t>(0, (now - *updated_at_) / milliseconds{1});
  *updated_at_ += milliseconds{elapsed};
  ms_ += elapsed;
  ms_since_slew_ += elapsed;
}

void group_clock::set(std::int64_t ms) {
  // After a restart, the clock has only continued from the last log entry, and the first setting
  // may make it jump ahead. Remember that jump for earliest_ms().
  if (!synced_ && has_entry_) {
    first_set_ms_ = ms;
    first_jump_ms_ = std::max<std::int64_t>(ms - ms_, 0);
  }
  synced_ = true;
  ms_ = ms;
}

std::int64_t group_clock::earliest_ms(std::int64_t now_ms, std::int64_t age_ms) const {
  // The group clock may run faster than real time, so allow for 2 %.
  const auto drift_ms = age_ms / 50;
  const auto then_ms = now_ms - age_ms - drift_ms;

  // A time before the first setting was also earlier by the jump that the setting caused.
  return then_ms < first_set_ms_ ? then_ms - first_jump_ms_ : then_ms;
}

std::int64_t group_clock::take_slew_budget() {
  const auto budget_ms = ms_since_slew_ / slew_divisor;
  ms_since_slew_ %= slew_divisor;
  return budget_ms;
}

void group_clock::sync_to_leader(std::int64_t ms, time_point now) {
  if (ms <= 0) return;
  tick(now);
  // A delayed message must not set the clock back, but a fast local clock needs correction. Limit
  // any backward change to the slew budget.
  set(std::max(ms, ms_ - take_slew_budget()));
  is_leader_ = false;
}

void group_clock::advance_to(std::int64_t ms, time_point now) {
  if (ms <= 0) return;
  tick(now);
  set(std::max(ms, ms_));
}

void group_clock::become_leader(std::int64_t newest_ms, const clock& local_clock,
                                const wall_clocks& peer_clocks) {
  tick(local_clock.now());
  observe_entry(newest_ms);
  ms_since_slew_ = 0;
  is_leader_ = true;
  if (synced_) return;

  // No replica has told this one the group's time, so only the wall clocks know how much has
  // passed. Wall clocks behind the group time are certainly wrong.
  auto readings = peer_clocks.readings(local_clock);
  std::erase_if(readings, [this](std::int64_t each) { return each < ms_; });
  set(readings.empty() ? ms_ : median_of(std::move(readings)).low_ms);
}

std::int64_t group_clock::now_ms(const clock& local_clock, const wall_clocks& peer_clocks) {
  tick(local_clock.now());

  // A follower that has not received the group time since starting uses the median wall clock.
  if (!synced_ && !is_leader_)
    return std::max(ms_, median_of(peer_clocks.readings(local_clock)).low_ms);

  // Only the leader corrects the clock, and only once it may do so by a whole millisecond.
  if (!is_leader_ || ms_since_slew_ < slew_divisor) return ms_;
  const auto median = median_of(peer_clocks.readings(local_clock));
  const auto offset = std::clamp(ms_, median.low_ms, median.high_ms) - ms_;
  const auto slew_max = take_slew_budget();

  // Slewing would take too long for a clock that is far behind, so that clock jumps ahead. It never
  // jumps back.
  if (offset > clock_step_threshold_ms) {
    step_ms_ += offset;
    ms_ += offset;
  } else {
    ms_ += std::clamp(offset, -slew_max, slew_max);
  }
  return ms_;
}

}  // namespace understudy::raft
