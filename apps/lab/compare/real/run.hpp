#pragma once
/// Runs one combination under one fault plan with real processes on this machine (`--real`).

#include <understudy/lab.hpp>

#include "apps/lab/compare/combinations.hpp"

#include <string>
#include <vector>

namespace understudy::compare {

/// Returns Understudy's combinations and the baseline systems from baselines/. Each baseline
/// follows the combinations that have the same failover pattern.
const std::vector<combination>& real_combinations();
/// Returns the reason why this machine cannot run the combination or the plan with real processes,
/// or an empty string if the run is possible.
std::string real_skip_reason(const combination& combo);
std::string real_skip_reason(const fault_plan& plan);

/// Like run_simulated(), but with real processes in real time. Throws system_unavailable if the
/// cluster does not serve requests before the faults start or after the faults are healed.
run_record run_real(const experiment& spec, const combination& combo, const fault_plan& plan,
                    std::uint64_t seed);
/// Measures the resource usage of `combo` under a write-only load without faults.
resource_usage measure_real_usage(const experiment& spec, const combination& combo,
                                  std::uint64_t seed);

}  // namespace understudy::compare
