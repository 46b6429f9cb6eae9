#pragma once
/// GoogleTest integration for simulated clusters: runs a scenario with many seeds (a sweep) and
/// reports failures in a replayable form.
///
/// @code
///   TEST(Counter, KeepsAcknowledgedWrites) {
///     understudy::sweep({.nodes = 5, .fault_intensity = understudy::intensity::rough}, 20,
///                       [](const understudy::cluster_options& options) {
///       understudy::simulated_cluster cluster{options, counter_service};
///       ...
///       cluster.run_safety_phase();
///       cluster.run_liveness_phase();
///       EXPECT_EQ(...);
///     });
///   }
/// @endcode
///
/// These environment variables control a sweep:
/// - `UNDERSTUDY_SEED`: run only this seed.
/// - `UNDERSTUDY_SEEDS`: the number of seeds, overriding the number in the test.
/// - `UNDERSTUDY_PLAN`: a file with a fault plan that replaces the generated plan.
/// - `UNDERSTUDY_SHRINK_RUNS`: the maximum number of runs for shrinking a failing plan (default
///   200).
///
/// The sweep stops at the first failing seed. The report contains the seed, the shortest failing
/// fault plan that was found, the last lines of the simulation's event log, and the command that
/// replays the run. The sweep repeats the failing run, and the report says if the runs differ.

#include <understudy/simulated_cluster.hpp>

#include "actors/testkit/sweep.hpp"
#include "runtime/simulation/faults/plan_file.hpp"
#include "runtime/simulation/gtest.hpp"  // IWYU pragma: export

#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <string>

namespace understudy {

namespace detail {

/// @internal Runs the scenario once and returns its exception and failed expectations as text. The
///   failures are intercepted and do not fail the test, because the run may be one of many attempts
///   to shrink a fault plan.
inline scenario_error run_capturing_failures(
    const std::function<void(const cluster_options&)>& scenario, const cluster_options& options) {
  testing::TestPartResultArray results;
  scenario_error thrown;
  {
    using reporter = testing::ScopedFakeTestPartResultReporter;
    reporter interceptor{reporter::INTERCEPT_ONLY_CURRENT_THREAD, &results};
    thrown = run_scenario(scenario, options);
  }
  std::string text = thrown.value_or("");
  for (int i = 0; i < results.size(); ++i) {
    const auto& part = results.GetTestPartResult(i);
    if (!part.failed()) continue;
    const std::string file = part.file_name() == nullptr ? "" : part.file_name();
    text += (text.empty() ? "" : "\n") + file + ":" + std::to_string(part.line_number()) + ": " +
            part.message();
  }
  return text.empty() ? std::nullopt : scenario_error{text};
}

/// @internal Saves the failing plan to a temporary file and returns the shell command that replays
///   the failure.
inline std::string replay_command(const seed_failure& failure) {
  const auto* test = testing::UnitTest::GetInstance()->current_test_info();
  const auto name = std::string{test->test_suite_name()} + "." + test->name();
  auto file_name = name + "-" + std::to_string(failure.seed) + ".toml";
  // Names of parameterized tests contain '/'.
  std::replace(file_name.begin(), file_name.end(), '/', '-');
  const auto file = testing::TempDir() + file_name;
  const bool saved = static_cast<bool>(std::ofstream{file} << to_toml(failure.plan));
  return "UNDERSTUDY_SEED=" + std::to_string(failure.seed) +
         (saved ? " UNDERSTUDY_PLAN=" + file : "") + " " + program_invocation_name +
         " --gtest_filter=" + name;
}

}  // namespace detail

/// Runs `scenario` for `seeds` consecutive seeds, starting at `options.seed`. At the first seed for
/// which the scenario throws or fails an expectation, shrinks the fault plan, adds a failure to the
/// current test, and returns. Must be called inside a GoogleTest test.
inline void sweep(cluster_options options, std::uint64_t seeds,
                  const std::function<void(const cluster_options&)>& scenario) {
  auto first = options.seed;
  if (const auto fixed_seed = sim::number_from_environment("UNDERSTUDY_SEED")) {
    first = *fixed_seed;
    seeds = 1;
  } else {
    seeds = sim::number_from_environment("UNDERSTUDY_SEEDS").value_or(seeds);
  }
  if (const auto* file = std::getenv("UNDERSTUDY_PLAN"); file != nullptr && *file != '\0') {
    auto plan = load_fault_plan(file);
    if (!plan) FAIL() << plan.error().text;
    options.plan = std::move(*plan);
  }
  const auto shrink_runs = sim::number_from_environment("UNDERSTUDY_SHRINK_RUNS").value_or(200);
  for (options.seed = first; options.seed < first + seeds; ++options.seed) {
    const auto failure = run_seed(
        options,
        [&](const cluster_options& run_options) {
          return detail::run_capturing_failures(scenario, run_options);
        },
        shrink_runs);
    if (!failure) continue;
    ADD_FAILURE() << failure->report(detail::replay_command(*failure));
    return;
  }
}

}  // namespace understudy
