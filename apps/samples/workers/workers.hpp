#pragma once
/// A pool of workers that counts prime numbers. The dispatcher splits each request into searches,
/// and the framework spreads them over the workers of all nodes.

#include <understudy/app.hpp>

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
  using idempotent = us::list<Search>;  // If a node fails, another node repeats its searches.
  static constexpr unsigned concurrency = 2;

  us::coroutine<> on(Search::Reader search, Found::Builder found) {
    const auto job = [from = search.getFrom(), below = search.getBelow()](std::stop_token stop) {
      return count_primes(from, below, stop);
    };
    found.setCount((co_await run_job(job)).value());
    found.setNode(node().name);
  }
};

struct dispatcher : us::actor {
  using requests = us::list<CountPrimes>;
  static constexpr std::uint32_t parts = 16;
  static constexpr std::chrono::minutes patience{5};

  us::coroutine<> on(CountPrimes::Reader request, Total::Builder total) {
    const auto below = request.getBelow();
    if (below > 100'000'000) throw us::rejected{"below must be at most 100000000"};
    std::vector<us::call_result<Found>> searches;
    for (std::uint32_t i = 0; i < parts; ++i) {
      const auto fill = [&](Search::Builder search) {
        search.setFrom(below * i / parts);
        search.setBelow(below * (i + 1) / parts);
      };
      searches.push_back(call<Search>(us::ref<worker>{}, fill, {.timeout = patience}));
    }
    std::set<std::string> names;
    for (const auto& each : searches) {
      const auto found = (co_await each).reply();  // A failed search fails this request too.
      total.setCount(total.getCount() + found.getCount());
      names.insert(found.getNode());
    }
    auto nodes = total.initNodes(static_cast<unsigned>(names.size()));
    for (unsigned i = 0; const auto& each : names) nodes.set(i++, each);
  }
};

inline us::app workers_app() {
  return {
      .name = "workers",
      .actors = {us::on_each_node<worker>("worker"), us::on_one_node<dispatcher>("dispatcher")}};
}

}  // namespace primes
