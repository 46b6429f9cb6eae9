#pragma once
/// Fault plans with a name: those of the folder faults/, for nodes a, b and c, and a user's own.

#include <understudy/error.hpp>

#include "runtime/simulation/faults/fault_plan.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace understudy::compare {

struct named_plan {
  std::string name;         ///< "leader-dies"
  std::string description;  ///< for people: the comment that the file begins with
  fault_plan plan;
};

const std::vector<named_plan>& named_plans();
/// A file as docs/faults.md has it.
result<named_plan> load_named_plan(const std::string& file);

/// Why so many nodes, "a", "b", ..., cannot play it as it is meant: one line; empty: they can.
std::string validate_plan(const fault_plan& plan, std::size_t nodes);

}  // namespace understudy::compare
