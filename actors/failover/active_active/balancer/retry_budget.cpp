#include "actors/failover/active_active/balancer/retry_budget.hpp"

#include <algorithm>

namespace understudy {

void retry_budget::refill(time_point now) {
  if (now <= refilled_at_) return;
  const std::chrono::duration<double> elapsed = now - refilled_at_;
  refilled_at_ = now;
  tokens_ = std::min(tokens_max, tokens_ + elapsed.count() * tokens_per_second);
}

void retry_budget::deposit() {
  tokens_ = std::min(tokens_max, tokens_ + tokens_per_request);
}

bool retry_budget::try_withdraw(time_point now) {
  refill(now);
  if (tokens_ < 1) return false;
  tokens_ -= 1;
  return true;
}

void retry_budget::force_withdraw(time_point now) {
  refill(now);
  tokens_ = std::max(-tokens_max, tokens_ - 1);
}

}  // namespace understudy
