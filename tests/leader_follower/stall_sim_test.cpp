// Work that keeps a node's loop busy costs nobody its place: runtime/ports/busy_heartbeat.hpp.
#include "runtime/simulation/gtest.hpp"
#include "tests/leader_follower/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

struct Work : testing::Test {
  void start(cluster_options how = {}) {
    how.seed = test_seed();
    cluster.emplace(how);
    EXPECT_TRUE(cluster->wait_for_leader(2s));
    cluster->start_clients();
    cluster->sim().run_for(500ms);
    leader = cluster->leader();
    epoch = cluster->leader_epoch();
  }
  void work(const std::string& node, duration length) {
    cluster->sim().node(node).stall();
    cluster->sim().run_for(length);
    cluster->sim().node(node).resume();
  }
  /// Of those that do not lead.
  std::string follower(std::size_t which) {
    auto others = cluster->cluster().nodes();
    std::erase(others, leader);
    return others.at(which);
  }

  std::optional<sim_cluster> cluster;
  std::string leader;
  std::uint64_t epoch = 0;
};

// {a, b, c}, a handler of the leader takes 100 ms, 2 s, 10 s.
TEST_F(Work, OfTheLeaderChangesNoLeader) {
  start();
  for (const duration length : {duration{100ms}, duration{2s}, duration{10s}}) {
    const auto before = cluster->work().history.count(outcome_kind::done);
    work(leader, length);
    cluster->sim().run_for(1s);
    EXPECT_EQ(cluster->leader(), leader);
    EXPECT_EQ(cluster->leader_epoch(), epoch);
    EXPECT_GT(cluster->work().history.count(outcome_kind::done), before) << "it goes on";
  }
  cluster->finish();
}

// Both followers answer slow reads: the leader hears nobody, and stays.
TEST_F(Work, OfTheFollowersChangesNoLeader) {
  start();
  cluster->sim().node(follower(0)).stall();
  work(follower(1), 2s);
  cluster->sim().run_for(500ms);
  cluster->sim().node(follower(0)).resume();
  cluster->sim().run_for(1s);
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  cluster->finish();
}

TEST_F(Work, WhereverItIsChangesNoLeader) {
  cluster_options how;
  how.plan = fault_plan{{}, 20s, generator_options{.level = intensity::brutal, .length = 20s}};
  auto& recipe = *how.plan->generate;
  for (const auto& kind : all_fault_kinds()) recipe.weights[kind.kind] = 0;
  recipe.weights[fault_kind::stall] = 1;
  recipe.lasts_max = 3s;
  start(how);
  cluster->cluster().run_safety_phase();
  cluster->heal_and_expect_life();
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  EXPECT_GT(cluster->sim().coverage().count(coverage_point::leader_busy), 0u);
  cluster->finish();
}

// A handler that does not return must not hold the service for ever.
TEST_F(Work, ThatDoesNotEndIsAFailure) {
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

// A leader that dies at work is replaced as soon as any other.
TEST_F(Work, HidesNoDeath) {
  start();
  work(leader, 1s);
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
