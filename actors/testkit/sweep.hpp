#pragma once
/// Runs a simulation test (a scenario) for one of the many random seeds of a sweep. If the run
/// fails, searches for a shorter list of injected faults (fault plan) that still fails, and builds
/// a report. This header does not depend on a test framework; see understudy/testing.hpp for
/// GoogleTest.
///
/// A scenario builds a cluster from the given options, which carry the seed and the fault plan, and
/// throws on failure. A scenario must take time and random numbers only from the cluster, so that
/// the same options always produce the same run.

#include <understudy/simulated_cluster.hpp>

#include <functional>
#include <optional>
#include <string>

namespace understudy {

/// The description of a failed run, or nullopt if the run passed.
using scenario_error = std::optional<std::string>;
/// A scenario that returns its failure instead of throwing.
using checked_scenario = std::function<scenario_error(const cluster_options&)>;

/// Runs `scenario` with `options`.
/// @returns the message of the `std::exception` that the scenario threw, or nullopt on success.
scenario_error run_scenario(const std::function<void(const cluster_options&)>& scenario,
                            const cluster_options& options);

/// A random seed for which a simulation failed, with the list of injected faults shrunk to a
/// shorter list that still fails.
struct seed_failure {
  /// The seed of the failing run.
  std::uint64_t seed;
  fault_plan plan;                   ///< The shortest failing plan that was found.
  std::size_t original_fault_count;  ///< The number of faults before shrinking.
  std::string message;               ///< The failure message of the run with `plan`.
  std::string timeline;              ///< The last lines of the event log of the run with `plan`.
  /// False if runs with the same seed and plan have differed. `plan` is then not shrunk.
  bool is_reproducible = true;

  /// Formats all fields as a multi-line report. `replay_command` is the command that repeats the
  /// run.
  std::string report(const std::string& replay_command) const;
};

/// Runs `scenario` with the seed of `options`. If the run fails, repeats it to check that a replay
/// works, and then spends at most `shrink_runs` further runs on shrinking the fault plan.
/// @returns the failure, or nullopt if the run passed.
std::optional<seed_failure> run_seed(const cluster_options& options,
                                     const checked_scenario& scenario,
                                     std::size_t shrink_runs = 200);

}  // namespace understudy
