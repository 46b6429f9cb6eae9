// Unit tests for the router's resilience rules: health checks, outlier ejection, panic threshold,
// slow start, retry budget and hedge delay.
#include "actors/router/health.hpp"
#include "actors/router/hedging.hpp"
#include "actors/router/retry_budget.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

constexpr time_point start{1h};

TEST(Health, IsDownAfterMissedChecks) {
  const health_options rules{.missed_checks_max = 2};
  target_health health{rules};
  EXPECT_FALSE(health.on_check_sent());
  EXPECT_FALSE(health.on_check_sent());
  EXPECT_FALSE(health.is_down());
  EXPECT_TRUE(health.on_check_sent())
      << "the first two checks are unanswered when the third is due";
  EXPECT_TRUE(health.is_down());
  EXPECT_FALSE(health.on_check_sent()) << "the target was already down";
  health.on_check_reply(start);
  EXPECT_FALSE(health.is_down());
}

TEST(Health, SuspectedTargetIsDownUntilCheckSucceeds) {
  const health_options rules;
  target_health health{rules};
  EXPECT_TRUE(health.suspect());
  EXPECT_FALSE(health.suspect());
  EXPECT_TRUE(health.is_down());
  health.on_check_reply(start);
  EXPECT_FALSE(health.is_down());
}

TEST(Health, CountsOnlyConsecutiveFailures) {
  const health_options rules{.failures_max = 3};
  target_health health{rules};
  EXPECT_FALSE(health.record_failure());
  EXPECT_FALSE(health.record_failure());
  health.record_success();
  EXPECT_FALSE(health.record_failure());
  EXPECT_FALSE(health.record_failure());
  EXPECT_TRUE(health.record_failure());
}

TEST(Health, EjectionTimeGrowsUpToMaximum) {
  const health_options rules{.ejection_time_base = 1s, .ejection_time_max = 3s};
  target_health health{rules};
  auto now = start;
  for (auto expected : {1s, 2s, 3s, 3s}) {
    health.eject(now);
    EXPECT_TRUE(health.is_ejected(now + expected - 1ms));
    EXPECT_FALSE(health.is_ejected(now + expected));
    now += expected;
  }
}

TEST(Health, EjectionTimeDecaysWhileInService) {
  const health_options rules{.ejection_time_base = 1s, .ejection_time_max = 3s};
  target_health health{rules};
  health.eject(start);
  health.eject(start + 1s);  // The target is ejected until start + 3 s.
  health.eject(start + 12s);
  EXPECT_FALSE(health.is_ejected(start + 13s));
}

TEST(Ejection, RespectsMaximumShareAndSparesLastTarget) {
  EXPECT_FALSE(can_eject(0, 1, 1));
  EXPECT_FALSE(can_eject(0, 0, 1));
  EXPECT_TRUE(can_eject(0, 2, 0.1)) << "one ejection is allowed regardless of the share";
  EXPECT_FALSE(can_eject(1, 2, 1));
  EXPECT_TRUE(can_eject(0, 3, 0.5));
  EXPECT_FALSE(can_eject(1, 3, 0.5));
  EXPECT_TRUE(can_eject(4, 10, 0.5));
  EXPECT_FALSE(can_eject(5, 10, 0.5));
}

TEST(Panic, StartsWhenTooFewTargetsAreHealthy) {
  EXPECT_TRUE(should_panic(0, 3, 0.3));
  EXPECT_FALSE(should_panic(1, 3, 0.3));
  EXPECT_TRUE(should_panic(2, 10, 0.3));
  EXPECT_FALSE(should_panic(3, 10, 0.3));
}

TEST(SlowStart, RampsWeightUpLinearly) {
  EXPECT_DOUBLE_EQ(slow_start_weight(0ms, 1s), 0.1);
  EXPECT_DOUBLE_EQ(slow_start_weight(500ms, 1s), 0.5);
  EXPECT_DOUBLE_EQ(slow_start_weight(1s, 1s), 1);
  EXPECT_DOUBLE_EQ(slow_start_weight(0ms, 0s), 1);
}

TEST(SlowStart, AppliesAfterRecoveryAndEjectionButNotAtStart) {
  const health_options rules{.ejection_time_base = 1s, .slow_start = 1s};
  target_health health{rules};
  health.on_check_reply(start);
  EXPECT_DOUBLE_EQ(health.weight(start), 1);
  health.suspect();
  health.on_check_reply(start);
  EXPECT_DOUBLE_EQ(health.weight(start + 500ms), 0.5);
  health.eject(start + 5s);
  EXPECT_DOUBLE_EQ(health.weight(start + 6s), 0.1);
  EXPECT_DOUBLE_EQ(health.weight(start + 7s), 1);
}

TEST(RetryBudget, AllowsFixedRatioOfRequests) {
  retry_budget budget{{.ratio = 0.25, .per_second_min = 0, .tokens_max = 10}, start};
  EXPECT_FALSE(budget.try_withdraw(start));
  for (int i = 0; i < 8; ++i) budget.deposit();
  EXPECT_TRUE(budget.try_withdraw(start));
  EXPECT_TRUE(budget.try_withdraw(start));
  EXPECT_FALSE(budget.try_withdraw(start));
}

TEST(RetryBudget, AllowsMinimumRateWithoutRequests) {
  retry_budget budget{{.ratio = 0, .per_second_min = 2, .tokens_max = 10}, start};
  EXPECT_TRUE(budget.try_withdraw(start));
  EXPECT_TRUE(budget.try_withdraw(start));
  EXPECT_FALSE(budget.try_withdraw(start));
  EXPECT_TRUE(budget.try_withdraw(start + 500ms));
  EXPECT_FALSE(budget.try_withdraw(start + 900ms));
}

TEST(RetryBudget, CapsSavingsAndDebtAtMaximumTokens) {
  retry_budget budget{{.ratio = 1, .per_second_min = 0, .tokens_max = 3}, start};
  for (int i = 0; i < 100; ++i) budget.deposit();
  EXPECT_DOUBLE_EQ(budget.tokens(start), 3);
  for (int i = 0; i < 100; ++i) budget.force_withdraw(start);
  EXPECT_DOUBLE_EQ(budget.tokens(start), -3);
  EXPECT_FALSE(budget.try_withdraw(start));
}

TEST(Latencies, HaveNoEstimateBeforeEnoughSamples) {
  latency_window window;
  for (std::size_t i = 0; i + 1 < latency_window::refresh_period; ++i) window.add(1ms);
  EXPECT_EQ(window.estimate(), 0ms);
  window.add(1ms);
  EXPECT_EQ(window.estimate(), 1ms);
}

TEST(Latencies, EstimateThe95thPercentile) {
  latency_window window{0.95};
  for (int i = 0; i < 256; ++i) window.add(std::chrono::milliseconds{i < 12 ? 1000 : 1 + i % 4});
  EXPECT_EQ(window.estimate(), 4ms) << "12 of 256 samples are slower, which is less than 5 %";
  for (int i = 0; i < 256; ++i) window.add(7ms);
  EXPECT_EQ(window.estimate(), 7ms) << "old samples must be evicted";
}

TEST(Hedging, DelayIsLatencyEstimateWithinBounds) {
  latency_window window;
  EXPECT_EQ(hedge_delay(window, {}, 200ms), 100ms) << "there is no latency estimate yet";
  for (int i = 0; i < 64; ++i) window.add(10us);
  EXPECT_EQ(hedge_delay(window, {.delay_min = 2ms}, 200ms), 2ms);
  for (int i = 0; i < 256; ++i) window.add(30ms);
  EXPECT_EQ(hedge_delay(window, {.delay_min = 2ms}, 200ms), 30ms);
  EXPECT_EQ(hedge_delay(window, {.delay_min = 2ms}, 40ms), 20ms);
}

}  // namespace
}  // namespace understudy
