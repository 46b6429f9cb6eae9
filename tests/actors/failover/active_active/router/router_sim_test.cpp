// Tests the router in the simulator against three nodes that crash, hang, are partitioned, are slow
// or shut down gracefully.
#include <understudy/simulated_cluster.hpp>

#include "actors/failover/active_active/router/router_actor.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/failover/active_active/router/echo_service.hpp"
#include "tests/actors/failover/active_active/router/routed_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

class RouterOverThreeNodes : public testing::Test {
 protected:
  routed_cluster cluster{test_seed()};
  simulation& sim = cluster.sim();
  timeline_on_failure failure_timeline{sim, 60};

  void expect_answers(bool charges_too) {
    cluster.finish();
    for (const auto& r : cluster.failed(charges_too))
      ADD_FAILURE() << "request " << r.number << ": " << r.text;
    EXPECT_GT(cluster.load().requests.size(), 500u);
  }
};

TEST_F(RouterOverThreeNodes, SpreadsTheLoad) {
  sim.run_for(2s);
  for (const auto& [node, count] : cluster.answered_by(100ms)) EXPECT_GT(count, 200) << node;
  EXPECT_EQ(cluster.answered_by(100ms).size(), 3u);
  expect_answers(true);
}

// Node a is killed and later restarted.
TEST_F(RouterOverThreeNodes, IdempotentRequestsSucceedWhenNodeIsKilled) {
  sim.run_for(1s);
  sim.node("a").kill();
  sim.run_for(2s);
  EXPECT_LE(cluster.failed(true).size(), 2u) << "only requests in flight at the kill may fail";
  sim.node("a").start();
  sim.run_for(3s);
  EXPECT_GT(cluster.answered_by(sim.now() - 500ms)["a"], 20);
  expect_answers(false);
}

// Node a hangs as after SIGSTOP: the link stays connected and accepts frames, but a never replies.
TEST_F(RouterOverThreeNodes, IdempotentRequestsSucceedWhenNodeHangs) {
  sim.run_for(1s);
  sim.node("a").pause();
  sim.run_for(2s);
  EXPECT_EQ(cluster.answered_by(sim.now() - 1s)["a"], 0);
  EXPECT_LT(cluster.slowest(100ms), 500ms);
  sim.node("a").resume();
  sim.run_for(3s);
  EXPECT_GT(cluster.answered_by(sim.now() - 500ms)["a"], 20);
  expect_answers(false);
}

TEST_F(RouterOverThreeNodes, UsesLastHealthyNode) {
  sim.run_for(1s);
  sim.node("a").pause();
  sim.node("b").kill();
  sim.run_for(2s);
  expect_answers(false);
}

// A network partition separates the client and c from a and b.
TEST_F(RouterOverThreeNodes, UsesReachableNodesDuringPartition) {
  sim.run_for(1s);
  sim.network().split({"client", "c"}, {"a", "b"});
  sim.run_for(2s);
  sim.network().heal();
  sim.run_for(2s);
  expect_answers(false);
}

// Asymmetric partition: requests reach a, but the replies of a are lost.
TEST_F(RouterOverThreeNodes, DoesNotExecuteTwiceWhenRepliesAreLost) {
  sim.run_for(1s);
  sim.network().cut("a", "client");
  sim.run_for(1s);
  sim.network().heal();
  sim.run_for(1s);
  expect_answers(false);
}

TEST_F(RouterOverThreeNodes, HedgesWhenNodeIsSlow) {
  sim.run_for(1s);
  sim.network().rules_for("a", "client").delay_min = 150ms;
  sim.network().rules_for("a", "client").delay_max = 160ms;
  const auto since = sim.now();
  sim.run_for(2s);
  EXPECT_LT(cluster.slowest(since), 150ms);
  expect_answers(true);
}

// All three nodes reply after the attempt timeout, but before the request's deadline.
TEST_F(RouterOverThreeNodes, AcceptsLateReply) {
  sim.network().set_delay(250ms, 300ms);
  sim.run_for(4s);
  expect_answers(true);
}

TEST_F(RouterOverThreeNodes, AllRequestsSucceedWhenNodeShutsDownGracefully) {
  sim.run_for(1s);
  ASSERT_TRUE(sim.node("a").stop(2s));
  sim.run_for(1s);
  sim.node("a").start();
  sim.run_for(2s);
  ASSERT_TRUE(sim.node("b").stop(2s));
  sim.run_for(1s);
  expect_answers(true);
}

TEST_F(RouterOverThreeNodes, WaitsForRestartWhenAllNodesAreDown) {
  sim.run_for(1s);
  for (const auto& name : routed_cluster::backends()) ASSERT_TRUE(sim.node(name).stop(2s));
  sim.run_for(1s);
  for (const auto& name : routed_cluster::backends()) sim.node(name).start();
  sim.run_for(1s);
  expect_answers(false);
}

TEST_F(RouterOverThreeNodes, RejectsRequestsThatNoNodeAccepted) {
  sim.run_for(1s);
  for (const auto& name : routed_cluster::backends()) sim.node(name).kill();
  sim.run_for(100ms);
  const auto first = cluster.load().requests.size();
  sim.run_for(1s);
  cluster.load().stopped = true;
  sim.run_for(7s);
  for (auto i = first; i < cluster.load().requests.size(); ++i)
    EXPECT_EQ(cluster.load().requests[i].kind, outcome_kind::rejected) << i;
  cluster.finish();
}

// The client node is paused. The router must not count the local pause as a failure of the targets.
TEST_F(RouterOverThreeNodes, KeepsTargetsHealthyAfterLocalPause) {
  sim.run_for(1s);
  sim.node("client").pause();
  sim.run_for(2s);
  sim.node("client").resume();
  sim.run_for(200ms);
  EXPECT_EQ(cluster.client()->healthy_count(), 3u);
  expect_answers(false);
}

// Both clients number their requests from 1, so the actor must tell the requests apart.
TEST(RouterActor, SendsEachOutcomeToItsClient) {
  const auto count = std::make_shared<executions>();
  simulated_cluster cluster{{.seed = test_seed(), .replication = replication_pattern::none},
                            [count] { return echo_service("", count); }};
  cluster.allow_failure("fails on purpose");
  simulated_client first{cluster.node("a"), "echo", 0, router_key("echo")};
  simulated_client second{cluster.node("a"), "echo", 1, router_key("echo")};
  std::vector<call_result<Echoed>> calls;
  for (std::uint64_t i = 0; i < 10; ++i)
    calls.push_back((i % 2 == 0 ? first : second).call<Charge, Echoed>([i](Charge::Builder charge) {
      charge.setNumber(i);
    }));
  ASSERT_TRUE(cluster.advance_until(
      [&] { return first.pending_count() + second.pending_count() == 0; }, 10s));
  for (std::uint64_t i = 0; i < calls.size(); ++i) {
    ASSERT_TRUE(calls[i].done()) << calls[i].error_message();
    EXPECT_EQ(calls[i].reply().getNumber(), i);
    EXPECT_EQ((*count)[i], 1);
  }
}

}  // namespace
}  // namespace understudy::test
