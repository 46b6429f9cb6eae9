// The tutorial's service where every node takes writes.
#include "tests/leader_leader/cluster_fixture.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

// {a} | {b}: both sides take writes; what they wrote is everywhere once the cut has healed.
TEST(LeaderLeader, BothSidesOfACutTakeWrites) {
  simulated_cluster cluster{leaders(2, test_seed()), counter_service};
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

// a, b and c alone: each goes on, on what it has.
TEST(LeaderLeader, EveryNodeAnswersAlone) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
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

// A successor replaces what it has seen at every node, however wrong its own clock is.
TEST(LeaderLeader, AClockThatIsYearsBehindLosesNoWriteOfItsNode) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x", 1);
  ASSERT_TRUE(agree(cluster));
  cluster.node("b").clock().jump(-24h * 700);
  cluster.advance(100ms);
  add_now(cluster, "b", "x", 1);
  ASSERT_TRUE(agree(cluster));
  for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(value_at(cluster, node, "x"), 2);
}

TEST(LeaderLeader, KeepsWhatItAcknowledgedWhenAllLosePower) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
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

// With quorum a write is told only once another disk has it, too.
TEST(LeaderLeader, AcknowledgesAtAsManyDisksAsAreAskedFor) {
  simulated_cluster cluster{leaders(3, test_seed()), counter_service};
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

/// Adds to nothing before there is a record "open".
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

// A request under a name of its client's (Idempotency-Key) that was refused was not executed: the
// next try is not answered with what is over.
TEST(LeaderLeader, ARefusedRequestMayBeTriedAgainUnderItsName) {
  simulated_cluster cluster{leaders(3, test_seed()), shut_service};
  ASSERT_TRUE(all_lead(cluster));
  const auto named = [&] {
    auto call = add(cluster, "a", "n", 1, {.idempotency_key = 7});
    EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 10s));
    return call;
  };
  EXPECT_TRUE(named().handler_failed());
  add_now(cluster, "a", "open");
  for (int i = 0; i < 2; ++i) {
    const auto call = named();
    ASSERT_TRUE(call.done()) << call.error_message();
    EXPECT_EQ(call.reply().getValue(), 1) << "executed once";
  }
}

}  // namespace
}  // namespace understudy
