#include "runtime/supervision/supervision_rules.hpp"

#include <algorithm>

namespace understudy::supervision {

duration backoff(const restart_policy& policy, std::size_t attempt, std::uint64_t random) {
  auto full = std::max(duration{0}, std::min(policy.backoff_min, policy.backoff_max));
  for (std::size_t i = 1; i < attempt && full < policy.backoff_max; ++i)
    full = full > policy.backoff_max / 2 ? policy.backoff_max : full * 2;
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
