// Unit tests for the verdict that the dashboard and the `status` command share.
#include "actors/node/status/verdict.hpp"
#include "runtime/json/json.hpp"

#include <capnp/message.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

namespace understudy {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

/// A cluster of the nodes a, b and c with the service kv.
struct Verdict : testing::Test {
  cluster_config config;
  cluster_layout layout;
  std::deque<capnp::MallocMessageBuilder> messages;
  std::vector<node_observation> observations{{"a"}, {"b"}, {"c"}};

  Verdict() {
    config.services.push_back({.name = "kv"});
    for (const auto& each : observations) config.nodes.emplace_back().name = each.name;
  }
  service_config& kv() { return config.services.front(); }

  /// Makes `node` report the replica with the JSON members `replica`. `alive` holds the one-letter
  /// names of the nodes whose heartbeats reach `node`.
  message::NodeStatus::Builder report(const std::string& node, std::string_view alive,
                                      const std::string& replica) {
    auto status = messages.emplace_back().initRoot<message::NodeStatus>();
    EXPECT_TRUE(from_json(R"({"services":[{)" + replica + "}]}", status)) << replica;
    if (!status.getServices()[0].hasName()) status.getServices()[0].setName("kv");
    auto peers = status.initNodes(alive.find('d') == alive.npos ? 3 : 4);
    for (unsigned i = 0; i < peers.size(); ++i) {
      peers[i].setName(std::string(1, "abcd"[i]));
      peers[i].setState(alive.find("abcd"[i]) == alive.npos ? "suspected" : "alive");
    }
    std::ranges::find(observations, node, &node_observation::name)->status = status.asReader();
    return status;
  }

  static std::string replica(const std::string& role, const std::string& leader) {
    return R"("role":")" + role + R"(","leader":")" + leader + '"';
  }
  static std::string raft(const std::string& role, const std::string& leader, int epoch = 1,
                          std::string_view voters = "abc") {
    std::string members;
    for (const char each : voters)
      members +=
          std::string{members.empty() ? "" : ","} + R"({"kind":"voter","name":")" + each + "\"}";
    return replica(role, leader) + R"(,"epoch":)" + std::to_string(epoch) + R"(,"members":[)" +
           members + "]";
  }
  void report_healthy_raft() {
    report("a", "abc", raft("leader", "a"));
    report("b", "abc", raft("follower", "a"));
    report("c", "abc", raft("follower", "a"));
  }

  cluster_health health() {
    layout = layout_of(config);
    return assess_cluster(layout, observations);
  }
  std::string verdict() {
    const auto first = findings_of(health()).front();
    return name_of(first.level) + (": " + first.reason) + " | " + first.next_step;
  }
};

TEST_F(Verdict, IsHealthyWithAllReplicas) {
  report_healthy_raft();
  EXPECT_EQ(verdict(), "healthy: all 3 nodes are up, and every service is available | ");
}

TEST_F(Verdict, IsUnavailableIfNoNodeResponds) {
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node responds"));
}

TEST_F(Verdict, WarnsThatRaftToleratesNoFurtherFailure) {
  report("b", "bc", raft("leader", "b", 2));
  report("c", "bc", raft("follower", "b", 2));
  EXPECT_EQ(verdict(),
            "degraded: node a is unreachable; one more failure can stop kv | start a, or repair "
            "the network");
}

TEST_F(Verdict, IgnoresALeaderThatIsUnreachable) {
  report("b", "bc", raft("follower", "a"));
  report("c", "bc", raft("follower", "a"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no leader | wait"));
}

TEST_F(Verdict, IgnoresALeaderWithoutAMajority) {
  report("c", "c", raft("leader", "c"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no quorum, because nodes a and b are "
                                    "unreachable (2 of 3 are needed) | start a or b"));
  EXPECT_FALSE(health().services[0].partitions[0].leader);
}

TEST_F(Verdict, PrefersTheLeaderOfTheHighestEpoch) {
  report("a", "a", raft("leader", "a", 1));
  report("b", "bc", raft("leader", "b", 2));
  report("c", "bc", raft("follower", "b", 2));
  EXPECT_EQ(health().services[0].partitions[0].leader, 1u);
  EXPECT_THAT(verdict(), StartsWith("degraded: a receives no heartbeats from b"));
}

TEST_F(Verdict, TrustsTheFollowersOfALeaderThatOnlySendsHeartbeats) {
  report("b", "abc", raft("follower", "a"));
  report("c", "abc", raft("follower", "a"));
  EXPECT_THAT(verdict(), StartsWith("degraded: node a sends heartbeats, but does not report"));
}

TEST_F(Verdict, FollowsTheMembersInsteadOfTheConfigurationFile) {
  report("a", "abd", raft("follower", "d", 2, "abd"));
  report("b", "abd", raft("follower", "d", 2, "abd"));
  EXPECT_THAT(verdict(), StartsWith("healthy: all 3 nodes")) << "c was removed, and d has joined";
}

TEST_F(Verdict, CountsNoReplicaThatHasLostItsDataTowardTheQuorum) {
  report("a", "abc", raft("leader", "a") + R"(,"reason":"b and c have lost their data")");
  report("b", "abc", raft("recovering", "a"));
  report("c", "abc", raft("recovering", "a"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no leader: b and c have lost their data"));
}

TEST_F(Verdict, NamesTheNodeForWhichTheBootstrapWaits) {
  for (const auto* node : {"a", "b"})
    report(node, "ab", replica("bootstrap", "") + R"(,"reason":"waits for c")");
  EXPECT_EQ(verdict(),
            "unavailable: kv has no leader: waits for c | start c, or repair the network");
}

TEST_F(Verdict, ReportsALaggingReplicaAndAFullDisk) {
  report_healthy_raft();
  report("a", "abc", raft("leader", "a") + R"(,"replicas":[{"node":"c","lag_ms":9000}])");
  EXPECT_THAT(verdict(), StartsWith("degraded: kv is not up to date on c"));
  report("b", "abc", raft("follower", "a") + R"(,"disk_full":true)");
  EXPECT_THAT(verdict(), StartsWith("degraded: the disk of b is full"));
  EXPECT_EQ(findings_of(health()).size(), 2u);
}

TEST_F(Verdict, DependsOnTheAcknowledgementWithSeveralLeaders) {
  kv().replication = replication_pattern::leader_leader;
  report("c", "c", replica("leader", "c"));
  kv().acknowledge = acknowledgement::async;
  EXPECT_THAT(verdict(), StartsWith("degraded: nodes a and b are unreachable; one more failure"));
  kv().acknowledge = acknowledgement::quorum;
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no quorum"));
}

TEST_F(Verdict, DependsOnBothQuorumsWithoutALeader) {
  kv().replication = replication_pattern::leaderless;
  report("b", "bc", replica("replica", "b"));
  report("c", "bc", replica("replica", "c"));
  EXPECT_THAT(verdict(), HasSubstr("degraded: node a is unreachable; one more failure"));
  kv().acknowledge = acknowledgement::async;
  EXPECT_THAT(verdict(), HasSubstr("degraded: node a is unreachable; the other nodes serve"));
  kv().reads.mode = read_policy::kind::all;
  EXPECT_THAT(verdict(), HasSubstr("(3 of 3 are needed) | start a,"));
}

TEST_F(Verdict, CountsOnlyThePartitionsOnTheUnreachableNode) {
  kv() = {
      .name = "kv", .replication = replication_pattern::leaderless, .partitions = 3, .replicas = 1};
  const auto stores = [](const std::string& node, const std::string& partition) {
    return R"("partitions":3,"per_partition":[{"partition":)" + partition + "," +
           replica("replica", node) + R"(},{"partition":4000000000}])";
  };
  report("b", "bc", stores("b", "1"));
  report("c", "bc", stores("c", "2"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: 1 of 3 partitions of kv has no quorum, because "
                                    "node a is unreachable"));
}

TEST_F(Verdict, NeedsOneNodeForAStatelessService) {
  kv().replication = replication_pattern::none;
  report("c", "c", replica("active", ""));
  EXPECT_THAT(verdict(), StartsWith("degraded: nodes a and b are unreachable"));
  report("c", "c", replica("draining", ""));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has too few working replicas"));
}

TEST_F(Verdict, ShowsNoSingletonOnAnUnreachableNode) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("c", "c", R"("name":"tickets",)" + replica("passive", "a"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node runs the singleton tickets, because "
                                    "nodes a and b are unreachable | start a or b"));
  report("b", "bc", R"("name":"tickets",)" + replica("active", "b"));
  report("c", "bc", R"("name":"tickets",)" + replica("passive", "b"));
  EXPECT_THAT(verdict(), StartsWith("degraded: node a is unreachable; one more failure can stop"));
}

TEST_F(Verdict, NamesTwoActiveNodes) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("a", "a", R"("name":"tickets",)" + replica("active", "a"));
  for (const auto* node : {"b", "c"})
    report(node, "bc", R"("name":"tickets",)" + replica(*node == 'b' ? "active" : "passive", "b"));
  EXPECT_THAT(verdict(), StartsWith("degraded: tickets is active on a and b at once"));
}

TEST_F(Verdict, BoundsTheNodesThatAReportInvents) {
  auto peers = report("a", "a", raft("leader", "a")).initNodes(10'000);
  for (unsigned i = 0; i < peers.size(); ++i) {
    peers[i].setName(std::to_string(i));
    peers[i].setForeign("yes");
  }
  EXPECT_EQ(health().nodes.size(), assessed_nodes_max);
  EXPECT_EQ(findings_of(health()).size(), 20u);
}

}  // namespace
}  // namespace understudy
