#pragma once
/// Judges which nodes have held the virtual IP addresses of a simulation, and when.

#include "runtime/simulation/machine/sim_vip_manager.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

/// Two nodes that held the virtual IP addresses at the same time, and the total length of the
/// overlap.
struct vip_overlap {
  std::string first;
  std::string second;
  duration length{};
};

/// Returns an error message if several nodes hold the addresses. For simulation::add_check().
inline std::optional<std::string> check_single_holder(const vip_tracker& tracker) {
  const auto found = tracker.holders();
  if (found.size() < 2) return std::nullopt;
  return found[0] + " and " + found[1] + " hold the address at once";
}

/// Returns the pairs of nodes that have held the addresses at the same time.
inline std::vector<vip_overlap> vip_overlaps(const vip_tracker& tracker) {
  std::map<std::pair<std::string, std::string>, duration> sums;
  for (const auto& first : tracker.holds())
    for (const auto& second : tracker.holds()) {
      if (first.node >= second.node) continue;
      const auto length =
          std::min({first.to, second.to, tracker.now()}) - std::max(first.from, second.from);
      if (length > duration{0}) sums[{first.node, second.node}] += length;
    }
  std::vector<vip_overlap> found;
  for (const auto& [pair, length] : sums) found.push_back({pair.first, pair.second, length});
  return found;
}

/// Returns the longest time between `from` and `to` during which no node held the addresses.
inline duration longest_vip_gap(const vip_tracker& tracker, duration from, duration to) {
  auto sorted = tracker.holds();
  std::sort(sorted.begin(), sorted.end(),
            [](const auto& x, const auto& y) { return x.from < y.from; });
  duration longest{0};
  auto covered = from;
  for (const auto& each : sorted) {
    if (each.from >= to) break;
    if (each.from > covered) longest = std::max(longest, each.from - covered);
    covered = std::max(covered, each.to);
  }
  return std::max(longest, to - std::min(covered, to));
}

}  // namespace understudy
