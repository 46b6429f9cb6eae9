#pragma once
/// How many requests may be sent a second time: a share of all requests, so that retries and hedges
/// never multiply the load of nodes that are slow because they are overloaded.
///
/// A bucket of tokens: each request puts `ratio` in, time puts `per_second_min` in, a retry takes
/// one. Moving a request away from a node that is known to be gone is never refused (nobody else
/// has more load from it than it would have had); it may leave the bucket in debt, which later
/// hedges pay for. Pure: time comes in. Source: Finagle's RetryBudget.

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

  void deposit();
  /// For a retry or hedge that may as well wait. False: not now.
  [[nodiscard]] bool try_withdraw(time_point now);
  /// For one that must be.
  void force_withdraw(time_point now);

  double tokens(time_point now);

 private:
  void refill(time_point now);

  retry_options options_;
  double tokens_;
  time_point refilled_at_;
};

}  // namespace understudy
