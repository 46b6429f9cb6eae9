#pragma once
/// One combination under one fault plan, with a process for each node on this machine.

#include <understudy/lab.hpp>

#include "apps/lab/compare/combinations.hpp"

#include <string>
#include <vector>

namespace understudy::compare {

/// Those of this framework, and the other systems of peers/ among them: each beside those that
/// clients reach the same way.
const std::vector<combination>& real_combinations();
/// Why a combination, or a plan, cannot be had with processes here; empty: it can.
std::string real_skip_reason(const combination& combo);
std::string real_skip_reason(const fault_plan& plan);

/// As simulate(), in real time. Throws does_not_work when the cluster does not answer before the
/// faults, or once they are over.
run_record run_real(const experiment& spec, const combination& combo, const fault_plan& plan,
                    std::uint64_t seed);
resource_usage measure_real_usage(const experiment& spec, const combination& combo,
                                  std::uint64_t seed);

}  // namespace understudy::compare
