// Tests in the simulator the outcomes of requests to a singleton during start-up, handover,
// failover and network faults.
#include "tests/actors/application/singleton/ticket_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

std::string another_than(const ticket_cluster& cluster, const std::string& node) {
  auto& sim = const_cast<ticket_cluster&>(cluster).sim();
  for (const auto& each : sim.nodes())
    if (each != node) return each;
  return {};
}

TEST(SingletonRequests, ReachTheInstanceFromEveryNode) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  for (const auto& node : cluster.sim().nodes()) {
    auto ticket = cluster.take_ticket(node);
    cluster.sim().run_for(100ms);
    ASSERT_TRUE(ticket.done()) << ticket.error_message();
    EXPECT_EQ(ticket.reply().getNode(), cluster.instance_node().c_str());
  }
  EXPECT_EQ(cluster.log().executions.size(), 3u);
  EXPECT_EQ(cluster.check_outcomes(), "");
}

TEST(SingletonRequests, WaitForFirstInstance) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  auto early = cluster.take_ticket("b");
  ASSERT_TRUE(cluster.settles());
  EXPECT_TRUE(early.done()) << early.error_message();
}

TEST(SingletonRequests, AllSucceedDuringHandover) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    ticket_cluster cluster{{.seed = seed}};
    timeline_on_failure failure_timeline{cluster.sim()};
    ASSERT_TRUE(cluster.settles());
    cluster.load(5ms);
    for (int i = 0; i < 5; ++i) {
      cluster.sim().run_for(200ms);
      if (!cluster.instance_node().empty()) cluster.request_handover();
    }
    cluster.stop_load();
    cluster.sim().run_for(7s);
    EXPECT_GT(cluster.log().instances.size(), 3u);
    EXPECT_EQ(cluster.check_outcomes(), "");
    EXPECT_EQ(cluster.count(outcome_kind::done), cluster.requests().size());
  });
}

// The instance's node is killed while executing a request. Requests that are submitted during the
// failover wait for the new instance.
TEST(SingletonRequests, AreUnknownAfterCrashOnlyIfInFlight) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto dead = cluster.instance_node();
  const auto from = another_than(cluster, dead);
  auto in_flight = cluster.take_ticket_later(from, 200ms);
  cluster.sim().run_for(50ms);
  cluster.sim().node(dead).kill();
  cluster.sim().run_for(500ms);  // The proxy no longer considers the instance live.
  auto meanwhile = cluster.take_ticket(from);
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(in_flight.outcome(), outcome_kind::unknown);
  EXPECT_TRUE(meanwhile.done()) << meanwhile.error_message();
  EXPECT_EQ(cluster.check_outcomes(), "");
}

TEST(SingletonRequests, AreRejectedIfNoInstanceStartsBeforeTimeout) {
  ticket_cluster cluster{{.seed = test_seed()}};
  timeline_on_failure failure_timeline{cluster.sim()};
  ASSERT_TRUE(cluster.settles());
  const auto first = cluster.instance_node();
  const auto from = another_than(cluster, first);
  for (const auto& node : cluster.sim().nodes())
    if (node != from) cluster.sim().node(node).kill();
  cluster.sim().run_for(1s);
  auto late = cluster.take_ticket(from);
  cluster.sim().run_for(6s);
  EXPECT_EQ(late.outcome(), outcome_kind::rejected) << late.error_message();
  EXPECT_EQ(cluster.check_outcomes(), "");
}

TEST(SingletonRequests, AreRejectedImmediatelyAboveLimit) {
  ticket_cluster cluster{{.seed = test_seed(), .requests_max = 3}};
  timeline_on_failure failure_timeline{cluster.sim()};
  cluster.sim().run_for(10ms);  // No instance runs yet.
  for (int i = 0; i < 5; ++i) (void)cluster.take_ticket("a");
  cluster.sim().run_for(50ms);
  EXPECT_EQ(cluster.count(outcome_kind::rejected), 2u);
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.count(outcome_kind::done), 3u);
  EXPECT_EQ(cluster.check_outcomes(), "");
}

TEST(SingletonRequests, DuplicatesAreExecutedOnce) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    ticket_cluster cluster{{.seed = seed}};
    timeline_on_failure failure_timeline{cluster.sim()};
    ASSERT_TRUE(cluster.settles());
    fault_plan plan;
    plan.length = 5s;
    plan.faults = {{0s, 5s, fault_kind::duplicate, {}, 0.5},
                   {0s, 5s, fault_kind::reorder, {}, 0.5},
                   {0s, 5s, fault_kind::loss, {}, 0.1}};
    cluster.sim().play(plan);
    cluster.load(20ms);
    cluster.sim().run_for(5s);
    cluster.stop_load();
    cluster.sim().heal_all();
    cluster.sim().run_for(7s);
    EXPECT_EQ(cluster.check_outcomes(), "");
    EXPECT_GT(cluster.count(outcome_kind::done), cluster.requests().size() * 9 / 10);
  });
}

}  // namespace
}  // namespace understudy::test
