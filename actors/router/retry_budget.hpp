#pragma once
/// Keeps the client-side load balancer from multiplying the load on overloaded nodes. A token
/// bucket limits retries and hedges (extra copies of slow requests) to a fraction of all requests.
/// The caller passes in the time.
///
/// Each request deposits `ratio` tokens, each second adds `per_second_min` tokens, and each retry
/// withdraws one token. A failover from a failed node is always allowed, because a failover adds no
/// load to the cluster. A failover may overdraw the bucket, which delays later retries and hedges.
///
/// Source: Finagle's RetryBudget.

#include "runtime/ports/clock.hpp"

namespace understudy {

struct retry_options {
  double ratio = 0.2;
  double per_second_min = 10;
  double tokens_max = 100;
};

class retry_budget {
 public:
  retry_budget(const retry_options& options, time_point now)
      : options_(options), tokens_(options.per_second_min), refilled_at_(now) {}

  /// Adds the tokens that one new request earns.
  void deposit();
  /// Withdraws a token for an optional retry or hedge. Returns false if no token is available.
  [[nodiscard]] bool try_withdraw(time_point now);
  /// Withdraws a token for a mandatory retry, even if the balance becomes negative.
  void force_withdraw(time_point now);

  double tokens(time_point now);

 private:
  void refill(time_point now);

  retry_options options_;
  double tokens_;
  time_point refilled_at_;
};

}  // namespace understudy
