// Tests that a dead or slow replica does not delay the clients of other nodes.
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

#include <functional>
#include <map>

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

/// Exceeds the latency of a healthy write and read, and is less than any failure detection time.
constexpr std::int64_t no_pause_ms = 20;

/// Writes and reads 2 KB at each of `nodes` in turn, for `length`. Returns the longest time for one
/// write and one read.
std::int64_t longest_latency_ms(simulated_cluster& cluster, const std::vector<std::string>& nodes,
                                duration length) {
  const std::string name(2000, 'n');
  duration longest{0};
  for (const auto until = cluster.now() + length; cluster.now() < until; cluster.advance(2ms))
    for (const auto& node : nodes) {
      const auto begin = cluster.now();
      const auto written = add(cluster, node, name);
      EXPECT_EQ(get(cluster, node, name), written);
      longest = std::max(longest, cluster.now() - begin);
    }
  return longest / 1ms;
}

/// Limits all links from and to `node`.
void throttle(simulated_cluster& cluster, const std::string& node, std::uint64_t bytes_per_second) {
  for (const auto& other : cluster.nodes()) {
    if (other == node) continue;
    cluster.network().rules_for(node, other).bytes_per_second = bytes_per_second;
    cluster.network().rules_for(other, node).bytes_per_second = bytes_per_second;
  }
}

/// Applies `inject` to each of three replicas in turn, and expects no pause at the other two.
void expect_no_pause(const std::function<void(simulated_cluster&, const std::string&)>& inject) {
  for (const std::string faulty : {"a", "b", "c"}) {
    simulated_cluster cluster{leaderless_options(3), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    auto healthy = cluster.nodes();
    std::erase(healthy, faulty);
    longest_latency_ms(cluster, cluster.nodes(), 50ms);
    inject(cluster, faulty);
    EXPECT_LT(longest_latency_ms(cluster, healthy, 1s), no_pause_ms) << faulty;
    throttle(cluster, faulty, 0);
    cluster.run_liveness_phase();
  }
}

TEST(LeaderlessAvailability, AKilledReplicaCausesNoPause) {
  expect_no_pause([](auto& cluster, const auto& node) { cluster.node(node).kill(); });
}

TEST(LeaderlessAvailability, APausedReplicaCausesNoPause) {
  expect_no_pause([](auto& cluster, const auto& node) { cluster.node(node).pause(); });
}

TEST(LeaderlessAvailability, AHungDiskCausesNoPause) {
  expect_no_pause([](auto& cluster, const auto& node) { cluster.node(node).disk().hang(); });
}

TEST(LeaderlessAvailability, ASlowLinkCausesNoPause) {
  expect_no_pause([](auto& cluster, const auto& node) { throttle(cluster, node, 125'000); });
}

TEST(LeaderlessAvailability, TwoPausedReplicasOfFiveCauseNoPause) {
  simulated_cluster cluster{leaderless_options(5, test_seed(), 5), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster, 5));
  for (const auto* node : {"a", "b"}) cluster.node(node).pause();
  EXPECT_LT(longest_latency_ms(cluster, {"c", "d", "e"}, 600ms), no_pause_ms);
}

TEST(LeaderlessAvailability, AReplicaWithAHungDiskRepliesOnceTwoPeersHaveStoredTheWrite) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "a", "x");
  cluster.node("a").disk().hang();
  EXPECT_LT(longest_latency_ms(cluster, {"a"}, 200ms), no_pause_ms);
}

// Every later entry of b depends on the last entry of a, so c must fetch that entry from b.
TEST(LeaderlessAvailability, TheLastEntryOfADeadReplicaBlocksNoPeer) {
  for (const auto* node : {"b", "c"}) {
    simulated_cluster cluster{leaderless_options(3), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    cluster.network().cut("a", "c");
    add(cluster, "a", "x");
    cluster.node("a").pause();
    const auto begin = cluster.now();
    EXPECT_EQ(add(cluster, node, "x"), 2);
    EXPECT_LT((cluster.now() - begin) / 1ms, no_pause_ms) << node;
  }
}

TEST(LeaderlessAvailability, ALargeClusterWithLongDelaysAnswersWithinAFewRoundTrips) {
  auto options = leaderless_options(12);
  options.timing = *timing::profile("wan");
  simulated_cluster cluster{options, record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster, 3, 60s));
  cluster.network().set_delay(150ms, 160ms);
  cluster.advance(10s);
  for (const auto& node : cluster.nodes()) {
    const auto begin = cluster.now();
    add(cluster, node, "x");
    EXPECT_LT((cluster.now() - begin) / 1ms, 2000) << node;
  }
}

TEST(LeaderlessForwarding, SkipsADeadReplica) {
  for (const auto fail : {&sim::node::kill, &sim::node::crash, &sim::node::pause}) {
    simulated_cluster cluster{leaderless_options(4), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    longest_latency_ms(cluster, {"d"}, 500ms);
    (cluster.node("a").*fail)();
    cluster.advance(150ms);
    EXPECT_LT(longest_latency_ms(cluster, {"d"}, 500ms), no_pause_ms);
  }
}

TEST(LeaderlessForwarding, RetriesAReadAtAnotherReplica) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "d", "x");
  cluster.advance(1s);
  cluster.node("a").pause();
  const auto begin = cluster.now();
  EXPECT_EQ(get(cluster, "d", "x"), 1);
  EXPECT_LT((cluster.now() - begin) / 1ms, 150);
}

TEST(LeaderlessForwarding, SkipsASlowReplica) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "d", "x");
  auto& link = cluster.network().rules_for("d", "a");
  link.delay_min = link.delay_max = 100ms;
  EXPECT_GE(longest_latency_ms(cluster, {"d"}, 500ms), 100);
  EXPECT_LT(longest_latency_ms(cluster, {"d"}, 1s), no_pause_ms);
}

TEST(LeaderlessForwarding, AGracefulStopFailsNoRequest) {
  for_each_seed(1, 3, [](std::uint64_t seed) {
    simulated_cluster cluster{leaderless_options(5, seed), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    increment_load load{cluster, {"d", "e"}};
    for (const auto* node : {"a", "b", "c", "a"}) {
      cluster.advance(100ms + seed * 1100us);
      ASSERT_TRUE(cluster.node(node).stop());
      cluster.advance(100ms);
      cluster.node(node).start();
      ASSERT_TRUE(wait_until_serving(cluster));
    }
    load.stop();
    EXPECT_EQ(load.first_error(), "");
    load.expect_total_at("e");
  });
}

// Node d has no replica, and sends its first write while the news of the stop is on its way.
TEST(MultiWriterForwarding, AGracefulStopOfAnIdleReplicaFailsNoRequest) {
  for (const auto pattern : {replication_pattern::leaderless, replication_pattern::leader_leader})
    for (const auto* node : {"a", "b", "c"}) {
      auto options = leaderless_options(4);
      options.replication = pattern;
      simulated_cluster cluster{options, record_counter_service};
      ASSERT_TRUE(wait_until_serving(cluster));
      add(cluster, "d", "x");
      cluster.advance(3s);
      for (auto* link :
           {&cluster.network().rules_for("d", node), &cluster.network().rules_for(node, "d")})
        link->delay_min = link->delay_max = 15ms;
      cluster.node(node).request_stop();
      cluster.advance(14ms);
      EXPECT_EQ(add(cluster, "d", "x"), 2) << node;
    }
}

TEST(MultiWriterForwarding, AStopTakesNoLongerWithManyPartitions) {
  auto options = leaderless_options(3);
  options.partitions = 32;
  simulated_cluster cluster{options, record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.advance(1s);
  const auto begin = cluster.now();
  ASSERT_TRUE(cluster.node("a").stop());
  EXPECT_LT((cluster.now() - begin) / 1ms, 100);
}

// Node c needs several seconds to receive the large entry, but small frames overtake that entry.
TEST(LeaderlessForwarding, AReplicaThatIsFarBehindForwardsQuorumRequests) {
  simulated_cluster cluster{leaderless_options(3), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  ASSERT_EQ(run_command(cluster, "c", {"SET", "k", "1"}), "OK");
  throttle(cluster, "c", 50'000);
  ASSERT_EQ(run_command(cluster, "a", {"SET", "large", std::string(200'000, '.')}), "OK");
  const auto begin = cluster.now();
  EXPECT_EQ(run_command(cluster, "c", {"STRLEN", "large"}), "200000");
  EXPECT_EQ(run_command(cluster, "c", {"INCR", "k"}), "2");
  EXPECT_LT((cluster.now() - begin) / 1ms, 1000);
  EXPECT_FALSE(cluster.replicas_agree());
}

}  // namespace
}  // namespace understudy::leaderless
