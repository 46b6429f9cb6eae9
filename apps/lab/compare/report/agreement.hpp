#pragma once
/// Whether the simulation tells what processes do: longest outages and lost writes of both, side by
/// side. Pure.

#include <understudy/lab.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace understudy::compare {

inline constexpr double agreement_factor = 2;
// What may lie between two runs by chance: an election, and the writes that clients send meanwhile.
inline constexpr duration outage_slack = std::chrono::milliseconds{300};
inline constexpr std::uint64_t lost_slack = 50;

/// Of one combination under one plan.
struct result_pair {
  std::string combination, plan;
  struct summary {
    duration outage;
    std::uint64_t lost;
  } simulated, real;
  /// The longest time that the kernel took to end a killed process. Until then its port was open,
  /// and clients that asked there heard nothing; simulated, they are refused at once.
  duration kill_delay{0};

  /// Within the factor, or the slack.
  bool outages_agree() const;
  /// Likewise; but none is none: a combination that loses nothing loses nothing in both.
  bool losses_agree() const;
};

/// By combination, then by plan, as they are in `real`; what was not simulated is left out.
std::vector<result_pair> pair_results(const comparison& simulated, const comparison& real);

/// "53 of 54 longest outages agree with the simulated ones within a factor of 2, or 0.3 s. ..." and
/// a line for each that does not.
std::string describe_agreement(const std::vector<result_pair>& pairs);

}  // namespace understudy::compare
