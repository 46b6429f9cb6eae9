// Tests in the simulator on which node a singleton's instance runs, and the start reason, previous
// node and epoch that each new instance receives.
#include "actors/client/service_client.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "tests/actors/application/singleton/ticket_cluster.hpp"

#include <caf/send.hpp>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

TEST(Singleton, StartsOneInstanceWithReasonFirst) {
  for_each_seed(1, 30, [](std::uint64_t seed) {
    ticket_cluster cluster{{.seed = seed}};
    timeline_on_failure failure_timeline{cluster.sim()};
    ASSERT_TRUE(cluster.settles());
    EXPECT_EQ(cluster.log().instances.size(), 1u);
    EXPECT_EQ(cluster.current_instance().reason, start_reason::first);
    EXPECT_EQ(cluster.current_instance().previous_node, "");
    EXPECT_GT(cluster.current_instance().epoch, understudy::epoch{0});
  });
}

// The instance's node, one of three nodes, is killed.
TEST(Singleton, FailsOverWhenNodeIsKilled) {
  for_each_seed(1, 30, [](std::uint64_t seed) {
    ticket_cluster cluster{{.seed = seed}};
    timeline_on_failure failure_timeline{cluster.sim()};
    ASSERT_TRUE(cluster.settles());
    const auto first = cluster.current_instance();
    const auto killed = cluster.sim().now();
    cluster.sim().node(first.node).kill();
    ASSERT_TRUE(cluster.settles());
    const auto& second = cluster.log().instances.at(1);
    EXPECT_NE(second.node, first.node);
    EXPECT_EQ(second.reason, start_reason::failover);
    EXPECT_EQ(second.previous_node, first.node);
    EXPECT_GT(second.epoch, first.epoch);
    EXPECT_LT(second.started_at - killed, 3s);
    EXPECT_EQ(cluster.log().instances.size(), 2u);
  });
}

TEST(Singleton, RestartedNodeDoesNotPreempt) {
  ticket_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.instance_node();
  cluster.sim().node(first).kill();
  ASSERT_TRUE(cluster.settles());
  const auto second = cluster.instance_node();
  cluster.sim().node(first).start();
  cluster.sim().run_for(10s);
  EXPECT_EQ(cluster.instance_node(), second);
}

TEST(Singleton, HandoverStopsOldInstanceBeforeStartingNewOne) {
  for (const bool lease : {true, false}) {
    for_each_seed(1, 20, [lease](std::uint64_t seed) {
      ticket_cluster cluster{{.seed = seed, .lease = lease}};
      timeline_on_failure failure_timeline{cluster.sim()};
      ASSERT_TRUE(cluster.settles());
      const auto first = cluster.current_instance();
      cluster.sim().add_check("single instance", [&] { return cluster.check_single_instance(); });
      const auto requested_at = cluster.sim().now();
      cluster.request_handover();
      ASSERT_TRUE(cluster.settles());
      const auto& second = cluster.log().instances.at(1);
      EXPECT_NE(second.node, first.node);
      EXPECT_EQ(second.reason, start_reason::takeover);
      EXPECT_EQ(second.previous_node, first.node);
      EXPECT_GT(second.epoch, first.epoch);
      EXPECT_LT(second.started_at - requested_at, 100ms);
    });
  }
}

TEST(Singleton, HandsOverOnShutdown) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.instance_node();
  ASSERT_TRUE(cluster.sim().node(first).stop());
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.current_instance().reason, start_reason::takeover);
  EXPECT_EQ(cluster.current_instance().previous_node, first);
}

TEST(Singleton, InstanceDrainsRequestsBeforeHandover) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  cluster.sim().add_check("single instance", [&] { return cluster.check_single_instance(); });
  const auto first = cluster.instance_node();
  auto slow = cluster.take_ticket_later("a", 2500ms);  // Longer than two lease durations.
  cluster.sim().run_for(100ms);
  cluster.request_handover();
  cluster.sim().run_for(1s);
  EXPECT_EQ(cluster.instance_node(), first);
  auto meanwhile = cluster.take_ticket("b");
  ASSERT_TRUE(cluster.sim().run_until(
      [&] { return !cluster.instance_node().empty() && cluster.instance_node() != first; }, 5s));
  EXPECT_EQ(cluster.current_instance().reason, start_reason::takeover);
  cluster.sim().run_for(1s);
  ASSERT_TRUE(slow.done()) << slow.error_message();
  EXPECT_EQ(slow.reply().getNode(), first.c_str());
  ASSERT_TRUE(meanwhile.done()) << meanwhile.error_message();
  EXPECT_EQ(meanwhile.reply().getNode(), cluster.instance_node().c_str());
}

TEST(Singleton, CrashedInstanceRestartsOnSameNodeInSameEpoch) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.current_instance();
  auto crash = cluster.crash_instance("b");
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.current_instance().node, first.node);
  EXPECT_EQ(cluster.current_instance().epoch, first.epoch);
  EXPECT_EQ(cluster.current_instance().reason, start_reason::restart);
  EXPECT_EQ(cluster.log().instances.size(), 2u);
  EXPECT_EQ(crash.outcome(), outcome_kind::unknown) << crash.error_message();
  EXPECT_EQ(crash.reason(), message::Reason::INTERNAL_ERROR);
  auto next = cluster.take_ticket("b");
  cluster.sim().run_for(1s);
  EXPECT_TRUE(next.done()) << next.error_message();
}

TEST(Singleton, CrashLoopCausesFailoverAndBackoff) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.current_instance();
  cluster.log().failing_starts = 2;
  (void)cluster.crash_instance("b");
  ASSERT_TRUE(cluster.settles("", 30s));
  EXPECT_NE(cluster.current_instance().node, first.node);
  EXPECT_EQ(cluster.current_instance().reason, start_reason::failover)
      << "the previous instance had failed";
  EXPECT_EQ(cluster.current_instance().previous_node, first.node);
  // The first node is avoided during its backoff, and can run the instance again afterwards.
  const auto second = cluster.instance_node();
  cluster.request_handover();
  ASSERT_TRUE(cluster.settles());
  EXPECT_NE(cluster.instance_node(), first.node);
  EXPECT_NE(cluster.instance_node(), second);
  cluster.sim().run_for(10s);
  cluster.sim().node(second).kill();
  cluster.request_handover();
  EXPECT_TRUE(cluster.settles(first.node));
}

// A network partition isolates the instance's node. The node kills the instance when the lease
// expires by the node's own clock, before the majority starts a new instance.
TEST(Singleton, MinorityInstanceStopsBeforeMajorityStartsAnother) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    ticket_cluster cluster{{.seed = seed}};
    timeline_on_failure failure_timeline{cluster.sim()};
    ASSERT_TRUE(cluster.settles());
    cluster.sim().add_check("single instance", [&] { return cluster.check_single_instance(); });
    const auto first = cluster.instance_node();
    std::vector<std::string> others;
    for (const auto& node : cluster.sim().nodes())
      if (node != first) others.push_back(node);
    cluster.sim().network().split({first}, {others[0], others[1]});
    cluster.sim().run_for(5s);
    EXPECT_NE(cluster.instance_node(), first);
    EXPECT_EQ(cluster.current_instance().reason, start_reason::failover);
    EXPECT_EQ(cluster.current_instance().previous_node, first);
    EXPECT_TRUE(cluster.log().instances.front().ended);
    cluster.sim().network().heal();
    ASSERT_TRUE(cluster.settles());
    EXPECT_EQ(cluster.log().instances.size(), 2u);
  });
}

// The instance's node is paused, as by SIGSTOP, until another instance has started. After resuming,
// the old instance must not execute the deferred request.
TEST(Singleton, PausedInstanceExecutesNothingAfterLeaseExpires) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.instance_node();
  cluster.sim().add_check("single instance", [&] { return cluster.check_single_instance(); });
  auto later = cluster.take_ticket_later(first == "a" ? "b" : "a", 300ms);
  cluster.sim().run_for(100ms);
  cluster.sim().node(first).pause();
  ASSERT_TRUE(cluster.settles());
  cluster.sim().node(first).resume();
  cluster.sim().run_for(2s);
  EXPECT_TRUE(cluster.log().instances.front().ended);
  EXPECT_EQ(later.outcome(), outcome_kind::unknown);
  EXPECT_TRUE(cluster.log().executions.empty());
}

TEST(Singleton, NoInstanceRunsWithoutMajority) {
  ticket_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.settles());
  cluster.sim().network().split({"a"}, {"b", "c"});
  cluster.sim().network().split({"b"}, {"a", "c"});
  cluster.sim().run_for(3s);
  EXPECT_TRUE(cluster.live_instances().empty());
  cluster.sim().network().heal();
  EXPECT_TRUE(cluster.settles());
}

TEST(Singleton, FailsOverBetweenTwoNodesWithHeartbeatSafety) {
  ticket_cluster cluster{{.nodes = {"a", "b"}, .seed = test_seed(), .lease = false}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.instance_node();
  cluster.sim().node(first).crash();
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.current_instance().reason, start_reason::failover);
  EXPECT_EQ(cluster.current_instance().previous_node, first);
}

}  // namespace
}  // namespace understudy::test
