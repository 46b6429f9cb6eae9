// Runs the sweep. docs/internals/testing.md explains its use. The environment variables are:
//   UNDERSTUDY_SWARM_SECONDS  runs fresh seeds for this time, instead of the fixed seeds
//   UNDERSTUDY_SEED           runs only this seed, or starts there if a time or a count is given
//   UNDERSTUDY_SEEDS          the number of seeds
//   UNDERSTUDY_ONLY           the switches that may be on, with commas between them
//   UNDERSTUDY_WITH           skips the seeds in which any of these switches is off
//   UNDERSTUDY_SHRINK_RUNS    the most runs for shrinking a plan
//   UNDERSTUDY_FINDINGS       the number of findings after which the sweep stops
//   UNDERSTUDY_DEBUG_LOGS     adds the nodes' debug records to the timeline
#include "runtime/live/posix/live_random.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/simulation/faults/shrink.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/swarm/trial.hpp"

#include <fmt/ranges.h>

#include <cstring>
#include <fstream>
#include <regex>
#include <sstream>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

namespace understudy::swarm {
namespace {

constexpr std::uint64_t fixed_seeds = 40;
/// Only ends a run that loops for ever.
constexpr rlim_t cpu_seconds_max = 300;

/// Runs `plan` in a child process, so that a crash is a finding like any other, and can be shrunk.
trial_result run_isolated(const scenario& plan) {
  const std::unique_ptr<FILE, int (*)(FILE*)> file{std::tmpfile(), std::fclose};
  std::fflush(nullptr);
  const auto child = file ? fork() : -1;
  if (child < 0) throw std::system_error{errno, std::generic_category(), "cannot start a run"};
  if (child == 0)
    [&]() noexcept {
      const rlimit limit{cpu_seconds_max, cpu_seconds_max + 1};
      setrlimit(RLIMIT_CPU, &limit);
      const auto result = run_trial(plan);
      std::fwrite(&result.coverage, sizeof result.coverage, 1, file.get());
      std::fwrite(&result.stats, sizeof result.stats, 1, file.get());
      fmt::print(file.get(), "{}\f{}", result.finding, result.timeline);
      _exit(std::fflush(file.get()));
    }();
  int status = 0;
  waitpid(child, &status, 0);
  std::rewind(file.get());
  trial_result result;
  if (status != 0 || std::fread(&result.coverage, sizeof result.coverage, 1, file.get()) != 1 ||
      std::fread(&result.stats, sizeof result.stats, 1, file.get()) != 1) {
    result.finding = fmt::format(
        "crash: {}", WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : "the process has exited");
    return result;
  }
  for (auto* text : {&result.finding, &result.timeline})
    for (int c = 0; (c = std::fgetc(file.get())) != EOF && c != '\f';)
      *text += static_cast<char>(c);
  return result;
}

/// Returns the start of `finding` without numbers and the names of nodes. The shrinker keeps this
/// part, so that it does not wander off to another finding.
std::string signature_of(const std::string& finding) {
  return std::regex_replace(finding.substr(0, finding.find('\n')),
                            std::regex{R"([0-9/]+|\b[a-i]\b)"}, "")
      .substr(0, 40);
}

std::string shrink_and_report(const choices& failed, trial_result result) {
  auto runs_left = sim::number_from_environment("UNDERSTUDY_SHRINK_RUNS").value_or(100);
  const auto needed = shrink_list(failed.switched_on(), [&](const names& only) {
    if (runs_left == 0) return false;
    --runs_left;
    choices draw{failed.seed(), only};
    auto next = run_isolated(draw_scenario(draw));
    if (signature_of(next.finding) != signature_of(result.finding)) return false;
    result = std::move(next);
    return true;
  });
  choices draw{failed.seed(), needed};
  const auto plan = to_string(draw_scenario(draw));
  const auto path = fmt::format("{}swarm-{}.log", testing::TempDir(), failed.seed());
  const auto report =
      fmt::format("seed {0}: {1}\n{2}replay: make swarm SEED={0} ONLY={3},\n", failed.seed(),
                  result.finding, plan, fmt::join(draw.switched_on(), ","));
  std::ofstream{path} << report << result.timeline;
  return report + "timeline: " + path;
}

std::optional<names> switches_in(const char* variable) {
  const auto* text = std::getenv(variable);
  if (text == nullptr || *text == '\0') return std::nullopt;
  names only;
  std::istringstream list{text};
  for (std::string each; std::getline(list, each, ',');) only.push_back(each);
  return only;
}

names unreached_marks(const coverage_counts& reached) {
  names marks;
  for (std::size_t i = 0; i < coverage_point_count; ++i)
    if (const auto mark = static_cast<coverage_point>(i); reached.count(mark) == 0)
      marks.push_back(to_string(mark));
  return marks;
}

double percent(std::uint64_t part, std::uint64_t whole) {
  return whole == 0 ? 0 : 100.0 * static_cast<double>(part) / static_cast<double>(whole);
}

void print_statistics(const statistics& total, std::uint64_t runs) {
  const auto [present, overwritten, journaled] = total.checked_writes;
  fmt::print("{} faults, {} damaged files\nshare of the runs in which a check was in force:\n",
             total.faults, total.damaged_files);
  for (std::size_t i = 0; i < check_names.size(); ++i)
    fmt::print("  {:3.0f} %  {}\n", percent(total.runs_with[i], runs), check_names[i]);
  fmt::print(
      "{:.1f} % of {} acknowledged writes were checked as present ({}), overwritten ({}) or "
      "journaled ({})\n",
      percent(present + overwritten + journaled, total.acknowledged_writes),
      total.acknowledged_writes, present, overwritten, journaled);
}

TEST(Swarm, FindsNothing) {
  using sim::number_from_environment;
  const auto seconds = number_from_environment("UNDERSTUDY_SWARM_SECONDS");
  const auto given = number_from_environment("UNDERSTUDY_SEED");
  const auto first = given.value_or(seconds ? live_random{}.next() % UINT32_MAX : 1);
  const auto count = number_from_environment("UNDERSTUDY_SEEDS")
                         .value_or(seconds ? UINT64_MAX
                                   : given ? 1
                                           : fixed_seeds);
  const auto findings_max = number_from_environment("UNDERSTUDY_FINDINGS").value_or(1);
  const auto started_at = std::chrono::steady_clock::now();
  const auto elapsed = [&] {
    return static_cast<std::uint64_t>((std::chrono::steady_clock::now() - started_at) / 1s);
  };
  coverage_counts reached;
  statistics total;
  const auto wanted = switches_in("UNDERSTUDY_WITH").value_or(names{});
  std::uint64_t runs = 0, skipped = 0, findings = 0;
  for (; runs < count && findings < findings_max && elapsed() < seconds.value_or(UINT64_MAX);
       ++runs) {
    choices draw{first + runs, switches_in("UNDERSTUDY_ONLY")};
    const auto plan = draw_scenario(draw);
    if (std::ranges::any_of(wanted, [&](const auto& each) {
          return std::ranges::count(draw.switched_on(), each) == 0;
        })) {
      ++skipped;
      continue;
    }
    auto result = run_isolated(plan);
    reached += result.coverage;
    total += result.stats;
    if (result.finding.empty()) continue;
    ++findings;
    ADD_FAILURE() << shrink_and_report(draw, std::move(result));
  }
  rusage used{};
  getrusage(RUSAGE_CHILDREN, &used);
  fmt::print(
      "{} seeds from {} on, {} s of CPU time, {} findings\ncoverage marks that no run has reached: "
      "{}\n",
      runs - skipped, first, used.ru_utime.tv_sec + used.ru_stime.tv_sec, findings,
      fmt::join(unreached_marks(reached), " "));
  print_statistics(total, runs - skipped);
}

}  // namespace
}  // namespace understudy::swarm
