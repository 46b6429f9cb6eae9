#pragma once
/// Runs one combination of failover and replication patterns under one fault plan in the simulator.

#include <understudy/lab.hpp>

#include "actors/testkit/lab/combinations.hpp"

namespace understudy::compare {

/// Runs `plan` under client load, heals all faults, and reads the final state of all records.
/// Throws simulation_failure if a replica violates an invariant or if the healed cluster does not
/// reply.
run_record run_simulated(const experiment& spec, const combination& combo, const fault_plan& plan,
                         std::uint64_t seed);

/// Measures the resource usage of `combo` under a write-only load without faults. The per-write
/// values exclude the traffic of an idle cluster.
resource_usage measure_simulated_usage(const experiment& spec, const combination& combo,
                                       std::uint64_t seed);

}  // namespace understudy::compare
