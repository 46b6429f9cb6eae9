#include "actors/leader_follower/requests/group_time.hpp"

#include <chrono>
#include <utility>

namespace us {

namespace {

using std::chrono::milliseconds;

/// A millisecond of correction for so many that pass.
constexpr std::int64_t correction_each = 128;
/// The group is behind by more than that only where machines began without a clock, or slept. No
/// lock is held for so long, and to catch up slowly would take years.
constexpr std::int64_t far_behind_ms = milliseconds{std::chrono::hours{24}}.count();

}  // namespace

void group_time::tick(time_point now) {
  if (!at_) at_ = now;
  const auto passed = std::max<std::int64_t>(0, (now - *at_) / milliseconds{1});
  *at_ += milliseconds{passed};
  ms_ += passed;
  uncorrected_ += passed;
}

std::int64_t group_time::correction() {
  return std::exchange(uncorrected_, uncorrected_ % correction_each) / correction_each;
}

void group_time::told(std::int64_t ms, time_point now) {
  if (ms <= 0) return;
  tick(now);
  // A message that was long on its way does not set it back; a clock that runs fast is corrected.
  ms_ = std::max(ms, ms_ - correction());
  known_ = true;
  leads_ = false;
}

void group_time::reach(std::int64_t ms, time_point now) {
  if (ms <= 0) return;
  tick(now);
  ms_ = std::max(ms, ms_);
  known_ = true;
}

void group_time::lead(std::int64_t newest_ms, const clock& own, const wall_clocks& all) {
  tick(own.now());
  found(newest_ms);
  uncorrected_ = 0;
  leads_ = true;
  if (std::exchange(known_, true)) return;
  auto shown = all.shown(own);
  std::erase_if(shown, [this](std::int64_t each) { return each < ms_; });  // certainly wrong
  if (!shown.empty()) ms_ = middle_of(std::move(shown)).low_ms;
}

std::int64_t group_time::now_ms(const clock& own, const wall_clocks& all) {
  tick(own.now());
  // A follower that has not heard from a leader since its start uses the median wall clock.
  if (!known_ && !leads_) return std::max(ms_, middle_of(all.shown(own)).low_ms);
  if (!leads_ || uncorrected_ < correction_each) return ms_;
  const auto middle = middle_of(all.shown(own));
  const auto off = std::clamp(ms_, middle.low_ms, middle.high_ms) - ms_;
  const auto most = correction();
  ms_ += off > far_behind_ms ? off : std::clamp(off, -most, most);
  return ms_;
}

}  // namespace us
