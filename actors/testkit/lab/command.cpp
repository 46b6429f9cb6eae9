// add_options() declares the options. After parsing, run_and_report() applies them to the program's
// default experiment (resolve_experiment()), runs the comparison, and prints the report. A row of
// the report is one combination of a failover pattern and a replication pattern.
#include "actors/testkit/lab/command.hpp"

#include <understudy/lab.hpp>

#include "actors/node/host/run_options.hpp"
#include "actors/testkit/lab/report/html_report.hpp"
#include "actors/testkit/lab/report/text_report.hpp"
#include "runtime/core/printable.hpp"
#include "runtime/simulation/faults/plan_duration.hpp"
#include "runtime/simulation/simulation.hpp"

#include <algorithm>
#include <exception>
#include <fstream>
#include <iostream>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <unistd.h>

namespace understudy::compare {

namespace {

constexpr const char* setup_text =
    "Simulated in virtual time. A message takes 0.1 to 0.4 ms between nodes and 0.1 ms between a "
    "client and a node. Disk latencies come from a model. Compare the rows with each other, not "
    "with real hardware. ";

/// The values of the command-line options, which add_options() describes. An empty or unset value
/// keeps the setting of the experiment.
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
};

/// Returns a sentence about the clients' request interval and timeouts, for the HTML report.
std::string describe_clients(const client_options& options) {
  return "Clients send a request every " + format_duration(options.interval) +
         ", switch nodes when a node has not replied for " + format_duration(options.switch_after) +
         ", and time out after " + format_duration(options.timeout) + ".";
}

/// Removes each plan that does not fit a cluster of `nodes` nodes, and prints the reason.
void skip_unfit_plans(std::vector<named_plan>& plans, std::size_t nodes) {
  std::erase_if(plans, [&](const named_plan& each) {
    const auto valid = validate_plan(each.plan, nodes);
    if (!valid) std::cerr << each.name << " is skipped: " << valid.error().text << "\n";
    return !valid;
  });
}

/// Applies the command-line options, and the files that the options name, to `spec`. Throws
/// std::invalid_argument with a one-line message if a file is invalid.
experiment resolve_experiment(const command_options& args, experiment spec) {
  // Start from the file, if there is one.
  if (!args.config.empty()) {
    auto loaded = load_experiment(args.config, spec);
    if (!loaded) throw std::invalid_argument{loaded.error().text};
    spec = std::move(*loaded);
  }

  // --plan and --faults each replace the list of fault plans.
  if (!args.plan.empty()) {
    auto plan = load_named_plan(args.plan);
    if (!plan) throw std::invalid_argument{plan.error().text};
    spec.fault_plans = {std::move(*plan)};
  }
  if (!args.faults.empty()) {
    spec.fault_plans = all_named_plans();
    std::erase_if(spec.fault_plans, [&](const named_plan& each) {
      return std::ranges::find(args.faults, each.name) == args.faults.end();
    });
  }

  // The other options override single settings.
  if (!args.only.empty()) spec.name_filters = args.only;
  spec.nodes = args.nodes.value_or(spec.nodes);
  spec.seed = args.seed.value_or(spec.seed);
  spec.seeds = args.seeds.value_or(spec.seeds);
  spec.jobs = args.jobs.value_or(spec.jobs);
  if (args.within_ms) spec.latency_target = std::chrono::milliseconds{*args.within_ms};
  if (args.timeout_ms) spec.clients.timeout = std::chrono::milliseconds{*args.timeout_ms};
  if (args.switch_after_ms)
    spec.clients.switch_after = std::chrono::milliseconds{*args.switch_after_ms};
  // The built-in plans assume three nodes, so skip the plans that do not fit the node count. A
  // single plan was chosen explicitly and is never skipped.
  if (spec.fault_plans.size() > 1) skip_unfit_plans(spec.fault_plans, spec.nodes);
  return spec;
}

/// Prints a line such as "3 of 20 runs" to standard error. On a terminal, overwrites a single line.
/// Otherwise prints a new line after each tenth of `total`.
void print_progress(std::size_t finished, std::size_t total) {
  const bool terminal = isatty(STDERR_FILENO) == 1;
  const bool begins_next_tenth = finished * 10 / total != (finished - 1) * 10 / total;
  if (!terminal && !begins_next_tenth) return;
  std::cerr << (terminal ? "\r" : "") << finished << " of " << total << " runs"
            << (terminal && finished < total ? "" : "\n");
}

/// Replaces the contents of `file`. Throws std::invalid_argument if the file cannot be written.
void write_output(const std::string& file, const std::string& content) {
  std::ofstream out{file, std::ios::binary};
  out << content;
  out.close();
  if (!out) throw std::invalid_argument{file + ": cannot be written"};
}

/// Prints the lines of `text` to stderr, with the other control characters escaped.
void print_error(const std::string& text) {
  std::istringstream lines{text};
  for (std::string line; std::getline(lines, line);) std::cerr << printable(line) << '\n';
}

/// Runs the comparison, prints its tables, and writes the HTML report if one is wanted.
int run_and_report(const command_options& args, const experiment& defaults) {
  auto spec = resolve_experiment(args, defaults);
  // Check early that the report file is writable. Append mode preserves an existing report until
  // the new report is ready.
  if (!args.html.empty() && !std::ofstream{args.html, std::ios::app})
    throw std::invalid_argument{args.html + ": cannot be written"};
  if (!spec.progress) spec.progress = print_progress;
  const auto result = run(spec);
  std::cout << to_text(result) << std::flush;
  if (!args.html.empty())
    write_output(args.html, to_html(result, setup_text + describe_clients(spec.clients)));
  return exit_ok;
}

std::vector<std::string> plan_names() {
  std::vector<std::string> names;
  for (const auto& each : all_named_plans()) names.push_back(each.name);
  return names;
}

/// Returns the text at the end of `--help`.
std::string footer() {
  auto text =
      "Runs the same service with the same clients and faults in a simulated cluster, in virtual "
      "time.\nEach row of the table is one combination of failover and replication.\n\n" +
      column_help() +
      "\nNetwork latency is 0.1 to 0.4 ms, and disk latencies come from a model. Compare the rows "
      "with each\nother, not with real hardware. The same seed gives the same table."
      "\n\nFault plans, each on a new cluster, ten seconds long:\n";
  constexpr std::size_t plan_name_width = 17;
  for (const auto& each : all_named_plans())
    text += "  " + each.name + std::string(plan_name_width - each.name.size(), ' ') +
            each.description + "\n";
  return text +
         "\nExit codes: 0 success, 1 a replica violated an invariant, 2 invalid command line or "
         "file.";
}

}  // namespace

void add_options(CLI::App& command, int& exit_code, const experiment& spec) {
  const auto args = std::make_shared<command_options>();

  // What to run.
  command.add_option("--config", args->config,
                     "TOML file with nodes, clients and faults (docs/reference/testing.md)");
  auto* plan =
      command.add_option("--plan", args->plan,
                         "Run only the fault plan in this TOML file (docs/reference/testing.md)");
  command
      .add_option("--faults", args->faults, "Built-in fault plans to run (default: the first nine)")
      ->delimiter(',')
      ->check(CLI::IsMember(plan_names()))
      ->excludes(plan);
  command.add_option("--only", args->only,
                     "Run only the rows whose names contain one of these strings");
  command.add_option("--nodes", args->nodes, "Number of nodes, named a, b, ... (3)")
      ->check(CLI::Range(1, 26));
  command.add_option("--seed", args->seed, "First seed (1)");
  command.add_option("--seeds", args->seeds, "Number of seeds per row and plan (1)")
      ->check(CLI::Range(1, 10'000));

  // How the clients behave, and how their requests are judged.
  command.add_option("--within", args->within_ms, "Latency target, in ms (100)")
      ->check(CLI::Range(1, 60'000));
  command.add_option("--timeout", args->timeout_ms, "Request timeout of the clients, in ms (1000)")
      ->check(CLI::Range(1, 60'000));
  command
      .add_option("--silence", args->switch_after_ms,
                  "Time without a reply after which a client switches to the next node, in ms "
                  "(250)")
      ->check(CLI::Range(1, 60'000));

  // How to run and to report.
  command.add_option("--jobs", args->jobs, "Number of parallel runs (default: number of CPUs)")
      ->check(CLI::Range(1u, 4096u));
  command.add_option(
      "--html", args->html,
      "Also write an HTML report with timelines, faults and lost writes to this file");
  command.footer(footer());

  // CLI11 calls this after parsing. An invalid input throws std::invalid_argument.
  command.callback([args, &exit_code, spec] {
    try {
      exit_code = run_and_report(*args, spec);
    } catch (const std::invalid_argument& e) {
      print_error(e.what());
      exit_code = exit_usage;
    } catch (const std::exception& e) {
      print_error(e.what());
      exit_code = exit_failed;
    }
  });
}

int main(int argc, char** argv, const experiment& spec) {
  CLI::App app{"Compare failover and replication patterns for this service under faults"};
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
