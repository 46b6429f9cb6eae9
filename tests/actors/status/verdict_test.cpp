// Unit tests for the verdict that the dashboard and the `status` command share.
#include "actors/status/node_list.hpp"
#include "actors/status/readiness.hpp"
#include "actors/status/verdict.hpp"
#include "runtime/json/json.hpp"
#include "runtime/service/import_records.hpp"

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
  cluster_view view;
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

  static std::vector<node_id> ids(std::string_view names) {
    std::vector<node_id> all;
    for (const char each : names) all.push_back(node_id_of(std::string(1, each)));
    return all;
  }
  void use_view_of(std::string_view names) {
    for (const char each : names) view.nodes.push_back({ids({&each, 1})[0], std::string(1, each)});
  }
  /// Adds the node d, and puts kv and the metadata group on a, b and c. Returns the assignment of
  /// kv.
  assignment& add_fourth_node() {
    use_view_of("abcd");
    observations.push_back({"d"});
    view.placements["_metadata"].partitions = {{.replicas = ids("abc")}};
    view.placements["kv"] = {.replication_factor = 3, .partitions = {{.replicas = ids("abc")}}};
    return view.placements["kv"].partitions[0];
  }
  std::string node_list(const controller_report* controller) {
    auto list = messages.emplace_back().initRoot<message::NodeList>();
    write_node_list(list, view, health(), controller);
    return to_json(list.asReader());
  }

  cluster_health health() {
    layout = layout_of(config);
    layout.adopt(std::make_shared<const cluster_view>(view));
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

TEST_F(Verdict, NamesAWitnessThatAloneHasTheNewestEntries) {
  const auto verdict_with = [this](std::array<int, 3> last_indexes) {
    for (std::size_t i = 0; i < 3; ++i)
      report(std::string(1, "abc"[i]), "abc",
             replica("follower", "") + R"(,"last_index":)" + std::to_string(last_indexes[i]) +
                 R"(,"members":[{"kind":"voter","name":"a"},)"
                 R"({"kind":"voter","name":"b"},{"kind":"witness","name":"c"}])");
    return verdict();
  };
  EXPECT_THAT(verdict_with({5, 6, 6}), testing::Not(HasSubstr("cannot lead")));
  EXPECT_THAT(verdict_with({6, 6, 7}), HasSubstr("only c, which cannot lead"));
}

TEST_F(Verdict, WarnsOfProcessesThatOutnumberThePartitionsOnlyIfTheyShareAHost) {
  const auto warnings = [this] {
    std::string text;
    for (const auto& each : findings_of(health()))
      if (each.reason.starts_with("the cluster has")) text += name_of(each.level) + each.reason;
    return text;
  };
  add_fourth_node();
  report_healthy_raft();
  EXPECT_EQ(warnings(), "");
  view.nodes[3].host = "a";
  EXPECT_EQ(warnings(),
            "healthythe cluster has 4 processes but 1 partition, so at most 1 of them can run "
            "handlers");
  view.nodes[3].membership = node_membership::draining;
  EXPECT_EQ(warnings(), "");
  view.nodes[3].membership = node_membership::active;
  kv().replication = replication_pattern::leaderless;
  EXPECT_THAT(warnings(), HasSubstr("at most 3 of them"));
  config.services.push_back({.name = "second"});
  EXPECT_EQ(warnings(), "");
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

TEST_F(Verdict, FollowsThePreviousWriteLevelUntilTheRestart) {
  kv().replication = replication_pattern::leaderless;
  kv().acknowledge = acknowledgement::all;
  auto status = report("a", "a", replica("replica", "a") + R"(,"acknowledge":"async")");
  EXPECT_THAT(verdict(), StartsWith("unavailable"));
  status.initRestartKeys(1).set(0, "service.kv.acknowledge");
  EXPECT_THAT(verdict(), StartsWith("degraded"));
}

TEST_F(Verdict, IgnoresALeaderThatIsUnreachable) {
  report("b", "bc", raft("follower", "a"));
  report("c", "bc", raft("follower", "a"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no leader | wait"));
}

TEST_F(Verdict, IgnoresTheEndedFreezeOrRestoreOfALaggingFollower) {
  for (const auto* marker : {frozen_cluster_reason, unfinished_restore_reason}) {
    report_healthy_raft();
    report("c", "abc", raft("follower", "a")).getServices()[0].setReason(marker);
    EXPECT_THAT(verdict(), testing::Not(StartsWith("unavailable")));
    report("a", "abc", raft("leader", "a")).getServices()[0].setReason(marker);
    EXPECT_THAT(verdict(), StartsWith("unavailable: kv rejects"));
  }
}

TEST_F(Verdict, AdvisesARecoveryIfMostVotersHaveLeftOrLostTheirData) {
  const std::string reason = R"(,"reason":"no votes")";
  report("a", "abc", raft("candidate", "", 1, "axy") + reason);
  report("b", "abc", replica("proxy", ""));
  report("c", "abc", replica("proxy", ""));
  EXPECT_THAT(verdict(), HasSubstr("run the command recover"));
  for (const auto* node : {"a", "b", "c"}) report(node, "abc", raft("recovering", "") + reason);
  EXPECT_THAT(verdict(), HasSubstr("run the command recover"));
  for (const auto* node : {"a", "b"}) report(node, "abc", raft("candidate", "") + reason);
  EXPECT_THAT(verdict(), HasSubstr("read the events"));
}

TEST_F(Verdict, AdvisesNoRecoveryForANodeThatIsStillHeardFrom) {
  auto status = report("c", "c", raft("candidate", ""));
  EXPECT_THAT(verdict(), HasSubstr("recover --lost a,b"));
  status.initRecentlyHeard(1).set(0, "a");
  EXPECT_THAT(verdict(), HasSubstr("MTU"));
  EXPECT_THAT(verdict(), testing::Not(HasSubstr("recover")));
}

TEST_F(Verdict, AdvisesNoRecoveryIfIntactNodesElectNoLeader) {
  use_view_of("abc");
  view.placements["_metadata"].partitions = {{.replicas = ids("abc")}};
  for (const auto* node : {"a", "b", "c"}) {
    auto status = report(node, "abc", raft("candidate", ""));
    status.setUptimeMillis(30'000);
    status.setMetadata(status.getServices()[0].asReader());
  }
  const auto found = findings_of(health());
  EXPECT_THAT(found.back().reason, HasSubstr("the metadata group has no leader"));
  for (const auto& each : found) EXPECT_THAT(each.next_step, testing::Not(HasSubstr("recover")));
}

TEST_F(Verdict, CountsNoLinkToAReplicaThatHasLostItsData) {
  kv().replication = replication_pattern::leaderless;
  report("a", "ac", replica("replica", "a"));
  report("b", "b", replica("replica", "b"));
  report("c", "ac", replica("recovering", "a"));
  EXPECT_THAT(verdict(), HasSubstr("the replicas cannot reach each other"));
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

TEST_F(Verdict, FollowsTheViewInsteadOfTheConfigurationFile) {
  use_view_of("abd");
  observations.back().name = "d";
  report("d", "abd", raft("leader", "d", 2, "abd"));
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

TEST_F(Verdict, CountsTheReplicasThatHaveLeftTowardTheSizeOfAQuorum) {
  kv().replication = replication_pattern::leaderless;
  use_view_of("abc");
  view.placements["_metadata"].partitions = {{.replicas = ids("abc")}};
  view.placements["kv"].partitions = {{.replicas = ids("abcxy")}};
  const auto rejecting = replica("rejecting", "") + R"(,"reason":"too few")";
  for (const auto* node : {"a", "b"}) report(node, "abc", rejecting);
  report("c", "abc", replica("catching up", "a"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has too few working replicas"));
  EXPECT_THAT(verdict(), HasSubstr("if nothing changes, run the command recover"));
  observations[2].status.reset();
  for (const auto* node : {"a", "b"}) report(node, "ab", rejecting);
  EXPECT_THAT(verdict(), HasSubstr("node c is unreachable (3 of 5 are needed) | start c"));
}

TEST_F(Verdict, AdvisesARecoveryIfAReplicaOfAServingPartitionWaitsForANodeThatHasLeft) {
  kv().replication = replication_pattern::leaderless;
  kv().acknowledge = acknowledgement::async;
  use_view_of("abc");
  auto& row = (view.placements["kv"].partitions = {{.replicas = ids("abx")}}).front();
  report("a", "abc", replica("catching up", "b"));
  report("b", "abc", replica("replica", "b"));
  report("c", "abc", replica("proxy", "b"));
  EXPECT_EQ(verdict(),
            "degraded: kv is not up to date on a | wait for the replicas to catch up; if they wait "
            "for a node that has left the cluster, run the command recover");
  row.replicas = ids("ab");
  EXPECT_THAT(verdict(), testing::Not(HasSubstr("recover")));
}

TEST_F(Verdict, AdvisesARebuildIfEnoughReplicasRemainToCopyFrom) {
  kv().replication = replication_pattern::leaderless;
  kv().acknowledge = acknowledgement::all;
  use_view_of("abc");
  view.placements["kv"].partitions = {{.replicas = ids("abcx")}};
  for (const auto* node : {"a", "b", "c"})
    report(node, "abc", replica("rejecting", "") + R"(,"reason":"too few")");
  EXPECT_THAT(verdict(), testing::EndsWith("add one with run --join"));
}

TEST_F(Verdict, IgnoresAnExecutorThatRejectsRequests) {
  kv().replication = replication_pattern::leaderless;
  auto& row = add_fourth_node();
  row = {.replicas = ids("bcd"), .step = move_step::switching, .joining = ids("d")};
  report("a", "abcd", replica("proxy", "c"));
  report("b", "abcd", replica("catching up", "c"));
  report("c", "abcd", replica("rejecting", ""));
  report("d", "abcd", replica("joining", "c"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has too few working replicas"));
}

TEST_F(Verdict, CountsOnlyThePartitionsOnTheUnreachableNode) {
  kv() = {
      .name = "kv", .replication = replication_pattern::leaderless, .partitions = 3, .replicas = 1};
  use_view_of("abc");
  for (const auto* each : {"a", "b", "c"})
    view.placements["kv"].partitions.push_back({.replicas = ids(each)});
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

TEST_F(Verdict, CountsADrainedNodeAsTheLastResortOfAStatelessService) {
  kv().replication = replication_pattern::none;
  use_view_of("abc");
  view.nodes[2].membership = node_membership::draining;
  report("c", "c", replica("active", ""));
  EXPECT_THAT(verdict(), StartsWith("degraded: nodes a and b are unreachable"));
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

TEST_F(Verdict, CountsNoGranterWithAnEmptyDisk) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("a", "ac", R"("name":"tickets","incomplete":true,)" + replica("passive", ""));
  report("c", "ac", R"("name":"tickets",)" + replica("passive", ""));
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node runs the singleton tickets, because "
                                    "node b is unreachable | start b"));
  report("a", "abc", R"("name":"tickets","incomplete":true,)" + replica("passive", "b"));
  report("b", "abc", R"("name":"tickets",)" + replica("active", "b"));
  report("c", "abc", R"("name":"tickets",)" + replica("passive", "b"));
  EXPECT_THAT(verdict(), StartsWith("degraded: tickets is not up to date on a"));
}

TEST_F(Verdict, AdvisesARecoveryIfALeaseWaitsForAGranterThatHasLeft) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  use_view_of("abc");
  view.placements["tickets"] = {
      .kind = group_kind::lease,
      .partitions = {{.replicas = ids("abc"), .step = move_step::switching, .retiring = ids("x")}}};
  for (const auto* node : {"a", "b", "c"})
    report(node, "abc", R"("name":"tickets",)" + replica("passive", ""));
  EXPECT_THAT(verdict(), HasSubstr("if nothing changes, run the command recover"));
}

TEST_F(Verdict, NamesTwoActiveNodes) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("a", "a", R"("name":"tickets",)" + replica("active", "a"));
  for (const auto* node : {"b", "c"})
    report(node, "bc", R"("name":"tickets",)" + replica(*node == 'b' ? "active" : "passive", "b"));
  EXPECT_THAT(verdict(), StartsWith("degraded: tickets is active on a and b at once"));
}

TEST_F(Verdict, SeesNoOutageInADeadNodeThatStoresNothing) {
  add_fourth_node();
  report_healthy_raft();
  EXPECT_EQ(
      verdict(),
      "degraded: node d is unreachable; the other nodes serve all requests | start d, or repair "
      "the network; if d is lost for good, add a node with run --join, and run nodes remove d");
  view.nodes.back().membership = node_membership::draining;
  EXPECT_THAT(verdict(), StartsWith("healthy: all 3 nodes")) << "a drained node may be stopped";
  EXPECT_THAT(node_list(nullptr),
              HasSubstr(R"("name":"d","state":"unreachable","membership":"drained")"));
}

TEST_F(Verdict, IsHealthyWhileAReplicaMoves) {
  kv().replication = replication_pattern::leaderless;
  add_fourth_node() = {.version = 7,
                       .replicas = ids("bcd"),
                       .step = move_step::switching,
                       .joining = ids("d"),
                       .leaving = node_id_of("a"),
                       .retiring = ids("a")};
  report("a", "abcd", replica("retiring", "b"));
  for (const auto* node : {"b", "c"})
    report(node, "abcd", replica("replica", node) + R"(,"replicas":[{"node":"d","lag_ms":9000}])");
  report("d", "abcd", replica("joining", "b"));
  EXPECT_EQ(verdict(),
            "healthy: all 4 nodes are up, and every service is available; 1 replica is moving | ");
  const controller_report controller{
      {{.group = "kv", .assignment_version = 6, .percent = 90},
       {.group = "kv", .assignment_version = 7, .percent = 40, .detail = "b"}}};
  EXPECT_THAT(node_list(&controller),
              HasSubstr(R"("from":"a","to":"d","step":"switching","percent":40,"waits_for":"b")"));
}

TEST_F(Verdict, IsDegradedWithoutTheMajorityOfTheMetadataGroup) {
  add_fourth_node().replicas = ids("d");
  report("c", "cd", replica("proxy", "a"));
  report("d", "cd", raft("leader", "d", 1, "d"));
  EXPECT_THAT(verdict(), StartsWith("degraded: nodes a and b are unreachable, so the metadata "
                                    "group has no majority; joins and moves wait | start a or b"));
  EXPECT_THAT(verdict(), HasSubstr("recover"));
  EXPECT_THAT(node_list(nullptr),
              HasSubstr(R"("controller":"","pause_reason":"joins and moves wait)"));
}

TEST_F(Verdict, ListsTheTimeUntilARebuildAndUnevenZones) {
  add_fourth_node();
  view.rebuild_after_ms = 600'000;
  const controller_report controller{
      .absent_ms = {{node_id_of("a"), 1000}, {node_id_of("d"), 2000}}};
  EXPECT_THAT(node_list(&controller), HasSubstr(R"("rebuild_in_ms":599000)"));
  EXPECT_THAT(node_list(&controller),
              HasSubstr(R"("rebuild_in_ms":-1,"witness":false}],"moves":[],"notes":[])"))
      << "d stores nothing";
  for (auto& each : view.nodes) each.zone = each.name == "a" ? "east" : "west";
  EXPECT_THAT(node_list(&controller), HasSubstr("zone east is smaller than zone west"));
}

TEST_F(Verdict, NamesTheNodesThatLackAServiceOrStillStoreADroppedService) {
  add_fourth_node();
  view.placements["old"].partitions = {{.replicas = ids("ab")}};
  view.nodes[0].missing_groups = {"old"};
  const controller_report controller;
  EXPECT_THAT(node_list(&controller), HasSubstr("does not run on a, so its moves may wait"));
  for (auto& each : view.nodes) each.missing_groups = {"old"};
  EXPECT_THAT(node_list(&controller), HasSubstr("any more; its records stay on a and b"));
}

/// The readiness of a node that hears the nodes in `alive`.
struct Readiness : Verdict {
  node_snapshot view_from(const std::string& node, std::string_view alive,
                          std::chrono::seconds uptime) {
    node_snapshot seen{.peers = {},
                       .services = {},
                       .uptime = uptime,
                       .node = node_id_of(node),
                       .cluster = std::make_shared<const cluster_view>(view)};
    for (const auto each : ids(alive))
      seen.peers.push_back({each, "", node_state::alive, 0, "", {}});
    return seen;
  }
};

TEST_F(Readiness, NeedsOnlyReachableReplicasForAPartitionThatIsNotSettledHere) {
  auto& row = add_fourth_node();
  const auto reason_of = [&](const char* node, const char* alive) {
    return node_unready_reason(view_from(node, alive, {}), {{"kv"}});
  };
  EXPECT_EQ(reason_of("d", "ab"), "");
  EXPECT_EQ(reason_of("d", "a"), "kv: no majority of the replicas is reachable");
  row = {.replicas = ids("bcd"),
         .step = move_step::switching,
         .joining = ids("d"),
         .retiring = ids("a")};
  EXPECT_EQ(reason_of("d", "abc"), "");
  EXPECT_EQ(reason_of("b", "acd"), "kv: the local replica does not respond");
}

TEST_F(Readiness, NeedsOnlyTheExecutorOfARetiringReplicaIfTheServiceHasNoQuorum) {
  add_fourth_node().retiring = ids("d");
  const auto reason_of = [&](const char* alive, std::vector<std::string> without_quorum) {
    auto seen = view_from("d", alive, {});
    seen.without_quorum = std::move(without_quorum);
    seen.services["kv"].emplace(0, make_frame<message::ServiceStatus>({}, [](auto status) {
                                  status.setName("kv");
                                  status.setRole(message::Role::RETIRING);
                                  status.setLeader("a");
                                }));
    return node_unready_reason(seen, {{"kv"}});
  };
  EXPECT_EQ(reason_of("a", {"kv"}), "");
  EXPECT_NE(reason_of("a", {}), "");
  EXPECT_NE(reason_of("", {"kv"}), "");
}

/// The readiness of nodes that run the singleton `desk`, whose granters are a, b and c.
struct SingletonReadiness : Readiness {
  SingletonReadiness() {
    add_fourth_node();
    view.placements["desk"] = {.kind = group_kind::lease, .partitions = {{.replicas = ids("abc")}}};
  }

  std::string reason_of(const std::string& node, std::string_view alive, message::Role role) {
    auto seen = view_from(node, alive, {});
    seen.services["desk"].emplace(0, make_frame<message::ServiceStatus>({}, [&](auto status) {
                                    status.setName("desk");
                                    status.setRole(role);
                                  }));
    return node_unready_reason(seen, {{"desk"}});
  }
};

TEST_F(SingletonReadiness, DoesNotWaitForAnElection) {
  EXPECT_EQ(reason_of("a", "bcd", message::Role::CANDIDATE), "");
}

TEST_F(SingletonReadiness, NeedsNoMajorityOfTheGranters) {
  EXPECT_EQ(reason_of("a", "d", message::Role::PASSIVE), "");
  EXPECT_EQ(reason_of("d", "a", message::Role::INELIGIBLE), "");
}

// A request that crashes each instance would otherwise take all nodes out of the load balancer.
TEST_F(SingletonReadiness, IgnoresTheCooldownAfterACrashLoop) {
  EXPECT_EQ(reason_of("a", "bcd", message::Role::INELIGIBLE), "");
}

TEST_F(SingletonReadiness, WaitsUntilAGranterHasLoadedItsGrantAndTheView) {
  EXPECT_NE(reason_of("a", "bcd", message::Role::OPENING), "");
  view.placements["desk"].partitions[0].replicas = ids("abcd");
  view.is_provisional = true;
  EXPECT_NE(reason_of("a", "bcd", message::Role::INELIGIBLE), "");
}

TEST_F(SingletonReadiness, WarnsWhileAGranterWithAnEmptyDiskGrantsNothing) {
  const auto warning_of = [&](bool is_incomplete) {
    auto seen = view_from("a", "bcd", {});
    seen.services["desk"].emplace(0, make_frame<message::ServiceStatus>({}, [&](auto status) {
                                    status.setIncomplete(is_incomplete);
                                  }));
    return lease_warning(seen);
  };
  EXPECT_EQ(warning_of(true), "this node does not grant the lease of desk yet");
  EXPECT_EQ(warning_of(false), "");
}

TEST_F(Readiness, IgnoresAServiceThatAnUpgradeHasNotBroughtToAllNodes) {
  add_fourth_node();
  EXPECT_NE(node_unready_reason(view_from("a", "bcd", {}), {{"kv"}}), "");
  view.nodes[1].missing_groups = {"kv"};
  EXPECT_EQ(node_unready_reason(view_from("a", "bcd", {}), {{"kv"}}), "");
}

TEST_F(Readiness, IgnoresAServiceThatADrainingNodeLacksOnlyWhileThatNodeHasAReplica) {
  auto& row = add_fourth_node();
  view.nodes[2].missing_groups = {"kv"};
  view.nodes[2].membership = node_membership::draining;
  for (const bool has_moved : {false, true}) {
    row.is_bootstrapped = has_moved;
    EXPECT_EQ(node_unready_reason(view_from("a", "bcd", {}), {{"kv"}}), "");
  }
  row.replicas = ids("abd");
  EXPECT_NE(node_unready_reason(view_from("a", "bcd", {}), {{"kv"}}), "");
  // Node c runs no replica that could end the hand-over.
  row.retiring = ids("c");
  for (const auto step : {move_step::none, move_step::copying}) {
    row.step = step;
    EXPECT_NE(node_unready_reason(view_from("a", "bcd", {}), {{"kv"}}), "");
  }
}

TEST_F(Readiness, ChecksThePartitionsThatADrainingNodeWithoutTheServiceHasLeft) {
  add_fourth_node();
  view.placements["kv"].partitions.push_back({.replicas = ids("abd")});
  view.nodes[2].missing_groups = {"kv"};
  view.nodes[2].membership = node_membership::draining;
  auto seen = view_from("a", "bcd", {});
  seen.unserved = {"kv/0", "kv/1"};
  const std::vector<reported_service> services{{.name = "kv", .partitions = 2}};
  EXPECT_EQ(node_unready_reason(seen, services), "kv/1: the local replica does not respond");
  EXPECT_EQ(unserved_reason(seen, services), "kv/1: the writes through this node get no response");
}

TEST_F(Readiness, WaitsForTheMetadataReplicaOnlyWhereAMajorityExists) {
  using std::chrono::seconds;
  add_fourth_node();
  const auto waits = [](const node_snapshot& seen) {
    return !metadata_unready_reason(seen, *timing::profile("lan")).empty();
  };
  EXPECT_TRUE(waits(view_from("a", "", seconds{0})));
  EXPECT_TRUE(waits(view_from("a", "b", seconds{10})));
  EXPECT_FALSE(waits(view_from("d", "abc", seconds{10})));
  EXPECT_FALSE(waits(view_from("a", "d", seconds{10})));
  EXPECT_EQ(metadata_problem(view_from("a", "d", seconds{10})),
            "the metadata group has no majority");
  auto late = view_from("a", "b", seconds{60});
  EXPECT_FALSE(waits(late)) << "the group elects no leader";
  for (const bool is_caught_up : {false, true}) {
    late.metadata = make_frame<message::ServiceStatus>({}, [&](auto status) {
      status.setLeader("b");
      status.setCaughtUp(is_caught_up);
    });
    EXPECT_EQ(waits(late), !is_caught_up);
  }
}

TEST_F(Verdict, BoundsTheNodesThatAReportInvents) {
  auto status = report("a", "a", raft("leader", "a"));
  status.setViewVersion(view.version + 1);
  auto peers = status.initNodes(10'000);
  for (unsigned i = 0; i < peers.size(); ++i) {
    peers[i].setName(std::to_string(i));
    peers[i].setForeign("yes");
  }
  EXPECT_EQ(health().nodes.size(), assessed_nodes_max);
  EXPECT_EQ(findings_of(health()).size(), 20u);
}

}  // namespace
}  // namespace understudy
