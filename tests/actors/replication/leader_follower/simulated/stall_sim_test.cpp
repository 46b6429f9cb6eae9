// Tests in a simulated cluster that a stalled event loop causes no election until the stall timeout
// expires. See runtime/ports/busy_heartbeat.hpp.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

struct LoopStall : testing::Test {
  void start(cluster_options how = {}) {
    how.seed = test_seed();
    cluster.emplace(how);
    EXPECT_TRUE(cluster->wait_for_leader(2s));
    cluster->start_clients();
    cluster->sim().run_for(500ms);
    leader = cluster->leader();
    epoch = cluster->leader_epoch();
  }
  void stall_for(const std::string& node, duration length) {
    cluster->sim().node(node).stall();
    cluster->sim().run_for(length);
    cluster->sim().node(node).resume();
  }
  /// Returns the name of the follower at position `which`.
  std::string follower(std::size_t which) {
    auto others = cluster->cluster().nodes();
    std::erase(others, leader);
    return others.at(which);
  }

  std::optional<sim_cluster> cluster;
  std::string leader;
  std::uint64_t epoch = 0;
};

// A handler on the leader runs for 100 ms, 2 s and 10 s.
TEST_F(LoopStall, StalledLeaderKeepsLeadership) {
  start();
  for (const duration length : {duration{100ms}, duration{2s}, duration{10s}}) {
    const auto before = cluster->work().history.count(outcome_kind::done);
    stall_for(leader, length);
    cluster->sim().run_for(1s);
    EXPECT_EQ(cluster->leader(), leader);
    EXPECT_EQ(cluster->leader_epoch(), epoch);
    EXPECT_GT(cluster->work().history.count(outcome_kind::done), before)
        << "requests must complete after the stall";
  }
  cluster->finish();
}

// Both followers stall, as in a slow read. The leader receives no replies but must not step down.
TEST_F(LoopStall, StalledFollowersCauseNoElection) {
  start();
  cluster->sim().node(follower(0)).stall();
  stall_for(follower(1), 2s);
  cluster->sim().run_for(500ms);
  cluster->sim().node(follower(0)).resume();
  cluster->sim().run_for(1s);
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  cluster->finish();
}

TEST_F(LoopStall, FollowersThatResumeDuringTheLeadersStallCauseNoElection) {
  start();
  for (const auto i : {0u, 1u}) cluster->sim().node(follower(i)).stall();
  cluster->sim().run_for(1s);
  cluster->sim().node(leader).stall();
  cluster->sim().run_for(1s);
  for (const auto i : {0u, 1u}) cluster->sim().node(follower(i)).resume();
  cluster->sim().run_for(1s);
  cluster->sim().node(leader).resume();
  cluster->sim().run_for(1s);
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  cluster->finish();
}

TEST_F(LoopStall, RandomStallsCauseNoElection) {
  cluster_options how;
  how.plan = fault_plan{{}, 20s, generator_options{.level = intensity::brutal, .length = 20s}};
  auto& recipe = *how.plan->generate;
  for (const auto& kind : all_fault_kinds()) recipe.weights[kind.kind] = 0;
  recipe.weights[fault_kind::stall] = 1;
  recipe.lasts_max = 3s;
  start(how);
  cluster->cluster().run_safety_phase();
  cluster->heal_and_expect_progress();
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  EXPECT_GT(cluster->sim().coverage().count(coverage_point::leader_busy), 0u);
  cluster->finish();
}

// A handler that never returns must not block the service forever.
TEST_F(LoopStall, StallBeyondTimeoutCausesFailover) {
  cluster_options how;
  how.timing.stall_timeout = 3s;
  start(how);
  cluster->sim().node(leader).stall();
  cluster->sim().run_for(2900ms);
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  EXPECT_TRUE(cluster->wait_for_leader(1s));
  EXPECT_NE(cluster->leader(), leader);
  cluster->sim().run_for(1s);
  cluster->sim().node(leader).resume();
  cluster->sim().run_for(2s);
  cluster->finish();
}

// A leader that crashes during a stall is replaced as quickly as any other crashed leader.
TEST_F(LoopStall, StallDoesNotDelayCrashDetection) {
  start();
  stall_for(leader, 1s);
  cluster->sim().node(leader).stall();
  cluster->sim().run_for(1s);
  cluster->sim().node(leader).crash();
  EXPECT_TRUE(cluster->wait_for_leader(1s));
  cluster->sim().node(leader).restart();
  cluster->start_clients();
  cluster->sim().run_for(2s);
  cluster->finish();
}

}  // namespace
}  // namespace understudy::test
