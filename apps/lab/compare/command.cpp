#include "apps/lab/compare/command.hpp"

#include "apps/lab/compare/experiment_file.hpp"
#include "apps/lab/compare/real/run.hpp"
#include "apps/lab/compare/report/agreement.hpp"
#include "apps/lab/compare/report/html_report.hpp"
#include "apps/lab/compare/report/text_report.hpp"
#include "runtime/simulation/faults/plan_duration.hpp"
#include "runtime/simulation/simulation_failure.hpp"

#include <algorithm>
#include <cstdio>
#include <exception>
#include <fstream>
#include <functional>
#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <unistd.h>

namespace understudy::compare {

namespace {

constexpr int exit_ok = 0;
constexpr int exit_failed = 1;
constexpr int exit_usage = 2;

constexpr const char* simulated_setup_text =
    "Simulated, in virtual time: between nodes a message takes 0.1 to 0.4 ms, between a client and "
    "a node 0.1 ms, and disks take what the simulation assumes. Compare the rows with each other, "
    "not with a machine. ";
const std::string real_setup_text =
    "Real processes on one machine, which share its processors and its disk. Where a node loses "
    "power, its cable is pulled and its processes are killed: what they had written and not synced "
    "stays, which it would not. Each request has a connection of its own: over HTTP to this "
    "framework and to etcd (its JSON gateway), over its own protocol to Redis.\n";

struct command_options {
  std::string config;
  std::string plan;
  std::vector<std::string> faults;
  std::vector<std::string> only;
  std::optional<std::size_t> nodes;
  std::optional<std::uint64_t> seed;
  std::optional<std::uint64_t> seeds;
  std::optional<unsigned> within_ms;
  std::optional<unsigned> timeout_ms;
  std::optional<unsigned> switch_after_ms;
  std::optional<unsigned> jobs;
  std::string html;
  bool real = false;
};

/// What the clients of a comparison do, on its page.
std::string describe_clients(const client_options& options) {
  return "Clients ask every " + format_duration(options.interval) +
         ", leave a node that has been silent for " + format_duration(options.switch_after) +
         ", and give a request up after " + format_duration(options.timeout) + ".\n";
}

/// Leaves out the plans that `why_not` gives a reason against, and tells it.
void skip_plans(std::vector<named_plan>& plans,
                const std::function<std::string(const fault_plan&)>& skip_reason) {
  std::erase_if(plans, [&](const named_plan& each) {
    const auto reason = skip_reason(each.plan);
    if (!reason.empty()) std::cerr << each.name << " is left out: " << reason << "\n";
    return !reason.empty();
  });
}

/// What the command line and its files say; throws std::invalid_argument with one line for people.
experiment resolve_experiment(const command_options& args, experiment spec) {
  if (!args.config.empty()) {
    auto loaded = load_experiment(args.config, spec);
    if (!loaded) throw std::invalid_argument{loaded.error().text};
    spec = std::move(*loaded);
  }
  if (!args.plan.empty()) {
    auto plan = load_named_plan(args.plan);
    if (!plan) throw std::invalid_argument{plan.error().text};
    spec.fault_plans = {std::move(*plan)};
  }
  if (!args.faults.empty()) {
    spec.fault_plans = named_plans();
    std::erase_if(spec.fault_plans, [&](const named_plan& each) {
      return std::ranges::find(args.faults, each.name) == args.faults.end();
    });
  }
  if (!args.only.empty()) spec.name_filters = args.only;
  spec.nodes = args.nodes.value_or(spec.nodes);
  spec.seed = args.seed.value_or(spec.seed);
  spec.seeds = args.seeds.value_or(spec.seeds);
  spec.jobs = args.jobs.value_or(spec.jobs);
  if (args.within_ms) spec.latency_target = std::chrono::milliseconds{*args.within_ms};
  if (args.timeout_ms) spec.clients.timeout = std::chrono::milliseconds{*args.timeout_ms};
  if (args.switch_after_ms)
    spec.clients.switch_after = std::chrono::milliseconds{*args.switch_after_ms};
  // The plans that come with the lab are for three nodes; a single plan is meant as it is.
  if (spec.fault_plans.size() > 1)
    skip_plans(spec.fault_plans,
               [&](const fault_plan& plan) { return validate_plan(plan, spec.nodes); });
  return spec;
}

/// On a terminal one line that is written over; else one a tenth of the way.
void print_progress(std::size_t done, std::size_t total) {
  const bool terminal = isatty(STDERR_FILENO) == 1;
  if (!terminal && done * 10 / total == (done - 1) * 10 / total) return;
  std::fprintf(stderr, "%s%zu of %zu runs%s", terminal ? "\r" : "", done, total,
               terminal && done < total ? "" : "\n");
}

/// The same with processes, as far as that is possible.
comparison run_real_comparison(experiment spec) {
  skip_plans(spec.fault_plans, [](const fault_plan& plan) { return real_skip_reason(plan); });
  for (const auto& each : real_combinations())
    if (const auto reason = real_skip_reason(each); !reason.empty())
      std::cerr << each.name() << " is left out: " << reason << "\n";
  if (spec.fault_plans.empty()) throw std::invalid_argument{"no plan is left for --real"};
  spec.real_processes = true;
  return run(spec);
}

void run_and_report(const command_options& args, const experiment& defaults) {
  auto spec = resolve_experiment(args, defaults);
  // An older page stays until there is a new one.
  if (!args.html.empty() && !std::ofstream{args.html, std::ios::app})
    throw std::invalid_argument{args.html + ": cannot be written"};
  if (!spec.progress) spec.progress = print_progress;
  const auto simulated = run(spec);
  std::cout << to_text(simulated) << std::flush;
  const auto clients = describe_clients(spec.clients);
  std::vector<report_section> parts{{"simulated", simulated_setup_text + clients, &simulated}};
  comparison real;
  if (args.real) {
    real = run_real_comparison(spec);
    auto agreement = describe_agreement(pair_results(simulated, real));
    for (const auto& each : real.skipped) agreement += each + "\n";
    std::cout << "\nWith processes on this machine:\n" << to_text(real) << "\n" << agreement;
    parts.push_back({"processes on one machine", real_setup_text + clients + agreement, &real});
  }
  if (args.html.empty()) return;
  std::ofstream page{args.html, std::ios::binary};
  page << to_html(parts);
  page.close();
  if (!page) throw std::invalid_argument{args.html + ": cannot be written"};
}

/// The exit code; what went wrong is told.
int exit_code_of(const std::function<void()>& work) {
  int code = exit_failed;
  try {
    work();
    return exit_ok;
  } catch (const std::invalid_argument& e) {
    code = exit_usage;
    std::cerr << e.what() << std::endl;
  } catch (const std::exception& e) {
    std::cerr << e.what() << std::endl;
  }
  return code;
}

std::vector<std::string> plan_names() {
  std::vector<std::string> names;
  for (const auto& each : named_plans()) names.push_back(each.name);
  return names;
}

std::string footer() {
  auto text =
      "Runs the same service in this process, under virtual time, while its clients ask and faults "
      "strike.\nOne row for each way to keep it available.\n\n" +
      column_help() +
      "\nLinks take 0.1 to 0.4 ms here, and a sync of a disk as long as the simulation assumes: "
      "compare the rows\nwith each other, not with a machine. The same seed gives the same table."
      "\n\nFault plans, each on a new cluster, ten seconds long:\n";
  for (const auto& each : named_plans())
    text += "  " + each.name + std::string(17 - each.name.size(), ' ') + each.description + "\n";
  return text +
         "\nExit: 0 compared, 1 a replica broke an invariant, 2 the command line or a file cannot "
         "be used.";
}

}  // namespace

void add_options(CLI::App& command, int& exit_code, const experiment& spec) {
  const auto args = std::make_shared<command_options>();
  command.add_option("--config", args->config, "Nodes, clients and faults, as TOML (docs/lab.md)");
  auto* plan = command.add_option("--plan", args->plan,
                                  "Only a fault plan of your own, as TOML (docs/faults.md)");
  command.add_option("--faults", args->faults, "Some of the plans below, by name; else all")
      ->delimiter(',')
      ->check(CLI::IsMember(plan_names()))
      ->excludes(plan);
  command.add_option("--only", args->only, "Some of the rows, each by a part of its name");
  command.add_option("--nodes", args->nodes, "How many, named a, b, ... (3)")
      ->check(CLI::Range(1, 26));
  command.add_option("--seed", args->seed, "Of the first run of each (1)");
  command.add_option("--seeds", args->seeds, "Runs of each (1)")->check(CLI::Range(1, 10'000));
  command.add_option("--within", args->within_ms, "An answer in time takes no longer, in ms (100)")
      ->check(CLI::Range(1, 60'000));
  command
      .add_option("--patience", args->timeout_ms,
                  "How long a client waits before it gives a request up, in ms (1000)")
      ->check(CLI::Range(1, 60'000));
  command
      .add_option("--silence", args->switch_after_ms,
                  "How long a client hears nothing from a node before it asks the next one, in ms "
                  "(250)")
      ->check(CLI::Range(1, 60'000));
  command.add_option("--jobs", args->jobs, "Runs at a time; else as many as there are processors")
      ->check(CLI::Range(1u, 4096u));
  command.add_flag("--real", args->real,
                   "Then the same with a process for each node on this machine: 20 s for each row "
                   "and plan. Cutting cables and moving an address need root");
  command.add_option("--html", args->html,
                     "Write a page, too: timelines with the faults, and what was lost");
  command.footer(footer());
  command.callback(
      [args, &exit_code, spec] { exit_code = exit_code_of([&] { run_and_report(*args, spec); }); });
}

int main(int argc, char** argv, const experiment& spec) {
  if (const auto code = run_as_node(argc, argv, spec)) return *code;
  CLI::App app{"What does each way to keep this service available give under faults, and cost?"};
  int exit_code = exit_ok;
  add_options(app, exit_code, spec);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& e) {
    return app.exit(e) == 0 ? exit_ok : exit_usage;
  }
  return exit_code;
}

}  // namespace understudy::compare
