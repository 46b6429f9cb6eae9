#include "actors/compare/command.hpp"

#include "actors/compare/experiment_file.hpp"
#include "actors/compare/real/run.hpp"
#include "actors/compare/report/agreement.hpp"
#include "actors/compare/report/page.hpp"
#include "actors/compare/report/text.hpp"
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

namespace us::compare {

namespace {

constexpr int exit_compared = 0;
constexpr int exit_broken = 1;
constexpr int exit_usage = 2;

constexpr const char* made_simulated =
    "Simulated, in virtual time: between nodes a message takes 0.1 to 0.4 ms, between a client and "
    "a node 0.1 ms, and disks take what the simulation assumes. Compare the rows with each other, "
    "not with a machine. ";
const std::string made_for_real =
    "Real processes on one machine, which share its processors and its disk. Where a node loses "
    "power, its cable is pulled and its processes are killed: what they had written and not synced "
    "stays, which it would not. Each request has a connection of its own: over HTTP to this "
    "framework and to etcd (its JSON gateway), over its own protocol to Redis.\n";

struct options {
  std::string config;
  std::string plan;
  std::vector<std::string> faults;
  std::vector<std::string> only;
  std::optional<std::size_t> nodes;
  std::optional<std::uint64_t> seed;
  std::optional<std::uint64_t> seeds;
  std::optional<unsigned> within_ms;
  std::optional<unsigned> timeout_ms;
  std::optional<unsigned> silence_ms;
  std::optional<unsigned> jobs;
  std::string html;
  bool real = false;
};

/// What the clients of a comparison do, on its page.
std::string told(const clients_options& how) {
  return "Clients ask every " + format_duration(how.interval) +
         ", leave a node that has been silent for " + format_duration(how.silence) +
         ", and give a request up after " + format_duration(how.timeout) + ".\n";
}

/// Leaves out the plans that `why_not` gives a reason against, and tells it.
void leave_out(std::vector<named_plan>& plans,
               const std::function<std::string(const fault_plan&)>& skip_reason) {
  std::erase_if(plans, [&](const named_plan& each) {
    const auto reason = skip_reason(each.plan);
    if (!reason.empty()) std::cerr << each.name << " is left out: " << reason << "\n";
    return !reason.empty();
  });
}

/// What the command line and its files say; throws std::invalid_argument with one line for people.
experiment chosen(const options& how, experiment what) {
  if (!how.config.empty()) {
    auto loaded = load_experiment(how.config, what);
    if (!loaded) throw std::invalid_argument{loaded.error().text};
    what = std::move(*loaded);
  }
  if (!how.plan.empty()) {
    auto plan = load_named_plan(how.plan);
    if (!plan) throw std::invalid_argument{plan.error().text};
    what.faults = {std::move(*plan)};
  }
  if (!how.faults.empty()) {
    what.faults = named_plans();
    std::erase_if(what.faults, [&](const named_plan& each) {
      return std::ranges::find(how.faults, each.name) == how.faults.end();
    });
  }
  if (!how.only.empty()) what.only = how.only;
  what.nodes = how.nodes.value_or(what.nodes);
  what.seed = how.seed.value_or(what.seed);
  what.seeds = how.seeds.value_or(what.seeds);
  what.jobs = how.jobs.value_or(what.jobs);
  if (how.within_ms) what.bound = std::chrono::milliseconds{*how.within_ms};
  if (how.timeout_ms) what.clients.timeout = std::chrono::milliseconds{*how.timeout_ms};
  if (how.silence_ms) what.clients.silence = std::chrono::milliseconds{*how.silence_ms};
  // The plans that come with the lab are for three nodes; a single plan is meant as it is.
  if (what.faults.size() > 1)
    leave_out(what.faults,
              [&](const fault_plan& plan) { return validate_plan(plan, what.nodes); });
  return what;
}

/// On a terminal one line that is written over; else one a tenth of the way.
void print_progress(std::size_t done, std::size_t all) {
  const bool terminal = isatty(STDERR_FILENO) == 1;
  if (!terminal && done * 10 / all == (done - 1) * 10 / all) return;
  std::fprintf(stderr, "%s%zu of %zu runs%s", terminal ? "\r" : "", done, all,
               terminal && done < all ? "" : "\n");
}

/// The same with processes, as far as that is possible.
comparison compare_for_real(experiment what) {
  leave_out(what.faults, [](const fault_plan& plan) { return real_skip_reason(plan); });
  for (const auto& each : real_combinations())
    if (const auto reason = real_skip_reason(each); !reason.empty())
      std::cerr << each.name() << " is left out: " << reason << "\n";
  if (what.faults.empty()) throw std::invalid_argument{"no plan is left for --real"};
  what.real = true;
  return run(what);
}

void compare(const options& how, const experiment& otherwise) {
  auto what = chosen(how, otherwise);
  // An older page stays until there is a new one.
  if (!how.html.empty() && !std::ofstream{how.html, std::ios::app})
    throw std::invalid_argument{how.html + ": cannot be written"};
  if (!what.progress) what.progress = print_progress;
  const auto simulated = run(what);
  std::cout << to_text(simulated) << std::flush;
  const auto clients = told(what.clients);
  std::vector<report_section> parts{{"simulated", made_simulated + clients, &simulated}};
  comparison real;
  if (how.real) {
    real = compare_for_real(what);
    auto agreement = describe(pairs_of(simulated, real));
    for (const auto& each : real.left_out) agreement += each + "\n";
    std::cout << "\nWith processes on this machine:\n" << to_text(real) << "\n" << agreement;
    parts.push_back({"processes on one machine", made_for_real + clients + agreement, &real});
  }
  if (how.html.empty()) return;
  std::ofstream page{how.html, std::ios::binary};
  page << to_page(parts);
  page.close();
  if (!page) throw std::invalid_argument{how.html + ": cannot be written"};
}

/// The exit code; what went wrong is told.
int exit_code_of(const std::function<void()>& work) {
  int code = exit_broken;
  try {
    work();
    return exit_compared;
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
    text += "  " + each.name + std::string(17 - each.name.size(), ' ') + each.what + "\n";
  return text +
         "\nExit: 0 compared, 1 a replica broke an invariant, 2 the command line or a file cannot "
         "be used.";
}

}  // namespace

void add_options(CLI::App& command, int& exit_code, const experiment& what) {
  const auto how = std::make_shared<options>();
  command.add_option("--config", how->config, "Nodes, clients and faults, as TOML (docs/lab.md)");
  auto* plan = command.add_option("--plan", how->plan,
                                  "Only a fault plan of your own, as TOML (docs/faults.md)");
  command.add_option("--faults", how->faults, "Some of the plans below, by name; else all")
      ->delimiter(',')
      ->check(CLI::IsMember(plan_names()))
      ->excludes(plan);
  command.add_option("--only", how->only, "Some of the rows, each by a part of its name");
  command.add_option("--nodes", how->nodes, "How many, named a, b, ... (3)")
      ->check(CLI::Range(1, 26));
  command.add_option("--seed", how->seed, "Of the first run of each (1)");
  command.add_option("--seeds", how->seeds, "Runs of each (1)")->check(CLI::Range(1, 10'000));
  command.add_option("--within", how->within_ms, "An answer in time takes no longer, in ms (100)")
      ->check(CLI::Range(1, 60'000));
  command
      .add_option("--patience", how->timeout_ms,
                  "How long a client waits before it gives a request up, in ms (1000)")
      ->check(CLI::Range(1, 60'000));
  command
      .add_option("--silence", how->silence_ms,
                  "How long a client hears nothing from a node before it asks the next one, in ms "
                  "(250)")
      ->check(CLI::Range(1, 60'000));
  command.add_option("--jobs", how->jobs, "Runs at a time; else as many as there are processors")
      ->check(CLI::Range(1u, 4096u));
  command.add_flag("--real", how->real,
                   "Then the same with a process for each node on this machine: 20 s for each row "
                   "and plan. Cutting cables and moving an address need root");
  command.add_option("--html", how->html,
                     "Write a page, too: timelines with the faults, and what was lost");
  command.footer(footer());
  command.callback(
      [how, &exit_code, what] { exit_code = exit_code_of([&] { compare(*how, what); }); });
}

int main(int argc, char** argv, const experiment& what) {
  if (const auto code = run_as_node(argc, argv, what)) return *code;
  CLI::App line{"What does each way to keep this service available give under faults, and cost?"};
  int exit_code = exit_compared;
  add_options(line, exit_code, what);
  try {
    line.parse(argc, argv);
  } catch (const CLI::ParseError& e) {
    return line.exit(e) == 0 ? exit_compared : exit_usage;
  }
  return exit_code;
}

}  // namespace us::compare
