// Tests the pool of workers: each actor alone, and then the cluster under faults.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "apps/samples/workers/workers.hpp"

#include <vector>

namespace primes {
namespace {

using namespace std::chrono_literals;

const us::ref<dispatcher> pool{};

auto below(std::uint32_t limit) {
  return [limit](auto request) { request.setBelow(limit); };
}

TEST(Worker, RunsTwoJobsAtATime) {
  us::alone<worker> it{{.job_duration = 3s}};
  const auto first = it.call<Search>(below(100));
  const auto second = it.call<Search>(below(1000));
  const auto third = it.call<Search>(below(10), {.timeout = 60s});
  it.advance(3s);
  EXPECT_EQ(first.reply().getCount(), 25u);
  EXPECT_EQ(second.reply().getCount(), 168u);
  EXPECT_FALSE(third.completed());
}

TEST(Dispatcher, AddsTheCountsOfTheWorkers) {
  us::alone<dispatcher> it{"a"};
  auto workers = it.probe(us::ref<worker>{});
  const auto total = it.call<CountPrimes>(below(1000));
  while (!workers.empty()) workers.expect<Search>().reply([](auto found) { found.setCount(1); });
  EXPECT_EQ(total.reply().getCount(), dispatcher::parts);
}

TEST(Dispatcher, PassesOnTheFailureOfASearch) {
  us::alone<dispatcher> it{"a"};
  const auto total = it.call<CountPrimes>(below(1000));
  it.probe(us::ref<worker>{}).expect<Search>().reject("no room");
  EXPECT_EQ(total.error_message(), "no room");
}

TEST(Dispatcher, RejectsTooMuchWork) {
  us::alone<dispatcher> it{"a"};
  EXPECT_TRUE(it.call<CountPrimes>(below(100'000'001)).rejected());
}

TEST(Workers, FinishARequestAlthoughANodeAndAWorkerCrash) {
  us::simulated_cluster cluster{{.seed = us::test_seed(), .priorities = {{"a", 2}}}, workers_app};
  ASSERT_TRUE(
      cluster.advance_until([&] { return cluster.singleton_node("dispatcher") == "a"; }, 60s));
  cluster.world().set_job_duration(7s);
  const auto total = cluster.client_at("a").call<CountPrimes>(pool, below(1000), {.timeout = 100s});
  cluster.advance(8s);
  cluster.node("c").crash();
  ASSERT_TRUE(crash_actor(cluster.node("b"), "worker"));
  EXPECT_EQ(total.wait().reply().getCount(), 168u);
  EXPECT_EQ(total.reply().getNodes().size(), 3u);
}

TEST(Workers, NeverLoseOrDoubleAJobUnderFaults) {
  std::size_t done = 0;
  us::sweep({.nodes = 3}, 10, [&](const us::cluster_options& options) {
    us::simulated_cluster cluster{options, workers_app};
    cluster.world().set_job_duration(100ms);
    std::vector<us::call_result<Total>> totals;
    cluster.run_every(500ms, [&] {
      totals.push_back(cluster.client_at("b").call<CountPrimes>(pool, below(1000)));
      return totals.size() < 20;
    });
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(3s);  // The last fault can still cost the dispatcher its lease.
    totals.push_back(cluster.client_at("b").call<CountPrimes>(pool, below(1000), {.timeout = 30s}));
    EXPECT_TRUE(totals.back().wait().done()) << totals.back().error_message();
    std::erase_if(totals, [](const auto& each) { return !each.done(); });
    for (const auto& each : totals) EXPECT_EQ(each.reply().getCount(), 168u);
    done += totals.size() - 1;
  });
  EXPECT_GT(done, 0u) << "no request has succeeded during the faults";
}

}  // namespace
}  // namespace primes
