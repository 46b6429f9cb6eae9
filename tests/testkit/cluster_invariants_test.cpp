// The checks among replicas notice what they are for.
#include "actors/testkit/cluster_invariants.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

namespace understudy {
namespace {

using testing::HasSubstr;
using namespace std::chrono_literals;

struct fake_replica final : inspectable {
  replica_view now{"s", "follower", {1}, {}, {0}, {0}, {0}};
  std::uint64_t digest = 7;
  std::map<std::uint64_t, std::int64_t> made = {};

  replica_view view() const override { return now; }
  void check_invariants() const override {}
  std::optional<std::uint64_t> entry_digest(log_index index) const override {
    return digest + index.value;
  }
  std::optional<std::int64_t> entry_time_ms(log_index index) const override {
    const auto at = made.find(index.value);
    return at == made.end() ? std::nullopt : std::optional{at->second};
  }
  std::uint64_t state_digest() const override { return 0; }
  std::uint64_t record_bytes() const override { return 0; }
};

TEST(ClusterChecks, AllowOneLeaderPerEpoch) {
  cluster_invariants checks{600ms};
  fake_replica leader;
  leader.now.role = "leader";
  EXPECT_EQ(checks.check_replica("a", 1, leader, 0ms), std::nullopt);
  EXPECT_THAT(checks.check_replica("b", 1, leader, 0ms).value_or(""),
              HasSubstr("epoch 1 has two leaders"));
  leader.now.epoch = {2};
  EXPECT_EQ(checks.check_replica("c", 1, leader, 0ms), std::nullopt);
  EXPECT_EQ(checks.latest_leadership("s")->node, "c");
}

TEST(ClusterChecks, SeeTimeGoBackFromOneEntryToTheNext) {
  cluster_invariants checks{600ms};
  fake_replica replica;
  replica.made = {{1, 1'000}, {2, 1'000}, {4, 999}};
  replica.now.commit_index = {0};
  EXPECT_EQ(checks.check_replica("a", 1, replica, 0ms), std::nullopt);
  replica.now.commit_index = {3};
  EXPECT_EQ(checks.check_replica("a", 1, replica, 0ms), std::nullopt);
  replica.now.commit_index = {4};
  EXPECT_THAT(checks.check_replica("a", 1, replica, 0ms).value_or(""),
              HasSubstr("entry 4 was made before"));
}

TEST(ClusterChecks, SeeTheEpochOrTheCommitGoBack) {
  cluster_invariants checks{600ms};
  fake_replica replica;
  replica.now.epoch = {3};
  replica.now.commit_index = {5};
  EXPECT_EQ(checks.check_replica("a", 1, replica, 0ms), std::nullopt);
  replica.now.commit_index = {4};
  EXPECT_THAT(checks.check_replica("a", 1, replica, 0ms).value_or(""),
              HasSubstr("commit went back from 5 to 4"));
  replica.now.epoch = {2};
  EXPECT_THAT(checks.check_replica("a", 1, replica, 0ms).value_or(""),
              HasSubstr("epoch went back from 3 to 2"));
  EXPECT_EQ(checks.check_replica("a", 2, replica, 0ms), std::nullopt)
      << "its node was started again";
  replica.now.epoch = {1};
  replica.now.opened_at = time_point{std::chrono::seconds{1}};
  EXPECT_EQ(checks.check_replica("a", 2, replica, 0ms), std::nullopt) << "the replica was";
}

TEST(ClusterChecks, SeeTwoReplicasCommitDifferentEntries) {
  cluster_invariants checks{600ms};
  fake_replica one, other;
  ASSERT_EQ(checks.check_replica("a", 1, one, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, other, 0ms), std::nullopt);
  one.now.commit_index = {2};
  ASSERT_EQ(checks.check_replica("a", 1, one, 0ms), std::nullopt);
  EXPECT_EQ(checks.commit_index("s"), log_index{2});
  other.now.commit_index = {2};
  other.digest = 8;
  EXPECT_THAT(checks.check_replica("b", 1, other, 0ms).value_or(""),
              HasSubstr("entry 1 is not what another"));
}

// A former leader has some time to let go. Time in which its process was stopped does not count.
TEST(ClusterChecks, SeeALeaderThatDoesNotLetGo) {
  cluster_invariants checks{600ms};
  fake_replica former, newer;
  former.now.role = newer.now.role = "leader";
  newer.now.epoch = {2};
  ASSERT_EQ(checks.check_replica("a", 1, former, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, newer, 10s), std::nullopt);
  for (auto at = 10'000ms; at <= 10'500ms; at += 20ms)
    ASSERT_EQ(checks.check_replica("a", 1, former, at), std::nullopt) << at.count();
  EXPECT_EQ(checks.check_replica("a", 1, former, 20s), std::nullopt)
      << "it was stopped for ten seconds";
  EXPECT_THAT(checks.check_replica("a", 1, former, 20'020ms).value_or(""),
              HasSubstr("leads epoch 1 still, while b leads epoch 2"));
}

// a has committed one entry and b three, which b alone still had; then b starts again without them.
TEST(ClusterChecks, ForgetOnlyWhatNobodyHasOnceALeaderSaysThatItMayBeLost) {
  cluster_invariants checks{600ms};
  fake_replica a, b;
  ASSERT_EQ(checks.check_replica("a", 1, a, 0ms), std::nullopt);
  ASSERT_EQ(checks.check_replica("b", 1, b, 0ms), std::nullopt);
  a.now.commit_index = {1};
  ASSERT_EQ(checks.check_replica("a", 1, a, 0ms), std::nullopt);
  b.now.commit_index = {3};
  ASSERT_EQ(checks.check_replica("b", 1, b, 0ms), std::nullopt);
  b.now.commit_index = {0};
  ASSERT_EQ(checks.check_replica("b", 2, b, 0ms), std::nullopt);
  b.now.role = "leader";
  b.now.epoch = {2};
  b.now.elected_after_loss = true;
  ASSERT_EQ(checks.check_replica("b", 2, b, 0ms), std::nullopt);
  EXPECT_EQ(checks.commit_index("s"), log_index{1});
  b.digest = 9;
  b.now.commit_index = {1};
  EXPECT_THAT(checks.check_replica("b", 2, b, 0ms).value_or(""),
              HasSubstr("entry 1 is not what another"))
      << "a has it";
  b.now.commit_index = {2};
  EXPECT_EQ(checks.check_replica("b", 2, b, 0ms), std::nullopt);
}

TEST(ClusterChecks, KeepServicesApart) {
  cluster_invariants checks{600ms};
  fake_replica leader;
  leader.now.role = "leader";
  EXPECT_EQ(checks.check_replica("a", 1, leader, 0ms), std::nullopt);
  leader.now.service = "t";
  EXPECT_EQ(checks.check_replica("b", 1, leader, 0ms), std::nullopt);
  EXPECT_EQ(checks.latest_leadership("s")->node, "a");
  EXPECT_EQ(checks.latest_leadership("u"), std::nullopt);
}

}  // namespace
}  // namespace understudy
