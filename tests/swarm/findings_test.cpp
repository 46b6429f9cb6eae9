// The shrunk plans of earlier findings. A seed draws another plan whenever the generator changes,
// so each plan is written out, and runs with a few seeds for the timing.
#include "actors/cluster/metadata/founder.hpp"
#include "actors/cluster/settings/agent/start_progress.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/node/settings/start_record.hpp"
#include "tests/swarm/cluster_operator.hpp"
#include "tests/swarm/deployment.hpp"
#include "tests/swarm/probes.hpp"
#include "tests/swarm/trial.hpp"
#include "tests/swarm/workload.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

/// Returns a plan without work, faults or commands. Each letter of `nodes` is a node.
scenario plan_for(std::string_view nodes, std::map<std::string, cluster_file::table> tables) {
  scenario plan;
  plan.file.shared = std::move(tables);
  plan.file.shared["cluster"]["name"] = "'simulated'";
  plan.file.shared["log"]["segment_bytes"] = "262144";
  for (const auto each : nodes) plan.file.add_node({each});
  plan.length = 3s;
  plan.requests = 200;
  return plan;
}

void expect_no_finding(scenario plan, std::uint64_t seeds = 3) {
  for (plan.seed = 1; plan.seed <= seeds; ++plan.seed) {
    for (auto& each : plan.commands) ++each.seed;
    const auto result = run_trial(plan);
    ASSERT_EQ(result.finding, "") << "seed " << plan.seed << "\n"
                                  << to_string(plan) << result.timeline;
  }
}

TEST(Findings, ASlowLeaderGivesWay) {
  auto plan = plan_for("abc", {{"service.kv", {{"partitions", "6"}}}});
  for (const auto kind : {fault_kind::slow_disk, fault_kind::slow_links, fault_kind::lossy_links}) {
    plan.slow_leader = kind;
    expect_no_finding(plan, 1);
  }
}

TEST(Findings, ShortPausesDoNotHideTheSlowLinksOfALeader) {
  auto plan = plan_for("abc", {{"cluster", {{"profile", "'lan'"}}}, {"service.kv", {}}});
  plan.seed = 1;
  deployment cluster{plan};
  cluster.world().run_for(20s);
  const auto health = cluster.console().health();
  const auto leader = health.nodes.at(*health.services.at(0).partitions.at(0).leader).name;

  // A round trip of about 200 ms.
  cluster.world().play({{fault{{}, lasting, fault_kind::slow_links, {leader}, 100}}});
  for (int pauses = 0; pauses < 15; ++pauses) {
    cluster.world().node(leader).pause();
    cluster.world().run_for(150ms);
    cluster.world().node(leader).resume();
    cluster.world().run_for(1850ms);
  }
  EXPECT_TRUE(cluster.console().finds(finding_code::links_slow));
}

TEST(Findings, RecoverIsRefusedWhileASurvivorHasAFullDisk) {
  auto plan = plan_for("abc", {{"service.kv", {}}});
  plan.seed = 1;
  deployment cluster{plan};
  cluster.world().run_for(5s);
  for (const auto* lost : {"b", "c"}) cluster.world().node(lost).kill();
  auto& disk = cluster.world().node("a").disk();
  disk.capacity(1);
  cluster.world().run_for(5s);
  EXPECT_THAT(cluster.console().start_recovery({"b", "c"}),
              testing::HasSubstr("the disk of a is full"));

  disk.heal();
  EXPECT_THAT(cluster.console().recover({"b", "c"}), testing::HasSubstr("continues with the log"));
}

TEST(Findings, TheGoodFileUndoesABadOne) {
  auto plan = plan_for("abc", {{"service.kv", {}}});
  plan.requests = 0;
  plan.regrets_rollout = true;
  expect_no_finding(plan, 8);
}

// A third of the drawn settings has another number of replicas, so the partition shrinks under
// load.
TEST(Findings, ALeaderlessServiceLosesNoWriteWhenItsReplicasChange) {
  auto plan =
      plan_for("abcde", {{"service.kv", {{"replication", "'leaderless'"}, {"replicas", "5"}}}});
  plan.commands = {{0s, "settings", 0}, {500ms, "settings", 10}, {1s, "settings", 20}};
  plan.faults = {{1200ms, 400ms, fault_kind::crash, {"b"}}};
  expect_no_finding(plan, 4);
}

TEST(Findings, ANodeStopsAlthoughARecoveryHasLeftFewerNodesThanReplicas) {
  auto plan = plan_for("abc", {{"service.kv", {{"replicas", "3"}}}});
  plan.requests = 0;
  plan.starts_early = true;
  plan.commands = {{1s, "recover", 0}};
  plan.waits_to_stop = true;
  expect_no_finding(plan, 8);
}

TEST(Findings, NodesThatAreUpgradedBeforeTheClusterExistsCreateIt) {
  auto plan = plan_for("abc", {{"service.shop", {}}});
  plan.file.shared["cluster"]["profile"] = "'lan'";
  plan.requests = 0;
  plan.length = 28s;
  plan.starts_early = true;
  plan.commands = {
      {19ms, "grow_file", 0}, {34ms, "upgrade", 10}, {4s, "grow_file", 20}, {21s, "upgrade", 30}};
  expect_no_finding(plan, 6);
}

TEST(Findings, ADeletedServiceCanBeAddedAgain) {
  auto plan = plan_for("abc", {{"service.kv", {}}});
  plan.commands = {{0s, "delete_service", 0}};
  expect_no_finding(plan, 6);
}

TEST(Findings, ANewSingletonStartsAfterARestartOfAllNodes) {
  for (const auto* nodes : {"a", "abc"}) {
    auto plan = plan_for(nodes, {{"service.kv", {}}});
    plan.adds_singleton = true;
    expect_no_finding(plan, 1);
  }
}

TEST(Findings, ANodeEndsIfItsFileSystemHasShutDown) {
  for (const auto* replication : {"'leader-follower'", "'leader-leader'", "'leaderless'"}) {
    auto plan = plan_for("abc", {{"service.kv", {{"replication", replication}}}});
    plan.shuts_disk_down = true;
    expect_no_finding(plan, 1);
  }
}

TEST(Findings, ASlowHandlerMakesNoPeerLookAbsent) {
  auto plan = plan_for(
      "abc", {{"cluster", {{"profile", "'fast'"}}},
              {"timing", {{"election_timeout_min_ms", "120"}, {"leader_heartbeat_ms", "20"}}},
              {"service.shop", {{"replication", "'leader-leader'"}}}});
  plan.file.shared["log"] = {{"retain_bytes", "0"},
                             {"segment_bytes", "65536"},
                             {"snapshot_bytes", "65536"},
                             {"snapshot_bytes_per_second", "65536"}};
  plan.work = {"tallies", "watches", "messages", "timers", "pending_retry"};
  plan.habits = {"rejections",   "slow_handlers", "retries",    "levels",
                 "large_values", "hot_key",       "read_backs", "timeouts"};
  plan.requests = 0;
  plan.seed = 2193292774;
  EXPECT_EQ(run_trial(plan).finding, "");
}

TEST(Findings, TheRejectionOfASlowHandlerReachesTheClient) {
  auto plan = plan_for("ab", {{"service.shop", {}}});
  plan.habits = {"rejections", "exceptions", "slow_handlers"};
  plan.requests = 0;
  for (const auto* work : {"tallies", "stateless"}) {
    plan.work = {work};
    expect_no_finding(plan, 10);
  }
}

TEST(Findings, ACallToASingletonWithoutAnInstanceIsRejectedAlthoughHeartbeatsAreRare) {
  auto plan = plan_for(
      "abc",
      {{"service.kv", {}}, {"singleton.desk", {}}, {"timing", {{"heartbeat_timeout_ms", "6000"}}}});
  plan.work = {"singleton"};
  plan.starts_early = true;
  expect_no_finding(plan, 1);
}

TEST(Findings, ARetryIsNotExecutedAgainWhileKeysExpireOrFillTheirShare) {
  auto plan = plan_for("abc", {{"service.kv", {}}});
  plan.work = {"kv_tallies"};
  plan.habits = {"retries"};
  plan.requests = 800;
  for (const bool expires : {false, true}) {
    plan.expires_keys = expires;
    plan.fills_keys = !expires;
    expect_no_finding(plan, 1);
  }
}

TEST(Findings, TheSignalsAreTrueWhileADiskHangs) {
  auto plan = plan_for("abc", {{"service.shop", {{"replication", "'leaderless'"}}}});
  plan.requests = 0;
  plan.work = {"tallies"};
  plan.faults = {{1s, lasting, fault_kind::hang_disk, {"a"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, AnEffectIsRetriedAlthoughTheClockHasGoneBack) {
  auto plan = plan_for("a", {{"service.shop", {{"replication", "'leaderless'"}}}});
  plan.work = {"effects"};
  plan.faults = {{1s, 1s, fault_kind::clock_jump, {"a"}, -3'600'000}};
  expect_no_finding(plan);
}

// The weight of b makes it take over a partition during the overload. The retries that it had
// inherited then overtook older ones of its other partition.
TEST(Findings, AnInheritedRetryWaitsForItsTurn) {
  auto plan = plan_for("abc", {{"service.shop", {{"partitions", "2"}}}});
  plan.file.shared["cluster"]["profile"] = "'wan'";
  plan.file.nodes["b"]["weight"] = "1000";
  plan.work = {"effects"};
  plan.requests = 0;
  plan.overloads_effect = true;
  expect_no_finding(plan, 6);
}

TEST(Findings, AHandlerThatOutlastsTheLeaseOfItsSingletonHasAnOutcome) {
  auto plan = plan_for(
      "abc",
      {{"service.kv", {}}, {"singleton.desk", {}}, {"timing", {{"request_timeout_ms", "15000"}}}});
  plan.work = {"singleton"};
  plan.habits = {"slow_handlers"};
  expect_no_finding(plan);
}

TEST(Findings, ARestartedProxyIgnoresTheRepliesToItsPredecessor) {
  auto plan = plan_for("ab", {{"service.kv", {}}});
  plan.work = {"stateless"};
  plan.habits = {"rejections"};
  plan.load = 3;
  for (auto at = 300ms; at < 3s; at += 300ms)
    plan.faults.push_back({at, 1ms, fault_kind::kill, {"a"}});
  expect_no_finding(plan, 5);
}

TEST(Findings, NodesThatAFileGainsBeforeTheFirstViewBecomeMembers) {
  for (const auto* nodes : {"a", "abc"}) {
    auto plan = plan_for(nodes, {{"service.kv", {}}});
    plan.work = {"kv_tallies"};
    plan.starts_early = true;
    plan.commands = {{50ms, "grow_file", 0}};
    expect_no_finding(plan);
  }
}

TEST(Findings, InitIsRepeatedAndInterruptedWhileDisksAreLost) {
  for (const auto* nodes : {"a", "abc"}) {
    auto plan = plan_for(nodes, {{"cluster", {{"auto_init", "false"}}}, {"service.kv", {}}});
    plan.work = {"kv_tallies"};
    plan.starts_early = true;
    plan.commands = {{50ms, "init", 0}, {100ms, "init", 100}, {2s, "init", 200}};
    expect_no_finding(plan, 5);
  }
}

TEST(Findings, FilesThatDifferInANodesPlacementStartOneMetadataGroup) {
  for (const auto* nodes : {"ab", "abcde"})
    for (const auto& [key, value] :
         cluster_file::table{{"weight", "1000"}, {"zone", "'x'"}, {"host", "'a'"}}) {
      auto plan = plan_for(nodes, {{"service.kv", {}}});
      plan.work = {"kv_tallies"};
      plan.own_tables = plan.file.nodes;
      plan.own_tables["b"][key] = plan.own_tables.rbegin()->second[key] = value;
      expect_no_finding(plan, 1);
    }
}

TEST(Findings, AServiceThatAnUpgradeAddsStartsOnlyOnItsAssignedNodes) {
  auto plan = plan_for("ab", {{"service.kv", {}}});
  for (auto& each : plan.file.nodes) each.second["host"] = "'h1'";
  plan.commands = {{0s, "upgrade", 0}};
  expect_no_finding(plan);
}

TEST(Findings, AGroupThatIsSyncedAtIntervalsSurvivesAPowerFailureInItsFirstStart) {
  auto plan =
      plan_for("abc", {{"service.kv", {{"durability", "'interval'"}, {"partitions", "4"}}}});
  plan.starts_early = true;
  for (auto at = 2ms; at <= 10ms; at += 2ms) {
    plan.faults = {{at, 10ms, fault_kind::crash, {"a", "b", "c"}}};
    expect_no_finding(plan);
  }
}

TEST(Findings, ARestoredLeaderDoesNotStopTheRemovalOfANode) {
  auto plan = plan_for("abc", {{"service.kv", {{"replication", "'leader-leader'"}}}});
  plan.work = {"kv_tallies"};
  plan.faults = {{0s, 1s, fault_kind::restore_backup, {"b"}}};
  plan.commands = {{2s, "remove", 0}};
  expect_no_finding(plan, 6);
}

TEST(Findings, ASessionTokenCoversConcurrentWritesToTheSameRecord) {
  auto plan = plan_for("abc", {{"service.kv", {{"replication", "'leader-leader'"}}}});
  plan.work = {"kv_tallies"};
  plan.habits = {"sessions", "hot_key"};
  plan.requests = 2000;
  plan.distance = 10ms;
  expect_no_finding(plan);
}

TEST(Findings, AWitnessThatHasLostAQuiescentLeaderWakesIt) {
  auto plan = plan_for("abc", {{"service.kv", {{"partitions", "6"}, {"witnesses", "['a']"}}}});
  plan.faults = {{2s, 270ms, fault_kind::cut_one_way, {"b", "a"}}};
  expect_no_finding(plan);
}

TEST(Findings, TheMetadataGroupMovesWithLongHeartbeats) {
  auto plan = plan_for("ab", {{"service.kv", {}},
                              {"cluster", {{"profile", "'wan'"}}},
                              {"timing",
                               {{"leader_heartbeat_ms", "1000"},
                                {"election_timeout_min_ms", "3000"},
                                {"heartbeat_ms", "500"},
                                {"heartbeat_timeout_ms", "6000"}}}});
  plan.commands = {{1s, "remove", 0}};
  expect_no_finding(plan, 6);
}

TEST(Findings, ASoleNodeStoresItsViewOnceItsDiskWorksAgain) {
  auto plan = plan_for("a", {{"service.kv", {}}});
  plan.faults = {{0s, 3s, fault_kind::fail_syncs, {"a"}, 0.3}};
  plan.commands = {{1s, "users", 0}};
  expect_no_finding(plan, 20);
}

TEST(Findings, RecoverStartsASingletonWhoseFirstStartHasLostAGranter) {
  auto plan = plan_for("abcde", {{"service.kv", {}}, {"singleton.desk", {}}});
  plan.starts_early = true;
  plan.commands = {{450ms, "recover", 0}};
  expect_no_finding(plan, 12);
}

TEST(Findings, TheSignalsFollowLinksThatFailInOneDirection) {
  for (const auto* pattern : {"'leader-follower'", "'leader-leader'", "'leaderless'"})
    for (const auto* nodes : {"ab", "abc"}) {
      auto plan = plan_for(
          nodes, {{"service.kv", {{"replication", pattern}, {"acknowledge", "'quorum'"}}}});
      plan.faults = {{0s, lasting, fault_kind::partition_one_way, {"b"}}};
      expect_no_finding(plan, 1);
    }
}

TEST(Findings, AWriteToAllLeadersDoesNotWaitForADeafLeader) {
  auto plan = plan_for(
      "abc", {{"service.kv", {{"replication", "'leader-leader'"}, {"acknowledge", "'all'"}}}});
  plan.faults = {{0s, lasting, fault_kind::partition_one_way, {"a", "b"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, ANodeWhoseWritesAThirdReplicaRelaysIsReady) {
  auto plan = plan_for(
      "abc", {{"service.kv", {{"replication", "'leaderless'"}, {"acknowledge", "'all'"}}}});
  plan.faults = {{0s, lasting, fault_kind::cut_one_way, {"c", "a"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, TheControllerForgetsAServiceThatARollbackDropsDuringItsRecovery) {
  auto plan = plan_for("abcde", {{"service.kv", {}}});
  plan.commands = {{0s, "upgrade", 0}, {3s, "recover", 0}, {3s, "upgrade", 0}};
  expect_no_finding(plan, 8);
}

TEST(Findings, TheRemovalOfAReplicaSurvivesAPowerFailureOfAllNodes) {
  auto plan = plan_for(
      "abc", {{"service.kv", {{"durability", "'interval'"}, {"sync_interval_ms", "2000"}}}});
  plan.commands = {{0s, "drain", 0}};
  plan.faults = {{900ms, 100ms, fault_kind::crash, {"a", "b", "c"}}};
  expect_no_finding(plan);
}

TEST(Findings, ANodeIsReadyIfItsExecutorReachesAReplicaThatTheNodeDoesNotHear) {
  auto plan = plan_for(
      "abc", {{"service.kv",
               {{"replication", "'leaderless'"}, {"acknowledge", "'async'"}, {"reads", "'all'"}}}});
  plan.faults = {{0s, lasting, fault_kind::cut_one_way, {"b", "a"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, ANodeIsNotReadyIfItsExecutorLacksAReplicaThatTheNodeDoesNotHear) {
  auto plan = plan_for(
      "abc", {{"service.kv",
               {{"replication", "'leaderless'"}, {"acknowledge", "'async'"}, {"reads", "'all'"}}}});
  plan.faults = {{0s, lasting, fault_kind::cut_one_way, {"a", "c"}},
                 {1s, lasting, fault_kind::cut_one_way, {"b", "a"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, AProxyIsReadyIfItsExecutorReachesAReplicaThatTheProxyCannotAsk) {
  auto plan =
      plan_for("abc", {{"service.kv", {{"replication", "'leaderless'"}, {"replicas", "2"}}}});
  plan.faults = {{0s, lasting, fault_kind::cut_one_way, {"c", "b"}},
                 {1s, 500ms, fault_kind::crash, {"b"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, ANodeIsNotReadyIfOnlyReplicasThatDoNotServeHearIt) {
  auto plan = plan_for("abcde", {{"service.kv", {{"replication", "'leaderless'"}}}});
  plan.faults = {{1s, 400ms, fault_kind::clone, {"a", "b"}},
                 {1100ms, lasting, fault_kind::partition_one_way, {"a", "b", "c"}}};
  expect_no_finding(plan, 1);
}

TEST(Findings, ANodeIsReadyIfTheMetadataLeaderLacksTheMajorityToAdmitIt) {
  auto plan = plan_for(
      "abc", {{"service.kv", {{"replication", "'leaderless'"}, {"acknowledge", "'all'"}}}});
  plan.faults = {{0s, 500ms, fault_kind::restore_backup, {"b"}},
                 {800ms, 500ms, fault_kind::cut_one_way, {"a", "c"}},
                 {1s, lasting, fault_kind::cut_one_way, {"c", "a"}}};
  expect_no_finding(plan, 8);
}

// Node c does not hear b, so only a can collect a read quorum of all replicas.
TEST(Findings, ACoordinatorThatItsReadQuorumCannotHearForwardsItsRequests) {
  deployment cluster{
      plan_for("abc", {{"service.kv", {{"replication", "'leaderless'"}, {"reads", "'all'"}}}})};
  auto& world = cluster.world();
  world.run_for(2s);
  world.network().cut_for("b", "c", lasting);
  world.run_for(10s);
  EXPECT_EQ(cluster.console().unready_reason("b"), "");
  const auto call = call_kv(cluster.client("b"), {"INCR", "key"});
  world.run_for(1s);
  EXPECT_TRUE(call.done());
}

// Node b hears a and c, which are ready, but neither would receive a request that b forwards.
TEST(Findings, ACoordinatorThatNoReplicaHearsKeepsItsRequests) {
  deployment cluster{plan_for("abc", {{"service.kv", {{"replication", "'leaderless'"}}}})};
  auto& world = cluster.world();
  world.run_for(2s);
  for (const auto* to : {"a", "c"}) world.network().cut_for("b", to, lasting);
  world.run_for(10s);
  const auto call =
      call_kv(cluster.client("b"), {"INCR", "key"},
              {.acknowledge = acknowledgement::async, .reads = {read_policy::kind::local}});
  world.run_for(1s);
  EXPECT_TRUE(call.done());
}

TEST(Findings, AProxyForwardsToAReplicaThatHearsIt) {
  deployment cluster{
      plan_for("abcd", {{"service.kv", {{"replication", "'leaderless'"}, {"replicas", "3"}}}})};
  auto& world = cluster.world();
  world.run_for(2s);
  const auto view = cluster.view();
  const auto replicas = view->replicas_of("kv", 0);
  const auto is_proxy = [&](const peer& each) {
    return std::ranges::count(replicas, each.id) == 0;
  };
  const auto proxy = std::ranges::find_if(view->nodes, is_proxy)->name;
  world.network().cut_for(proxy, view->find(replicas.front())->name, lasting);
  world.run_for(10s);
  EXPECT_EQ(cluster.console().unready_reason(proxy), "");
  const auto call = call_kv(cluster.client(proxy), {"INCR", "key"});
  world.run_for(1s);
  EXPECT_TRUE(call.done());
}

// The heartbeats of b and c still arrive, and at most one of the two can be ejected.
TEST(Findings, CallsAvoidInstancesWhoseRepliesWouldComeTooLate) {
  auto plan = plan_for("abc", {{"service.kv", {}}});
  plan.work = {"idempotent"};
  deployment cluster{plan};
  auto& world = cluster.world();
  world.run_for(2s);
  world.play({{fault{{}, lasting, fault_kind::slow_links, {"a"}, 4000}}});
  world.run_for(30s);
  for (int i = 0; i < 20; ++i) {
    const auto call = cluster.client("a").call<Repeatable>(ref<echo>{});
    world.run_for(100ms);
    ASSERT_TRUE(call.done()) << "call " << i;
  }
}

TEST(Findings, ANodeDoesNotTakeItsOwnPauseForTheRoundTripOfItsLinks) {
  deployment cluster{plan_for("abc", {{"service.kv", {}}})};
  auto& world = cluster.world();
  world.run_for(10s);
  world.node("a").pause();
  world.run_for(20s);
  world.node("a").resume();
  for (int i = 0; i < 20; ++i) {
    world.run_for(100ms);
    const auto& speeds = world.node("a").context()->observed->speeds;
    ASSERT_LT(speeds.of(node_id_of("b")).round_trip / 1ms, 1000);
  }
}

// Each replica repeated its status until the acknowledgement came. These repetitions alone filled
// the links, so that the delay kept growing after the load had ended.
TEST(Findings, NarrowLinksDrainAfterABurstOfWrites) {
  for (const auto* pattern : {"'leader-leader'", "'leaderless'"}) {
    SCOPED_TRACE(pattern);
    deployment cluster{
        plan_for("abc", {{"service.kv", {{"replication", pattern}, {"partitions", "13"}}}})};
    auto& world = cluster.world();
    world.run_for(5s);
    world.play({{fault{{}, lasting, fault_kind::throttle, {}, 80'000}}});
    for (int i = 0; i < 300; ++i) {
      (void)call_kv(cluster.client(cluster.members().at(i % 3)), {"INCR", std::to_string(i)});
      world.run_for(10ms);
    }
    world.run_for(30s);
    const auto call =
        call_kv(cluster.client("a"), {"INCR", "key"}, {.acknowledge = acknowledgement::quorum});
    world.run_for(1s);
    EXPECT_TRUE(call.done());
  }
}

// Reads keep the replicas awake without news, so their last acknowledgements become very old.
TEST(Findings, ALongHeartbeatTimeoutDoesNotDelayAcknowledgements) {
  deployment cluster{plan_for("abc", {{"timing", {{"heartbeat_timeout_ms", "12000"}}},
                                      {"service.kv", {{"replication", "'leader-leader'"}}}})};
  auto& world = cluster.world();
  world.run_for(5s);
  for (int i = 0; i < 30; ++i) {
    for (const auto& each : cluster.members()) (void)call_kv(cluster.client(each), {"GET", "key"});
    world.run_for(100ms);
  }
  (void)call_kv(cluster.client("a"), {"INCR", "key"}, {.acknowledge = acknowledgement::async});
  world.run_for(700ms);
  const auto health = cluster.console().health();
  for (const auto& each : health.services.at(0).partitions.at(0).replicas)
    EXPECT_EQ(each.lag_entries, 0u);
}

/// Runs `settings apply`, and lets each node store the view.
void store_settings(deployment& cluster, const cluster_file& file) {
  const auto apply = [&](auto command) {
    auto settings = command.initUpdateShared().initSettings();
    settings.setText(file.parse()->file_settings());
    settings.setVersion(cluster.view()->settings.version);
  };
  ASSERT_EQ(cluster.console().command(apply), "");
  cluster.world().run_for(1s);
}

// Two of the five nodes have no replica of the metadata group. They waited in vain to see its
// leader, and a later fallback brought back settings that had long been replaced.
TEST(Findings, EachNodeRecordsItsLastGoodSettings) {
  auto plan = plan_for("abcde", {{"service.kv", {}}});
  deployment cluster{plan};
  auto& world = cluster.world();
  world.run_for(5s);
  plan.file.shared["log"]["retain_seconds"] = "7";
  store_settings(cluster, plan.file);
  for (const auto& each : cluster.members()) {
    world.node(each).restart();
    world.run_for(3s);
    EXPECT_THAT(load_last_good_settings(*world.node(each).context()->ports.disk).text(),
                testing::HasSubstr("retain_seconds"))
        << each;
  }
}

// The nodes with a metadata replica blamed their settings for 5 s without a leader, and fell back.
TEST(Findings, ASlowElectionIsNoFailedStart) {
  auto plan = plan_for("abcde", {{"service.kv", {}}});
  deployment cluster{plan};
  auto& world = cluster.world();
  world.run_for(5s);
  plan.file.shared["timing"]["election_timeout_min_ms"] = "10000";
  store_settings(cluster, plan.file);

  for (const auto& each : cluster.members()) world.node(each).kill();
  for (const auto& each : cluster.members()) world.node(each).start();
  world.run_for(40s);
  EXPECT_NE(cluster.console().health().metadata.controller, "");
  EXPECT_FALSE(cluster.console().finds(finding_code::start_failed));
}

// Node d would otherwise blame its settings for an actor that waits for the missing replicas.
TEST(Findings, AMajorityOfTheNodesIsNoMajorityOfTheMetadataGroup) {
  deployment cluster{plan_for("abcde", {{"service.kv", {}}})};
  auto& world = cluster.world();
  world.run_for(5s);
  world.node("a").kill();
  world.run_for(5s);
  EXPECT_TRUE(hears_majority(*snapshot_of(world.node("d"))));
  world.node("b").kill();
  world.run_for(5s);
  EXPECT_FALSE(hears_majority(*snapshot_of(world.node("d"))));
}

// The stored settings keep the table of a removed service, which the file of the empty node lacks.
// The nodes took each other's crashes for those of another release, and parked less.
TEST(Findings, AServiceThatNoNodeRunsMakesNoOtherRelease) {
  deployment cluster{plan_for("abc", {{"service.kv", {}}, {"service.counter", {}}})};
  auto& world = cluster.world();
  world.run_for(2s);
  for (auto& [name, host] : cluster.machines) {
    host.file.shared.erase("service.counter");
    world.node(name).restart();
    world.run_for(2s);
  }
  // Without its peers, a cannot fetch the stored settings before its start.
  for (const auto* name : {"b", "c"}) world.node(name).kill();
  world.node("a").restart_empty();
  world.run_for(2s);
  for (const auto* name : {"b", "c"}) world.node(name).start();
  world.run_for(2s);
  EXPECT_EQ(world.node("a").context()->crashes->release(),
            world.node("b").context()->crashes->release());
}

TEST(Findings, AControllerThatHearsNobodyShortensTheElectionTimeout) {
  auto plan = plan_for("ab", {{"service.kv", {}}});
  deployment cluster{plan};
  cluster.world().run_for(2s);
  cluster.world().node("b").kill();
  cluster.world().run_for(20s);
  plan.file.shared["timing"]["election_timeout_min_ms"] = "100";
  const versioned_text text{plan.file.parse()->file_settings(), cluster.view()->settings.version};
  const auto fill = [&](auto out) { write_text(text, out.initUpdateShared().initSettings()); };
  EXPECT_EQ(cluster.console().command(fill), "");
}

TEST(Findings, InitOutlastsAShortRequestTimeout) {
  deployment cluster{plan_for("abc", {{"cluster", {{"profile", "'lan'"}, {"auto_init", "false"}}},
                                      {"timing", {{"request_timeout_ms", "10"}}}})};
  auto& world = cluster.world();
  world.network().set_delay(50ms, 51ms);
  world.run_for(3s);
  std::optional<result<std::string>> outcome;
  auto& node = world.node("a");
  node.call([&] { metadata::init_cluster(*node.context(), [&](auto& got) { outcome = got; }); });
  world.run_for(10s);
  ASSERT_TRUE(outcome.has_value());
  EXPECT_TRUE(*outcome) << outcome->error().text;
}

TEST(Findings, AMovedReplicaWithoutEntriesServesAgainAfterAPowerFailure) {
  auto plan =
      plan_for("abcde", {{"service.kv", {{"replication", "'leaderless'"}, {"replicas", "1"}}}});
  plan.requests = 0;
  plan.own_tables["d"] = plan.file.nodes.at("d");
  plan.own_tables["d"]["weight"] = "1000";  // Moves the replica to d.
  plan.faults = {{1s, 2s, fault_kind::crash, {"d"}}};
  expect_no_finding(plan);
  // Each of two replicas restarts once while the other is down, and so cannot catch up.
  plan.file.shared["service.kv"]["replicas"] = "2";
  plan.own_tables["e"] = plan.file.nodes.at("e");
  plan.own_tables["e"]["weight"] = "1000";
  plan.length = 7s;
  plan.faults = {{1s, 2s, fault_kind::crash, {"d"}},
                 {1s, 3s, fault_kind::crash, {"e"}},
                 {3500ms, 2s, fault_kind::crash, {"d"}},
                 {4500ms, 1s, fault_kind::crash, {"e"}}};
  expect_no_finding(plan, 24);
}

// Without b, each delivery runs the handler of 300 ms on a, and is then refused.
TEST(Findings, ARefusedDeliveryOfASlowMessageLeavesTheNodeMostOfItsTime) {
  deployment cluster{plan_for(
      "ab", {{"service.shop", {{"replication", "'leaderless'"}, {"acknowledge", "'async'"}}}})};
  auto& world = cluster.world();
  world.run_for(2s);
  world.node("b").crash();
  world.run_for(3s);
  const auto call = cluster.client("a").call<Publish>(ref<courier>{"0"}, [](auto out) {
    auto start = out.initStart();
    start.setWay(Start::Way::MESSAGE);
    start.initBackground().setMicros(300'000);
  });
  world.run_for(20s);
  ASSERT_TRUE(call.done());
  const auto runs = world.timeline().count("heartbeat_late");
  EXPECT_GT(runs, 0u);
  EXPECT_LE(runs, 25u);
}

// Node c learns only through b that a does not hear b. Without that report, c would take b for the
// better leader, and b would hand the leadership back for ever.
TEST(Findings, TheLeadershipsSettleIfTwoLinksFailInOneDirection) {
  deployment cluster{plan_for("abc", {{"service.kv", {{"partitions", "6"}}}})};
  auto& world = cluster.world();
  world.run_for(2s);
  world.network().cut_for("b", "a", lasting);
  world.network().cut_for("a", "c", lasting);
  world.run_for(10s);
  const auto transfers = world.coverage().count(coverage_point::timeout_now_sent);
  world.run_for(10s);
  EXPECT_EQ(world.coverage().count(coverage_point::timeout_now_sent), transfers);
}

// The file of a cluster of two nodes puts the metadata group on node a alone.
TEST(Findings, AnEmptyNodeStartsNoSecondMetadataGroup) {
  auto plan = plan_for("ab", {{"service.kv", {}}});
  plan.length = 6s;
  plan.commands = {{0s, "join", 0}};
  plan.faults = {{3s, 100ms, fault_kind::replace, {"a"}}};
  expect_no_finding(plan, 6);
  plan.faults.push_back({3050ms, 1s, fault_kind::partition, {"a"}});
  expect_no_finding(plan, 6);
}

/// Returns a plan in which a leader of several is away for hours, while the logs are compacted.
scenario plan_with_absence(const std::string& service, const std::string& work, fault_kind kind) {
  auto plan = plan_for("abc", {{"service." + service, {{"replication", "'leader-leader'"}}},
                               {"cluster", {{"profile", "'lan'"}}},
                               {"log", {{"snapshot_bytes", "65536"}, {"retain_bytes", "0"}}}});
  plan.file.shared["log"]["segment_bytes"] = "65536";
  plan.work = {work};
  plan.requests = 40;
  plan.faults = {{1500ms, lasting, kind, {"a"}}};
  plan.absence = {.length = std::chrono::minutes{90}};
  return plan;
}

TEST(Findings, ARenewedKeyOutlivesTheAbsenceOfALeader) {
  for (const auto kind : {fault_kind::stop, fault_kind::pause, fault_kind::partition}) {
    auto plan = plan_with_absence("kv", "renewals", kind);
    for (const auto delay : {0s, 3s}) {
      plan.absence->link_delay = delay;
      expect_no_finding(plan, 1);
    }
  }
}

TEST(Findings, ALeaderThatReturnsFiresNoCancelledTimer) {
  for (const auto kind : {fault_kind::stop, fault_kind::pause}) {
    auto plan = plan_with_absence("shop", "reminders", kind);
    for (const auto delay : {0s, 3s}) {
      plan.absence->link_delay = delay;
      expect_no_finding(plan, 1);
    }
  }
}

// Node b misses writes. Node c, whose files are damaged, then meets b before a returns.
TEST(Findings, ALogThatHasLostItsEndElectsNoLeader) {
  auto plan = plan_for("abc", {{"service.kv", {}}});
  plan.work = {"kv_tallies"};
  plan.faults = {{100ms, 2200ms, fault_kind::stop, {"b"}},
                 {2s, 1s, fault_kind::stop, {"a"}},
                 {2s, 200ms, fault_kind::stop, {"c"}},
                 {2100ms, 50ms, fault_kind::damage_file, {"c"}}};
  expect_no_finding(plan, 12);
}

// A power failure takes messages from the sender that the receiver has handled, and the sender's
// clock is then set back. The receiver took its later messages for duplicates.
TEST(Findings, ASenderThatLosesCommitsAndTimeStillDeliversNewMessages) {
  auto plan =
      plan_for("a", {{"service.shop", {{"durability", "'interval'"}, {"sync_interval_ms", "1000"}}},
                     {"service.depot", {}}});
  plan.work = {"messages"};
  plan.length = 6s;
  plan.faults = {{200ms, lasting, fault_kind::clock_jump, {"a"}, -9e7},
                 {700ms, 50ms, fault_kind::crash, {"a"}}};
  expect_no_finding(plan, 6);
}

/// Node d takes part in `init`, and crashes at `at`. A node is removed, and c gets the files of a.
scenario plan_with_crash_in_first_start(duration at) {
  auto plan = plan_for("abcd", {{"service.shop", {{"partitions", "2"}, {"replicas", "3"}}}});
  plan.starts_early = true;
  plan.commands = {{30ms, "remove", 0}};
  plan.faults = {{at, 2500ms, fault_kind::crash, {"d"}},
                 {1500ms, 100ms, fault_kind::clone, {"a", "c"}}};
  return plan;
}

// A move started before the group existed, and the files of the joining replica were copied to an
// initial replica. The other replicas then waited for a group that nobody created.
TEST(Findings, AGroupIsCreatedAlthoughFilesAreCopiedDuringTheFirstStart) {
  for (const auto at : {10ms, 14ms, 18ms, 22ms, 30ms, 34ms})
    expect_no_finding(plan_with_crash_in_first_start(at), 2);
}

// Nodes b and c create the group, and d crashes before it has joined. Then a replaces b, and c
// loses its disk. No replica listed d as an initial member any more, so d started as recovering,
// and the group needed `recover`.
TEST(Findings, AnInitialMemberJoinsAfterTheOthersAreGone) {
  expect_no_finding(plan_with_crash_in_first_start(26ms), 2);
}

// A machine is lost after `init`, before any group has begun. The status said that the other six
// nodes were no majority, and named only `recover`.
TEST(Findings, AFounderThatIsLostBeforeTheGroupsBeginIsReplacedWithoutALoss) {
  for (const auto* pattern : {"'leader-follower'", "'leader-leader'", "'leaderless'"}) {
    SCOPED_TRACE(pattern);
    deployment cluster{
        plan_for("abcdefg", {{"service.kv", {{"replication", pattern}}}, {"singleton.desk", {}}})};
    cluster_operator admin{cluster};
    const auto has_view = [&](const std::string& name) {
      return !cluster.world().node(name).context()->view()->is_provisional;
    };
    ASSERT_TRUE(cluster.world().run_until(
        [&] { return std::ranges::all_of(cluster.members(), has_view); }, 10s));
    admin.run({{}, "replace", 1});
    EXPECT_THAT(cluster.console().status(),
                testing::AllOf(testing::HasSubstr("(5 of 5 are needed)"),
                               testing::HasSubstr("start it with an empty data directory"),
                               testing::Not(testing::HasSubstr("no majority"))));
    EXPECT_EQ(cluster.await([&] { return admin.finish() + find_failing_request(cluster); }, 60s),
              "");
    EXPECT_FALSE(cluster.damage.has_lost_commits);
  }
}

// The second version creates the cluster on new disks, so the nodes refuse the first, and name the
// option that overrides the check. The simulated `run` did not pass that option to its first check.
TEST(Findings, AVersionThatNeverRanStartsWithTheOverride) {
  auto plan = plan_for("ab", {{"service.shop", {}}, {"cluster", {{"auto_init", "false"}}}});
  plan.starts_early = true;
  plan.length = 8s;
  plan.faults = {{2s, 100ms, fault_kind::replace, {"a", "b"}}};
  plan.commands = {{4ms, "upgrade", 0}, {3s, "init", 0}, {6s, "upgrade", 0}};
  expect_no_finding(plan);
}

}  // namespace
}  // namespace understudy::swarm
