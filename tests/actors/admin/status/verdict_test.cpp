// Unit tests for the verdict that the dashboard and the `status` command share.
#include "actors/admin/status/node_list.hpp"
#include "actors/admin/status/readiness.hpp"
#include "actors/admin/status/verdict.hpp"
#include "runtime/core/json/json.hpp"

#include <capnp/message.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <map>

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
  std::string metadata_leader = "a";

  Verdict() {
    view.version = first_view_version(1);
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
    status.setViewVersion(view.version);
    if (view.placements.contains("_metadata")) {
      auto group = status.initMetadata();
      EXPECT_TRUE(from_json(
          "{" + raft(node == metadata_leader ? "leader" : "follower", metadata_leader) + "}",
          group));
      group.setName("_metadata");
    }
    auto peers = status.initNodes(alive.find('d') == alive.npos ? 3 : 4);
    for (unsigned i = 0; i < peers.size(); ++i) {
      peers[i].setName(std::string(1, "abcd"[i]));
      peers[i].setState(alive.find("abcd"[i]) == alive.npos ? "suspected" : "alive");
    }
    std::ranges::find(observations, node, &node_observation::name)->status = status.asReader();
    return status;
  }

  /// Returns the JSON members of a replica with the condition that is usual for `role`. A replica
  /// with several writers needs `quorum` replicas.
  static std::string replica(const std::string& role, const std::string& leader, int quorum = 0) {
    const std::map<std::string, std::array<const char*, 3>> conditions{
        {"leader", {"serves", "current", "none"}},
        {"replica", {"serves", "current", "none"}},
        {"active", {"serves", "current", "none"}},
        {"follower", {"forwards", "current", "none"}},
        {"passive", {"forwards", "current", "none"}},
        {"abstaining", {"forwards", "abstains", "none"}},
        {"candidate", {"refuses", "current", "no_leader"}},
        {"bootstrap", {"waits", "lost", "no_leader"}},
        {"recovering", {leader.empty() ? "refuses" : "forwards", "lost", "catching_up"}},
        {"rejecting", {"refuses", "current", "no_quorum"}},
        {"proxy", {"forwards", "none", "none"}},
        {"draining", {"refuses", "none", "stopping"}}};
    const auto [service, vote, cause] = conditions.at(role);
    return fmt::format(
        R"("role":"{}","leader":"{}","condition":{{"service":"{}","vote":"{}","cause":"{}",)"
        R"("read_quorum":{},"write_quorum":{}}})",
        role == "abstaining" ? "passive" : role, leader, service, vote, cause, std::min(quorum, 1),
        quorum);
  }
  static void post_notice(message::NodeStatus::Builder status, const char* code, const char* node) {
    auto notice = status.initNotices(1)[0];
    notice.setCode(code);
    notice.initNodes(1).set(0, node);
    notice.initValues(1).set(0, "9000");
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
  /// Puts kv on `replicas`, in a cluster of the nodes a, b and c.
  assignment& place_kv(std::string_view replicas, move_protocol kind = move_protocol::consensus) {
    if (view.nodes.empty()) use_view_of("abc");
    view.placements["kv"] = {.protocol = kind, .partitions = {{.replicas = ids(replicas)}}};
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
    const auto first = verdict_of(findings_of(health()));
    return name_of(first.level) + (": " + first.reason) + " | " + first.next_step;
  }
  std::string codes() {
    std::string text;
    for (const auto& each : findings_of(health()))
      text += (text.empty() ? "" : " ") + std::string{name_of(each.code)};
    return text;
  }
};

TEST_F(Verdict, IsHealthyWithAllReplicas) {
  report_healthy_raft();
  EXPECT_EQ(verdict(), "healthy: all 3 nodes are up, and every service is available | ");
}

TEST_F(Verdict, AdvisesARecoveryOnlyIfAWitnessAloneHasTheNewestEntries) {
  place_kv("abc");
  view.nodes[2].is_witness = true;
  const auto verdict_with = [this](std::array<std::uint64_t, 3> last_indexes) {
    for (std::size_t i = 0; i < 3; ++i) {
      auto own =
          report(std::string(1, "abc"[i]), "abc", raft(i == 1 ? "recovering" : "candidate", ""))
              .getServices()[0];
      own.setLastIndex(last_indexes[i]);
      if (i == 2) own.setRole(message::Role::WITNESS);
    }
    return verdict();
  };
  EXPECT_THAT(verdict_with({6, 0, 6}), testing::Not(HasSubstr("recover")));
  EXPECT_THAT(verdict_with({6, 0, 7}), HasSubstr("run the command recover"));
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

TEST_F(Verdict, WarnsAboutNodesOnOneMachine) {
  report("a", "abc", raft("leader", "a")).setMachine("m1");
  report("b", "abc", raft("follower", "a")).setMachine("m2");
  auto third = report("c", "abc", raft("follower", "a"));
  third.setMachine("m3");
  EXPECT_EQ(codes(), "ok");
  third.setMachine("m1");
  EXPECT_THAT(findings_of(health()).back().reason, HasSubstr("a, c run on the machine m1"));
  EXPECT_EQ(findings_of(health()).back().code, finding_code::shared_machine);
  EXPECT_THAT(verdict(), StartsWith("healthy"));
}

TEST_F(Verdict, IsUnavailableIfNoNodeResponds) {
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node responds |"));
  observations[0].error = "nothing listens";
  observations[1].error = "certificate has expired";
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node responds; b: certificate has expired |"));
}

TEST_F(Verdict, SaysWhyANodeIsUnreachable) {
  place_kv("abc");
  report("a", "ab", raft("leader", "a")).getNodes()[2].setDialError("certificate has expired");
  report("b", "ab", raft("follower", "a"));
  EXPECT_THAT(verdict(), HasSubstr("; c: certificate has expired | start or restart c"));
  view.revoked_names["c.node.demo"] = 1;
  EXPECT_THAT(verdict(), HasSubstr("; c: its keys are revoked | give c an empty directory"));
  view.nodes[2].file_keys = {"the key of a new machine"};
  EXPECT_THAT(verdict(), HasSubstr("| start or restart c"));
}

TEST_F(Verdict, WarnsThatRaftToleratesNoFurtherFailure) {
  report("b", "bc", raft("leader", "b", 2));
  report("c", "bc", raft("follower", "b", 2));
  EXPECT_EQ(verdict(),
            "degraded: node a is unreachable; one more failure can stop kv | start or restart a, "
            "or repair "
            "the network");
}

TEST_F(Verdict, FollowsTheLevelsThatTheReplicasRunWith) {
  kv().replication = replication_pattern::leaderless;
  kv().acknowledge = acknowledgement::all;
  report("a", "a", replica("replica", "a", 1));
  EXPECT_THAT(verdict(), StartsWith("degraded: nodes b and c are unreachable; one more failure"));
  report("a", "a", replica("replica", "a", 2));
  EXPECT_THAT(verdict(), HasSubstr("(2 of 3 are needed) | start or restart b or c,"));
  report("a", "a", replica("replica", "a", 3));
  EXPECT_THAT(verdict(), HasSubstr("(3 of 3 are needed) | start or restart b and c,"));
}

TEST_F(Verdict, StatesAnOutageTogetherWithTheCauseThatRanksBeforeIt) {
  report("b", "bc", raft("follower", "a"));
  report("c", "bc", raft("follower", "a"));
  EXPECT_EQ(codes(), "node_unreachable no_leader");
  EXPECT_EQ(verdict(),
            "unavailable: kv has no leader; node a is unreachable | start or restart a, or repair "
            "the network");
}

// Each of the two faults alone leaves a quorum.
TEST_F(Verdict, IsUnavailableIfTheOnlyLinkedQuorumHasAStalledDisk) {
  for (const bool is_raft : {true, false}) {
    if (!is_raft) kv().replication = replication_pattern::leader_leader;
    const auto own = [&](const std::string& node) {
      return is_raft ? raft(node == "a" ? "leader" : "follower", "a") : replica("leader", node, 2);
    };
    report("a", "ac", own("a"));
    report("b", "b", own("b"));
    auto status = report("c", "ac", own("c"));
    EXPECT_EQ(verdict_of(findings_of(health())).level, health_level::degraded);
    post_notice(status, "disk_stalled", "c");
    EXPECT_THAT(codes(), StartsWith("disk_stalled link_cut"));
    EXPECT_THAT(verdict(), testing::MatchesRegex("unavailable: .*check or replace the disk of c"));
  }
}

TEST_F(Verdict, MergesEqualFindingsOfSeveralNodesAndServices) {
  config.services.push_back({.name = "shop"});
  report_healthy_raft();
  for (const auto* node : {"b", "c"})
    report(node, "abc", raft("follower", "a") + R"(,"disk_full":true)");
  EXPECT_EQ(codes(), "disk_full no_leader");
  EXPECT_THAT(verdict(), HasSubstr("shop has no leader; the disks of b and c are full"));
  observations[0].status = observations[1].status = std::nullopt;
  report("c", "c", raft("candidate", ""));
  EXPECT_THAT(verdict(),
              StartsWith("unavailable: kv and shop have no quorum, because nodes a and b"));
}

TEST_F(Verdict, KeepsTheTextsOfACodeOfANewerRelease) {
  report_healthy_raft();
  auto notice = report("c", "abc", raft("follower", "a")).initNotices(1)[0];
  notice.setCode("future");
  notice.setReason("a {0} <problem>");
  EXPECT_EQ(verdict(), "degraded: a {0} <problem> | ");
  notice.setIsWarning(true);
  EXPECT_EQ(codes(), "ok unknown_warning");
}

TEST_F(Verdict, AdvisesInitOnlyWhileNoNodeHasACluster) {
  post_notice(report("c", "abc", replica("proxy", "")), "not_initialized", "c");
  EXPECT_THAT(codes(), StartsWith("not_initialized"));
  report("a", "abc", raft("leader", "a"));
  report("b", "abc", raft("follower", "a"));
  EXPECT_EQ(codes(), "awaits_cluster replica_behind");
}

TEST_F(Verdict, IgnoresTheEndedFreezeOrRestoreOfALaggingFollower) {
  for (const auto cause : {condition_cause::FROZEN, condition_cause::RESTORING}) {
    const replica_condition marked{service_state::REFUSES, vote_state::CURRENT, cause};
    report_healthy_raft();
    write_condition(report("c", "abc", raft("follower", "a")).getServices()[0], marked);
    EXPECT_THAT(verdict(), testing::Not(StartsWith("unavailable")));
    write_condition(report("a", "abc", raft("leader", "a")).getServices()[0], marked);
    EXPECT_THAT(verdict(), StartsWith("unavailable: kv rejects"));
  }
  observations[1].status = observations[2].status = std::nullopt;
  write_condition(report("a", "a", raft("leader", "a")).getServices()[0],
                  {service_state::REFUSES, vote_state::CURRENT, condition_cause::FROZEN});
  EXPECT_THAT(codes(), StartsWith("no_quorum"));
}

TEST_F(Verdict, AdvisesARecoveryIfMostVotersHaveLeftOrLostTheirData) {
  place_kv("abc");
  const std::string reason = R"(,"reason":"no votes")";
  report("a", "abc", raft("candidate", "", 1, "axy") + reason);
  report("b", "abc", replica("recovering", ""));
  report("c", "abc", replica("recovering", ""));
  EXPECT_THAT(verdict(), HasSubstr("run the command recover"));
  for (const auto* node : {"a", "b", "c"}) report(node, "abc", raft("recovering", "") + reason);
  EXPECT_THAT(verdict(), HasSubstr("run the command recover"));
  for (const auto* node : {"a", "b"}) report(node, "abc", raft("candidate", "") + reason);
  EXPECT_THAT(verdict(), testing::Not(HasSubstr("recover")));
  for (const auto* node : {"a", "b", "c"}) report(node, "abc", replica("bootstrap", ""));
  EXPECT_THAT(verdict(), testing::Not(HasSubstr("recover"))) << "the group is being created";
}

TEST_F(Verdict, AdvisesNoRecoveryForANodeThatIsStillHeardFrom) {
  place_kv("abc");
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
    status.getMetadata().setName("_metadata");
  }
  const auto found = findings_of(health());
  EXPECT_THAT(found.back().reason, HasSubstr("the metadata group has no leader"));
  for (const auto& each : found) EXPECT_THAT(each.next_step, testing::Not(HasSubstr("recover")));
}

TEST_F(Verdict, CountsNoLinkToAReplicaThatHasLostItsData) {
  kv().replication = replication_pattern::leaderless;
  report("a", "ac", replica("replica", "a", 2));
  report("b", "b", replica("replica", "b", 2));
  report("c", "ac", replica("recovering", "a", 2));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has too few working replicas; a receives no"));
}

TEST_F(Verdict, IgnoresALeaderWithoutAMajority) {
  report("c", "c", raft("leader", "c"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no quorum, because nodes a and b are "
                                    "unreachable (2 of 3 are needed) | start or restart a or b"));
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
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has no quorum: b and c have lost their data"));
}

TEST_F(Verdict, NamesTheNodeForWhichTheBootstrapWaits) {
  for (const auto* node : {"a", "b"})
    report(node, "ab", replica("bootstrap", "") + R"(,"reason":"waits for c")");
  EXPECT_THAT(
      verdict(),
      testing::EndsWith("(3 of 3 are needed); waits for c | start or restart c, or repair the "
                        "network; if c has lost its disk, start it with an empty data directory"));
}

TEST_F(Verdict, ReportsALaggingReplicaAndAFullDisk) {
  report_healthy_raft();
  report("a", "abc", raft("leader", "a") + R"(,"replicas":[{"node":"c","lag_ms":9000}])");
  EXPECT_THAT(verdict(), StartsWith("degraded: kv is not up to date on c"));
  report("b", "abc", raft("follower", "a") + R"(,"disk_full":true)");
  EXPECT_THAT(verdict(), StartsWith("degraded: the disk of b is full"));
  EXPECT_EQ(findings_of(health()).size(), 2u);
}

TEST_F(Verdict, CountsTheReplicasThatHaveLeftTowardTheSizeOfAQuorum) {
  kv().replication = replication_pattern::leaderless;
  place_kv("abcxy", move_protocol::merge);
  const auto rejecting = replica("rejecting", "", 3) + R"(,"reason":"too few")";
  for (const auto* node : {"a", "b"}) report(node, "abc", rejecting);
  report("c", "abc", replica("recovering", "a", 3) + R"(,"incomplete":true)");
  EXPECT_THAT(verdict(), StartsWith("unavailable: kv has too few working replicas"));
  EXPECT_THAT(verdict(), HasSubstr("if nothing changes, run the command recover"));
  observations[2].status.reset();
  for (const auto* node : {"a", "b"}) report(node, "ab", rejecting);
  EXPECT_THAT(verdict(),
              HasSubstr("node c is unreachable (3 of 5 are needed) | start or restart c"));
}

TEST_F(Verdict, AdvisesARecoveryIfAReplicaOfAServingPartitionWaitsForANodeThatHasLeft) {
  kv().replication = replication_pattern::leaderless;
  auto& row = place_kv("abx", move_protocol::merge);
  report("a", "abc", replica("recovering", "b", 1) + R"(,"incomplete":true)");
  report("b", "abc", replica("replica", "b", 1));
  report("c", "abc", replica("proxy", "b", 1));
  EXPECT_THAT(
      verdict(),
      testing::MatchesRegex(
          "degraded: kv is not up to date on a .* left the cluster, run the command recover"));
  row.replicas = ids("ab");
  EXPECT_THAT(verdict(), testing::Not(HasSubstr("recover")));
}

TEST_F(Verdict, AdvisesARebuildIfEnoughReplicasRemainToCopyFrom) {
  kv().replication = replication_pattern::leaderless;
  kv().acknowledge = acknowledgement::all;
  place_kv("abcx", move_protocol::merge);
  for (const auto* node : {"a", "b", "c"})
    report(node, "abc", replica("rejecting", "") + R"(,"reason":"too few")");
  EXPECT_THAT(verdict(), testing::EndsWith("add one with run --join"));
}

TEST_F(Verdict, IgnoresAnExecutorThatRejectsRequests) {
  kv().replication = replication_pattern::leaderless;
  auto& row = add_fourth_node();
  row = {.replicas = ids("bcd"), .step = move_phase::switching, .joining = ids("d")};
  report("a", "abcd", replica("proxy", "c"));
  report("b", "abcd", replica("recovering", "c"));
  report("c", "abcd", replica("rejecting", ""));
  report("d", "abcd", replica("proxy", "c"));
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

TEST_F(Verdict, ShowsNoSingletonOnAnUnreachableNode) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("c", "c", R"("name":"tickets",)" + replica("passive", "a"));
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node runs the singleton tickets, because "
                                    "nodes a and b are unreachable | start or restart a or b"));
  report("b", "bc", R"("name":"tickets",)" + replica("active", "b"));
  report("c", "bc", R"("name":"tickets",)" + replica("passive", "b"));
  EXPECT_THAT(verdict(), StartsWith("degraded: node a is unreachable; one more failure can stop"));
}

TEST_F(Verdict, CountsNoGranterWithAnEmptyDisk) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("a", "ac", R"("name":"tickets",)" + replica("abstaining", ""));
  report("c", "ac", R"("name":"tickets",)" + replica("passive", ""));
  EXPECT_THAT(verdict(), StartsWith("unavailable: no node runs the singleton tickets, because "
                                    "node b is unreachable | start or restart b"));
  report("a", "abc", R"("name":"tickets",)" + replica("abstaining", "b"));
  report("b", "abc", R"("name":"tickets",)" + replica("active", "b"));
  report("c", "abc", R"("name":"tickets",)" + replica("passive", "b"));
  EXPECT_THAT(verdict(), StartsWith("degraded: tickets is not up to date on a"));
}

TEST_F(Verdict, AdvisesARecoveryIfALeaseWaitsForGrantersThatHaveLeft) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  use_view_of("abc");
  view.placements["tickets"] = {
      .protocol = move_protocol::lease,
      .partitions = {
          {.replicas = ids("abc"), .step = move_phase::switching, .previous = ids("axy")}}};
  for (const auto* node : {"a", "b", "c"})
    report(node, "abc", R"("name":"tickets",)" + replica("passive", ""));
  EXPECT_THAT(verdict(), HasSubstr("run the command recover"));
}

TEST_F(Verdict, NamesTwoActiveNodes) {
  config.services.clear();
  config.singletons.emplace_back().name = "tickets";
  report("a", "a", R"("name":"tickets",)" + replica("active", "a"));
  for (const auto* node : {"b", "c"})
    report(node, "bc", R"("name":"tickets",)" + replica(*node == 'b' ? "active" : "passive", "b"));
  EXPECT_EQ(codes(), "link_cut link_cut split_brain");
  EXPECT_EQ(findings_of(health()).back().reason, "tickets is active on a and b at once");
}

TEST_F(Verdict, SeesNoOutageInADeadNodeThatStoresNothing) {
  add_fourth_node();
  report_healthy_raft();
  EXPECT_EQ(
      verdict(),
      "degraded: node d is unreachable | start or restart d, "
      "or repair "
      "the network; if d is lost for good, start a new machine under its name, or add a node with "
      "run --join, and run nodes remove d");
  view.nodes.back().membership = node_membership::draining;
  EXPECT_THAT(verdict(), StartsWith("healthy: all 3 nodes")) << "a drained node may be stopped";
  EXPECT_THAT(node_list(nullptr),
              HasSubstr(R"("name":"d","state":"unreachable","membership":"drained")"));
}

TEST_F(Verdict, IsHealthyWhileAReplicaMoves) {
  kv().replication = replication_pattern::leaderless;
  add_fourth_node() = {.version = 7,
                       .replicas = ids("bcd"),
                       .step = move_phase::switching,
                       .joining = ids("d"),
                       .leaving = node_id_of("a"),
                       .retiring = ids("a")};
  report("a", "abcd", replica("proxy", "b"));
  for (const auto* node : {"b", "c"})
    report(node, "abcd", replica("replica", node) + R"(,"replicas":[{"node":"d","lag_ms":9000}])");
  report("d", "abcd", replica("proxy", "b"));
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
  EXPECT_THAT(verdict(),
              StartsWith("degraded: nodes a and b are unreachable, so the metadata "
                         "group has no majority; joins and moves wait | start or restart a or b"));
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

TEST_F(Verdict, NamesTheNodesThatLackAServiceUntilAllDo) {
  add_fourth_node();
  view.placements["old"].partitions = {{.replicas = ids("ab")}};
  view.nodes[0].missing_groups = {"old"};
  const controller_report controller;
  EXPECT_THAT(node_list(&controller), HasSubstr("does not run on a, so its moves may wait"));
  for (auto& each : view.nodes) each.missing_groups = {"old"};
  EXPECT_THAT(node_list(&controller), testing::Not(HasSubstr("does not run on")));
}

/// The readiness of the nodes of a cluster with kv on a, b and c, and a proxy on d.
struct ReadinessRules : Verdict {
  using service = service_state;
  using vote = vote_state;
  assignment& row = add_fourth_node();

  static frame frame_of(const replica_condition& condition, const char* executor = "") {
    return make_frame<message::ServiceStatus>({}, [&](auto status) {
      write_condition(status, condition);
      status.setLeader(executor);
    });
  }
  /// Returns the snapshot of a `node` that hears the nodes in `alive`.
  node_snapshot view_from(const std::string& node, std::string_view alive,
                          std::chrono::seconds uptime = {}) {
    node_snapshot seen{.peers = {},
                       .services = {},
                       .uptime = uptime,
                       .node = node_id_of(node),
                       .cluster = std::make_shared<const cluster_view>(view)};
    for (const auto each : ids(alive))
      seen.peers.push_back({each, "", node_state::alive, 0, "", {}});
    return seen;
  }
  static std::optional<readiness_rule> broken_rule(node_snapshot seen,
                                                   const replica_condition& condition = {},
                                                   const char* executor = "") {
    seen.services["kv"].emplace(0, frame_of(condition, executor));
    const auto found = find_unready_partition(seen, {{"kv"}});
    return found ? std::optional{found->rule} : std::nullopt;
  }
};

TEST_F(ReadinessRules, WaitsForEachReplicaThatMayVote) {
  const auto waits = [&](const char* node, vote_state own) {
    return broken_rule(view_from(node, "abcd"), {service::FORWARDS, own}) ==
           readiness_rule::votes_current;
  };
  for (const auto each : {vote::UNKNOWN, vote::NONE, vote::BEHIND, vote::LOST}) {
    EXPECT_TRUE(waits("a", each));
    EXPECT_FALSE(waits("d", each));
  }
  row = {.replicas = ids("bcd"),
         .step = move_phase::switching,
         .joining = ids("d"),
         .retiring = ids("a")};
  for (const auto* node : {"a", "d"}) {
    EXPECT_FALSE(waits(node, vote::NONE));
    EXPECT_TRUE(waits(node, vote::BEHIND));
  }
  EXPECT_TRUE(waits("a", vote::UNKNOWN));
  EXPECT_FALSE(waits("d", vote::UNKNOWN)) << "the move has begun after the start of d";
}

TEST_F(ReadinessRules, OutlastsAnElectionButNoRefusal) {
  const auto seen = view_from("a", "bd");
  EXPECT_EQ(broken_rule(seen, {service::WAITS, vote::CURRENT}), std::nullopt);
  EXPECT_EQ(broken_rule(seen, {service::FORWARDS, vote::CURRENT}, "c"), std::nullopt)
      << "c has just died";
  EXPECT_EQ(broken_rule(seen, {service::REFUSES, vote::CURRENT}), readiness_rule::accepts);
}

TEST_F(ReadinessRules, NeedsTheLinksToAnExecutorAndItsQuorum) {
  const replica_condition proxy{service::FORWARDS, vote::NONE};
  EXPECT_EQ(broken_rule(view_from("d", "ab"), proxy), std::nullopt);
  EXPECT_EQ(broken_rule(view_from("d", "a"), proxy), readiness_rule::reaches_quorum);
  const auto writer = [](std::size_t quorum) {
    return replica_condition{service::SERVES, vote::CURRENT, condition_cause::NONE, 1, quorum};
  };
  EXPECT_EQ(broken_rule(view_from("a", ""), writer(1), "a"), std::nullopt);
  EXPECT_EQ(broken_rule(view_from("a", ""), writer(2), "a"), readiness_rule::reaches_quorum);
  auto one_way = view_from("d", "abc");
  for (const auto each : ids("abcd")) one_way.deaf_to[each] = {};
  one_way.deaf_to[node_id_of("d")] = ids("a");
  EXPECT_EQ(broken_rule(one_way, proxy, "a"), readiness_rule::reaches_quorum);
  EXPECT_EQ(broken_rule(one_way, proxy, "b"), std::nullopt);
}

TEST_F(ReadinessRules, FollowsTheResponses) {
  auto seen = view_from("a", "bcd");
  seen.unserved = {"kv"};
  EXPECT_EQ(broken_rule(seen, {service::SERVES, vote::CURRENT}, "a"),
            readiness_rule::gets_responses);
}

// A request that crashes each instance would otherwise take all nodes out of the load balancer.
TEST_F(ReadinessRules, WaitsOnlyUntilAGranterHasLoadedItsGrant) {
  view.placements["kv"].protocol = move_protocol::lease;
  EXPECT_EQ(broken_rule(view_from("a", "")), readiness_rule::votes_current);
  EXPECT_EQ(broken_rule(view_from("a", ""), {service::REFUSES, vote::CURRENT}), std::nullopt);
  auto seen = view_from("a", "bcd");
  const replica_condition empty{service::FORWARDS, vote::ABSTAINS};
  EXPECT_EQ(broken_rule(seen, empty), std::nullopt);
  EXPECT_EQ(lease_warning(seen), std::nullopt);
  seen.services["kv"].emplace(0, frame_of(empty));
  EXPECT_EQ(lease_warning(seen), "this node does not grant the lease of kv yet");
}

TEST_F(ReadinessRules, IgnoresAServiceThatAnUpgradeHasNotBroughtToAllNodes) {
  view.nodes[1].missing_groups = {"kv"};
  EXPECT_EQ(broken_rule(view_from("a", "bcd")), std::nullopt);
}

TEST_F(ReadinessRules, IgnoresAServiceThatADrainingNodeLacksOnlyWhileThatNodeHasAReplica) {
  view.nodes[2].missing_groups = {"kv"};
  view.nodes[2].membership = node_membership::draining;
  EXPECT_EQ(broken_rule(view_from("a", "bcd")), std::nullopt);
  row.replicas = ids("abd");
  row.retiring = ids("c");  // Node c runs no replica that could end the hand-over.
  EXPECT_EQ(broken_rule(view_from("a", "bcd")), readiness_rule::votes_current);
}

TEST_F(ReadinessRules, WaitsForTheMetadataReplicaOnlyWhileTheGroupCanHelp) {
  using std::chrono::seconds;
  const auto waits = [](const node_snapshot& seen) {
    return awaits_metadata(seen, *timing::profile("lan"));
  };
  EXPECT_TRUE(waits(view_from("a", "", seconds{0})));
  EXPECT_TRUE(waits(view_from("a", "b", seconds{5})));
  EXPECT_FALSE(waits(view_from("d", "abc", seconds{5})));
  EXPECT_FALSE(waits(view_from("a", "d", seconds{5})));
  EXPECT_EQ(metadata_problem(view_from("a", "d", seconds{10})),
            "the metadata group has no majority");
  auto late = view_from("a", "b", seconds{60});
  EXPECT_FALSE(waits(late));
  late.metadata = frame_of({service::REFUSES, vote::LOST});
  EXPECT_FALSE(waits(late)) << "the group elects no leader";
  late.metadata = frame_of({service::FORWARDS, vote::BEHIND}, "b");
  EXPECT_TRUE(waits(late));
  late.metadata = frame_of({service::FORWARDS, vote::CURRENT}, "b");
  EXPECT_FALSE(waits(late));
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
  EXPECT_LE(findings_of(health()).size(), 20u);
}

TEST_F(Verdict, LetsANodeStopIfItsGroupCanNeverDoWithoutIt) {
  place_kv("ab");
  report("a", "abc", raft("leader", "a", 1, "ab")).setStoppingSinceMillis(1);
  report("b", "abc", raft("follower", "a", 1, "ab"));
  EXPECT_EQ(advise_stop(view, health(), "a").obstacle, "");
}

TEST_F(Verdict, MakesANodeWaitForTheMetadataGroup) {
  add_fourth_node().replicas = ids("abd");
  report("a", "abd", raft("leader", "a", 1, "abd")).setStoppingSinceMillis(1);
  for (const auto* name : {"b", "d"}) report(name, "abd", raft("follower", "a", 1, "abd"));
  EXPECT_THAT(advise_stop(view, health(), "a").obstacle, HasSubstr("the metadata group"));
}

// Node a shares its host with node d. If node b went between them, both hosts might wait for ever.
TEST_F(Verdict, LetsTheNodesOfAHostStopInOneTurn) {
  add_fourth_node();
  view.nodes[3].host = "a";
  report("a", "abcd", raft("leader", "a")).setStoppingSinceMillis(3);
  report("b", "abcd", raft("follower", "a")).setStoppingSinceMillis(2);
  report("c", "abcd", raft("follower", "a"));
  const auto may_stop = [&](const char* name) {
    return advise_stop(view, health(), name).obstacle.empty();
  };
  report("d", "abcd", replica("proxy", "a")).setStoppingSinceMillis(4);
  EXPECT_TRUE(may_stop("b") && !may_stop("a") && !may_stop("d"));
  report("d", "abcd", replica("proxy", "a")).setStoppingSinceMillis(1);
  EXPECT_TRUE(!may_stop("b") && may_stop("a") && may_stop("d"));
}

}  // namespace
}  // namespace understudy
