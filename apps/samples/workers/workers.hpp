#pragma once
/// A pool of workers that counts prime numbers. The dispatcher, a singleton, splits each request
/// into jobs, and spreads them over the workers of all reachable nodes. If a worker fails, another
/// worker repeats its jobs. A job has no side effect, so running it twice does no harm.

#include <understudy/app.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "apps/samples/workers/workers.capnp.h"

namespace primes {

namespace us = understudy;

/// Counts by trial division, which keeps a core busy. Gives up early if `stop` is stopped.
inline std::uint32_t count_primes(std::uint32_t from, std::uint32_t below, std::stop_token stop) {
  std::uint32_t count = 0;
  for (auto number = std::max(from, 2u); number < below && !stop.stop_requested(); ++number) {
    std::uint32_t divisor = 2;
    while (divisor * divisor <= number && number % divisor != 0) ++divisor;
    if (divisor * divisor > number) ++count;
  }
  return count;
}

struct worker : us::actor {
  using messages = us::list<Search>;
  static constexpr unsigned concurrency = 2;
  static constexpr unsigned queued_jobs_max = 0;  // A job that waits could run on another node.

  us::coroutine<> on(Search::Reader search, Found::Builder found) {
    const auto job = [from = search.getFrom(), below = search.getBelow()](std::stop_token stop) {
      return count_primes(from, below, stop);
    };
    found.setCount((co_await run_job(job)).value());
  }
};

class dispatcher : public us::actor {
 public:
  using requests = us::list<CountPrimes>;
  static constexpr std::uint32_t below_max = 100'000'000;
  static constexpr std::uint32_t jobs_per_request = 16;
  static constexpr std::size_t waiting_max = 1024;
  static constexpr unsigned failures_max = 3;
  static constexpr std::chrono::seconds job_timeout{60};
  static constexpr std::chrono::milliseconds rest_after_failure{200};

  void start() {
    watch_nodes([this](const std::set<std::string>& reachable) {
      keep_workers(reachable);
      dispatch();
    });
  }

  // The next instance can start only when no request is open.
  void stop() {
    keep_workers({});
    while (!waiting_.empty()) give_up(waiting_.front().sum, "the dispatcher moves; ask again");
  }

  void on(CountPrimes::Reader request, us::responder<Total> response) {
    const auto below = request.getBelow();
    if (below > below_max) throw us::rejected{"below must be at most 100000000"};
    if (waiting_.size() >= waiting_max) throw us::rejected{"too many jobs are waiting"};
    const auto sum = std::make_shared<tally>(tally{response});
    for (std::uint32_t i = 0; i < jobs_per_request; ++i)
      waiting_.push_back({below * i / jobs_per_request, below * (i + 1) / jobs_per_request, sum});
    dispatch();
  }

 private:
  struct tally {
    us::responder<Total> response;
    std::uint32_t jobs_left = jobs_per_request;
    std::uint32_t count = 0;
    std::set<std::string> nodes = {};
  };
  struct range_job {
    std::uint32_t from, below;
    std::shared_ptr<tally> sum;
    unsigned failures = 0;
  };
  struct worker_state {
    std::map<std::uint64_t, range_job> running;  ///< By the number of the attempt.
    us::time_point rests_until;
  };

  /// Takes back the jobs of all other nodes.
  void keep_workers(const std::set<std::string>& names) {
    auto lost = std::exchange(workers_, {});
    for (const auto& name : names) workers_[name] = std::exchange(lost[name], {});
    for (const auto& [name, state] : lost)
      for (const auto& [attempt, job] : state.running) waiting_.push_front(job);
  }

  /// Fills the free threads, one on each node in turn.
  void dispatch() {
    for (std::size_t busy = 0; busy < worker::concurrency; ++busy)
      for (auto& [name, state] : workers_)
        if (!waiting_.empty() && state.running.size() <= busy && now() >= state.rests_until)
          spawn(&dispatcher::run_next_job, name, ++last_attempt_);
  }

  us::coroutine<> run_next_job(std::string name, std::uint64_t attempt) {
    const auto job = workers_[name].running[attempt] = waiting_.front();
    waiting_.pop_front();
    const auto fill = [&](Search::Builder search) {
      search.setFrom(job.from);
      search.setBelow(job.below);
    };
    const us::submit_options options{.timeout = job_timeout};
    const auto result = co_await call<Search>(us::ref<worker>{name}, fill, options);
    // If the node has been unreachable meanwhile, another attempt counts instead.
    if (!workers_.contains(name) || workers_[name].running.erase(attempt) == 0) co_return;
    if (result.done()) {
      add(*job.sum, name, result.reply().getCount());
    } else {
      log("a job on " + name + " has failed: " + result.error_message());
      waiting_.push_front(job);
      // A job that crashes its worker would otherwise crash all workers, for ever.
      if (result.unknown() && ++waiting_.front().failures == failures_max)
        give_up(job.sum, "a job keeps failing");
      workers_[name].rests_until = now() + rest_after_failure;
      after(rest_after_failure, [this] { dispatch(); });
    }
    dispatch();
  }

  void give_up(std::shared_ptr<tally> sum, const std::string& reason) {
    sum->response.reject(reason);
    std::erase_if(waiting_, [&](const range_job& each) { return each.sum == sum; });
  }

  static void add(tally& sum, const std::string& name, std::uint32_t count) {
    sum.count += count;
    sum.nodes.insert(name);
    if (--sum.jobs_left > 0) return;
    sum.response.reply([&](Total::Builder total) {
      total.setCount(sum.count);
      auto nodes = total.initNodes(static_cast<unsigned>(sum.nodes.size()));
      for (unsigned i = 0; const auto& each : sum.nodes) nodes.set(i++, each);
    });
  }

  std::deque<range_job> waiting_;
  std::map<std::string, worker_state> workers_;  ///< The reachable nodes.
  std::uint64_t last_attempt_ = 0;
};

inline us::app workers_app() {
  return {
      .name = "workers",
      .actors = {us::on_each_node<worker>("worker"), us::on_one_node<dispatcher>("dispatcher")}};
}

}  // namespace primes
