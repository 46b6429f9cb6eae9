#pragma once
/// Minimizes a fault plan that makes a simulation fail, using delta debugging.
///
/// The shrinker removes progressively smaller chunks of faults as long as the run still fails, and
/// then shortens the remaining faults. All other randomness comes from the seed, so removing a
/// fault does not change the run before the fault's start time.
///
/// Source: Zeller and Hildebrandt, "Simplifying and isolating failure-inducing input", 2002.

#include "runtime/simulation/faults/fault_plan.hpp"

#include <cstddef>
#include <functional>

namespace understudy {

/// Minimizes a fault plan that makes a simulation fail. Returns the smallest failing plan found, or
/// `plan` if no smaller plan fails. `fails` must run the simulation with the given plan and return
/// true if the run fails. `fails` is called at most `runs_max` times.
fault_plan shrink(const fault_plan& plan, const std::function<bool(const fault_plan&)>& fails,
                  std::size_t runs_max);

}  // namespace understudy
