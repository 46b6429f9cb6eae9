#include "runtime/supervision/supervision_rules.hpp"

#include "runtime/core/backoff.hpp"

#include <algorithm>

namespace understudy::supervision {

duration restart_delay(const restart_policy& policy, std::size_t attempt, std::uint64_t random) {
  const backoff series{std::max(policy.backoff_min, duration{0}),
                       std::max(policy.backoff_max, duration{0})};
  const auto full = series.delay(std::max<std::size_t>(attempt, 1) - 1);
  const auto half = full / 2;
  const auto jitter_max = static_cast<std::uint64_t>((full - half).count());
  return half + duration{static_cast<duration::rep>(random % (jitter_max + 1))};
}

bool restart_window::record_restart(time_point now) {
  while (!times_.empty() && now - times_.front() >= policy_.window) times_.pop_front();
  times_.push_back(now);
  return times_.size() <= policy_.restarts_max;
}

std::size_t failure_streak::record_failure(const restart_policy& policy, time_point started_at,
                                           time_point now) {
  if (now - started_at >= policy.window) *this = {};
  return ++attempts_;
}

}  // namespace understudy::supervision
