#pragma once
/// Injects the faults of a fault plan (a timed list of faults) into a simulation, and undoes them.
/// Implements simulation::play() and simulation::heal_all().

#include "runtime/simulation/faults/fault_plan.hpp"

namespace understudy::sim {

class world;

/// Schedules the faults of `plan` and returns the plan with the generated faults included. Fails
/// the run if a fault names an unknown node.
fault_plan play(world& sim, fault_plan plan);
/// Ends all active faults, cancels all scheduled faults, and restarts the nodes that are down.
void heal_all(world& sim);

}  // namespace understudy::sim
