#include "apps/lab/simulate_command.hpp"

#include "actors/testkit/sweep.hpp"
#include "actors/testkit/trace_page.hpp"
#include "apps/lab/seed_sweep.hpp"
#include "apps/lab/simulate_config.hpp"
#include "runtime/checkers/history/history_file.hpp"
#include "runtime/simulation/faults/plan_file.hpp"

#include <chrono>
#include <cstdio>
#include <fstream>
#include <iostream>
#include <memory>
#include <optional>
#include <thread>
#include <unistd.h>

namespace lab {

namespace {

constexpr int exit_passed = 0;
constexpr int exit_failed = 1;
constexpr int exit_usage = 2;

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

using real_clock = std::chrono::steady_clock;

double seconds(understudy::duration d) {
  return std::chrono::duration<double>(d).count();
}

void print_totals(const load_counts& requests, understudy::duration length, std::uint64_t events,
                  real_clock::time_point started_at) {
  const std::chrono::duration<double> elapsed = real_clock::now() - started_at;
  const auto total = std::max<std::uint64_t>(requests.total(), 1);
  std::printf("requests      %llu done, %llu rejected, %llu unknown: %.3f %% answered\n",
              static_cast<unsigned long long>(requests.done),
              static_cast<unsigned long long>(requests.rejected),
              static_cast<unsigned long long>(requests.unknown),
              100.0 * static_cast<double>(requests.done) / static_cast<double>(total));
  std::printf(
      "virtual time  %.2f hours in %.1f s: %.0f times faster than real time; %.1f million events\n",
      seconds(length) / 3600, elapsed.count(), seconds(length) / elapsed.count(),
      static_cast<double>(events) / 1e6);
}

/// Prints the progress to standard error. On a terminal, overwrites a single line. Otherwise prints
/// a new line after each tenth of the seeds.
void print_progress(const sweep_result& progress, std::uint64_t seeds) {
  const bool terminal = isatty(STDERR_FILENO) == 1;
  const auto step = std::max<std::uint64_t>(seeds / 10, 1);
  if (!terminal && progress.seeds % step != 0) return;
  std::fprintf(stderr, "%s%llu of %llu seeds, %zu failed%s", terminal ? "\r" : "",
               static_cast<unsigned long long>(progress.seeds),
               static_cast<unsigned long long>(seeds), progress.failures.size(),
               terminal && progress.seeds < seeds ? "" : "\n");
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
  std::fprintf(stderr, "shrinking the fault plan of failed seed %llu\n",
               static_cast<unsigned long long>(seed));
  options.cluster.seed = seed;
  const auto failure =
      understudy::run_seed(options.cluster, [&](const understudy::cluster_options& cluster) {
        auto rerun = options;
        rerun.cluster = cluster;
        return understudy::run_scenario(
            [&](const understudy::cluster_options&) { (void)run_register(rerun); }, cluster);
      });
  if (!failure)
    throw std::runtime_error{"seed " + std::to_string(seed) + " failed, but passed when replayed"};
  const auto file = "seed-" + std::to_string(seed) + ".toml";
  const bool saved = static_cast<bool>(std::ofstream{file} << understudy::to_toml(failure->plan));
  std::cout << failure->report(replay_command_line(args, seed, saved ? file : "")) << std::flush;
}

int sweep(const simulate_options& args, const run_options& options) {
  const auto started_at = real_clock::now();
  const auto result =
      sweep_seeds(options, {args.first_seed, args.seeds, args.jobs},
                  [&](const sweep_result& progress) { print_progress(progress, args.seeds); });
  std::printf("seeds         %llu to %llu on %u threads, %zu failed\n",
              static_cast<unsigned long long>(args.first_seed),
              static_cast<unsigned long long>(args.first_seed + args.seeds - 1), args.jobs,
              result.failures.size());
  print_totals(result.requests, result.length, result.events, started_at);
  std::fflush(stdout);
  for (const auto& [seed, error] : result.failures)
    std::cout << "seed " << seed << ": " << error.substr(0, error.find('\n')) << std::endl;
  if (result.failures.empty()) return exit_passed;
  print_failure(args, options, result.failures.begin()->first);
  return exit_failed;
}

bool write_file(const std::string& file, const std::string& content) {
  std::ofstream out{file, std::ios::binary};
  out << content;
  out.close();
  if (!out) std::cerr << file << ": cannot be written" << std::endl;
  return static_cast<bool>(out);
}

int run_one(const simulate_options& args, run_options options) {
  const auto started_at = real_clock::now();
  options.cluster.seed = *args.seed;
  std::unique_ptr<understudy::trace_recorder> recorder;
  std::optional<understudy::trace_record> trace;
  std::string error;
  bool saved = true;
  run_hooks hooks;
  hooks.on_start = [&](understudy::simulated_cluster& cluster) {
    if (!args.trace.empty()) recorder = std::make_unique<understudy::trace_recorder>(cluster);
  };
  hooks.on_finish = [&](const understudy::checkers::history& history) {
    if (recorder) trace = recorder->record("");
    if (args.history.empty()) return;
    std::ofstream out{args.history, std::ios::binary};
    const auto written = understudy::checkers::write_history(out, history);
    if (!written) std::cerr << args.history << ": " << written.error().text << std::endl;
    saved = saved && written;
  };
  run_result run;
  try {
    run = run_register(options, hooks);
  } catch (const understudy::simulation_failure& e) {
    error = e.what();
  }
  if (trace) {
    trace->failure = error;
    saved = write_file(args.trace,
                       understudy::trace_page(*trace, "seed " + std::to_string(*args.seed))) &&
            saved;
  }
  if (!error.empty()) {
    std::cout << error << std::endl;
    return exit_failed;
  }
  std::printf("seed          %llu passed; trace hash %016llx\n",
              static_cast<unsigned long long>(*args.seed),
              static_cast<unsigned long long>(run.trace_hash));
  print_totals(run.requests, run.length, run.events, started_at);
  return saved ? exit_passed : exit_usage;
}

int simulate(const simulate_options& args) {
  auto options = default_run_options();
  if (!args.config.empty()) {
    auto loaded = load_run_options(args.config);
    if (!loaded) {
      std::cerr << loaded.error().text << std::endl;
      return exit_usage;
    }
    options = std::move(*loaded);
  }
  if (!args.plan.empty()) {
    auto plan = understudy::load_fault_plan(args.plan);
    if (!plan) {
      std::cerr << plan.error().text << std::endl;
      return exit_usage;
    }
    options.cluster.plan = std::move(*plan);
  }
  return args.seed ? run_one(args, std::move(options)) : sweep(args, options);
}

constexpr const char* simulate_footer =
    R"(Runs a register service and its clients in a simulated cluster, in virtual time. Without --config,
the cluster has five nodes and runs for ten seconds under random faults of intensity "rough". After
all faults are healed, the cluster must make progress and the client history must be linearizable.

  lab simulate --seeds 1000                      uses all cores
  lab simulate --config FILE --seed 17 --trace out.html --history out.jsonl

The fault plan of the first failed seed is shrunk, and the shortest failing plan is saved as
seed-N.toml. See docs/testing.md for the format of FILE.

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
  command->callback([args, &exit_code] { exit_code = simulate(*args); });
}

}  // namespace lab
