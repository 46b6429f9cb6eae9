// Tests /readyz and rolling restarts in simulation, for every replication pattern.
#include "tests/actors/node/readiness.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

struct restart_setup {
  const char* name;
  replication_pattern replication = replication_pattern::leader_follower;
  std::uint32_t partitions = 1;
  std::size_t witnesses = 0;
};

class RollingRestart : public testing::TestWithParam<restart_setup> {
 protected:
  /// The low snapshot rate stands for a large data set.
  static cluster_options slow_snapshots() {
    return {.seed = test_seed(),
            .partitions = GetParam().partitions,
            .replication = GetParam().replication,
            .acknowledge = acknowledgement::quorum,
            .witnesses = GetParam().witnesses,
            .configure = [](cluster_config& config) {
              config.log.snapshot_rate = (192u << 10) / GetParam().partitions;
            }};
  }

  void SetUp() override {
    for (const auto& node : cluster.nodes()) ASSERT_EQ(await_ready(cluster, node, counters), "");
  }

  call_result<counter::Total> add(const std::string& node, const std::string& name) {
    return cluster.client_at(node).call<counter::Add, counter::Total>([&](auto request) {
      request.setName(name);
      request.setAmount(1);
    });
  }

  /// Stops `node`, and writes so much that the node needs a snapshot.
  void leave_behind(const std::string& node) {
    ASSERT_TRUE(cluster.node(node).stop());
    for (int i = 0; i < 80; ++i)
      ASSERT_TRUE(add("a", std::to_string(i) + std::string(30'000, '.')).wait().done());
    cluster.advance(20s);
  }

  /// Sends one write to `load_node` every 50 ms from now on.
  void start_load() {
    cluster.run_every(50ms, [this] {
      if (!load_node.empty()) calls.push_back(add(load_node, std::to_string(calls.size() % 8)));
      return true;
    });
  }

  /// Moves the load to `node`, and waits for the outcomes of the earlier writes.
  void move_load_to(const std::string& node) {
    load_node = node;
    for (std::size_t i = 0, count = calls.size(); i < count; ++i)
      ASSERT_TRUE(cluster.advance_until([&] { return calls[i].completed(); }, 10s));
  }

  const reported_service counters{"counter", GetParam().partitions};
  simulated_cluster cluster{slow_snapshots(), record_counter_service};
  std::string load_node = "a";
  std::vector<call_result<counter::Total>> calls;
};

TEST_P(RollingRestart, WaitingOnlyForReadinessLosesNoRequest) {
  leave_behind("b");
  start_load();
  cluster.node("b").start();
  cluster.advance(3s);
  EXPECT_THAT(unready_reason(cluster, "b", counters), HasSubstr("b is catching up with "));
  ASSERT_EQ(await_ready(cluster, "b", counters), "");
  for (const std::string node : {"c", "a"}) {
    move_load_to(node == "a" ? "b" : "a");
    ASSERT_TRUE(cluster.node(node).stop());
    cluster.advance(6s);  // Longer than the timeout of a request.
    cluster.node(node).start();
    ASSERT_EQ(await_ready(cluster, node, counters), "");
  }
  move_load_to("");
  for (const auto& call : calls) ASSERT_TRUE(call.done()) << call.error_message();
}

TEST_P(RollingRestart, ReadinessDoesNotFlapUnderLoad) {
  start_load();
  cluster.node("b").restart();
  ASSERT_EQ(await_ready(cluster, "b", counters), "");
  cluster.advance(1s);  // A partition may still move its leader to b.
  for (int i = 0; i < 60; ++i) {
    cluster.advance(37ms);
    for (const auto& node : cluster.nodes()) ASSERT_EQ(unready_reason(cluster, node, counters), "");
  }
}

TEST_P(RollingRestart, AColdStartMakesAllNodesReady) {
  ASSERT_TRUE(add("a", "x").wait().done());
  for (const auto& node : cluster.nodes()) cluster.node(node).crash();
  cluster.node("a").start();
  EXPECT_NE(await_ready(cluster, "a", counters, 6s), "") << "every write needs a quorum";
  for (const auto* node : {"b", "c"}) {
    cluster.node(node).start();
    EXPECT_EQ(await_ready(cluster, node, counters, 10s), "");
  }
  EXPECT_EQ(await_ready(cluster, "a", counters, 10s), "");
}

INSTANTIATE_TEST_SUITE_P(
    Patterns, RollingRestart,
    testing::Values(restart_setup{"LeaderFollower"},
                    restart_setup{.name = "Partitions", .partitions = 3},
                    restart_setup{.name = "Witness", .witnesses = 1},
                    restart_setup{"LeaderLeader", replication_pattern::leader_leader},
                    restart_setup{"Leaderless", replication_pattern::leaderless}),
    [](const auto& each) { return each.param.name; });

}  // namespace
}  // namespace understudy
