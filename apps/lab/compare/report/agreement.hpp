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
// Absolute differences that also count as agreement. The slack covers the random variation between
// two runs: one election, and the writes that clients send during one election.
inline constexpr duration outage_slack = std::chrono::milliseconds{300};
inline constexpr std::uint64_t lost_slack = 50;

/// The simulated and the real results of one combination under one fault plan.
struct result_pair {
  std::string combination, plan;
  struct summary {
    duration outage;
    std::uint64_t lost;
  } simulated, real;
  /// The longest time that the kernel took to end a killed process in the real run. During that
  /// time the process's port stays open and clients receive no reply. The simulator refuses such
  /// connections immediately.
  duration kill_delay{0};

  /// Returns true if the outages differ by at most `agreement_factor` or `outage_slack`.
  bool outages_agree() const;
  /// Returns true if the numbers of lost writes differ by at most `agreement_factor` or
  /// `lost_slack`. Returns false if only one of the two runs lost writes.
  bool losses_agree() const;
};

/// Pairs each result in `real` with the matching result in `simulated`, ordered by combination and
/// then by plan. Omits real results that have no simulated counterpart.
std::vector<result_pair> pair_results(const comparison& simulated, const comparison& real);

/// Returns a summary such as "53 of 54 longest outages agree with the simulated ones ...", followed
/// by one line for each disagreement.
std::string describe_agreement(const std::vector<result_pair>& pairs);

}  // namespace understudy::compare
