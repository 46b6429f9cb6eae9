#pragma once
/// One run of `lab simulate`: a service with one integer register per key runs in a simulated
/// cluster while faults are injected. The run then checks liveness and linearizability.

#include "apps/lab/register_load.hpp"

#include <functional>

namespace lab {

struct run_options {
  understudy::cluster_options cluster;
  load_options load;
};

struct run_result {
  load_counts requests;
  understudy::duration length{0};
  std::uint64_t events = 0;
  std::uint64_t trace_hash = 0;
};

/// Optional callbacks of a run. `on_start` receives the cluster before the load starts. `on_finish`
/// receives the client history at the end, even if the run fails.
struct run_hooks {
  std::function<void(understudy::simulated_cluster&)> on_start;
  std::function<void(const understudy::checkers::history&)> on_finish;
};

/// Runs the safety phase under the fault plan, heals all faults and runs the liveness phase. Then
/// waits for all requests to complete and checks that the history is linearizable.
/// @throws understudy::simulation_failure if a check fails.
run_result run_register(const run_options& options, const run_hooks& hooks = {});

}  // namespace lab
