// Tests scripted membership changes (add, promote, remove, replace) in a simulated cluster.
// sweep_test.cpp covers random changes.
#include "actors/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/ports/sim_disk.hpp"
#include "tests/actors/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

#include "messages/leader_follower.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

using action = message::ConfChangeAction;
using change_kind = change_outcome::kind;

cluster_options three_and_a_spare() {
  cluster_options how;
  how.seed = test_seed();
  how.spares = 1;
  return how;
}

class MembershipChange : public testing::Test {
 protected:
  explicit MembershipChange(group_limits limits = small_segments())
      : cluster_(three_and_a_spare(), limits) {}

  void SetUp() override {
    ASSERT_TRUE(cluster_.wait_for_leader(2s));
    cluster_.start_clients();
    cluster_.sim().run_for(1s);
    cluster_.cluster().start_spares();
  }
  std::string leader() const { return cluster_.leader(); }
  std::string a_follower() const { return leader() == "a" ? "b" : "a"; }
  std::string other_follower() const {
    for (const auto* name : {"a", "b", "c"})
      if (name != leader() && name != a_follower()) return name;
    return {};
  }
  change_outcome change(action what, const std::string& node) {
    return cluster_.change(cluster_.leader().empty() ? "a" : leader(), what, node);
  }
  void expect_done(action what, const std::string& node) {
    const auto outcome = change(what, node);
    ASSERT_EQ(outcome.status, change_kind::done) << outcome.text;
  }
  /// Promotes the learner, retrying until the learner has caught up.
  void promote(const std::string& node) {
    for (int i = 0; i < 50; ++i) {
      if (change(action::PROMOTE, node).status == change_kind::done) return;
      cluster_.sim().run_for(100ms);
    }
    FAIL() << node << " could not be promoted";
  }
  void make_voter(const std::string& node) {
    expect_done(action::ADD, node);
    cluster_.sim().run_for(1s);
    promote(node);
  }
  bool has_committed(const std::string& name, std::uint64_t at_least) {
    for (const auto* replica : cluster_.sim().node(name).replicas())
      if (replica->view().commit_index.value >= at_least) return true;
    return false;
  }
  std::uint64_t committed() {
    return cluster_.cluster().world().node(leader()).replicas().front()->view().commit_index.value;
  }
  std::uint64_t reached(coverage_point what) { return cluster_.sim().coverage().count(what); }
  bool makes_progress(duration limit = 3s) {
    const auto before = cluster_.work().history.count(outcome_kind::done);
    return cluster_.sim().run_until(
        [&] { return cluster_.work().history.count(outcome_kind::done) > before + 20; }, limit);
  }
  bool votes(const std::string& name) {
    auto disk =
        sim::make_disk_port(std::make_shared<sim::disk_access>(cluster_.sim().node(name).disk()));
    auto recovery = load_recovery_state(*disk, "lists/MANIFEST");
    return recovery && recovery->can_vote();
  }
  /// Returns the number of voters in the configuration of the node's replica.
  std::size_t voters_seen_by(const std::string& name) {
    const auto& all = cluster_.sim().node(name).replicas();
    return all.empty() ? 0 : all.front()->view().voters;
  }
  void finish_with_all() {
    cluster_.heal_and_expect_progress();
    cluster_.finish();
  }

  sim_cluster cluster_;
};

// A spare node with an empty disk waits to be added. As a learner, the node receives the log but
// does not count towards the quorum.
TEST_F(MembershipChange, LearnerReceivesLogButDoesNotCountForQuorum) {
  cluster_.sim().run_for(2s);
  EXPECT_FALSE(has_committed("d", 1)) << "the node has not been added yet";
  expect_done(action::ADD, "d");
  const auto then = committed();
  EXPECT_TRUE(cluster_.sim().run_until([&] { return has_committed("d", then); }, 3s));
  EXPECT_EQ(cluster_.cluster().voter_count(), 3u);
  // One voter and the learner do not form a majority of three voters.
  cluster_.sim().node(a_follower()).kill();
  const auto other = other_follower();
  cluster_.sim().node(other).kill();
  cluster_.sim().run_for(2s);
  EXPECT_TRUE(cluster_.leader().empty());
  cluster_.heal_and_expect_progress();
  promote("d");
  finish_with_all();
}

// One of three members fails permanently, and a new node replaces that member.
TEST_F(MembershipChange, ReplacesFailedMember) {
  const auto dead = a_follower();
  expect_done(action::ADD, "d");
  cluster_.sim().run_for(1s);
  cluster_.sim().node(dead).kill();
  promote("d");
  expect_done(action::REMOVE, dead);
  EXPECT_EQ(cluster_.cluster().voter_count(), 3u);
  // The new configuration tolerates the failure of any one member.
  const auto former = leader();
  cluster_.sim().node(former).kill();
  ASSERT_TRUE(cluster_.wait_for_leader(5s));
  EXPECT_TRUE(makes_progress());
  cluster_.sim().node(former).start();
  cluster_.sim().node(dead).start();
  cluster_.sim().run_for(1s);
  expect_done(action::ADD, dead);
  promote(dead);
  finish_with_all();
}

// The leader transfers leadership, and the successor removes the old leader (Raft thesis, 3.10 and
// 4.2.2).
TEST_F(MembershipChange, RemovesLeader) {
  make_voter("d");
  const auto former = leader();
  const auto outcome = cluster_.change("d", action::REMOVE, former);
  EXPECT_EQ(outcome.status, change_kind::done) << outcome.text;
  EXPECT_NE(leader(), former);
  EXPECT_EQ(cluster_.cluster().voter_count(), 3u);
  EXPECT_GT(reached(coverage_point::timeout_now_sent), 0u);
  EXPECT_TRUE(makes_progress());
  make_voter(former);
  finish_with_all();
}

// A removed member keeps campaigning with its old log. Pre-vote prevents disruption (Raft thesis,
// 4.2.3).
TEST_F(MembershipChange, RemovedMemberDoesNotDisruptGroup) {
  const auto removed = a_follower();
  // The member does not receive the entry that removes it.
  cluster_.sim().network().isolate_for({removed}, 3s);
  cluster_.sim().run_for(500ms);
  expect_done(action::REMOVE, removed);
  cluster_.sim().run_for(4s);
  const auto before = cluster_.leader_epoch();
  const auto rejected_pre_votes = reached(coverage_point::pre_vote_rejected_leader_alive);
  cluster_.sim().run_for(10s);
  EXPECT_EQ(cluster_.leader_epoch(), before);
  EXPECT_GT(reached(coverage_point::pre_vote_rejected_leader_alive), rejected_pre_votes)
      << "the removed member did not campaign";
  EXPECT_TRUE(makes_progress());
  make_voter(removed);
  make_voter("d");
  finish_with_all();
}

// The leader replicates the removal entry to the removed member before dropping that member.
TEST_F(MembershipChange, RemovedMemberLearnsOfRemovalAndDoesNotCampaign) {
  const auto removed = a_follower();
  expect_done(action::REMOVE, removed);
  cluster_.sim().run_for(1s);
  EXPECT_EQ(voters_seen_by(removed), 2u);
  const auto rejected_pre_votes = reached(coverage_point::pre_vote_rejected_leader_alive);
  cluster_.sim().run_for(5s);
  EXPECT_EQ(reached(coverage_point::pre_vote_rejected_leader_alive), rejected_pre_votes)
      << "the member campaigns although it has the removal entry";
  make_voter(removed);
  make_voter("d");
  finish_with_all();
}

// Only the isolated leader has the configuration entry. A new leader is elected, and the entry is
// truncated.
TEST_F(MembershipChange, UncommittedChangeIsReverted) {
  const auto former = leader();
  cluster_.sim().network().isolate_for({former}, 4s);
  const auto outcome = cluster_.change(former, action::ADD, "d", false, 400ms);
  EXPECT_EQ(outcome.status, change_kind::unknown) << outcome.text;
  ASSERT_TRUE(
      cluster_.sim().run_until([&] { return !leader().empty() && leader() != former; }, 3s));
  EXPECT_TRUE(makes_progress());
  EXPECT_TRUE(cluster_.sim().run_until(
      [&] { return reached(coverage_point::conf_change_reverted) > 0; }, 6s));
  EXPECT_EQ(voters_seen_by(former), 3u);
  make_voter("d");
  finish_with_all();
}

TEST_F(MembershipChange, RejectionsStateTheReason) {
  EXPECT_EQ(change(action::PROMOTE, "d").status, change_kind::rejected);
  cluster_.sim().node("d").kill();
  expect_done(action::ADD, "d");
  auto rejection = change(action::PROMOTE, "d");
  EXPECT_EQ(rejection.status, change_kind::rejected);
  EXPECT_NE(rejection.text.find("is unreachable"), std::string::npos) << rejection.text;
  cluster_.sim().node(a_follower()).kill();
  cluster_.sim().run_for(1s);
  rejection = change(action::REMOVE, other_follower());
  EXPECT_EQ(rejection.status, change_kind::rejected);
  EXPECT_NE(rejection.text.find("without a quorum"), std::string::npos) << rejection.text;
  EXPECT_EQ(change(action::ADD, "nobody-knows-it").status, change_kind::rejected);
  expect_done(action::REMOVE, "d");
  expect_done(action::REMOVE, "d");
  cluster_.sim().node(a_follower()).start();
  cluster_.sim().node("d").start();
  cluster_.sim().run_for(1s);
  make_voter("d");
  finish_with_all();
}

// After all nodes restart, the configuration in the log takes precedence over the configuration
// files, which by then also list node d.
TEST_F(MembershipChange, RestartRestoresConfigurationFromLog) {
  const auto removed = a_follower();
  expect_done(action::REMOVE, removed);
  cluster_.sim().run_for(500ms);
  for (const auto* name : {"a", "b", "c"}) cluster_.sim().node(name).restart();
  ASSERT_TRUE(cluster_.wait_for_leader(5s));
  cluster_.start_clients();
  EXPECT_EQ(cluster_.cluster().voter_count(), 2u);
  EXPECT_NE(leader(), removed);
  EXPECT_TRUE(makes_progress());
  make_voter(removed);
  make_voter("d");
  finish_with_all();
}

class MembershipSnapshot : public MembershipChange {
 protected:
  MembershipSnapshot() : MembershipChange(tiny_snapshots()) {}
};

// The configuration entry is compacted. New members and restarted members read the configuration
// from the snapshot.
TEST_F(MembershipSnapshot, RestoresConfigurationAfterLogCompaction) {
  const auto removed = a_follower();
  expect_done(action::REMOVE, removed);
  cluster_.sim().run_for(6s);
  expect_done(action::ADD, "d");
  ASSERT_TRUE(cluster_.sim().run_until(
      [&] { return reached(coverage_point::configuration_from_snapshot) > 0; }, 10s));
  cluster_.sim().run_for(6s);
  promote("d");
  cluster_.sim().run_for(6s);
  for (const auto* name : {"a", "b", "c", "d"})
    if (name != removed) cluster_.sim().node(name).restart();
  ASSERT_TRUE(cluster_.wait_for_leader(5s));
  cluster_.start_clients();
  EXPECT_EQ(cluster_.cluster().voter_count(), 3u);
  const auto members = cluster_.cluster().members();
  EXPECT_EQ(std::ranges::count(members, removed), 0);
  EXPECT_EQ(std::ranges::count(members, "d"), 1);
  EXPECT_TRUE(makes_progress());
  make_voter(removed);
  finish_with_all();
}

// A caught-up learner loses its disk. The learner must catch up again before promotion.
TEST_F(MembershipChange, LearnerWithLostDiskIsNotPromoted) {
  expect_done(action::ADD, "d");
  cluster_.sim().run_for(2s);
  cluster_.sim().node("d").restart_empty();
  cluster_.sim().run_for(100ms);
  EXPECT_EQ(change(action::PROMOTE, "d").status, change_kind::rejected);
  promote("d");
  EXPECT_TRUE(votes("d"));
  cluster_.start_clients();
  finish_with_all();
}

// The leader has not yet noticed that the learner lost its disk, so the leader must check with the
// learner before promoting.
TEST_F(MembershipChange, LearnerWithUndetectedDiskLossIsNotPromoted) {
  expect_done(action::ADD, "d");
  cluster_.sim().run_for(2s);
  cluster_.sim().node("d").restart_empty();
  EXPECT_EQ(change(action::PROMOTE, "d").status, change_kind::rejected);
  promote("d");
  EXPECT_TRUE(votes("d"));
  finish_with_all();
}

// One remaining member has just failed and returns with an empty disk. Removing the other follower
// would block commits forever. Found by seed 64 of ThreeStormMembers.
TEST_F(MembershipChange, RejectsRemovalThatLeavesNoLiveMajority) {
  const auto gone = a_follower();
  cluster_.sim().node(gone).kill();
  const auto rejection = change(action::REMOVE, other_follower());
  EXPECT_EQ(rejection.status, change_kind::rejected);
  EXPECT_NE(rejection.text.find("no majority of"), std::string::npos) << rejection.text;
  cluster_.sim().node(gone).restart_empty();
  expect_done(action::ADD, "d");
  promote("d");
  finish_with_all();
}

// The group has one voter, and the learner to be promoted has just failed. Found by seed 223 of
// ThreeStormMembers.
TEST_F(MembershipChange, SingleVoterDoesNotPromoteFailedLearner) {
  expect_done(action::ADD, "d");
  cluster_.sim().run_for(1s);
  const std::vector<std::string> removed{a_follower(), other_follower()};
  for (const auto& each : removed) expect_done(action::REMOVE, each);
  ASSERT_EQ(cluster_.cluster().voter_count(), 1u);
  cluster_.sim().node("d").kill();
  EXPECT_EQ(change(action::PROMOTE, "d").status, change_kind::rejected);
  EXPECT_TRUE(makes_progress());
  cluster_.sim().node("d").restart_empty();
  promote("d");
  // Removed nodes serve no clients until they are added again.
  for (const auto& each : removed) make_voter(each);
  finish_with_all();
}

}  // namespace
}  // namespace understudy::test
