#include "actors/router/health.hpp"

#include <algorithm>
#include <cmath>

namespace understudy {

bool can_eject(std::size_t ejected, std::size_t known, double ratio_max) {
  if (known < 2 || ejected + 1 >= known) return false;
  const auto ejected_max = std::max(1.0, std::floor(ratio_max * static_cast<double>(known)));
  return static_cast<double>(ejected + 1) <= ejected_max;
}

bool should_panic(std::size_t usable, std::size_t known, double panic_threshold) {
  return usable == 0 || static_cast<double>(usable) < panic_threshold * static_cast<double>(known);
}

double slow_start_weight(duration since_recovery, duration window) {
  constexpr double weight_min = 0.1;
  if (since_recovery >= window) return 1;
  return std::max(weight_min, static_cast<double>(since_recovery.count()) /
                                  static_cast<double>(window.count()));
}

bool target_health::on_check_sent() {
  ++missed_checks_;
  return missed_checks_ == options_->missed_checks_max + 1 && !suspected_;
}

void target_health::on_check_reply(time_point now) {
  if (is_down()) recovered_at_ = now;
  missed_checks_ = 0;
  suspected_ = false;
}

bool target_health::suspect() {
  const bool was_down = is_down();
  suspected_ = true;
  return !was_down;
}

void target_health::eject(time_point now) {
  // Each period of `ejection_time_max` in service cancels one earlier ejection.
  if (ejections_ > 0 && now - ejected_until_ > options_->ejection_time_max) {
    const auto forgiven = (now - ejected_until_) / options_->ejection_time_max;
    ejections_ -= static_cast<unsigned>(std::min<std::int64_t>(ejections_, forgiven));
  }
  ++ejections_;
  consecutive_failures_ = 0;
  ejected_until_ = now + std::min<duration>(options_->ejection_time_base * ejections_,
                                            options_->ejection_time_max);
  recovered_at_ = ejected_until_;
}

double target_health::weight(time_point now) const {
  if (recovered_at_ == time_point{}) return 1;
  return slow_start_weight(now - recovered_at_, options_->slow_start);
}

}  // namespace understudy
