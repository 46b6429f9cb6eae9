// Unit tests for the pure election and lease rules of active-passive groups, with fixed inputs and
// expected values.
#include "actors/failover/active_passive/election_rules.hpp"
#include "actors/failover/active_passive/hooks/hook_rules.hpp"
#include "actors/failover/active_passive/leases/lease_rules.hpp"
#include "actors/failover/active_passive/leases/promise_merge.hpp"
#include "actors/failover/active_passive/roles.hpp"

#include <gtest/gtest.h>

namespace understudy::active_passive::rules {
namespace {

using namespace std::chrono_literals;

constexpr node_id a{1};
constexpr node_id b{2};
constexpr node_id c{3};

time_point at(duration since_start) {
  return time_point{1h + since_start};
}

TEST(Claims, AreRankedByEpochThenPriorityThenSmallerId) {
  EXPECT_TRUE(outranks({{2}, 1, b}, {{1}, 254, a}));
  EXPECT_TRUE(outranks({{2}, 101, b}, {{2}, 100, a}));
  EXPECT_TRUE(outranks({{2}, 100, a}, {{2}, 100, b}));
  EXPECT_FALSE(outranks({{2}, 100, b}, {{2}, 100, a}));
  EXPECT_FALSE(outranks({{2}, 100, a}, {{2}, 100, a}));
}

TEST(Rank, CountsNodesWithPrecedence) {
  EXPECT_EQ(rank({100, b}, {}), 0u);
  EXPECT_EQ(rank({100, b}, {{100, a}, {100, c}}), 1u);
  EXPECT_EQ(rank({100, b}, {{200, c}, {99, a}}), 1u);
  EXPECT_EQ(rank({100, c}, {{100, a}, {100, b}}), 2u);
}

TEST(Takeover, WaitsForThreeMissedHeartbeatsPlusRankSkew) {
  const takeover_timing timeouts{20ms, 3};
  EXPECT_EQ(takeover_deadline({at(0s), at(1s), {}}, timeouts, 0), at(1060ms));
  EXPECT_EQ(takeover_deadline({at(0s), at(1s), {}}, timeouts, 1), at(1100ms));
}

TEST(Takeover, CountsFromStartWhenNoHeartbeatWasReceived) {
  EXPECT_EQ(takeover_deadline({at(5s), {}, {}}, {20ms, 3}, 0), at(5060ms));
}

TEST(Takeover, RestartsTimeoutAfterLocalPause) {
  EXPECT_EQ(takeover_deadline({at(9s), at(1s), {}}, {20ms, 3}, 0), at(9060ms));
}

TEST(Takeover, WaitsOnlyForRankSkewAfterActiveLeaves) {
  EXPECT_EQ(takeover_deadline({at(0s), at(1s), at(1010ms)}, {20ms, 3}, 0), at(1010ms));
  EXPECT_EQ(takeover_deadline({at(0s), at(1s), at(1010ms)}, {20ms, 3}, 1), at(1050ms));
}

TEST(Overlap, IsTheTimeInWhichBothWereActive) {
  EXPECT_EQ(overlap_duration(10s, 0s, 2s), 2s) << "the peer became active two seconds ago";
  EXPECT_EQ(overlap_duration(1s, 0s, 2s), 1s) << "this node became active after the peer";
  EXPECT_EQ(overlap_duration(10s, 500ms, 2s), 1500ms) << "this node stepped down half a second ago";
  EXPECT_EQ(overlap_duration(10s, 3s, 2s), 0s)
      << "this node stepped down before the peer became active";
}

TEST(FlapDamper, DampsAfterMaximumActivationsInWindow) {
  flap_damper flaps{3, 60s};
  for (int i = 0; i < 2; ++i) flaps.record_activation(at(1s * i));
  EXPECT_FALSE(flaps.is_damped(at(2s)));
  flaps.record_activation(at(2s));
  EXPECT_TRUE(flaps.is_damped(at(3s)));
  EXPECT_FALSE(flaps.is_damped(at(61s)));
}

TEST(HoldTime, IsShorterThanTheLeaseByTheDriftOfBothClocks) {
  EXPECT_EQ(hold_time(100ms, 0), 100ms);
  // Worst case: the holder's clock runs 1 % slow and the granting node's clock runs 1 % fast.
  const auto held = hold_time(100ms, 10'000);
  EXPECT_LE(static_cast<double>(held.count()) / 0.99, 100e6 / 1.01 + 1);
  EXPECT_GT(held, 97ms);
}

constexpr lease_grant for_a{{1}, a};
constexpr lease_grant for_b{{2}, b};

/// Returns a ledger whose start-up wait has passed and that has granted the lease to node a.
lease_ledger granted_to_a() {
  lease_ledger ledger{{}, at(0s), 100ms};
  ledger.on_persisted(for_a);
  EXPECT_EQ(ledger.evaluate(for_a, at(1s)), grant_decision::granted);
  return ledger;
}

TEST(LeaseRenewal, NeedsADurablePromiseAndCannotEndANewerGrant) {
  const node_id holder{1};
  const node_id other{2};
  const auto renewal = lease_purpose::renewal;
  const lease_grant old{{1}, holder};
  lease_ledger ledger{{{3}, other}, at(0s), 100ms};
  EXPECT_EQ(ledger.evaluate(old, at(50ms), renewal), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate(old, at(1s), renewal), grant_decision::persist_first);
  ASSERT_EQ(ledger.promise_for(old), (lease_grant{{4}, holder}));
  ledger.on_persisted({{4}, holder});
  EXPECT_EQ(ledger.evaluate(old, at(1s)), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate({{4}, holder}, at(1s)), grant_decision::granted);
  EXPECT_EQ(ledger.evaluate(old, at(1010ms), renewal), grant_decision::granted);
  ledger.release(old);
  EXPECT_EQ(ledger.holder(at(1050ms)), holder);
}

TEST(LeaseLedger, PersistsGrantBeforeGranting) {
  lease_ledger ledger{{}, at(0s), 100ms};
  EXPECT_EQ(ledger.evaluate(for_a, at(1s)), grant_decision::persist_first);
  ledger.on_persisted(for_a);
  EXPECT_EQ(ledger.evaluate(for_a, at(1s)), grant_decision::granted);
  EXPECT_EQ(ledger.holder(at(1099ms)), a);
  EXPECT_EQ(ledger.holder(at(1100ms)), node_id{});
}

TEST(LeaseLedger, RejectsOtherNodesUntilGrantExpires) {
  auto ledger = granted_to_a();
  EXPECT_EQ(ledger.evaluate(for_b, at(1099ms)), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate(for_a, at(1050ms)), grant_decision::granted)
      << "a renewal restarts the lease";
  EXPECT_EQ(ledger.evaluate(for_b, at(1149ms)), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate(for_b, at(1150ms)), grant_decision::persist_first);
}

TEST(LeaseLedger, GrantsImmediatelyAfterHolderReleases) {
  auto ledger = granted_to_a();
  ledger.release({{9}, a});
  EXPECT_EQ(ledger.evaluate(for_b, at(1001ms)), grant_decision::rejected)
      << "the release was for another epoch";
  ledger.release(for_a);
  EXPECT_EQ(ledger.evaluate(for_b, at(1001ms)), grant_decision::persist_first);
}

TEST(LeaseLedger, RejectsOlderEpochAndSecondHolderInSameEpoch) {
  auto ledger = granted_to_a();
  ledger.on_persisted(for_b);
  EXPECT_EQ(ledger.evaluate(for_a, at(9s)), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate({{2}, c}, at(9s)), grant_decision::rejected);
}

TEST(LeaseLedger, GrantsOnlyToLastHolderForOneLeaseAfterStart) {
  lease_ledger ledger{for_a, at(0s), 100ms};
  EXPECT_EQ(ledger.evaluate(for_b, at(99ms)), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate(for_a, at(99ms)), grant_decision::granted);
  lease_ledger other{for_a, at(0s), 100ms};
  EXPECT_EQ(other.evaluate(for_b, at(100ms)), grant_decision::persist_first);
}

TEST(LeaseLedger, EndsAGrantToAKnownHolderAtARenewalInANewerEpoch) {
  constexpr auto renewal = lease_purpose::renewal;
  lease_ledger ledger{for_a, at(0s), 100ms};
  EXPECT_EQ(ledger.evaluate({for_a.epoch, b}, at(1ms), renewal), grant_decision::rejected);
  EXPECT_EQ(ledger.evaluate(for_b, at(1ms), renewal), grant_decision::persist_first);
  ledger.on_persisted(for_b);
  EXPECT_EQ(ledger.evaluate(for_b, at(2ms), renewal), grant_decision::granted);
  EXPECT_EQ(ledger.evaluate(for_a, at(3ms), renewal), grant_decision::rejected) << "a late one";
  lease_ledger restored{{for_a.epoch, {}}, at(0s), 100ms};
  EXPECT_EQ(restored.evaluate(for_b, at(1ms), renewal), grant_decision::rejected);
}

TEST(LeaseTally, MeasuresFromRequestTimeAndCountsEachNodeOnce) {
  lease_tally tally{90ms, 1000};
  const assignment granters{.replicas = {a, b, c}};
  const auto first = tally.start_round(at(0s), granters);
  const auto second = tally.start_round(at(20ms), granters);
  EXPECT_FALSE(tally.record_grant(first, a, 1));
  EXPECT_FALSE(tally.record_grant(first, a, 1));
  EXPECT_FALSE(tally.record_grant(second, b, 1)) << "the grant belongs to another round";
  EXPECT_TRUE(tally.record_grant(first, b, 1));
  EXPECT_EQ(tally.held_until(), at(90ms));
  EXPECT_TRUE(tally.record_grant(second, a, 1));
  EXPECT_EQ(tally.held_until(), at(110ms));
  EXPECT_TRUE(tally.record_grant(first, c, 1)) << "a late grant for the first round";
  EXPECT_EQ(tally.held_until(), at(110ms)) << "a late grant must not shorten the lease";
}

TEST(LeaseTally, CountsOnlyTheGrantersOfTheRound) {
  lease_tally tally{90ms, 1000};
  const auto round = tally.start_round(at(0s), {.replicas = {a, b}, .added_at = {{b, 9}}});
  EXPECT_FALSE(tally.record_grant(round, a, 1));
  EXPECT_FALSE(tally.record_grant(round, c, 1));
  EXPECT_FALSE(tally.record_grant(round, b, 1)) << "b does not know that it was added again";
  EXPECT_TRUE(tally.record_grant(round, b, 9));
}

TEST(LeaseTally, IgnoresGrantsForUnknownRounds) {
  lease_tally tally{90ms, 1000};
  EXPECT_FALSE(tally.record_grant(7, a, 1)) << "the round was started by a previous actor";
}

TEST(PromiseMerge, WaitsOneLeaseAndAsksAgainIfTheSourcesDisagree) {
  promise_merge merge{{{a, b, c}}, 100ms, 90ms};
  merge.record(a, {at(0s), true, {{5}, a}}, at(1ms));
  merge.record(b, {at(0s), true, {{5}, b}}, at(2ms));
  EXPECT_FALSE(merge.agreed_promise(at(2ms)));
  merge.record(a, {at(102ms), true, {{5}, a}}, at(103ms));
  merge.record(b, {at(101ms), true, {{5}, b}}, at(103ms));
  EXPECT_FALSE(merge.highest_promise({}, at(103ms))) << "b was asked before the wait ended";
  merge.record(b, {at(102ms), true, {{5}, b}}, at(104ms));
  EXPECT_EQ(merge.highest_promise({}, at(104ms)), (lease_grant{{5}, {}}));
}

TEST(PromiseMerge, AgreesOnlyOnRecentRepliesOfCountingGranters) {
  promise_merge merge{{{a, b, c}}, 100ms, 90ms};
  merge.record(a, {at(0s), true, for_a}, at(1ms));
  merge.record(b, {at(0s), false, for_a}, at(1ms));
  EXPECT_FALSE(merge.agreed_promise(at(1ms)));
  EXPECT_FALSE(merge.has_started_wait()) << "b has lost its disk, so c is needed";
  merge.record(c, {at(50ms), true, for_a}, at(51ms));
  EXPECT_EQ(merge.agreed_promise(at(51ms)), for_a);
  EXPECT_FALSE(merge.agreed_promise(at(91ms)));
}

TEST(Roles, AllowOnlyLegalTransitions) {
  EXPECT_TRUE(is_valid_transition(role::passive, role::candidate));
  EXPECT_FALSE(is_valid_transition(role::passive, role::active));
  EXPECT_TRUE(is_valid_transition(role::candidate, role::active));
  EXPECT_FALSE(is_valid_transition(role::active, role::candidate));
  EXPECT_FALSE(is_valid_transition(role::ineligible, role::active));
}

TEST(GiveWayBackoff, DoublesUntilTheNodeHasBeenWellForLong) {
  give_way_backoff backoff{10s};
  backoff.record_failure(at(0s));
  EXPECT_FALSE(backoff.is_backing_off(at(10s)));
  backoff.record_failure(at(15s));
  EXPECT_TRUE(backoff.is_backing_off(at(34s)));
  backoff.record_failure(at(1h));
  EXPECT_FALSE(backoff.is_backing_off(at(1h + 10s)));
}

TEST(HookSchedule, RunsOnlyTheHookOfTheLatestRoleAfterTheRunningHook) {
  hook_schedule schedule{1s, 3s};
  schedule.on_role_changed({"vip", role::active, {1}, ""});
  ASSERT_TRUE(schedule.start_next(at(0s)));
  schedule.on_role_changed({"vip", role::passive, {1}, ""});
  schedule.on_role_changed({"vip", role::ineligible, {1}, "", obstacle_kind::check});
  EXPECT_FALSE(schedule.start_next(at(0s)));
  schedule.on_ended(failure{errc::io_failed, "exit code 1"}, at(1s));
  EXPECT_EQ(schedule.last_error(), std::nullopt)
      << "the failure of a superseded hook does not matter";
  EXPECT_EQ(schedule.start_next(at(1s))->kind, hook_kind::fault);
}

TEST(HookSchedule, ReportsTheFailureOfARunFromAnEarlierEpoch) {
  hook_schedule schedule{1s, 3s};
  schedule.on_role_changed({"vip", role::active, {1}, ""});
  ASSERT_TRUE(schedule.start_next(at(0s)));
  schedule.on_role_changed({"vip", role::passive, {2}, ""});
  schedule.on_role_changed({"vip", role::active, {3}, ""});
  schedule.on_ended(failure{errc::io_failed, "exit code 1"}, at(1s));
  EXPECT_EQ(schedule.last_error(), "exit code 1");
  EXPECT_EQ(schedule.start_next(at(1s))->epoch, epoch{3});
  schedule.on_role_changed({"vip", role::passive, {4}, ""});
  schedule.on_role_changed({"vip", role::active, {5}, ""});
  EXPECT_EQ(schedule.last_error(), "exit code 1") << "no hook has succeeded since";
}

TEST(HookSchedule, RetriesWithABoundedBackoff) {
  hook_schedule schedule{1s, 3s};
  schedule.on_role_changed({"vip", role::active, {1}, ""});
  auto now = at(0s);
  for (const auto delay : {1s, 2s, 3s, 3s}) {
    ASSERT_TRUE(schedule.start_next(now));
    schedule.on_ended(failure{errc::io_failed, "exit code 1"}, now);
    schedule.repeat_active("b has run its hook");
    EXPECT_EQ(schedule.retry_at(), now += delay);
  }
  EXPECT_EQ(schedule.state(), workload_state::keeps_failing);
}

}  // namespace
}  // namespace understudy::active_passive::rules
