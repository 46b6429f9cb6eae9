#include "actors/testkit/sweep.hpp"

#include "runtime/simulation/faults/shrink.hpp"

#include <exception>

namespace understudy {

scenario_error run_scenario(const std::function<void(const cluster_options&)>& scenario,
                            const cluster_options& options) {
  try {
    scenario(options);
    return std::nullopt;
  } catch (const std::exception& e) {
    return e.what();
  }
}

std::string seed_failure::report(const std::string& replay_command) const {
  std::string text = "seed " + std::to_string(seed) + " fails: " + message + "\n";
  text += plan.faults.empty() ? "without any fault\n"
                              : "with these faults, shrunk from " +
                                    std::to_string(original_fault_count) + ":\n" + to_string(plan);
  text += "timeline before the failure:\n" + timeline;
  return text + "replay: " + replay_command + "\n";
}

std::optional<seed_failure> run_seed(const cluster_options& options,
                                     const checked_scenario& scenario, std::size_t shrink_runs) {
  auto run_options = options;
  run_options.final_timeline = std::make_shared<std::string>();
  run_options.plan = fault_plan_of(options);
  auto outcome = scenario(run_options);
  if (!outcome) return std::nullopt;
  seed_failure failure{options.seed, *run_options.plan, run_options.plan->faults.size(), *outcome,
                       *run_options.final_timeline};
  const auto fails = [&](const fault_plan& plan) {
    run_options.plan = plan;
    auto error = scenario(run_options);
    if (!error) return false;
    failure.message = *error;
    failure.timeline = *run_options.final_timeline;
    return true;
  };
  failure.plan = shrink(failure.plan, fails, shrink_runs);
  return failure;
}

}  // namespace understudy
