// Tests how a group follows joins, drains and removals. raft_moves_test.cpp covers the single steps
// of a move, and sweep_test.cpp random changes.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;
using node_names = std::vector<std::string>;

class MembershipChange : public testing::Test {
 protected:
  explicit MembershipChange(replica_limits limits = small_segments(), std::size_t count = 3)
      : run({.nodes = count, .seed = test_seed()}, limits) {}

  void SetUp() override {
    ASSERT_TRUE(run.wait_for_leader(2s));
    ASSERT_TRUE(cluster.wait_for_moves());
    run.start_clients();
    cluster.advance(1s);
    followers = cluster.nodes();
    std::erase(followers, cluster.leader());
  }

  void settle(const std::string& node, node_membership next) {
    cluster.set_membership(node, next);
    ASSERT_TRUE(cluster.wait_for_moves());
  }

  [[nodiscard]] bool has_members(std::size_t count) {
    return cluster.advance_until(
        [&] { return !cluster.leader().empty() && cluster.members().size() == count; }, 5s);
  }

  std::uint64_t reached(coverage_point what) { return run.sim().coverage().count(what); }

  bool makes_progress() {
    run.start_clients();
    const auto before = run.work().history.count(outcome_kind::done);
    return cluster.advance_until(
        [&] { return run.work().history.count(outcome_kind::done) > before + 20; }, 3s);
  }

  /// Makes all nodes members again, and checks the history.
  void finish() {
    run.sim().heal_all();
    for (const auto& each : cluster.nodes()) cluster.set_membership(each, node_membership::active);
    ASSERT_TRUE(cluster.wait_for_moves());
    run.heal_and_expect_progress();
    run.finish();
  }

  sim_cluster run;
  simulated_cluster& cluster = run.cluster();
  node_names followers;
};

TEST_F(MembershipChange, ReplacesFailedMember) {
  cluster.node(followers[0]).kill();
  cluster.join("d");
  settle(followers[0], node_membership::draining);
  EXPECT_EQ(cluster.voter_count(), 3u);
  // The new configuration tolerates the failure of any one member.
  cluster.node(cluster.leader()).kill();
  ASSERT_TRUE(run.wait_for_leader(5s));
  EXPECT_TRUE(makes_progress());
  finish();
}

// The leader transfers leadership, and the successor removes the old leader (Raft thesis, 3.10 and
// 4.2.2).
TEST_F(MembershipChange, RemovesLeader) {
  settle(cluster.leader(), node_membership::draining);
  EXPECT_EQ(cluster.members(), followers);
  EXPECT_GT(reached(coverage_point::timeout_now_sent), 0u);
  EXPECT_TRUE(makes_progress());
  finish();
}

// The member misses its removal, and campaigns with its old log. Pre-vote prevents disruption (Raft
// thesis, 4.2.3).
TEST_F(MembershipChange, RemovedMemberDoesNotDisruptGroup) {
  const auto before = run.leader_epoch();
  cluster.network().isolate({followers[0]});
  cluster.set_membership(followers[0], node_membership::draining);
  ASSERT_TRUE(has_members(2));
  cluster.advance(2s);
  cluster.network().heal();
  cluster.advance(5s);
  EXPECT_EQ(run.leader_epoch(), before);
  finish();
}

// Only the isolated leader has the configuration entry. A new leader is elected, and the entry is
// truncated.
TEST_F(MembershipChange, UncommittedChangeIsReverted) {
  const auto former = cluster.leader();
  cluster.join("d");
  ASSERT_TRUE(has_members(4));
  cluster.network().isolate_for({former}, 4s);
  EXPECT_TRUE(
      cluster.advance_until([&] { return reached(coverage_point::conf_change_reverted) > 0; }, 8s));
  finish();
}

TEST_F(MembershipChange, RestartRestoresConfigurationFromLog) {
  settle(followers[0], node_membership::draining);
  for (const auto& name : cluster.nodes()) cluster.node(name).restart();
  ASSERT_TRUE(run.wait_for_leader(5s));
  EXPECT_EQ(cluster.voter_count(), 2u);
  EXPECT_TRUE(makes_progress());
  finish();
}

// One remaining member has just failed, and returns with an empty disk. Removing the other follower
// would block commits forever.
TEST_F(MembershipChange, PostponesRemovalThatLeavesNoLiveMajority) {
  cluster.node(followers[0]).kill();
  cluster.set_membership(followers[1], node_membership::draining);
  cluster.advance(3s);
  EXPECT_EQ(cluster.voter_count(), 3u);
  EXPECT_TRUE(makes_progress());
  cluster.node(followers[0]).restart_empty();
  EXPECT_TRUE(has_members(2));
  finish();
}

class MembershipSnapshot : public MembershipChange {
 protected:
  MembershipSnapshot() : MembershipChange(tiny_snapshots()) {}
};

// The configuration entry is compacted. New members and restarted members read the configuration
// from the snapshot.
TEST_F(MembershipSnapshot, RestoresConfigurationAfterLogCompaction) {
  settle(followers[0], node_membership::draining);
  cluster.advance(6s);
  cluster.join("d");
  ASSERT_TRUE(cluster.wait_for_moves());
  EXPECT_GT(reached(coverage_point::configuration_from_snapshot), 0u);
  const auto members = cluster.members();
  cluster.advance(6s);
  for (const auto& name : members) cluster.node(name).restart();
  ASSERT_TRUE(run.wait_for_leader(5s));
  EXPECT_EQ(cluster.members(), members);
  EXPECT_TRUE(makes_progress());
  finish();
}

class SingleVoter : public MembershipChange {
 protected:
  SingleVoter() : MembershipChange(small_segments(), 1) {}
};

// With the failed learner as a second voter, the group would never commit again.
TEST_F(SingleVoter, DoesNotPromoteALearnerThatHasJustFailed) {
  cluster.join("b");
  const auto has_caught_up = [&] {
    const auto learner = cluster.node("b").replicas();
    return !learner.empty() && learner.front()->view().members.size() == 2;
  };
  ASSERT_TRUE(cluster.advance_until(has_caught_up, 5s));
  cluster.node("b").crash();
  cluster.advance(2s);
  EXPECT_EQ(cluster.voter_count(), 1u);
  EXPECT_TRUE(makes_progress());
  cluster.node("b").restart_empty();
  finish();
}

}  // namespace
}  // namespace understudy::test
