// Unit tests for the balancer's rules: outlier ejection, panic threshold, slow start and retry
// budget.
#include "actors/failover/active_active/balancer/health.hpp"
#include "actors/failover/active_active/balancer/retry_budget.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy {
namespace {

using namespace std::chrono_literals;

constexpr time_point started{1h};

TEST(Health, CountsOnlyConsecutiveFailures) {
  target_health health;
  for (int i = 0; i < 4; ++i) EXPECT_FALSE(health.record_failure());
  health.record_success();
  for (int i = 0; i < 4; ++i) EXPECT_FALSE(health.record_failure());
  EXPECT_TRUE(health.record_failure());
}

TEST(Health, EjectionTimeGrowsUpToMaximum) {
  target_health health;
  auto now = started;
  for (auto uncapped = 1s; uncapped < 33s; ++uncapped) {
    const auto expected = std::min(uncapped, 30s);
    health.eject(now);
    EXPECT_TRUE(health.is_ejected(now + expected - 1ms));
    EXPECT_FALSE(health.is_ejected(now + expected));
    now += expected;
  }
}

TEST(Health, EjectionTimeDecaysWhileInService) {
  target_health health;
  health.eject(started);
  health.eject(started + 1s);  // The target is ejected until started + 3 s.
  health.eject(started + 64s);
  EXPECT_FALSE(health.is_ejected(started + 65s));
}

TEST(Ejection, RespectsMaximumShareAndSparesLastTarget) {
  EXPECT_FALSE(can_eject(0, 1));
  EXPECT_FALSE(can_eject(0, 0));
  EXPECT_TRUE(can_eject(0, 2));
  EXPECT_FALSE(can_eject(1, 2));
  EXPECT_TRUE(can_eject(0, 3));
  EXPECT_FALSE(can_eject(1, 3));
  EXPECT_TRUE(can_eject(4, 10));
  EXPECT_FALSE(can_eject(5, 10));
}

TEST(Panic, StartsWhenTooFewTargetsAreHealthy) {
  EXPECT_TRUE(should_panic(0, 3));
  EXPECT_FALSE(should_panic(1, 3));
  EXPECT_TRUE(should_panic(2, 10));
  EXPECT_FALSE(should_panic(3, 10));
}

TEST(SlowStart, RampsWeightUpLinearly) {
  EXPECT_DOUBLE_EQ(slow_start_weight(0ms), 0.1);
  EXPECT_DOUBLE_EQ(slow_start_weight(500ms), 0.5);
  EXPECT_DOUBLE_EQ(slow_start_weight(1s), 1);
  EXPECT_DOUBLE_EQ(slow_start_weight(2s), 1);
}

TEST(SlowStart, AppliesAfterRecoveryAndEjectionButNotAtStart) {
  target_health health;
  EXPECT_DOUBLE_EQ(health.weight(started), 1);
  health.record_recovery(started);
  EXPECT_DOUBLE_EQ(health.weight(started + 500ms), 0.5);
  health.eject(started + 5s);
  EXPECT_DOUBLE_EQ(health.weight(started + 6s), 0.1);
  EXPECT_DOUBLE_EQ(health.weight(started + 7s), 1);
}

/// Withdraws all tokens that `budget` has at the time `now`, and returns their number.
int withdraw_all(retry_budget& budget, time_point now) {
  int count = 0;
  while (budget.try_withdraw(now)) ++count;
  return count;
}

TEST(RetryBudget, AllowsOneRetryForFiveRequests) {
  retry_budget budget{started};
  (void)withdraw_all(budget, started);
  for (int i = 0; i < 14; ++i) budget.deposit();
  EXPECT_EQ(withdraw_all(budget, started), 2);
}

TEST(RetryBudget, AllowsTenRetriesPerSecondWithoutRequests) {
  retry_budget budget{started};
  EXPECT_EQ(withdraw_all(budget, started), 10);
  EXPECT_EQ(withdraw_all(budget, started + 550ms), 5);
}

TEST(RetryBudget, CapsSavingsAndDebtAtMaximumTokens) {
  retry_budget budget{started};
  for (int i = 0; i < 1000; ++i) budget.deposit();
  EXPECT_EQ(withdraw_all(budget, started), 100);
  for (int i = 0; i < 1000; ++i) budget.force_withdraw(started);
  EXPECT_FALSE(budget.try_withdraw(started + 10s));
  EXPECT_EQ(withdraw_all(budget, started + 11s), 10);
}

}  // namespace
}  // namespace understudy
