#pragma once
/// Plays fault plans on a world. A fault that lasts ends by itself; heal_everything() ends all.

#include "runtime/simulation/faults/fault_plan.hpp"

namespace understudy::sim {

class world;

/// Returns the plan with what its recipe gave. A plan that names unknown nodes fails the run.
fault_plan play(world& sim, fault_plan plan);
void heal_all(world& sim);

}  // namespace understudy::sim
