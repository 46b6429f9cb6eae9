#pragma once
/// One combination under one fault plan, simulated.

#include <understudy/lab.hpp>

#include "apps/lab/compare/combinations.hpp"

namespace understudy::compare {

/// Plays the plan under load, heals everything, and reads what is left. Throws
/// simulation_failure when a replica breaks an invariant, or when the healed cluster does not
/// answer.
run_record run_simulated(const experiment& spec, const combination& combo, const fault_plan& plan,
                         std::uint64_t seed);

/// What a write costs beyond what passes when nobody asks, without faults.
resource_usage measure_simulated_usage(const experiment& spec, const combination& combo,
                                       std::uint64_t seed);

}  // namespace understudy::compare
