#pragma once
/// Fault plans, which list the faults to inject into a simulation, with start times and durations.
///
/// A plan is generated from a seed, built in code, or loaded from a file (plan_file.hpp).
/// simulation::play() executes a plan, and undoes each fault when the fault's duration has elapsed.

#include "runtime/core/time.hpp"
#include "runtime/simulation/faults/fault_kinds.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// A placeholder in `fault::nodes` for the node that is the leader when the fault starts. See
/// simulation::set_leader_locator().
inline constexpr const char* current_leader = "leader";

/// One scheduled fault.
struct fault {
  duration at;     ///< The start time, relative to the start of the plan.
  duration lasts;  ///< The time from the start of the fault until the simulator undoes the fault.
  /// The kind of fault.
  fault_kind kind;
  /// The names of the target nodes, which may include `current_leader`. Empty for kinds that affect
  /// the whole network.
  std::vector<std::string> nodes;
  /// The strength of the fault, such as a probability or a delay. The unit depends on `kind`.
  double amount = 0;
  /// Only for fault_kind::crash_actor: the name of the actor, or empty for any actor.
  std::string actor = {};

  /// Compares all fields.
  bool operator==(const fault&) const = default;
};
/// Formats a fault for logs, as in "at 1.250 s for 0.300 s: partition a b".
std::string to_string(const fault& f);

/// A preset for the frequency, duration and strength of generated faults.
enum class intensity : unsigned char {
  calm,    ///< One mild fault every 2 to 5 s.
  rough,   ///< Faults of most kinds every 0.3 to 1.5 s. A few faults may overlap.
  brutal,  ///< Strong faults every 30 to 400 ms. Several faults are almost always active.
};
/// Returns "calm", "rough" or "brutal".
std::string to_string(intensity level);

/// The parameters for generating random faults. Unset fields take their values from `level`.
struct generator_options {
  /// The preset that provides the defaults and the strength of the faults.
  intensity level = intensity::rough;
  /// The time span within which faults start.
  duration length{0};
  /// The minimum time between the starts of two consecutive faults.
  std::optional<duration> gap_min = {};
  /// The maximum time between the starts of two consecutive faults.
  std::optional<duration> gap_max = {};
  /// The minimum duration of one fault.
  std::optional<duration> lasts_min = {};
  /// The maximum duration of one fault.
  std::optional<duration> lasts_max = {};
  /// Overrides the relative frequency of individual fault kinds. A weight of 0 disables a kind.
  std::map<fault_kind, std::uint32_t> weights = {};

  /// Compares all fields.
  bool operator==(const generator_options&) const = default;
};

/// A schedule of faults for one simulation run.
struct fault_plan {
  /// The explicitly scheduled faults.
  std::vector<fault> faults;
  /// The total duration of this fault plan, for which a simulation run keeps executing.
  duration length{0};
  /// If set, simulation::play() adds random faults, generated from the simulation's seed for the
  /// simulation's nodes.
  std::optional<generator_options> generate = {};

  /// Compares all fields.
  bool operator==(const fault_plan&) const = default;
};
/// Formats the explicit faults of `plan`, one fault per line.
std::string to_string(const fault_plan& plan);

/// Generates random faults for `nodes`. The same arguments always give the same plan. The faults
/// are sorted by start time, and `generate` is unset in the result.
fault_plan make_fault_plan(std::uint64_t seed, const std::vector<std::string>& nodes,
                           const generator_options& generator);
/// Generates a plan of random faults for `nodes` that start within the time `length`, with the
/// default generator options of the intensity `level`.
fault_plan make_fault_plan(std::uint64_t seed, const std::vector<std::string>& nodes,
                           intensity level, duration length);
/// Generates the random faults that `plan.generate` requests, and returns `plan` with those faults
/// appended and with `generate` unset. Extends `plan.length` to `plan.generate->length` if
/// necessary.
fault_plan expand_plan(fault_plan plan, std::uint64_t seed, const std::vector<std::string>& nodes);

}  // namespace understudy
