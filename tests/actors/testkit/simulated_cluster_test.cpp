// Tests the public testkit API: simulated_cluster and simulated_client.
#include <understudy/testing.hpp>

#include "tests/support/record_counter.hpp"

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Total;

void add_one(Add::Builder add) {
  add.setName("x");
  add.setAmount(1);
}

simulated_cluster three_node_cluster() {
  return simulated_cluster{{.seed = test_seed()}, record_counter_service()};
}

TEST(SimulatedCluster, TransfersLeadershipToTheRequestedNode) {
  auto cluster = three_node_cluster();
  for (const auto* name : {"c", "a", "b"}) {
    EXPECT_TRUE(cluster.transfer_leadership(name));
    EXPECT_EQ(cluster.leader(), name);
  }
}

TEST(SimulatedCluster, HasNoLeaderWithoutAMajority) {
  auto cluster = three_node_cluster();
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.node("a").crash();
  cluster.node("b").crash();
  cluster.advance(5s);
  EXPECT_EQ(cluster.leader(), "");
  EXPECT_FALSE(cluster.wait_for_leader(5s));
}

TEST(SimulatedCluster, DescribesHowReplicasDiverge) {
  auto cluster = three_node_cluster();
  ASSERT_TRUE(cluster.transfer_leadership("a"));
  cluster.advance(100ms);
  EXPECT_EQ(cluster.describe_divergence(), "");
  cluster.network().isolate({"c"});
  auto added = cluster.client_at("a").call<Add, Total>(add_one);
  ASSERT_TRUE(cluster.advance_until([&] { return added.completed(); }, 1s));
  EXPECT_NE(cluster.describe_divergence().find("has applied"), std::string::npos);
  cluster.node("c").crash();
  EXPECT_EQ(cluster.describe_divergence(), "c has no running replica");
  cluster.run_liveness_phase();
  EXPECT_TRUE(cluster.replicas_agree());
}

TEST(SimulatedCluster, RunEveryRepeatsUntilTheCallbackReturnsFalse) {
  auto cluster = three_node_cluster();
  int calls = 0;
  cluster.run_every(10ms, [&] { return ++calls < 5; });
  cluster.advance(1s);
  EXPECT_EQ(calls, 5);
}

TEST(SimulatedCluster, FailsTheLivenessPhaseIfTheClusterNeverRecovers) {
  auto cluster = three_node_cluster();
  cluster.run_every(10ms, [&] {
    cluster.node("a").crash();
    return true;
  });
  EXPECT_THROW(cluster.run_liveness_phase(3s), simulation_failure);
}

TEST(SimulatedClient, ProvidesTheReplyOnceACallIsDone) {
  auto cluster = three_node_cluster();
  auto& client = cluster.client_at("b");
  auto first = client.call<Add, Total>(add_one);
  EXPECT_FALSE(first.completed());
  EXPECT_THROW((void)first.reply(), std::logic_error);
  EXPECT_EQ(client.pending_count(), 1u);
  std::int64_t callback_result = 0;
  first.then([&](const call_result<Total>& call) { callback_result = call.reply().getValue(); });
  ASSERT_TRUE(cluster.advance_until([&] { return first.completed(); }, 5s));
  EXPECT_TRUE(first.done());
  EXPECT_EQ(first.reply().getValue(), 1);
  EXPECT_EQ(callback_result, 1);
  EXPECT_EQ(client.pending_count(), 0u);
}

TEST(SimulatedClient, CannotCallFromANodeThatIsDown) {
  auto cluster = three_node_cluster();
  cluster.node("b").crash();
  const auto call = cluster.client_at("b").call<Add, Total>(add_one);
  EXPECT_EQ(call.outcome(), outcome_kind::rejected);
  EXPECT_EQ(call.error_message(), "b is down");
}

TEST(SimulatedClient, ReportsUnknownWhenItsNodeCrashes) {
  auto cluster = three_node_cluster();
  ASSERT_TRUE(cluster.transfer_leadership("a"));
  auto& client = cluster.client_at("b");
  auto call = client.call<Add, Total>(add_one);
  cluster.node("b").crash();
  EXPECT_EQ(call.outcome(), outcome_kind::unknown);
  cluster.node("b").restart();
  auto again = client.call<Add, Total>(add_one);
  EXPECT_TRUE(cluster.advance_until([&] { return again.completed(); }, 5s));
  EXPECT_TRUE(again.done()) << again.error_message();
}

TEST(SimulatedClient, CanShareANodeWithOtherClients) {
  auto cluster = three_node_cluster();
  auto first = cluster.client_at("a", 0).call<Add, Total>(add_one);
  auto second = cluster.client_at("a", 1).call<Add, Total>(add_one);
  cluster.advance(2s);
  ASSERT_TRUE(first.done() && second.done());
  EXPECT_EQ(first.reply().getValue() + second.reply().getValue(), 3);
}

TEST(SimulatedClient, RunsNoCallbacksWhenTheClusterIsDestroyed) {
  bool callback_result = false;
  {
    auto cluster = three_node_cluster();
    cluster.client_at("a").call<Add, Total>(add_one).then(
        [&](const auto&) { callback_result = true; });
  }
  EXPECT_FALSE(callback_result);
}

}  // namespace
}  // namespace understudy
