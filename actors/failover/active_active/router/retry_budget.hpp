#pragma once
/// Keeps the client-side load balancer from multiplying the load on overloaded nodes. A token
/// bucket limits retries and hedges (extra copies of slow requests) to a fraction of all requests.
/// The caller passes in the time.
///
/// Each request and each second add tokens, and each retry
/// withdraws one token. A failover from a failed node is always allowed, because a failover adds no
/// load to the cluster. A failover may overdraw the bucket, which delays later retries and hedges.
///
/// Source: Finagle's RetryBudget.

#include "runtime/ports/clock.hpp"

namespace understudy {

class retry_budget {
 public:
  static constexpr double tokens_per_request = 0.2;
  static constexpr double tokens_per_second = 10;
  /// The limit on the savings, and on the debt.
  static constexpr double tokens_max = 100;

  explicit retry_budget(time_point now) : refilled_at_(now) {}

  /// Adds the tokens that one new request earns.
  void deposit();
  /// Withdraws a token for an optional retry or hedge. Returns false if no token is available.
  [[nodiscard]] bool try_withdraw(time_point now);
  /// Withdraws a token for a mandatory retry, even if the balance becomes negative.
  void force_withdraw(time_point now);

 private:
  void refill(time_point now);

  double tokens_ = tokens_per_second;
  time_point refilled_at_;
};

}  // namespace understudy
