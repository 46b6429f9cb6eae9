// Tests the tutorial's counter service under leader-leader replication, in which every node accepts
// writes.
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

// Network partition {a} | {b}: both sides accept writes, and the replicas converge after the
// partition heals.
TEST(LeaderLeader, BothSidesOfANetworkPartitionAcceptWrites) {
  simulated_cluster cluster{leaders(2, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().split({"a"}, {"b"});
  cluster.advance(1s);
  add_now(cluster, "a", "left", 1);
  add_now(cluster, "b", "right", 2);
  EXPECT_FALSE(cluster.replicas_agree());
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster, 3s));
  EXPECT_EQ(value_at(cluster, "a", "right"), 2);
  EXPECT_EQ(value_at(cluster, "b", "left"), 1);
}

// All three nodes are isolated. Each node continues to serve reads and writes from local state.
TEST(LeaderLeader, IsolatedNodesServeReadsAndWrites) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 5);
  ASSERT_TRUE(agree(cluster));
  for (const auto* node : {"a", "b", "c"}) cluster.network().isolate({node});
  cluster.advance(2s);
  for (const auto* node : {"a", "b", "c"}) {
    EXPECT_EQ(value_at(cluster, node, "x"), 5);
    add_now(cluster, node, node);
  }
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster, 3s));
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, "a", node), 1);
}

// A write supersedes the versions that causally precede the write, even if the writer's wall clock
// is 700 days behind.
TEST(LeaderLeader, ClockYearsBehindDoesNotLoseWrites) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 1);
  ASSERT_TRUE(agree(cluster));
  cluster.node("b").clock().jump(-24h * 700);
  cluster.advance(100ms);
  add_now(cluster, "b", "x", 1);
  ASSERT_TRUE(agree(cluster));
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, node, "x"), 2);
}

TEST(LeaderLeader, AcknowledgedWritesSurvivePowerLossOnAllNodes) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  writers clients{cluster};
  cluster.advance(2s);
  for (const auto& node : cluster.nodes()) cluster.node(node).crash();
  clients.end();
  cluster.advance(100ms);
  for (const auto& node : cluster.nodes()) cluster.node(node).start();
  ASSERT_TRUE(all_lead(cluster));
  ASSERT_TRUE(agree(cluster));
  EXPECT_GT(clients.done(), 100u);
  clients.expect_all_at("b");
}

// With `acknowledgement::quorum`, a write is acknowledged only after a second replica has stored
// the write durably.
TEST(LeaderLeader, WriteWaitsForTheRequestedAcknowledgementLevel) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.network().isolate({"a"});
  cluster.advance(1s);
  auto here = add(cluster, "a", "here", 1, {.acknowledge = acknowledgement::async});
  auto two = add(cluster, "a", "two", 1, {.acknowledge = acknowledgement::quorum});
  cluster.advance(1s);
  EXPECT_TRUE(here.done()) << here.error_message();
  EXPECT_FALSE(two.completed());
  cluster.network().heal();
  EXPECT_TRUE(cluster.advance_until([&] { return two.done(); }, 3s)) << two.error_message();
  auto all = add(cluster, "b", "all", 1, {.acknowledge = acknowledgement::all});
  ASSERT_TRUE(cluster.advance_until([&] { return all.done(); }, 3s)) << all.error_message();
  EXPECT_EQ(value_at(cluster, "c", "all"), 1);
}

/// Returns a counter service that rejects additions to any other counter until the record "open"
/// exists.
service shut_service() {
  service s{"counter"};
  s.on<counter::Add, counter::Total>(
      [](records<counter::Total>& all, counter::Add::Reader add, counter::Total::Builder reply) {
        if (add.getName() != "open" && !all["open"].exists()) throw rejected{"shut"};
        auto total = all[add.getName().cStr()].edit();
        total.setValue(total.getValue() + add.getAmount());
        reply.setValue(total.getValue());
      });
  return s;
}

// A rejected request was not executed, so the rejection is not stored under the idempotency key. A
// retry with the same key executes the request.
TEST(LeaderLeader, RejectedRequestCanBeRetriedWithTheSameIdempotencyKey) {
  simulated_cluster cluster{leaders(3, test_seed()), shut_service};
  ASSERT_TRUE(all_lead(cluster));
  const auto named = [&] {
    auto call = add(cluster, "a", "n", 1, {.idempotency_key = 7});
    EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 10s));
    return call;
  };
  EXPECT_EQ(named().reason(), message::Reason::FAILED);
  add_now(cluster, "a", "open");
  for (int i = 0; i < 2; ++i) {
    const auto call = named();
    ASSERT_TRUE(call.done()) << call.error_message();
    EXPECT_EQ(call.reply().getValue(), 1) << "the request must execute exactly once";
  }
}

}  // namespace
}  // namespace understudy::leader_leader
