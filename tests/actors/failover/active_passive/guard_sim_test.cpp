// Tests `guard` in the simulator: starts behind late links, fencing, bad disks, hooks, and what the
// status says about them. sim_guard.hpp lists the checks that run in every test.
#include "tests/actors/failover/active_passive/sim_guard.hpp"
#include "tests/support/corrupt_file.hpp"
#include "tests/support/vip_checks.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using active_passive::hook_kind;
using active_passive::safety;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const std::vector<std::string> three_guards{"a", "b", "c"};

sim_guard_options with_witness(bool has_fence = false) {
  return {three_guards, test_seed(), safety::lease, has_fence, false, "c"};
}

TEST(GuardStart, FencedNodeWaitsBehindLateLink) {
  sim_guard group{{.seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group.power_off("a");
  ASSERT_TRUE(group.serves("b"));
  group.boot("a", 10s);
  group.sim().run_for(9s);
  EXPECT_EQ(group.sim().timeline().count("a does not take over: the node waits for b"), 1u);
  EXPECT_THAT(group.status().text(), HasSubstr("run `guard takeover --node a`"));
  group.sim().run_for(5s);
  EXPECT_EQ(group.active(), "b");
  EXPECT_THAT(group.fenced(), ElementsAre("a"));
  EXPECT_EQ(group.status().level(), health_level::healthy);
}

TEST(GuardStart, OperatorLetsWaitingNodeFence) {
  sim_guard group{{.seed = test_seed(), .has_fence = true, .auto_start = false}};
  group.boot("a");
  group.sim().run_for(10s);
  EXPECT_EQ(group.status().level(), health_level::unavailable);
  EXPECT_THAT(group.status().findings.front().reason, HasSubstr("a: the node waits for b"));
  group.overrule("a");
  EXPECT_TRUE(group.serves("a"));
  EXPECT_THAT(group.fenced(), ElementsAre("b"));
}

TEST(GuardStart, OperatorVouchesForNodeThatCannotBeFenced) {
  sim_guard group{{.seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group["b"].hooks[hook_kind::fence] = conduct::hangs;
  group.power_off("a");
  group.sim().run_for(5s);
  EXPECT_EQ(group.active(), "");
  EXPECT_THAT(group.status().text(), HasSubstr("b: fencing a failed: killed after"));
  group.overrule("b", true);
  EXPECT_TRUE(group.serves("b"));
}

TEST(GuardStart, MajorityFencesWithoutOperator) {
  for (const auto mode : {safety::lease, safety::heartbeat}) {
    sim_guard group{{three_guards, test_seed(), mode, true, false, "", false}};
    group.boot("b");
    group.boot("c");
    EXPECT_TRUE(group.serves("b"));
    EXPECT_THAT(group.fenced(), ElementsAre("a"));
  }
}

// Nodes a and b cannot reach each other, and c hears both.
TEST(GuardStart, FencedNodeDoesNotFenceBackWhileThirdNodeHearsTheActiveOne) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group.sim().network().split({"a"}, {"b"});
  ASSERT_TRUE(group.serves("b"));
  group.boot("a");
  group.sim().run_for(10s);
  EXPECT_THAT(group.fenced(), ElementsAre("a"));
}

TEST(GuardStart, RestartsAndHandoversFenceNobody) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group.power_off("c");
  group.sim().run_for(1s);
  group.send("a", active_passive::handover_command{});
  ASSERT_TRUE(group.serves("b"));
  group.boot("c");
  for (const auto& node : three_guards) {
    group.sim().run_for(1s);
    ASSERT_TRUE(group.sim().node(node).stop());
    ASSERT_TRUE(group.serves());
    group.boot(node);
  }
  for (const auto& node : three_guards) group.power_off(node);
  for (const auto& node : three_guards) group.boot(node, 1s);
  EXPECT_TRUE(group.serves("a"));
  EXPECT_THAT(group.fenced(), IsEmpty());
}

TEST(GuardFence, SparesAStoppedNodeAfterARollingRestartOfTheOthers) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  ASSERT_TRUE(group.sim().node("c").stop());
  for (const std::string node : {"b", "a", "b"}) {
    ASSERT_TRUE(group.sim().node(node).stop());
    ASSERT_TRUE(group.serves());
    group.boot(node);
    for (int i = 0; i < 1000 && group.status().ready.size() < 2; ++i) group.sim().run_for(1ms);
  }
  EXPECT_THAT(group.fenced(), IsEmpty());
}

// Node a never hears c again, so it tells the restarted b that c is stopped. Node c has seen the
// shutdown of b, and must not rely on it.
TEST(GuardFence, TwoRunningNodesDoNotTakeEachOtherForStopped) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  ASSERT_TRUE(group.sim().node("c").stop());
  group.sim().run_for(1s);
  group.sim().network().cut_for("c", "a", 1h);
  group.boot("c");
  group.sim().run_for(1s);
  ASSERT_TRUE(group.sim().node("b").stop());
  group.sim().run_for(1s);
  group.sim().network().split({"b"}, {"c"});
  group.boot("b");
  group.sim().run_for(1s);
  group.power_off("a");
  group.sim().run_for(10s);
  EXPECT_TRUE(group.serves());
}

TEST(GuardFence, CountsAlthoughItsCandidacyHasEnded) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    sim_guard group{{.seed = seed, .has_fence = true}};
    ASSERT_TRUE(group.serves("a"));
    group["b"].hook_time_max = 900ms;
    group.sim().network().isolate_for({"a"}, 80ms);
    EXPECT_TRUE(group.serves("b"));
    EXPECT_THAT(group.fenced(), ElementsAre("a"));
  });
}

// The switch reboots, and then blocks its ports for longer than the nodes listen.
TEST(GuardFence, TwoNodesDoNotFenceEachOther) {
  for_each_seed(1, 6, [](std::uint64_t seed) {
    sim_guard group{{.seed = seed, .has_fence = true}};
    ASSERT_TRUE(group.serves("a"));
    if (seed % 2 == 0) group.send("a", active_passive::handover_command{});
    group.sim().run_for(1s);
    if (seed % 3 != 0) group.sim().network().isolate({"a"});
    for (const bool is_up : {false, true}) {
      for (const auto* node : {"a", "b"}) {
        group[node].current.had_fault = true;
        group[node].hook_time_max = 900ms;
        group.tracker().set_link_up(node, is_up);
      }
      group.sim().run_for(1s);
      group.sim().network().isolate({"a"});
    }
    EXPECT_TRUE(group.serves());
    EXPECT_THAT(group.fenced(), testing::SizeIs(1));
  });
}

TEST(GuardFence, IsolatedStandbyLosesAgainstTheOtherStandby) {
  for (const std::string isolated : {"b", "c"}) {
    sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
    ASSERT_TRUE(group.serves("a"));
    group.sim().network().isolate({isolated});
    EXPECT_TRUE(group.serves(isolated == "b" ? "c" : "b"));
  }
}

TEST(GuardFence, IsNotNeededAfterALostHandover) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group.power_off("c");
  group.sim().run_for(1s);
  group.sim().network().cut_for("a", "b", 10ms);
  group.send("a", active_passive::handover_command{});
  EXPECT_TRUE(group.serves("b"));
  EXPECT_THAT(group.fenced(), IsEmpty());
}

TEST(GuardStart, IneligibleNodeRefusesTheOperatorsWord) {
  sim_guard group{{.seed = test_seed(), .has_fence = true, .auto_start = false}};
  group["a"].check = conduct::fails;
  group.boot("a");
  group.sim().run_for(1s);
  group.overrule("a", true);
  group["a"].check = conduct::works;
  EXPECT_FALSE(group.serves("a"));
}

TEST(GuardStart, ListensUntilItHearsTheActiveNodeOrTheTimeHasPassed) {
  sim_guard group{{.seed = test_seed()}};
  ASSERT_TRUE(group.serves("a", 1s)) << "nodes that hear each other do not wait";
  group.power_off("b");
  group.boot("b", sim_guard::listen_time - 200ms);
  group.sim().run_for(5s);
  EXPECT_EQ(group["b"].activations, 0u);
  group.power_off("a");
  group.power_off("b");
  group.boot("b");
  EXPECT_TRUE(group.serves("b", sim_guard::listen_time + 1s));
}

TEST(GuardStart, ListensAgainWhenItsCableReturns) {
  sim_guard group{{.seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group["b"].current.had_fault = true;
  group.tracker().set_link_up("b", false);
  group.sim().network().isolate_for({"b"}, 6s);
  group.sim().run_for(5s);
  group.tracker().set_link_up("b", true);
  group.sim().run_for(5s);
  EXPECT_THAT(group.fenced(), IsEmpty());
}

// The limits are the heartbeat timeout, or the lease and one more round of requests, plus the
// fence.
TEST(GuardTakeover, WaitsOnlyForTheTimeoutAndTheFence) {
  for_each_seed(1, 5, [](std::uint64_t seed) {
    for (const auto mode : {safety::heartbeat, safety::lease})
      for (const bool has_fence : {false, true}) {
        sim_guard group{{three_guards, seed, mode, has_fence}};
        group["b"].hooks[hook_kind::passive] = conduct::hangs;
        ASSERT_TRUE(group.serves("a"));
        group.power_off("a");
        const auto limit = (mode == safety::lease ? 125ms : 62ms) + (has_fence ? 5ms : 0ms);
        EXPECT_TRUE(group.sim().run_until([&] { return group["b"].may_be_active; }, limit));
      }
  });
}

TEST(GuardDisk, FullDiskIsOnlyAWarningWithoutALease) {
  sim_guard group{{.seed = test_seed(), .auto_start = false}};
  group.sim().node("b").disk().capacity(1);
  group.boot("a");
  group.boot("b");
  ASSERT_TRUE(group.serves("a"));
  EXPECT_EQ(group.status().level(), health_level::healthy);
  EXPECT_THAT(group.status().text(), HasSubstr("b cannot write the lease file"));
  group.power_off("a");
  EXPECT_TRUE(group.serves("b", 1s));
}

TEST(GuardDisk, UnreadableLeaseFileDoesNotMatterWithoutALease) {
  sim_guard group{{.seed = test_seed()}};
  ASSERT_TRUE(group.serves("a"));
  group.power_off("b");
  group.sim().node("b").disk().fail_reads();
  group.boot("b");
  group.sim().run_for(1s);
  group.power_off("a");
  EXPECT_TRUE(group.serves("b", 1s));
}

TEST(GuardDisk, CorruptedLeaseFileIsRefusedWithTheRemedy) {
  sim_guard group{with_witness()};
  ASSERT_TRUE(group.serves("a"));
  group.power_off("c");
  ASSERT_TRUE(corrupt_file(group.sim().node("c").disk(), "vip/promise"));
  group.boot("c");
  EXPECT_THAT([&] { group.sim().run_for(1s); },
              testing::ThrowsMessage<std::exception>(HasSubstr("supervisor of c has crashed")));
  EXPECT_GT(group.sim().timeline().count("vip/promise is corrupted; stop all nodes of vip"), 0u);
}

/// Node a is active. Node b has restarted, and waits for its lease file, because its disk hangs.
class GuardWithHungDisk : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(group.serves("a"));
    group.power_off("b");
    group.sim().node("b").disk().hang();
    group.boot("b");
    group.sim().run_for(active_passive::group_timing{}.write_time_max + 1s);
  }
  void heal_disk() {
    group.sim().run_for(1s);
    group.sim().node("b").disk().heal();
    group.sim().run_for(1s);
  }
  auto ready_standbys() { return group.metric(R"(understudy_vip_standby_ready{group="vip"})"); }

  sim_guard group{with_witness(true)};
};

TEST_F(GuardWithHungDisk, IsNoStandby) {
  EXPECT_EQ(ready_standbys(), 0);
  heal_disk();
  EXPECT_EQ(ready_standbys(), 1);
}

TEST_F(GuardWithHungDisk, DoesNotKeepAPermissionToSkipTheFence) {
  group.overrule("b", true);
  heal_disk();
  EXPECT_EQ(group.sim().timeline().count("an operator allows b"), 0u);
  EXPECT_EQ(group.sim().timeline().count("b refuses to take over"), 1u);
}

TEST_F(GuardWithHungDisk, StoresTheMaintenanceModeLater) {
  group["b"].current.had_fault = true;  // The maintenance mode runs the hook `fault`.
  group.send("b", active_passive::maintenance_changed{true});
  heal_disk();
  EXPECT_EQ(ready_standbys(), 0);
  group.power_off("b");
  group.boot("b");
  group["b"].current.had_fault = true;
  group.sim().run_for(1s);
  EXPECT_EQ(ready_standbys(), 0);
}

TEST_F(GuardWithHungDisk, NoticesThatTheOtherNodesAreDown) {
  group.power_off("a");
  group.power_off("c");
  group.sim().run_for(3s);
  EXPECT_THAT(group.status().text(), testing::Not(HasSubstr("send heartbeats")));
}

TEST_F(GuardWithHungDisk, StopsAtOnce) {
  auto& node = group.sim().node("b");
  node.request_stop();
  EXPECT_TRUE(group.sim().run_until([&] { return !node.running(); }, 1s));
}

TEST(GuardDisk, HungDiskDoesNotPreventAStartWithoutALease) {
  sim_guard group{{.seed = test_seed(), .auto_start = false}};
  group.sim().node("a").disk().hang();
  group.boot("a");
  EXPECT_TRUE(group.serves("a", 15s));
}

TEST(GuardDisk, StandbyIsNotReadyWhileTheWitnessCannotWrite) {
  sim_guard group{with_witness()};
  ASSERT_TRUE(group.serves("a"));
  group.sim().node("c").disk().fail_writes();
  group.sim().run_for(2s);
  const auto seen = group.status();
  ASSERT_EQ(seen.findings.size(), 2u);
  EXPECT_STREQ(name_of(seen.findings.front().code), "lease_file_failing");
  EXPECT_THAT(seen.findings.back().reason,
              HasSubstr("no node could take over vip from a: b: no majority would grant the lease, "
                        "because c cannot write its lease file"));
  EXPECT_THAT(seen.ready, ElementsAre("a", "c"));
  EXPECT_EQ(group.metric(R"(understudy_vip_standby_blocked{cause="majority",group="vip"})"), 1);
  group.sim().node("c").disk().heal();
  group.sim().run_for(1s);
  EXPECT_EQ(group.status().level(), health_level::healthy);
  EXPECT_EQ(group["a"].activations, 1u);
}

TEST(GuardDisk, SlowWitnessCausesOneTakeover) {
  for (const double slowdown : {300, 600, 5000}) {
    sim_guard group{with_witness()};
    ASSERT_TRUE(group.serves("a"));
    group.sim().node("c").disk().set_slowdown(slowdown);
    group.sim().network().isolate({"a"});
    EXPECT_TRUE(group.serves("b", 30s));
    EXPECT_EQ(group["b"].activations, 1u);
  }
}

TEST(GuardStatus, SaysWhyNoNodeCouldTakeOver) {
  sim_guard group{{.seed = test_seed()}};
  ASSERT_TRUE(group.serves("a"));
  EXPECT_EQ(group.metric(R"(understudy_vip_standby_ready{group="vip"})"), 1);
  group["b"].check = conduct::fails;
  group.sim().run_for(1s);
  EXPECT_EQ(group.status().findings.front().reason,
            "no node could take over vip from a: b: check web: connection refused");
  EXPECT_EQ(group.metric(R"(understudy_vip_standby_ready{group="vip"})"), 0);
}

TEST(GuardStatus, NodeThatFailedToAddTheAddressIsNoStandby) {
  sim_guard group{{.seed = test_seed(), .preempt = true}};
  group.tracker().set_acquire_fails("a", true);
  ASSERT_TRUE(group.serves("b"));
  EXPECT_THAT(group.status().findings.front().reason, HasSubstr("a: the last takeover failed"));
  group.sim().run_for(10s);
  EXPECT_EQ(group["a"].activations, 1u) << "a must not preempt";
}

TEST(GuardHooks, FollowStartsAndStops) {
  sim_guard group{with_witness()};
  ASSERT_TRUE(group.serves("a"));
  ASSERT_TRUE(group.sim().node("b").stop());
  group["b"].check = conduct::hangs;
  group.boot("b");
  group.sim().run_for(1s);
  ASSERT_TRUE(group.sim().node("a").stop());
  EXPECT_EQ(group["a"].hook_log, "passive active passive");
  EXPECT_EQ(group["b"].hook_log, "passive fault");
  EXPECT_EQ(group["c"].hook_log, "");
}

TEST(GuardHooks, DoNotRunOnTheActiveNodeAfterTheCrashOfAStandby) {
  for (const auto& options : {with_witness(), {.seed = test_seed(), .has_fence = true}}) {
    sim_guard group{options};
    ASSERT_TRUE(group.serves("a"));
    group.power_off("b");
    group.sim().run_for(2s);
    group.boot("b");
    group.sim().run_for(2s);
    EXPECT_EQ(group["a"].hook_log, "passive active");
  }
}

TEST(GuardHooks, OnlyNodeStaysActiveAndRetries) {
  sim_guard group{{.seed = test_seed()}};
  group["a"].hooks[hook_kind::active] = conduct::fails;
  group["b"].check = conduct::fails;
  group.sim().run_for(10s);
  EXPECT_EQ(group.active(), "a");
  EXPECT_THAT(group.status().text(),
              HasSubstr("degraded: the hook active fails on a: exit code 1"));
  EXPECT_THAT(group.status().ready, IsEmpty());
  group["a"].hooks.clear();
  EXPECT_TRUE(group.serves("a", 3s));
  EXPECT_EQ(group["a"].activations, 1u);
}

TEST(GuardHooks, NodeThatHasGivenWayIsReportedUntilItsHookSucceeds) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .preempt = true}};
  group["a"].hooks[hook_kind::active] = conduct::fails;
  ASSERT_TRUE(group.serves("b", 5s, 50ms));
  EXPECT_THAT(group.status().ready, ElementsAre("b", "c"));
  group.sim().run_for(30s);
  EXPECT_EQ(group["a"].activations, 1u) << "a must not preempt";
  EXPECT_THAT(group.status().text(), HasSubstr("kept failing when a was last active"));
  group["a"].hooks.clear();
  group.send("b", active_passive::handover_command{});
  ASSERT_TRUE(group.serves("a"));
  EXPECT_EQ(group.status().findings.size(), 1u);
}

TEST(GuardHooks, FailingNodesGiveWayEverMoreRarelyAndFenceNobody) {
  sim_guard group{{.seed = test_seed(), .has_fence = true, .preempt = true}};
  for (const auto* node : {"a", "b"}) group[node].hooks[hook_kind::active] = conduct::fails;
  group.sim().run_for(30s);
  EXPECT_THAT(group["a"].activations, testing::AllOf(testing::Ge(3u), testing::Le(7u)));
  EXPECT_LT(longest_vip_gap(group.tracker(), 1s, group.sim().now()), 10ms);
  group["b"].hooks.clear();
  EXPECT_TRUE(group.serves("b", 20s));
  EXPECT_THAT(group.fenced(), IsEmpty());
}

TEST(GuardHooks, NodeGivesWayWithoutFencingTheFormerActiveNodeAgain) {
  sim_guard group{{.nodes = three_guards, .seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group["b"].hooks[hook_kind::active] = conduct::hangs;
  group.power_off("a");
  EXPECT_TRUE(group.serves("c"));
  EXPECT_THAT(group.fenced(), ElementsAre("a"));
}

// Node b boots behind a link that is later than its listening time, and loses against a.
TEST(GuardHooks, WinnerOfASplitBrainRunsActiveAgain) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    sim_guard group{{.seed = seed, .auto_start = false}};
    group["b"].hook_time_max = 900ms;
    group.boot("a");
    ASSERT_TRUE(group.serves("a"));
    group.boot("b", sim_guard::listen_time + 200ms);
    group.sim().run_for(6s);
    EXPECT_EQ(group["b"].activations, 1u);
    EXPECT_EQ(group.active(), "a");
    EXPECT_EQ(group.route(), "a");
  });
}

TEST(GuardHooks, LoserOfASplitBrainRunsOnlyPassive) {
  sim_guard group{{.seed = test_seed()}};
  ASSERT_TRUE(group.serves("a"));
  group.sim().network().isolate_for({"a"}, 1s);
  group.sim().run_for(3s);
  EXPECT_EQ(group["a"].hook_log, "passive active passive");
  EXPECT_EQ(group.route(), "b");
}

TEST(GuardHooks, SuccessorRunsActiveOnce) {
  for (const bool has_fence : {false, true}) {
    sim_guard group{{.seed = test_seed(), .has_fence = has_fence}};
    group["a"].hooks[hook_kind::active] = conduct::fails;
    ASSERT_TRUE(group.serves("b"));
    EXPECT_EQ(group["b"].hook_log, "passive active");
  }
}

TEST(GuardHooks, StandbyWithoutTheProgramOfAHookIsNotReady) {
  for (const auto kind : {hook_kind::fence, hook_kind::active}) {
    sim_guard group{{.seed = test_seed(), .has_fence = true}};
    group["b"].missing_programs = {kind};
    ASSERT_TRUE(group.serves("a"));
    EXPECT_THAT(group.status().findings.front().reason,
                HasSubstr("from a: b: the hook " + to_string(kind) + " cannot run"));
    group["b"].missing_programs.clear();
    group.sim().run_for(6s);
    EXPECT_THAT(group.status().ready, ElementsAre("a", "b"));
  }
}

TEST(GuardLease, StandbyThatWasCutOffSupportsTheActiveNodeAgain) {
  for (const bool restarts : {false, true}) {
    sim_guard group{with_witness()};
    ASSERT_TRUE(group.serves("a"));
    group.sim().network().isolate_for({"b"}, 2s);
    group.sim().run_for(3s);
    if (restarts) {
      group.power_off("b");
      group.boot("b");
      group.sim().run_for(50ms);
    }
    group.power_off("c");
    group.sim().run_for(1s);
    EXPECT_EQ(group.active(), "a");
    EXPECT_EQ(group["a"].activations, 1u);
    group.boot("c");
    group.sim().run_for(1s);
    group.power_off("a");
    EXPECT_TRUE(group.sim().run_until([&] { return group["b"].may_be_active; }, 125ms));
  }
}

TEST(GuardStart, OverruleEndsWithItsCommand) {
  sim_guard group{{three_guards, test_seed(), safety::lease, true, false, "", false}};
  group.boot("a");
  group.sim().run_for(1s);
  group.overrule("a", true);
  group.sim().run_for(10s);
  group.boot("b");
  ASSERT_TRUE(group.serves());
  EXPECT_THAT(group.fenced(), ElementsAre("c"));
}

TEST(GuardStart, PermissionToFenceEndsWithItsCommand) {
  sim_guard group{{.seed = test_seed(), .has_fence = true, .auto_start = false}};
  group["a"].hooks[hook_kind::fence] = conduct::fails;
  group.boot("a");
  group.sim().run_for(1s);
  group.overrule("a");
  group.sim().run_for(10s);
  EXPECT_THAT(group.status().text(), HasSubstr("a: fencing b failed"));
  group["a"].hooks.clear();
  EXPECT_FALSE(group.serves("a"));
}

TEST(GuardFence, BacksOffWhileItFails) {
  sim_guard group{{.seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  group["b"].hooks[hook_kind::fence] = conduct::fails;
  group.power_off("a");
  group.sim().run_for(10s);
  EXPECT_LE(group["b"].fence_runs, 11u);
  group["b"].hooks.clear();
  EXPECT_TRUE(group.serves("b", 3s));
}

TEST(GuardTakeover, NodeWithAnotherSafetyStaysPassiveInAPartition) {
  sim_guard group{with_witness()};
  ASSERT_TRUE(group.serves("a"));
  ASSERT_TRUE(group.sim().node("b").stop());
  group["b"].safety = safety::heartbeat;
  group.boot("b");
  group.sim().run_for(2s);
  EXPECT_THAT(group.status().text(), HasSubstr("has another safety"));
  group.sim().network().split({"b"}, {"a", "c"});
  group.sim().run_for(5s);
  EXPECT_EQ(group.active(), "a");
}

TEST(GuardTakeover, RollingChangeOfTheHeartbeatFencesNobody) {
  sim_guard group{{.seed = test_seed(), .has_fence = true}};
  ASSERT_TRUE(group.serves("a"));
  for (const auto* node : {"b", "a"}) {
    ASSERT_TRUE(group.sim().node(node).stop());
    group[node].heartbeat = 150ms;
    group.boot(node);
    group.sim().run_for(2s);
    group.send("a", active_passive::handover_command{});
    ASSERT_TRUE(group.serves("b", 5s, 2s));
    const auto seen = group.status();
    EXPECT_EQ(seen.level(), health_level::healthy);
    EXPECT_EQ(seen.text().find("differ in heartbeat_ms") != std::string::npos, *node == 'b');
  }
  EXPECT_THAT(group.fenced(), IsEmpty());
}

TEST(GuardTakeover, NodeThatCouldNotRecordItsEpochDoesNotWinThatEpochAgain) {
  for_each_seed(1, 10, [](auto seed) {
    sim_guard group{{.nodes = three_guards, .seed = seed, .safety = safety::lease}};
    ASSERT_TRUE(group.serves("a"));
    group.send("a", active_passive::handover_command{});
    ASSERT_TRUE(group.serves("b"));
    group.sim().node("a").disk().hang();
    for (const auto* node : {"c", "b"}) group[node].check = conduct::fails;
    ASSERT_TRUE(group.serves("a"));
    const auto first = group["a"].active_epoch;
    // The others start late, so that node a campaigns before it hears of the epoch.
    for (const auto* node : {"a", "b", "c"}) group.power_off(node);
    group.sim().node("a").disk().unhang();
    group.boot("a");
    group.sim().run_for(50ms * seed);
    for (const auto* node : {"b", "c"}) group.boot(node);
    ASSERT_TRUE(group.serves("a"));
    EXPECT_GT(group["a"].active_epoch, first);
  });
}

TEST(GuardTakeover, StandbyRemembersTheEpochThatItHasHeard) {
  sim_guard group{{.seed = test_seed()}};
  ASSERT_TRUE(group.serves("a"));
  group.send("a", active_passive::handover_command{});
  ASSERT_TRUE(group.serves("b"));
  for (const auto* node : {"a", "b"}) group.power_off(node);
  group.sim().run_for(1s);
  group.boot("a");
  ASSERT_TRUE(group.serves("a"));
  EXPECT_GT(group["a"].active_epoch, group["b"].active_epoch);
}

}  // namespace
}  // namespace understudy::test
