// Tests calls to any instance in the simulator against three nodes that crash, hang, are
// partitioned, are slow or shut down gracefully.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/failover/active_active/balancer/echo_actor.hpp"
#include "tests/actors/failover/active_active/balancer/routed_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

class BalancerOverThreeNodes : public testing::Test {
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

TEST_F(BalancerOverThreeNodes, SpreadsTheLoad) {
  sim.run_for(2s);
  for (const auto& [node, count] : cluster.answered_by(100ms)) EXPECT_GT(count, 200) << node;
  EXPECT_EQ(cluster.answered_by(100ms).size(), 3u);
  expect_answers(true);
}

// Node a is killed and later restarted.
TEST_F(BalancerOverThreeNodes, IdempotentRequestsSucceedWhenNodeIsKilled) {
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
TEST_F(BalancerOverThreeNodes, IdempotentRequestsSucceedWhenNodeHangs) {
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

TEST_F(BalancerOverThreeNodes, UsesLastHealthyNode) {
  sim.run_for(1s);
  sim.node("a").pause();
  sim.node("b").kill();
  sim.run_for(2s);
  expect_answers(false);
}

// A network partition separates the client and c from a and b.
TEST_F(BalancerOverThreeNodes, UsesReachableNodesDuringPartition) {
  sim.run_for(1s);
  sim.network().split({"client", "c"}, {"a", "b"});
  sim.run_for(2s);
  sim.network().heal();
  sim.run_for(2s);
  expect_answers(false);
}

// Asymmetric partition: requests reach a, but the replies of a are lost.
TEST_F(BalancerOverThreeNodes, DoesNotExecuteTwiceWhenRepliesAreLost) {
  sim.run_for(1s);
  sim.network().cut("a", "client");
  sim.run_for(1s);
  sim.network().heal();
  sim.run_for(1s);
  expect_answers(false);
}

// Asymmetric partition: the heartbeats of a arrive, but no request reaches a.
TEST_F(BalancerOverThreeNodes, LeavesANodeThatDoesNotHearTheCaller) {
  sim.run_for(1s);
  sim.network().cut("client", "a");
  sim.run_for(6s);
  EXPECT_LT(cluster.slowest(100ms), 600ms);
  EXPECT_EQ(cluster.healthy_count(), 2u);
  expect_answers(false);
}

// All three nodes reply late, but before the request's deadline.
TEST_F(BalancerOverThreeNodes, AcceptsLateReply) {
  sim.network().set_delay(250ms, 300ms);
  sim.run_for(4s);
  expect_answers(true);
}

TEST_F(BalancerOverThreeNodes, AllRequestsSucceedWhenNodeShutsDownGracefully) {
  sim.run_for(1s);
  ASSERT_TRUE(sim.node("a").stop(2s));
  sim.run_for(1s);
  sim.node("a").start();
  sim.run_for(2s);
  ASSERT_TRUE(sim.node("b").stop(2s));
  sim.run_for(1s);
  expect_answers(true);
}

TEST_F(BalancerOverThreeNodes, WaitsForRestartWhenAllNodesAreDown) {
  sim.run_for(1s);
  for (const auto& name : routed_cluster::backends()) ASSERT_TRUE(sim.node(name).stop(2s));
  sim.run_for(1s);
  for (const auto& name : routed_cluster::backends()) sim.node(name).start();
  sim.run_for(1s);
  expect_answers(false);
}

TEST_F(BalancerOverThreeNodes, RejectsRequestsThatNoNodeAccepted) {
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

// The client node is paused. It must not count the local pause as a failure of the targets.
TEST_F(BalancerOverThreeNodes, KeepsTargetsHealthyAfterLocalPause) {
  sim.run_for(1s);
  sim.node("client").pause();
  sim.run_for(2s);
  sim.node("client").resume();
  sim.run_for(200ms);
  EXPECT_EQ(cluster.healthy_count(), 3u);
  expect_answers(false);
}

}  // namespace
}  // namespace understudy::test
