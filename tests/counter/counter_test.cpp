// Tests the counter service of the tutorial in a simulated cluster with faults. The file is also an
// example of how to test your own service.
#include <understudy/testing.hpp>

#include "apps/counter/counter_service.hpp"

#include "apps/counter/counter.capnp.h"

namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Get;
using counter::Total;

auto add(std::int64_t amount) {
  return [amount](Add::Builder to) {
    to.setName("visitors");
    to.setAmount(amount);
  };
}
void visitors(Get::Builder to) {
  to.setName("visitors");
}

// The network splits into {a, b} and {c, d, e}, with the leader on the minority side.
TEST(CounterPartition, OnlyTheMajoritySideCommits) {
  understudy::simulated_cluster cluster{{.nodes = 5, .seed = understudy::test_seed()},
                                        counter_service};
  ASSERT_TRUE(cluster.transfer_leadership("a"));
  cluster.network().split({"a", "b"}, {"c", "d", "e"});
  auto lost = cluster.client_at("a").call<Add, Total>(add(100));
  ASSERT_TRUE(cluster.wait_for_leader_among({"c", "d", "e"}));
  auto counted = cluster.client_at("c").call<Add, Total>(add(1));
  cluster.advance(6s);
  EXPECT_TRUE(lost.completed() && !lost.done());
  ASSERT_TRUE(counted.done());
  cluster.network().heal();
  cluster.run_liveness_phase();
  auto total = cluster.client_at("a").call<Get, Total>(visitors);
  cluster.advance(1s);
  EXPECT_EQ(total.reply().getValue(), 1);
}

// Each seed generates different faults. An acknowledged request is never lost or counted twice.
TEST(Counter, CountsEveryAcknowledgedRequestOnce) {
  understudy::sweep(
      {.nodes = 3, .fault_intensity = understudy::intensity::rough}, 10,
      [](const understudy::cluster_options& how) {
        understudy::simulated_cluster cluster{how, counter_service};
        std::int64_t submitted = 0;
        std::vector<understudy::call_result<Total>> calls;
        cluster.run_every(50ms, [&] {
          const auto& at = cluster.nodes()[calls.size() % cluster.nodes().size()];
          calls.push_back(cluster.client_at(at).call<Add, Total>(add(1)));
          return ++submitted < 200;
        });
        cluster.run_safety_phase();
        cluster.run_liveness_phase();
        cluster.advance(6s);
        auto total = cluster.client_at("a").call<Get, Total>(visitors);
        cluster.advance(1s);
        ASSERT_TRUE(total.done()) << total.error_message();
        const auto ended = [&](understudy::outcome_kind how_it_ended) {
          return std::count_if(calls.begin(), calls.end(),
                               [&](const auto& call) { return call.outcome() == how_it_ended; });
        };
        EXPECT_GE(total.reply().getValue(), ended(understudy::outcome_kind::done));
        EXPECT_LE(total.reply().getValue(), submitted - ended(understudy::outcome_kind::rejected));
        EXPECT_GT(ended(understudy::outcome_kind::done), 0);
      });
}

}  // namespace
