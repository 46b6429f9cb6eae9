#pragma once
/// Named fault plans (schedules of injected faults) for `lab compare`. A plan is either built in or
/// read from a user's file. The built-in plans are in faults/ and assume the nodes a, b and c.

#include <understudy/error.hpp>

#include "runtime/simulation/faults/fault_plan.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace understudy::compare {

/// A fault plan with the labels that reports show.
struct named_plan {
  std::string name;  ///< The name of a built-in plan, such as "leader-dies", or a file name.
  /// A summary of the fault plan, taken from the comment on the first line of the plan's TOML file.
  std::string description;
  /// The faults to inject, with the start time and duration of each fault.
  fault_plan plan;
};

/// Returns the fault plans that `lab compare` runs by default, such as "leader-dies".
const std::vector<named_plan>& named_plans();
/// Returns named_plans() and the plans that run only on request, such as "regions" and "grow".
std::vector<named_plan> all_named_plans();
/// Loads a plan from a TOML file in the format of docs/reference/testing.md.
result<named_plan> load_named_plan(const std::string& file);

/// Checks that every fault starts before the plan ends and names only nodes of a cluster with
/// `nodes` nodes ("a", "b", ...), and that only new nodes join.
status validate_plan(const fault_plan& plan, std::size_t nodes);

}  // namespace understudy::compare
