#include "apps/lab/simulate_command.hpp"

#include "actors/testkit/sweep.hpp"
#include "actors/testkit/trace_page.hpp"
#include "apps/lab/compare/command.hpp"
#include "apps/lab/compare/parallel.hpp"
#include "apps/lab/compare/report/units.hpp"
#include "apps/lab/simulate_config.hpp"
#include "runtime/checkers/history/history_file.hpp"
#include "runtime/simulation/faults/plan_file.hpp"

#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <fstream>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <thread>

namespace lab {

namespace {

constexpr int exit_passed = 0;
constexpr int exit_failed = 1;

struct simulate_options {
  std::string config;
  std::string plan;
  std::uint64_t first_seed = 1;
  std::uint64_t seeds = 100;
  unsigned jobs = std::max(1u, std::thread::hardware_concurrency());
  std::optional<std::uint64_t> seed;
  std::string trace;
  std::string history;
};

using understudy::compare::to_seconds;
using real_clock = std::chrono::steady_clock;

void print_totals(const run_totals& totals, real_clock::time_point started_at) {
  const auto elapsed = to_seconds(real_clock::now() - started_at);
  const auto requests = std::max<std::uint64_t>(totals.done + totals.rejected + totals.unknown, 1);
  fmt::print("requests      {} done, {} rejected, {} unknown: {:.3f} % answered\n", totals.done,
             totals.rejected, totals.unknown,
             100.0 * static_cast<double>(totals.done) / static_cast<double>(requests));
  fmt::print(
      "virtual time  {:.2f} hours in {:.1f} s: {:.0f} times faster than real time; {:.1f} million "
      "events\n",
      to_seconds(totals.length) / 3600, elapsed, to_seconds(totals.length) / elapsed,
      static_cast<double>(totals.events) / 1e6);
}

/// Runs `options` with the seed and the fault plan of `cluster`. Stores the totals of a run that
/// passed in `totals`. Returns the error of a run that failed.
understudy::scenario_error try_run(run_options options, const understudy::cluster_options& cluster,
                                   run_totals& totals) {
  options.cluster = cluster;
  return understudy::run_scenario([&](const auto&) { totals = register_run{options}.execute(); },
                                  cluster);
}

std::string replay_command_line(const simulate_options& args, std::uint64_t seed,
                                const std::string& plan) {
  return "lab simulate" + (args.config.empty() ? "" : " --config " + args.config) + " --seed " +
         std::to_string(seed) + (plan.empty() ? "" : " --plan " + plan) + " --trace seed-" +
         std::to_string(seed) + ".html";
}

/// Shrinks the fault plan of a failed seed, saves the shrunk plan as seed-N.toml, and prints the
/// failure report with a replay command.
void print_failure(const simulate_options& args, run_options options, std::uint64_t seed) {
  fmt::print(stderr, "shrinking the fault plan of failed seed {}\n", seed);
  options.cluster.seed = seed;
  run_totals ignored;
  const auto failure = understudy::run_seed(
      options.cluster, [&](const auto& cluster) { return try_run(options, cluster, ignored); });
  if (!failure)
    throw std::runtime_error{"seed " + std::to_string(seed) + " failed, but passed when replayed"};
  const auto file = "seed-" + std::to_string(seed) + ".toml";
  const bool saved = static_cast<bool>(std::ofstream{file} << understudy::to_toml(failure->plan));
  std::cout << failure->report(replay_command_line(args, seed, saved ? file : "")) << std::flush;
}

int sweep(const simulate_options& args, const run_options& options) {
  const auto started_at = real_clock::now();
  std::mutex mutex;
  run_totals sum;
  std::uint64_t finished = 0;
  std::map<std::uint64_t, std::string> failures;  // The error message of each failed seed.
  understudy::compare::run_in_parallel(args.seeds, args.jobs, [&](std::uint64_t number) {
    auto cluster = options.cluster;
    cluster.seed = args.first_seed + number;
    run_totals totals;
    const auto error = try_run(options, cluster, totals);
    const std::lock_guard lock{mutex};
    sum += totals;
    if (error) failures.emplace(cluster.seed, *error);
    understudy::compare::print_progress(++finished, args.seeds,
                                        fmt::format("seeds, {} failed", failures.size()));
  });
  fmt::print("seeds         {} to {} on {} threads, {} failed\n", args.first_seed,
             args.first_seed + args.seeds - 1, args.jobs, failures.size());
  print_totals(sum, started_at);
  for (const auto& [seed, error] : failures)
    fmt::print("seed {}: {}\n", seed, error.substr(0, error.find('\n')));
  std::fflush(stdout);
  if (failures.empty()) return exit_passed;
  print_failure(args, options, failures.begin()->first);
  return exit_failed;
}

int run_one(const simulate_options& args, run_options options) {
  const auto started_at = real_clock::now();
  options.cluster.seed = *args.seed;
  std::optional<understudy::trace_recorder> recorder;  // Must outlive the cluster.
  register_run run{options};
  if (!args.trace.empty()) recorder.emplace(run.cluster());
  std::string error;
  try {
    const auto totals = run.execute();
    fmt::print("seed          {} passed; trace hash {:016x}\n", *args.seed,
               run.cluster().world().trace_hash());
    print_totals(totals, started_at);
  } catch (const understudy::simulation_failure& e) {
    error = e.what();
    fmt::print("{}\n", error);
  }
  if (recorder)
    understudy::compare::write_output(
        args.trace,
        understudy::trace_page(recorder->record(error), fmt::format("seed {}", *args.seed)));
  if (!args.history.empty()) {
    std::ofstream out{args.history, std::ios::binary};
    if (const auto written = understudy::checkers::write_history(out, run.history()); !written)
      throw std::invalid_argument{args.history + ": " + written.error().text};
  }
  return error.empty() ? exit_passed : exit_failed;
}

int simulate(const simulate_options& args) {
  auto options = args.config.empty() ? run_options{} : load_run_options(args.config);
  if (!options) throw std::invalid_argument{options.error().text};
  if (!args.plan.empty()) {
    auto plan = understudy::load_fault_plan(args.plan);
    if (!plan) throw std::invalid_argument{plan.error().text};
    (*options).cluster.plan = std::move(*plan);
  }
  return args.seed ? run_one(args, *options) : sweep(args, *options);
}

constexpr const char* simulate_footer =
    R"(Runs a register service and its clients in a simulated cluster, in virtual time. Without --config,
the cluster has five nodes and runs for ten seconds under random faults of intensity "rough". After
all faults are healed, the cluster must make progress and the client history must be linearizable.

  lab simulate --seeds 1000                      uses all cores
  lab simulate --config FILE --seed 17 --trace out.html --history out.jsonl

The fault plan of the first failed seed is shrunk, and the shortest failing plan is saved as
seed-N.toml. See docs/write/testing.md for the format of FILE.

Exit codes: 0 all seeds passed, 1 a seed failed, 2 invalid command line or file.)";

}  // namespace

void add_simulate_command(CLI::App& app, int& exit_code) {
  auto* command =
      app.add_subcommand("simulate", "Test a simulated cluster under faults, with many seeds");
  const auto args = std::make_shared<simulate_options>();
  command->add_option("--config", args->config, "TOML file with nodes, load and faults");
  command->add_option("--plan", args->plan, "TOML fault plan that replaces the configured faults");
  command->add_option("--seeds", args->seeds, "Number of seeds")
      ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1} << 40u))
      ->capture_default_str();
  command->add_option("--first-seed", args->first_seed, "First seed to run")->capture_default_str();
  command->add_option("--jobs", args->jobs, "Number of seeds to run in parallel")
      ->check(CLI::Range(1u, 4096u))
      ->capture_default_str();
  auto* seed = command->add_option("--seed", args->seed, "Run only this seed");
  command->add_option("--trace", args->trace, "Write a timeline of the run to this HTML file")
      ->needs(seed);
  command
      ->add_option("--history", args->history,
                   "Write the client history to this file, for lab check")
      ->needs(seed);
  command->footer(simulate_footer);
  command->callback([args, &exit_code] {
    exit_code = understudy::compare::exit_code_of([&] { return simulate(*args); });
  });
}

}  // namespace lab
