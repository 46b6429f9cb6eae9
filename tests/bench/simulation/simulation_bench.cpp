/// Measures how much faster than real time the simulation runs. Five nodes send heartbeats every 20
/// ms and optionally store each received heartbeat. An optional client sends 200 messages per
/// second to each node.

#include "tests/runtime/simulation/toy.hpp"

#include <benchmark/benchmark.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

void run_toys(benchmark::State& state, bool stores, std::uint64_t clients) {
  const std::vector<std::string> names{"a", "b", "c", "d", "e"};
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = names}, toy::heartbeat_program(seen, 20ms, stores)};
  if (clients > 0)
    sim.add_node("client", toy::heartbeat_program(seen, duration{1s} / static_cast<int>(clients)),
                 false)
        .start();
  std::uint64_t events = 0;
  for (auto _ : state) {
    const auto before = sim.event_count();
    sim.run_for(1s);
    events += sim.event_count() - before;
  }
  const auto seconds = static_cast<double>(state.iterations());
  state.counters["times_faster"] = benchmark::Counter(seconds, benchmark::Counter::kIsRate);
  state.counters["events"] =
      benchmark::Counter(static_cast<double>(events), benchmark::Counter::kIsRate);
}

void heartbeats_only(benchmark::State& state) {
  run_toys(state, false, 0);
}
BENCHMARK(heartbeats_only)->Unit(benchmark::kMillisecond);

void heartbeats_and_disk(benchmark::State& state) {
  run_toys(state, true, 0);
}
BENCHMARK(heartbeats_and_disk)->Unit(benchmark::kMillisecond);

void heartbeats_disk_and_client(benchmark::State& state) {
  run_toys(state, true, 200);
}
BENCHMARK(heartbeats_disk_and_client)->Unit(benchmark::kMillisecond);

void a_new_simulation(benchmark::State& state) {
  for (auto _ : state) {
    simulation sim{{.nodes = {"a", "b", "c", "d", "e"}},
                   toy::heartbeat_program(std::make_shared<toy::observations>())};
    benchmark::DoNotOptimize(sim.trace_hash());
  }
}
BENCHMARK(a_new_simulation)->Unit(benchmark::kMicrosecond);

}  // namespace
}  // namespace understudy

BENCHMARK_MAIN();
