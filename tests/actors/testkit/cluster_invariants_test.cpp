// Unit tests of the simulator's cross-replica invariants, with fake replicas that violate each
// invariant.
#include "actors/testkit/cluster_invariants.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

namespace understudy {
namespace {

using testing::HasSubstr;
using namespace std::chrono_literals;

struct fake_replica final : inspectable {
  inspected_replica current{"s", "follower", {1}, {}, {0}, {0}, {0}};
  std::uint64_t digest = 7;
  std::map<std::uint64_t, std::int64_t> entry_times_ms = {};

  inspected_replica view() const override { return current; }
  void check_invariants() const override {}
  std::optional<std::uint64_t> entry_digest(log_index index) const override {
    return digest + index.value;
  }
  std::optional<std::int64_t> entry_time_ms(log_index index) const override {
    const auto at = entry_times_ms.find(index.value);
    return at == entry_times_ms.end() ? std::nullopt : std::optional{at->second};
  }
  std::uint64_t state_digest() const override { return 0; }
  std::uint64_t record_bytes() const override { return 0; }
};

TEST(ClusterInvariants, AllowOneLeaderPerEpoch) {
  cluster_invariants checks{600ms};
  fake_replica leader;
  leader.current.role = "leader";
  EXPECT_EQ(checks.check_replica("a", 1, leader, 0ms), std::nullopt);
  EXPECT_THAT(checks.check_replica("b", 1, leader, 0ms).value_or(""),
              HasSubstr("epoch 1 has two leaders"));
  leader.current.epoch = {2};
  EXPECT_EQ(checks.check_replica("c", 1, leader, 0ms), std::nullopt);
  EXPECT_EQ(checks.latest_leadership("s")->node, "c");
}

TEST(ClusterInvariants, DetectDecreasingEntryTimestamps) {
  cluster_invariants checks{600ms};
  fake_replica replica;
  replica.entry_times_ms = {{1, 1'000}, {2, 1'000}, {4, 999}};
  replica.current.commit_index = {0};
  EXPECT_EQ(checks.check_replica("a", 1, replica, 0ms), std::nullopt);
  replica.current.commit_index = {3};
  EXPECT_EQ(checks.check_replica("a", 1, replica, 0ms), std::nullopt);
  replica.current.commit_index = {4};
  EXPECT_THAT(checks.check_replica("a", 1, replica, 0ms).value_or(""),
              HasSubstr("entry 4 has an earlier timestamp"));
}

TEST(ClusterInvariants, DetectADecreasingEpochOrCommitIndex) {
  cluster_invariants checks{600ms};
  fake_replica replica;
  replica.current.epoch = {3};
  replica.current.commit_index = {5};
  EXPECT_EQ(checks.check_replica("a", 1, replica, 0ms), std::nullopt);
  replica.current.commit_index = {4};
  EXPECT_THAT(checks.check_replica("a", 1, replica, 0ms).value_or(""),
              HasSubstr("commit went back from 5 to 4"));
  replica.current.epoch = {2};
  EXPECT_THAT(checks.check_replica("a", 1, replica, 0ms).value_or(""),
              HasSubstr("epoch went back from 3 to 2"));
  EXPECT_EQ(checks.check_replica("a", 2, replica, 0ms), std::nullopt) << "the node restarted";
  replica.current.epoch = {1};
  replica.current.opened_at = time_point{std::chrono::seconds{1}};
  EXPECT_EQ(checks.check_replica("a", 2, replica, 0ms), std::nullopt) << "the replica was reopened";
}

TEST(ClusterInvariants, DetectDifferentEntriesCommittedAtOneIndex) {
  cluster_invariants checks{600ms};
  fake_replica one, other;
  ASSERT_EQ(checks.check_replica("a", 1, one, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, other, 0ms), std::nullopt);
  one.current.commit_index = {2};
  ASSERT_EQ(checks.check_replica("a", 1, one, 0ms), std::nullopt);
  EXPECT_EQ(checks.commit_index("s"), log_index{2});
  other.current.commit_index = {2};
  other.digest = 8;
  EXPECT_THAT(checks.check_replica("b", 1, other, 0ms).value_or(""),
              HasSubstr("entry 1 is not what another"));
}

// A deposed leader has a grace period to step down. Time during which the leader's process was
// paused does not count.
TEST(ClusterInvariants, DetectADeposedLeaderThatDoesNotStepDown) {
  cluster_invariants checks{600ms};
  fake_replica former, newer;
  former.current.role = newer.current.role = "leader";
  newer.current.epoch = {2};
  ASSERT_EQ(checks.check_replica("a", 1, former, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, newer, 10s), std::nullopt);
  for (auto at = 10'000ms; at <= 10'500ms; at += 20ms)
    ASSERT_EQ(checks.check_replica("a", 1, former, at), std::nullopt) << at.count();
  EXPECT_EQ(checks.check_replica("a", 1, former, 20s), std::nullopt)
      << "the process was paused for ten seconds";
  EXPECT_THAT(checks.check_replica("a", 1, former, 20'020ms).value_or(""),
              HasSubstr("leads epoch 1 while b leads epoch 2"));
}

TEST(ClusterInvariants, GiveAPausedLeaderTheFullGracePeriodAfterThePause) {
  cluster_invariants checks{600ms};
  fake_replica former, newer;
  former.current.role = newer.current.role = "leader";
  newer.current.epoch = {2};
  ASSERT_EQ(checks.check_replica("a", 1, former, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, newer, 0ms), std::nullopt);
  for (auto at = 50ms; at <= 5000ms; at += 50ms)
    ASSERT_EQ(checks.check_replica("a", 1, former, at, true), std::nullopt) << at.count();
  for (auto at = 5050ms; at <= 5600ms; at += 50ms)
    ASSERT_EQ(checks.check_replica("a", 1, former, at), std::nullopt) << at.count();
  EXPECT_THAT(checks.check_replica("a", 1, former, 5650ms).value_or(""), HasSubstr("stale leader"));
}

// Replica a has committed one entry and replica b three entries. Then b restarts without the
// entries, so only the learner c holds entries 2 and 3.
TEST(ClusterInvariants, AfterQuorumLossForgetOnlyEntriesThatNoVoterHolds) {
  cluster_invariants checks{600ms};
  fake_replica a, b;
  const std::array members{node_id_of("a"), node_id_of("b"), node_id_of("c")};
  ASSERT_EQ(checks.check_replica("c", 1, b, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("a", 1, a, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, b, 0ms), std::nullopt);
  a.current.commit_index = {1};
  ASSERT_EQ(checks.check_replica("a", 1, a, 0ms), std::nullopt);
  b.current.commit_index = {3};
  ASSERT_EQ(checks.check_replica("b", 1, b, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("c", 1, b, 0ms), std::nullopt);
  b.current.commit_index = {0};
  ASSERT_EQ(checks.check_replica("b", 2, b, 0ms), std::nullopt);
  b.current.members = members;
  b.current.voters = 2;
  b.current.role = "leader";
  b.current.epoch = {2};
  b.current.elected_after_loss = true;
  ASSERT_EQ(checks.check_replica("b", 2, b, 0ms), std::nullopt);
  EXPECT_EQ(checks.commit_index("s"), log_index{1});
  b.digest = 9;
  b.current.commit_index = {1};
  EXPECT_THAT(checks.check_replica("b", 2, b, 0ms).value_or(""),
              HasSubstr("entry 1 is not what another"))
      << "replica a still holds entry 1";
  b.current.commit_index = {2};
  EXPECT_EQ(checks.check_replica("b", 2, b, 0ms), std::nullopt);
}

TEST(ClusterInvariants, CheckEachServiceSeparately) {
  cluster_invariants checks{600ms};
  fake_replica leader;
  leader.current.role = "leader";
  EXPECT_EQ(checks.check_replica("a", 1, leader, 0ms), std::nullopt);
  leader.current.service = "t";
  EXPECT_EQ(checks.check_replica("b", 1, leader, 0ms), std::nullopt);
  EXPECT_EQ(checks.latest_leadership("s")->node, "a");
  EXPECT_EQ(checks.latest_leadership("u"), std::nullopt);
}

}  // namespace
}  // namespace understudy
