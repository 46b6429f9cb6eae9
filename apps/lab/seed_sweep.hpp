#pragma once
/// Runs one simulation scenario with many seeds on several threads. Each seed gets a new cluster.

#include "apps/lab/register_run.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <string>

namespace lab {

struct sweep_result {
  std::uint64_t seeds = 0;  ///< The number of seeds whose simulation run has finished.
  load_counts requests;
  understudy::duration length{0};  ///< The total virtual time of all runs.
  std::uint64_t events = 0;
  std::map<std::uint64_t, std::string> failures;  ///< The error message of each failed seed.
};

struct sweep_options {
  std::uint64_t first_seed = 1;
  std::uint64_t seeds = 100;
  unsigned jobs = 1;
};

/// Runs all seeds of `sweep` and returns the totals. Calls `progress` with the running totals after
/// each seed, from one thread at a time.
sweep_result sweep_seeds(const run_options& options, const sweep_options& sweep,
                         const std::function<void(const sweep_result&)>& progress);

}  // namespace lab
