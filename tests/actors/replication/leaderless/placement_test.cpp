// Tests which replica executes a node's requests, and how nodes with different files treat each
// other.
#include "actors/replication/multi_writer/routing/replica_selection.hpp"
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;
using multi_writer::readiness;
using multi_writer::select_replica;

TEST(SelectReplica, PrefersReadyThenLocalThenFastThenFirst) {
  const auto ready = readiness::READY;
  const auto degraded = readiness::DEGRADED;
  EXPECT_EQ(select_replica({{{1}, ready, true}, {{2}, degraded}}, {2}), node_id{1});
  EXPECT_EQ(select_replica({{{1}, ready}, {{2}, ready, true}}, {2}), node_id{2});
  EXPECT_EQ(select_replica({{{1}, ready, true}, {{2}, ready}}, {9}), node_id{2});
  EXPECT_EQ(select_replica({{{1}, ready}, {{2}, ready}}, {9}), node_id{1});
}

TEST(SelectReplica, NeverSelectsAnUnavailableReplica) {
  EXPECT_EQ(select_replica({{{1}}, {{2}, readiness::DEGRADED}}, {1}), node_id{2});
  EXPECT_EQ(select_replica({{{1}}, {{2}}}, {1}), node_id{});
  EXPECT_EQ(select_replica({}, {1}), node_id{});
}

/// Restarts `node` with an empty disk and the configuration `options`.
void reinstall(simulated_cluster& cluster, const std::string& node,
               const cluster_options& options) {
  cluster.node(node).crash();
  cluster.node(node).set_next_program(
      make_program({.name = "counter", .services = {record_counter_service()}},
                   simulated_config("counter", options)));
  cluster.node(node).upgrade();
  cluster.node(node).restart_empty();
  cluster.advance(2s);
}

TEST(LeaderlessPlacement, ANodeWithAnotherReplicationFactorInItsFileFollowsTheView) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  reinstall(cluster, "b", leaderless_options(4, test_seed(), 2));
  EXPECT_EQ(add(cluster, "d", "x"), 1);
  EXPECT_TRUE(is_serving(cluster, "b"));
  cluster.node("c").crash();
  cluster.advance(1s);
  EXPECT_EQ(add(cluster, "a", "x"), 2);
}

TEST(LeaderlessPlacement, ANodeWithAnotherReplicationPatternBlocksNoReplica) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  reinstall(cluster, "a", {.replication = replication_pattern::leader_leader});
  cluster.node("b").kill();
  cluster.node("b").start();
  EXPECT_EQ(add(cluster, "c", "x"), 1);
  EXPECT_FALSE(is_serving(cluster, "a"));
}

}  // namespace
}  // namespace understudy::leaderless
