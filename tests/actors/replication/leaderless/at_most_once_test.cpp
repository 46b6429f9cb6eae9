// Tests that a write is executed at most once, and that a rejected write is never executed.
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

#include <stdexcept>

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

/// Submits a kv command with `options` at `node`, and waits for the outcome.
call_result<kv::Reply> run_with(simulated_cluster& cluster, const std::string& node,
                                const std::vector<std::string>& words,
                                const submit_options& options) {
  return finish(cluster, cluster.client_at(node).call_any<kv::Reply>(command_of(words), options));
}

TEST(LeaderlessAtMostOnce, ACounterMatchesTheOutcomesDespiteRepeatedPartitions) {
  for_each_seed(1, 2, [](std::uint64_t seed) {
    simulated_cluster cluster{leaderless_options(4, seed), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    increment_load load{cluster, cluster.nodes()};
    for (int i = 0; i < 3; ++i) {
      cluster.advance(200ms + seed * 1100us);
      cluster.network().isolate({"a"});
      cluster.advance(800ms);
      cluster.network().heal();
    }
    load.stop();
    cluster.advance(1s);
    ASSERT_TRUE(converges(cluster));
    load.expect_total_at("b");
  });
}

TEST(LeaderlessAtMostOnce, ACounterMatchesTheOutcomesWhicheverReplicaFails) {
  for (const auto fail : {&sim::node::kill, &sim::node::crash, &sim::node::pause}) {
    simulated_cluster cluster{leaderless_options(5), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    increment_load load{cluster, {"d", "e"}};
    for (const auto* node : {"a", "b", "c"}) {
      cluster.advance(101ms);
      (cluster.node(node).*fail)();
      cluster.advance(600ms);
      cluster.world().heal_all();
      ASSERT_TRUE(wait_until_serving(cluster));
    }
    load.stop();
    ASSERT_TRUE(converges(cluster));
    load.expect_total_at("e");
    EXPECT_EQ(load.count(outcome_kind::rejected), 0);
    EXPECT_FALSE(was_logged(cluster, "may have lost durable entries"));
  }
}

TEST(LeaderlessAtMostOnce, AWriteIsUnknownIfTheReplicaFallsSilentAfterExecuting) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "d", "x");
  cluster.network().cut("a", "d");
  EXPECT_EQ(outcome_of(cluster, begin_add(cluster, "d", "x")),
            "unknown: the replica that received the request failed before replying");
  EXPECT_EQ(get(cluster, "d", "x"), 2);
}

// A second execution of the SET would leave a version on node a that the DEL has not seen.
TEST(LeaderlessAtMostOnce, ADeletedKeyStaysDeletedAfterAOneWayPartition) {
  simulated_cluster cluster{leaderless_options(3), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  EXPECT_EQ(run_command(cluster, "b", {"GET", "k"}), "nil");
  for (const auto* node : {"b", "c"}) cluster.network().cut("a", node);
  EXPECT_EQ(run_command(cluster, "b", {"SET", "k", "v"}), "OK");
  EXPECT_EQ(run_command(cluster, "b", {"DEL", "k"}), "1");
  cluster.advance(1s);
  cluster.network().heal();
  cluster.advance(2s);
  for (const auto& node : cluster.nodes())
    EXPECT_EQ(run_command(cluster, node, {"GET", "k"}), "nil");
}

// The new process cannot know whether the previous process has seen another attempt.
TEST(LeaderlessAtMostOnce, ARestartedReplicaExecutesNoWriteForThePreviousIncarnation) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "d", "x");
  cluster.advance(1s);
  cluster.network().clog("d", "a", 1s);
  const auto write = begin_add(cluster, "d", "x");
  cluster.advance(1ms);
  cluster.node("a").restart();
  cluster.advance(2s);
  EXPECT_EQ(write.outcome(), outcome_kind::unknown);
  EXPECT_EQ(get(cluster, "d", "x"), 1);
}

TEST(LeaderlessAtMostOnce, ARetriedPipelineGetsTheRepliesOfTheFirstAttempt) {
  simulated_cluster cluster{leaderless_options(4), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  ASSERT_EQ(run_command(cluster, "d", {"SET", "other", "1"}), "OK");
  cluster.network().cut_for("a", "d", 15ms);
  const auto calls = cluster.client_at("d").pipeline<kv::Reply>(
      {command_of({"DEL", "k"}), command_of({"GET", "k"}, true), command_of({"INCR", "k"})});
  cluster.advance(100ms);
  ASSERT_FALSE(calls[0].completed()) << "the first reply is lost";
  EXPECT_EQ(reply_of(finish(cluster, calls[0])), "0");
  EXPECT_EQ(reply_of(finish(cluster, calls[1])), "nil");
  EXPECT_EQ(reply_of(finish(cluster, calls[2])), "1");
  EXPECT_EQ(run_command(cluster, "d", {"GET", "k"}), "1");
}

/// Returns a service whose counters refuse to become negative.
service stock_service() {
  service stock{"stock"};
  stock.on<counter::Add, counter::Total>(
      [](counter::Add::Reader request) { return request.getName(); },
      [](record<counter::Total>& total, counter::Add::Reader request,
         counter::Total::Builder reply) {
        reply.setValue(total.read().getValue() + request.getAmount());
        if (reply.getValue() < 0) throw rejected{"out of stock"};
        total.edit().setValue(reply.getValue());
      });
  return stock;
}

// When the duplicate arrives, the second request has made the first request valid.
TEST(LeaderlessAtMostOnce, ADuplicateOfARejectedRequestIsNotExecuted) {
  simulated_cluster cluster{leaderless_options(4), stock_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.network().rules_for("d", "a").duplicate = 1;
  const auto calls =
      cluster.client_at("d").pipeline<counter::Total>({add_request("x", -1), add_request("x", 1)});
  EXPECT_THAT(outcome_of(cluster, calls[0]), testing::MatchesRegex("rejected: .*out of stock.*"));
  EXPECT_EQ(value_of(cluster, calls[1]), 1);
  cluster.advance(100ms);
  EXPECT_EQ(add(cluster, "b", "x"), 2);
}

TEST(LeaderlessIdempotencyKeys, AreRecognizedByEveryReplicaAlsoAfterARestart) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  const submit_options keyed{.idempotency_key = 7};
  for (const auto& node : cluster.nodes()) EXPECT_EQ(add(cluster, node, "x", keyed), 1);
  for (const auto& node : cluster.nodes()) cluster.node(node).restart();
  for (const auto& node : cluster.nodes()) EXPECT_EQ(add(cluster, node, "x", keyed), 1);
  EXPECT_EQ(get(cluster, "a", "x"), 1);
}

TEST(LeaderlessIdempotencyKeys, CoverAWriteThatChangedNothing) {
  simulated_cluster cluster{leaderless_options(3), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  EXPECT_EQ(reply_of(run_with(cluster, "a", {"DEL", "k"}, {.idempotency_key = 7})), "0");
  EXPECT_EQ(run_command(cluster, "a", {"SET", "k", "1"}), "OK");
  EXPECT_EQ(reply_of(run_with(cluster, "b", {"DEL", "k"}, {.idempotency_key = 7})), "0");
  EXPECT_EQ(run_command(cluster, "b", {"GET", "k"}), "1");
}

}  // namespace
}  // namespace understudy::leaderless
