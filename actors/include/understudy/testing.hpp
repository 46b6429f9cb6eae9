#pragma once
/// Simulated clusters in GoogleTest: a scenario over many seeds, with a report that can be
/// replayed.
///
///   TEST(Counter, KeepsWhatItAcknowledged) {
///     understudy::sweep({.nodes = 5, .faults = understudy::intensity::rough}, 20, [](const
///     understudy::cluster_options& how) {
///       understudy::simulated_cluster cluster{how, counter_service};
///       ...
///       cluster.safety_phase();
///       cluster.liveness_phase();
///       EXPECT_EQ(...);
///     });
///   }
///
/// Environment: UNDERSTUDY_SEED runs that seed only; UNDERSTUDY_SEEDS how many, instead of the
/// test's number; UNDERSTUDY_PLAN a file with the fault plan to play instead of that of the seed;
/// UNDERSTUDY_SHRINK_RUNS how many runs may be spent on shortening a plan that fails (200).
/// The first seed that fails ends the sweep; its report has the seed, the shortest fault plan found
/// that still fails, the end of the timeline, and the command that replays it.

#include "actors/testkit/sweep.hpp"
#include "runtime/simulation/faults/plan_file.hpp"
#include "runtime/simulation/gtest.hpp"

#include <gtest/gtest-spi.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <string>

namespace understudy {

namespace detail {

/// Failed expectations of one run are part of its outcome, not of the test: the run may be one of
/// many that look for a shorter plan.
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

inline std::string replay_command(const seed_failure& failure) {
  const auto* test = testing::UnitTest::GetInstance()->current_test_info();
  const auto name = std::string{test->test_suite_name()} + "." + test->name();
  auto file_name = name + "-" + std::to_string(failure.seed) + ".toml";
  std::replace(file_name.begin(), file_name.end(), '/', '-');  // of parameterized tests
  const auto file = testing::TempDir() + file_name;
  const bool saved = static_cast<bool>(std::ofstream{file} << to_toml(failure.plan));
  return "UNDERSTUDY_SEED=" + std::to_string(failure.seed) +
         (saved ? " UNDERSTUDY_PLAN=" + file : "") + " " + program_invocation_name +
         " --gtest_filter=" + name;
}

}  // namespace detail

/// Runs the scenario for `seeds` seeds from how.seed on. See above.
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
