#pragma once
/// Validates the simulator against real processes by comparing the longest outage and the number of
/// lost writes of each simulated run with the matching real run.

#include <understudy/lab.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace understudy::compare {

/// A simulated value and a real value agree if the values differ by at most this factor.
inline constexpr double agreement_factor = 2;
// The absolute differences in outage time and in lost writes up to which a simulated run and a real
// run still agree. The values cover the random variation between two runs: the duration of one
// election, and the number of writes that clients send during one election.
inline constexpr duration outage_slack = std::chrono::milliseconds{300};
inline constexpr std::uint64_t lost_slack = 50;

/// The simulated and the real results of one combination of failover and replication patterns under
/// one fault plan.
struct result_pair {
  std::string combination, plan;
  struct summary {
    duration outage;
    std::uint64_t lost;
  } simulated, real;
  /// The longest time that the kernel took to end a killed process in the run with real processes.
  /// During that time the process's TCP port stays open and clients receive no reply. In the
  /// simulator, a killed process refuses connections immediately.
  duration kill_delay{0};

  /// Returns true if the longest outages of the simulated run and the real run differ by at most
  /// the factor `agreement_factor` or the time `outage_slack`.
  bool outages_agree() const;
  /// Returns true if the simulated run and the real run lost a similar number of writes: within the
  /// factor `agreement_factor` or within `lost_slack` writes. Returns false if only one of the two
  /// runs lost writes.
  bool losses_agree() const;
};

/// Pairs each result in `real` with the result in `simulated` for the same table row and fault
/// plan. The pairs are ordered by table row and then by fault plan. Omits real results that have no
/// simulated counterpart.
std::vector<result_pair> pair_results(const comparison& simulated, const comparison& real);

/// Returns a summary such as "53 of 54 longest outages agree with the simulated ones ...", followed
/// by one line for each disagreement.
std::string describe_agreement(const std::vector<result_pair>& pairs);

}  // namespace understudy::compare
