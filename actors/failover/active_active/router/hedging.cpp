#include "actors/failover/active_active/router/hedging.hpp"

#include <algorithm>

namespace understudy {

void latency_window::add(duration latency) {
  samples_[count_ % size] = latency.count();
  if (++count_ % refresh_period == 0) refresh();
}

void latency_window::refresh() {
  auto sorted = samples_;
  const auto filled = std::min<std::size_t>(count_, size);
  const auto rank = filled * 95 / 100;
  const auto nth = sorted.begin() + static_cast<std::ptrdiff_t>(rank);
  std::nth_element(sorted.begin(), nth, sorted.begin() + static_cast<std::ptrdiff_t>(filled));
  estimate_ = duration{*nth};
}

duration hedge_delay(const latency_window& latencies, duration attempt_timeout) {
  constexpr duration delay_min = std::chrono::milliseconds{2};
  const auto upper_bound = attempt_timeout / 2;
  if (latencies.estimate() == duration{0}) return upper_bound;
  return std::clamp(latencies.estimate(), std::min(delay_min, upper_bound), upper_bound);
}

}  // namespace understudy
