#pragma once
/// Runs a scenario over many seeds. For a seed that fails it finds the shortest fault plan that
/// still makes it fail, and reports what happened.
///
/// A scenario builds a cluster from the options it is given, which carry the seed and the plan, and
/// throws when something is wrong. It must take time and chance from the cluster only, so that the
/// same options give the same run.

#include <understudy/simulated_cluster.hpp>

#include <functional>
#include <optional>
#include <string>

namespace understudy {

/// What is wrong with a run; nullopt: nothing.
using scenario_error = std::optional<std::string>;
using checked_scenario = std::function<scenario_error(const cluster_options&)>;

/// Runs it and turns an exception into text.
scenario_error run_scenario(const std::function<void(const cluster_options&)>& scenario,
                            const cluster_options& options);

struct seed_failure {
  std::uint64_t seed;
  fault_plan plan;                   ///< the shortest found
  std::size_t original_fault_count;  ///< in the plan that failed first
  std::string message;               ///< with the shortest plan
  std::string timeline;              ///< of that run, its end

  /// For people: all of it. `replay`: the command that runs it again.
  std::string report(const std::string& replay_command) const;
};

/// One seed. `shrink_runs`: how many runs may be spent on shortening the plan of one that fails.
std::optional<seed_failure> run_seed(const cluster_options& options,
                                     const checked_scenario& scenario,
                                     std::size_t shrink_runs = 200);

}  // namespace understudy
