#include "actors/testkit/sweep.hpp"

#include "runtime/simulation/faults/shrink.hpp"

#include <exception>

namespace understudy {

namespace {

/// A program that tosses one real coin repeats its run half of the time, so one repetition is not
/// enough. The repetitions cost little beside the runs that shrink a plan.
constexpr int repetitions = 8;

}  // namespace

scenario_error run_scenario(const std::function<void(const cluster_options&)>& scenario,
                            const cluster_options& options) {
  try {
    scenario(options);
    return std::nullopt;
  } catch (const simulation_failure& e) {
    // The report prints the timeline of the record.
    return options.record && !options.record->timeline.empty() ? e.summary : e.what();
  } catch (const std::exception& e) {
    return e.what();
  }
}

std::string seed_failure::report(const std::string& replay_command) const {
  std::string text = "seed " + std::to_string(seed) + " fails: " + message + "\n";
  const auto origin =
      is_reproducible ? ", shrunk from " + std::to_string(original_fault_count) : "";
  text += plan.faults.empty() ? "without any fault\n"
                              : "with these faults" + origin + ":\n" + to_string(plan);
  text += "timeline before the failure:\n" + timeline;
  if (!is_reproducible)
    text +=
        "the replay may pass, because two runs with this seed have differed: the program or the "
        "test uses something that the seed does not determine, such as random numbers, the "
        "machine's clock, a thread, the order of pointers, or a variable that outlives a run\n";
  return text + "replay: " + replay_command + "\n";
}

std::optional<seed_failure> run_seed(const cluster_options& options,
                                     const checked_scenario& scenario, std::size_t shrink_runs) {
  // Each run leaves its timeline and its trace hash in `record`.
  const auto record = std::make_shared<run_record>();
  auto run_options = options;
  run_options.record = record;
  const auto run = [&](const fault_plan& plan) {
    *record = {};
    run_options.plan = plan;
    return scenario(run_options);
  };

  // Run the plan that the seed generates.
  const auto original = fault_plan_of(options);
  const auto outcome = run(original);
  if (!outcome) return std::nullopt;
  seed_failure failure{options.seed, original, original.faults.size(), *outcome, record->timeline};

  // Shrinking is meaningful only if the same plan fails in the same way each time.
  const auto trace_hash = record->trace_hash;
  for (int i = 0; i < repetitions && failure.is_reproducible; ++i)
    failure.is_reproducible = run(original) && record->trace_hash == trace_hash;
  if (!failure.is_reproducible) return failure;

  // Shrink the plan, and keep the message and the timeline of the last run that failed.
  const auto fails = [&](const fault_plan& plan) {
    const auto error = run(plan);
    if (!error) return false;
    failure.message = *error;
    failure.timeline = record->timeline;
    return true;
  };
  failure.plan = shrink(failure.plan, fails, shrink_runs);
  return failure;
}

}  // namespace understudy
