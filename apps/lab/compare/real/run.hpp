#pragma once
/// Runs one combination of failover and replication patterns under one fault plan, with real
/// processes on this machine (`lab compare --real`).

#include <understudy/lab.hpp>

#include "apps/lab/compare/combinations.hpp"

#include <string>

namespace understudy::compare {

/// Returns the reason why this machine cannot run the given failover and replication patterns, or
/// the given fault plan, with real processes. Returns an empty string if the run is possible.
std::string real_skip_reason(const combination& combo);
std::string real_skip_reason(const fault_plan& plan);

/// Runs the fault plan `plan` under client load with real processes in real time, and returns the
/// raw data of the run. Throws std::runtime_error if the cluster does not serve requests before the
/// faults start or after the faults are healed.
run_record run_real(const experiment& spec, const combination& combo, const fault_plan& plan,
                    std::uint64_t seed);
/// Measures the resource usage of `combo` under a write-only load without faults.
resource_usage measure_real_usage(const experiment& spec, const combination& combo,
                                  std::uint64_t seed);

}  // namespace understudy::compare
