// Tests active-passive groups in the simulator: takeover after a crash, planned handover,
// preemption, maintenance, fencing, network partitions and address conflicts with a foreign host.
// The ActivePassive suite uses heartbeat safety, and the ActivePassiveLease suite uses lease
// safety.
#include "tests/actors/failover/active_passive/sim_group.hpp"
#include "tests/support/vip_checks.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using active_passive::safety;

const std::map<std::string, unsigned> a_preferred{{"a", 150}};

TEST(ActivePassive, ElectsOneActiveNodeWhenTwoStartTogether) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
}

// The active node a loses power. The takeover time is bounded by three heartbeat intervals (20 ms
// each by default) plus the network delay.
TEST(ActivePassive, PassiveTakesOverWithin100MsOfACrash) {
  for_each_seed(1, 50, [](std::uint64_t seed) {
    sim_group group{{.seed = seed, .priorities = a_preferred}};
    ASSERT_TRUE(group.settles("a"));
    const auto crashed = group.sim().now();
    group.sim().node("a").crash();
    ASSERT_TRUE(group.held_by("b", 1s));
    EXPECT_LT(group.sim().now() - crashed, 100ms);
  });
}

TEST(ActivePassive, RestartedNodeDoesNotPreemptByDefault) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().node("a").crash();
  ASSERT_TRUE(group.settles("b"));
  group.sim().node("a").start();
  group.sim().run_for(5s);
  EXPECT_EQ(group.holder(), "b");
}

TEST(ActivePassive, PreferredNodePreemptsByHandoverAfterDelay) {
  sim_group group{{.seed = test_seed(), .preempt = true, .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().node("a").crash();
  ASSERT_TRUE(group.settles("b"));
  const auto before = group.sim().now();
  group.sim().node("a").start();
  ASSERT_TRUE(group.held_by("a", 5s));
  EXPECT_GE(group.sim().now() - before, group.timing().preempt_delay);
  EXPECT_EQ(longest_vip_gap(group.tracker(), before, group.sim().now()), 0ns)
      << "the address must always have a holder";
  EXPECT_EQ(group.log_count("a is preferred"), 2u) << "one log line of the role and one event";
}

TEST(ActivePassive, ActiveHandsOverInOneRoundTripOnShutdown) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  const auto before = group.sim().now();
  ASSERT_TRUE(group.sim().node("a").stop());
  EXPECT_EQ(group.holder(), "b");
  EXPECT_LT(group.sim().now() - before, 10ms);
  EXPECT_EQ(longest_vip_gap(group.tracker(), before, group.sim().now()), 0ns)
      << "the address must always have a holder";
  EXPECT_EQ(group.log_count("both active"), 0u)
      << "a planned handover must not be reported as an overlap";
}

TEST(ActivePassive, HandoverCommandMovesTheAddress) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.send("a", active_passive::handover_command{});
  EXPECT_TRUE(group.settles("b"));
}

TEST(ActivePassive, MaintenanceCausesHandoverAndSurvivesRestart) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.send("a", active_passive::maintenance_changed{true});
  ASSERT_TRUE(group.settles("b"));
  group.sim().node("a").restart();
  group.sim().run_for(1s);
  group.sim().node("b").crash();
  group.sim().run_for(2s);
  EXPECT_EQ(group.holder(), "");
  group.send("a", active_passive::maintenance_changed{false});
  EXPECT_TRUE(group.settles("a"));
}

TEST(ActivePassive, UnhealthyNodeReleasesAddressEvenWithoutSuccessor) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.send("a", active_passive::health_changed{"web: connection refused"});
  ASSERT_TRUE(group.settles("b"));
  group.send("b", active_passive::health_changed{"web: connection refused"});
  group.sim().run_for(100ms);
  EXPECT_EQ(group.holder(), "");
  group.send("a", active_passive::health_changed{});
  EXPECT_TRUE(group.settles("a"));
}

// The process of the active node a is paused for two seconds. After resuming, a must not hold the
// address, because b has taken over.
TEST(ActivePassive, PausedActiveReleasesAddressBeforeResuming) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().node("a").pause();
  ASSERT_TRUE(group.held_by("b", 1s));
  group.sim().add_check("paused node releases the address", [&]() -> std::optional<std::string> {
    if (group.sim().now() < 3s) return std::nullopt;
    return check_single_holder(group.tracker());
  });
  group.sim().run_for(2s);
  group.sim().node("a").resume();
  group.sim().run_for(2s);
  EXPECT_EQ(group.holder(), "b");
}

// A network partition makes both nodes active (split brain). After the partition heals, one node
// releases the address and reports the duration of the overlap.
TEST(ActivePassive, ResolvesSplitBrainAfterPartitionAndReportsOverlap) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().network().split({"a"}, {"b"});
  group.sim().run_for(3s);
  ASSERT_EQ(group.tracker().holders().size(), 2u);
  group.sim().network().heal();
  ASSERT_TRUE(group.settles("b"));  // b has the newer epoch.
  const auto seen = vip_overlaps(group.tracker());
  ASSERT_EQ(seen.size(), 1u);
  EXPECT_GT(seen.front().length, 2800ms);
  EXPECT_EQ(group.log_count("were both active for"), 1u);
  const auto metrics = group.sim().node("a").context()->metrics->text();
  const auto place = metrics.find("understudy_vip_overlap_seconds_total{group=\"vip\"} ");
  ASSERT_NE(place, std::string::npos) << metrics;
  const auto reported_seconds = std::stod(metrics.substr(metrics.find("} ", place) + 2));
  EXPECT_NEAR(reported_seconds, std::chrono::duration<double>(seen.front().length).count(), 0.06);
}

// Nodes a and b do not hear each other, so each campaigns in the same epoch with its own vote.
TEST(ActivePassiveLease, ASplitVoteDoesNotLastAsLongAsALease) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    sim_group_options options{.nodes = {"a", "b", "c"},
                              .seed = seed,
                              .safety = safety::lease,
                              .priorities = {{"c", 150}}};
    options.timing.lease = 4s;
    sim_group group{options};
    ASSERT_TRUE(group.settles("c"));
    group.sim().network().split({"a"}, {"b"});
    group.sim().node("c").kill();
    group.sim().run_for(4500ms);
    group.sim().network().heal();
    EXPECT_TRUE(group.settles("", 2s));
    EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
  });
}

// Asymmetric partition: messages from a to b are lost, but messages from b to a arrive. Node b
// takes over, and a releases the address on receiving b's heartbeat.
TEST(ActivePassive, ActiveStepsDownWhenOnlyItsOwnHeartbeatsAreLost) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().network().cut("a", "b");
  ASSERT_TRUE(group.held_by("b", 1s));
  for (const auto& seen : vip_overlaps(group.tracker())) EXPECT_LT(seen.length, 50ms);
}

TEST(ActivePassive, AllNodesAreIneligibleWhileForeignHostHasAddress) {
  sim_group group{{.seed = test_seed()}};
  group.sim().node("a").crash();
  group.sim().node("b").crash();
  group.tracker().conflicting_host = hardware_address{0xaa, 0xbb, 0xcc, 0, 0, 1};
  group.sim().node("a").start();
  group.sim().node("b").start();
  group.sim().run_for(5s);
  EXPECT_TRUE(group.tracker().holders().empty());
  EXPECT_GT(group.log_count("in use by a foreign host, aa:bb:cc:00:00:01"), 0u);
  group.tracker().conflicting_host.reset();
  EXPECT_TRUE(group.settles());
}

TEST(ActivePassive, NodeWithDelayedHeartbeatsIsNotTakenForForeignHost) {
  sim_group group{{.seed = test_seed(), .priorities = a_preferred}};
  const auto mac_of_a =
      group.tracker().make_manager(group.sim().node("a").context())->mac_address();
  ASSERT_TRUE(group.settles("a"));
  group.sim().node("b").crash();
  group.sim().run_for(1s);
  group.sim().node("b").start();
  // The reply to b's address probe arrives before a's heartbeats.
  group.tracker().conflicting_host = mac_of_a;
  group.sim().network().clog("a", "b", 90ms);
  group.sim().run_for(5s);
  EXPECT_EQ(group.log_count("in use by a foreign host"), 0u);
  EXPECT_TRUE(group.settles("a"));
}

TEST(ActivePassive, PassiveFencesFormerActiveBeforeTakeover) {
  auto fence_requests = std::make_shared<std::vector<active_passive::fence_request>>();
  bool fence_succeeds = false;
  sim_group group{
      {.seed = test_seed(),
       .priorities = a_preferred,
       .fence = [fence_requests, &fence_succeeds](const auto& request, const caf::actor& receiver,
                                                  active_passive::fence_callback then) {
         fence_requests->push_back(request);
         caf::anon_send(receiver, task{[then, &fence_succeeds] {
                          if (fence_succeeds)
                            then(done{});
                          else
                            then(failure{errc::io_failed, "no power switch"});
                        }});
       }}};
  ASSERT_TRUE(group.settles("a"));
  EXPECT_TRUE(fence_requests->empty()) << "there is no former active node to fence";
  group.sim().node("a").crash();
  group.sim().run_for(2s);
  EXPECT_EQ(group.holder(), "") << "b must not take over before fencing succeeds";
  EXPECT_GT(fence_requests->size(), 1u);
  fence_succeeds = true;
  ASSERT_TRUE(group.settles("b"));
  EXPECT_EQ(fence_requests->back().victim, "a");
  EXPECT_GT(fence_requests->back().epoch, understudy::epoch{1});
}

// A service without a lease may select a node that has not heard the holder of the address yet.
TEST(ActivePassive, SelectedNodeListensAfterItsStart) {
  sim_group group{
      {.seed = test_seed(), .selector_name = "the test", .timing = {.startup_listen = 2s}}};
  group.sim().network().split({"a"}, {"b"});
  group.sim().run_for(10ms);
  group.send("a", active_passive::selection_changed{{true, "it is chosen"}});
  EXPECT_FALSE(group.held_by("a", 1900ms));
  EXPECT_TRUE(group.held_by("a", 300ms));
}

TEST(ActivePassive, NextNodeByPriorityTakesOver) {
  sim_group group{{.nodes = {"a", "b", "c"},
                   .seed = test_seed(),
                   .priorities = {{"a", 150}, {"b", 90}, {"c", 120}}}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().node("a").crash();
  ASSERT_TRUE(group.settles("c"));
  EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
}

TEST(ActivePassiveLease, TwoNodesAndWitnessTolerateOneFailure) {
  sim_group group{{.nodes = {"a", "b", "w"},
                   .seed = test_seed(),
                   .safety = safety::lease,
                   .priorities = a_preferred,
                   .witness = "w"}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().node("a").crash();
  ASSERT_TRUE(group.settles("b"));
  EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
}

// A network partition separates the active node a from b and c. The lease of a expires by a's own
// clock before b may become active.
TEST(ActivePassiveLease, MinorityActiveStepsDownBeforeMajorityTakesOver) {
  sim_group group{{.nodes = {"a", "b", "c"},
                   .seed = test_seed(),
                   .safety = safety::lease,
                   .priorities = {{"a", 150}, {"b", 120}}}};
  ASSERT_TRUE(group.settles("a"));
  group.sim().network().split({"a"}, {"b", "c"});
  ASSERT_TRUE(group.held_by("b", 2s));
  EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
  group.sim().network().heal();
  EXPECT_TRUE(group.settles("b"));
}

TEST(ActivePassiveLease, NoNodeIsActiveWithoutMajority) {
  sim_group group{{.nodes = {"a", "b", "c"}, .seed = test_seed(), .safety = safety::lease}};
  ASSERT_TRUE(group.settles());
  group.sim().network().split({"a"}, {"b"});
  group.sim().network().split({"c"}, {"a", "b"});
  group.sim().run_for(1s);
  EXPECT_TRUE(group.tracker().holders().empty());
  group.sim().network().heal();
  EXPECT_TRUE(group.settles());
}

TEST(ActivePassiveLease, HandoverIsFastAndHasNoOverlap) {
  sim_group group{{.nodes = {"a", "b", "c"},
                   .seed = test_seed(),
                   .safety = safety::lease,
                   .priorities = {{"a", 150}, {"b", 120}}}};
  ASSERT_TRUE(group.settles("a"));
  const auto before = group.sim().now();
  group.send("a", active_passive::handover_command{});
  ASSERT_TRUE(group.held_by("b", 1s));
  EXPECT_LT(group.sim().now() - before, 10ms);
  EXPECT_TRUE(vip_overlaps(group.tracker()).empty());
}

}  // namespace
}  // namespace understudy::test
