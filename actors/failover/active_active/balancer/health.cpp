#include "actors/failover/active_active/balancer/health.hpp"

#include <algorithm>

namespace understudy {

bool can_eject(std::size_t ejected, std::size_t known) {
  return ejected < known / 2;
}

bool should_panic(std::size_t usable, std::size_t known) {
  constexpr std::size_t usable_percent_min = 30;
  return usable == 0 || usable * 100 < known * usable_percent_min;
}

double slow_start_weight(duration since_recovery) {
  constexpr double weight_min = 0.1;
  return std::clamp(std::chrono::duration<double>{since_recovery}.count(), weight_min, 1.0);
}

void target_health::eject(time_point now) {
  // Each period of `ejection_time_max` in service cancels one earlier ejection.
  if (ejections_ > 0 && now - ejected_until_ > ejection_time_max) {
    const auto forgiven = (now - ejected_until_) / ejection_time_max;
    ejections_ -= static_cast<unsigned>(std::min<std::int64_t>(ejections_, forgiven));
  }

  // The node stays out for longer each time, and its slow start begins when it returns.
  ++ejections_;
  consecutive_failures_ = 0;
  ejected_until_ = now + std::min<duration>(ejection_time_base * ejections_, ejection_time_max);
  recovered_at_ = ejected_until_;
}

double target_health::weight(time_point now) const {
  // A node that has never failed needs no slow start.
  if (recovered_at_ == time_point{}) return 1;
  return slow_start_weight(now - recovered_at_);
}

}  // namespace understudy
