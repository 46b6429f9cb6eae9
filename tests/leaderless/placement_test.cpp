// Tests which nodes store a partition, and how nodes with different placements treat each other.
#include "actors/leaderless/placement.hpp"
#include "actors/leaderless/preference_list.hpp"
#include "tests/leaderless/cluster_fixture.hpp"

#include <map>
#include <set>

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

const std::vector<node_id> five_nodes{{1}, {2}, {3}, {4}, {5}};

TEST(PreferenceList, SpreadsPartitionsEvenly) {
  std::map<node_id, int> stored;
  std::map<node_id, int> preferred;
  for (std::uint32_t i = 0; i < 10; ++i) {
    const auto replicas = replicas_of({i, 10}, five_nodes, 3);
    ASSERT_EQ(std::set<node_id>(replicas.begin(), replicas.end()).size(), 3u);
    for (const auto each : replicas) ++stored[each];
    ++preferred[replicas.front()];
  }
  for (const auto each : five_nodes) {
    EXPECT_EQ(stored[each], 6);
    EXPECT_EQ(preferred[each], 2);
  }
}

TEST(PreferenceList, HasAllNodesIfTheReplicationFactorIsZeroOrTooLarge) {
  EXPECT_EQ(replicas_of({0, 1}, five_nodes, 0), five_nodes);
  EXPECT_EQ(replicas_of({0, 1}, five_nodes, 9), five_nodes);
}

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

class PlacementFile : public testing::Test {
 protected:
  /// Returns the error of store_or_verify_placement(), or an empty string.
  std::string verify(const placement& configured) {
    const auto verified = store_or_verify_placement(*disk_, "kv/placement", configured);
    return verified ? "" : verified.error().text;
  }

  sim::disk_image image_{sim::random_stream{1}};
  std::shared_ptr<disk> disk_ = sim::make_disk_port(std::make_shared<sim::disk_access>(image_));
};

TEST_F(PlacementFile, RefusesAChangeOfTheNodesOrTheReplicationFactor) {
  const auto first = make_placement({"b", "a", "c"}, 0, 4);
  EXPECT_EQ(verify(first), "");
  image_.lose_unsynced();
  EXPECT_EQ(verify(make_placement({"a", "b", "c"}, 3, 4)), "") << "an equivalent placement";
  EXPECT_THAT(verify(make_placement({"a", "b", "c", "d"}, 3, 4)),
              testing::StartsWith("the records of kv are on 3 of the nodes a, b, c, but the "
                                  "configuration places them on 3 of the nodes a, b, c, d: "
                                  "rebalancing is not supported"));
  EXPECT_NE(verify(make_placement({"a", "b", "c"}, 2, 4)), "");
  EXPECT_NE(placement_hash(first), placement_hash(make_placement({"a", "b", "c"}, 2, 4)));
}

TEST_F(PlacementFile, ReportsDamageInsteadOfAChangedPlacement) {
  EXPECT_EQ(verify(make_placement({"a"}, 0, 1)), "");
  auto file = disk_->open("kv/placement/MANIFEST", open_mode::create);
  ASSERT_TRUE(file && (*file)->truncate(20));
  EXPECT_EQ(verify(make_placement({"a"}, 0, 1)), "kv/placement/MANIFEST: is damaged");
}

/// Restarts `node` with an empty disk and the configuration `options`.
void reinstall(simulated_cluster& cluster, const std::string& node,
               const cluster_options& options) {
  cluster.node(node).crash();
  cluster.node(node).set_next_program(make_program(
      {.name = "counter", .services = {counter_service()}}, simulated_config("counter", options)));
  cluster.node(node).upgrade();
  cluster.node(node).restart_empty();
  cluster.advance(2s);
}

TEST(LeaderlessPlacement, AReplicaWithAnotherReplicationFactorCountsForNoQuorum) {
  simulated_cluster cluster{leaderless_options(4), counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  reinstall(cluster, "b", leaderless_options(4, test_seed(), 2));
  EXPECT_EQ(add(cluster, "d", "x"), 1);
  EXPECT_FALSE(is_serving(cluster, "b"));
  cluster.node("c").crash();
  cluster.advance(1s);
  EXPECT_EQ(outcome_of(cluster, begin_add(cluster, "a", "x")),
            "rejected: 2 of 3 replicas needed, 1 reachable");
}

TEST(LeaderlessPlacement, ANodeThatIsMisconfiguredAsTheOnlyReplicaDoesNotBootstrap) {
  simulated_cluster cluster{leaderless_options(3), counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "b", "x");
  ASSERT_TRUE(converges(cluster));
  reinstall(cluster, "a", leaderless_options(3, test_seed(), 1));
  EXPECT_THAT(outcome_of(cluster, begin_add(cluster, "a", "x")), testing::StartsWith("rejected"));
  EXPECT_TRUE(was_logged(cluster, "differ in nodes, replicas or partitions"));
  EXPECT_EQ(get(cluster, "b", "x"), 1);
}

TEST(LeaderlessPlacement, ASingleReplicaBootstrapsOnceAMajorityOfTheNodesAgrees) {
  simulated_cluster cluster{leaderless_options(5, test_seed(), 1), counter_service};
  for (const auto* node : {"c", "d", "e"}) cluster.node(node).kill();
  cluster.advance(2s);
  EXPECT_FALSE(is_serving(cluster, "a"));
  cluster.node("e").start();
  EXPECT_EQ(add(cluster, "b", "x"), 1);
}

TEST(LeaderlessPlacement, ANodeWithAnotherReplicationPatternBlocksNoReplica) {
  simulated_cluster cluster{leaderless_options(3), counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  reinstall(cluster, "a", {.replication = replication_pattern::leader_leader});
  cluster.node("b").kill();
  cluster.node("b").start();
  EXPECT_EQ(add(cluster, "c", "x"), 1);
  EXPECT_FALSE(is_serving(cluster, "a"));
}

}  // namespace
}  // namespace understudy::leaderless
