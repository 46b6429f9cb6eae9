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

TEST(Worker, RunsTwoJobsAtATimeAndRejectsAThird) {
  us::alone<worker> it{{.job_duration = 3s}};
  const auto first = it.call<Search>(below(100));
  const auto second = it.call<Search>(below(1000));
  EXPECT_TRUE(it.call<Search>(below(10)).rejected());
  EXPECT_FALSE(first.completed());
  it.advance(3s);
  EXPECT_EQ(first.reply().getCount(), 25u);
  EXPECT_EQ(second.reply().getCount(), 168u);
}

TEST(Dispatcher, GivesTheJobsOfAnUnreachableNodeToAnother) {
  us::alone<dispatcher> it{{.node = "a", .other_nodes = {"b"}}};
  auto a = it.probe(us::ref<worker>{"a"});
  auto b = it.probe(us::ref<worker>{"b"});
  const auto total = it.call<CountPrimes>(below(1000));
  EXPECT_EQ(b.size(), worker::concurrency);
  it.set_reachable("b", false);
  b.expect<Search>().reply([](auto found) { found.setCount(1000); });  // Comes too late.
  while (!a.empty()) a.expect<Search>().reply([](auto found) { found.setCount(1); });
  EXPECT_EQ(total.reply().getCount(), dispatcher::jobs_per_request);
}

TEST(Dispatcher, RepeatsAJobThatHasTimedOutButNotForEver) {
  us::alone<dispatcher> it{"a"};
  auto a = it.probe(us::ref<worker>{"a"});
  const auto total = it.call<CountPrimes>(below(1000), {.timeout = 5min});
  it.advance(dispatcher::job_timeout);
  EXPECT_EQ(a.size(), 2u) << "the worker rests";
  it.advance(dispatcher::rest_after_failure);
  EXPECT_EQ(a.size(), 4u);
  EXPECT_EQ(total.wait().error_message(), "a job keeps failing");
  it.advance(10min);
  EXPECT_EQ(a.size(), 2 * dispatcher::failures_max);
}

TEST(Dispatcher, RejectsItsOpenRequestsWhenItMoves) {
  us::alone<dispatcher> it{{.is_singleton = true}};
  const auto running = it.call<CountPrimes>(below(1000));
  const auto waiting = it.call<CountPrimes>(below(1000));
  it.stop();
  EXPECT_TRUE(running.rejected() && waiting.rejected());
}

TEST(Dispatcher, RejectsTooMuchWork) {
  us::alone<dispatcher> it{"a"};
  EXPECT_TRUE(it.call<CountPrimes>(below(dispatcher::below_max + 1)).rejected());
  for (std::size_t jobs = 0; jobs <= dispatcher::waiting_max; jobs += dispatcher::jobs_per_request)
    ASSERT_FALSE(it.call<CountPrimes>(below(10)).completed());
  EXPECT_TRUE(it.call<CountPrimes>(below(10)).rejected());
}

TEST(Workers, FinishARequestAlthoughANodeAndAWorkerCrash) {
  us::simulated_cluster cluster{{.seed = us::test_seed(), .priorities = {{"a", 2}}}, workers_app};
  ASSERT_TRUE(
      cluster.advance_until([&] { return cluster.singleton_node("dispatcher") == "a"; }, 60s));
  cluster.world().set_job_duration(7s);
  const auto total = cluster.client_at("a").call<CountPrimes>(pool, below(1000), {.timeout = 50s});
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
    // A request is dropped without a reply if the dispatcher forgets one of its jobs.
    for (const auto& each : totals)
      EXPECT_EQ(each.error_message().find("dropped"), std::string::npos) << each.error_message();
    std::erase_if(totals, [](const auto& each) { return !each.done(); });
    for (const auto& each : totals) EXPECT_EQ(each.reply().getCount(), 168u);
    done += totals.size() - 1;
  });
  EXPECT_GT(done, 0u) << "no request has succeeded during the faults";
}

}  // namespace
}  // namespace primes
