// Tests the counter sample, first alone and then in a simulated cluster with faults. The file is
// also an example of how to test your own entities.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/counter/counter.hpp"

namespace {

using namespace std::chrono_literals;

const understudy::ref<counter> visitors{"visitors"};

auto add(std::int64_t amount) {
  return [amount](Add::Builder request) { request.setAmount(amount); };
}

TEST(Counter, SumsTheAmounts) {
  understudy::alone<counter> hits{"hits"};
  hits.call<Add>(add(2));
  EXPECT_EQ(hits.call<Add>(add(3)).reply().getValue(), 5);
  EXPECT_EQ(hits.read().getValue(), 5);
}

TEST(Counter, RejectsASumThatOverflows) {
  for (const auto limit : {INT64_MAX, INT64_MIN}) {
    understudy::alone<counter> hits{"hits"};
    EXPECT_TRUE(hits.call<Add>(add(limit)).done());
    EXPECT_TRUE(hits.call<Add>(add(limit)).rejected());
    EXPECT_EQ(hits.read().getValue(), limit);
  }
}

// With several writers, no handler sees the amount that another node adds at the same time.
TEST(Counter, StopsAtTheLargestValueIfConcurrentAmountsOverflow) {
  understudy::simulated_cluster cluster{
      {.nodes = 2,
       .seed = understudy::test_seed(),
       .replication = understudy::replication_pattern::leader_leader},
      counter_service};
  const auto add_at = [&](const std::string& node, std::int64_t amount) {
    return cluster.client_at(node).call<Add>(visitors, add(amount)).wait();
  };
  cluster.run_liveness_phase();
  cluster.network().split({"a"}, {"b"});
  for (const auto* node : {"a", "b"}) EXPECT_TRUE(add_at(node, INT64_MAX - 1).done());
  cluster.run_liveness_phase();
  EXPECT_EQ(add_at("a", 1).error_message(), "the sum of 9223372036854775807 and 1 is out of range");
  EXPECT_EQ(add_at("a", -1).reply().getValue(), INT64_MAX - 1);
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.client_at("b").read(visitors).wait().reply().getValue(), INT64_MAX - 1);
}

// The network splits into {a, b} and {c, d, e}, with the leader on the minority side.
TEST(CounterPartition, OnlyTheMajoritySideCommits) {
  understudy::simulated_cluster cluster{{.nodes = 5, .seed = understudy::test_seed()},
                                        counter_service};
  ASSERT_TRUE(cluster.transfer_leadership("a"));
  cluster.network().split({"a", "b"}, {"c", "d", "e"});
  auto lost = cluster.client_at("a").call<Add>(visitors, add(100));
  ASSERT_TRUE(cluster.wait_for_leader_among({"c", "d", "e"}));
  EXPECT_TRUE(cluster.client_at("c").call<Add>(visitors, add(1)).wait().done());
  EXPECT_FALSE(lost.wait().done());
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.client_at("a").read(visitors).wait().reply().getValue(), 1);
}

// Each seed generates different faults. An acknowledged request is never lost or counted twice.
TEST(Counter, CountsEveryAcknowledgedRequestOnce) {
  understudy::sweep({.nodes = 3}, 10, [](const understudy::cluster_options& options) {
    understudy::simulated_cluster cluster{options, counter_service};
    std::vector<understudy::call_result<Total>> calls;
    cluster.run_every(50ms, [&] {
      const auto& node = cluster.nodes()[calls.size() % cluster.nodes().size()];
      calls.push_back(cluster.client_at(node).call<Add>(visitors, add(1)));
      return calls.size() < 200;
    });
    cluster.run_safety_phase();    // Injects faults for ten seconds.
    cluster.run_liveness_phase();  // Heals all faults, and waits until the replicas agree.
    std::int64_t acknowledged = 0;
    std::int64_t unknown = 0;
    for (const auto& call : calls) {
      acknowledged += call.wait().done();
      unknown += !call.done() && !call.rejected();
    }
    const auto total = cluster.client_at("a").read(visitors).wait().reply().getValue();
    EXPECT_GT(acknowledged, 0);
    EXPECT_GE(total, acknowledged);
    EXPECT_LE(total, acknowledged + unknown);
  });
}

}  // namespace
