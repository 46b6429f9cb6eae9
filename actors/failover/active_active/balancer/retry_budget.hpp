#pragma once
/// Keeps the repetitions of calls from multiplying the load on the surviving nodes. A token bucket
/// limits them to a fraction of all calls. The caller passes in the time.
///
/// Each call and each second add tokens, and each repetition withdraws one token. An overdue call
/// (retry_rules.hpp) may overdraw the bucket, which delays later repetitions.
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
  /// Withdraws a token for an optional retry. Returns false if no token is available.
  [[nodiscard]] bool try_withdraw(time_point now);
  /// Withdraws a token for a mandatory retry, even if the balance becomes negative.
  void force_withdraw(time_point now);

 private:
  void refill(time_point now);

  double tokens_ = tokens_per_second;
  time_point refilled_at_;
};

}  // namespace understudy
