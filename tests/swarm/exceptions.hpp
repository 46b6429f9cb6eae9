#pragma once
/// The one list of findings that are known and not fixed yet. Each entry names the open issue that
/// removes it. A limit that the documentation states is no exception, and belongs in its check.

#include "runtime/cluster/cluster_view.hpp"
#include "tests/swarm/scenario.hpp"

namespace understudy::swarm {

/// "A node that does not serve gives way, on any network": the verdict and /readyz follow
/// heartbeats, and so miss a disk or a link that stays slow or lossy. In a ring, a leadership also
/// returns again and again to a node that cannot win, which starves writes that wait for all
/// replicas. A witness also stays ready while the only candidate wins and crashes in turn.
/// Returns true if `plan` has such a fault. The signals are then checked only after its
/// end.
inline bool is_truth_deferred(const scenario& plan) {
  using enum fault_kind;
  const bool waits_for_all = std::ranges::any_of(plan.file.shared, [](const auto& each) {
    return each.second.contains("acknowledge") && each.second.at("acknowledge") == "'all'";
  });
  const bool has_witness = std::ranges::any_of(
      plan.file.shared, [](const auto& each) { return each.second.contains("witnesses"); });
  return std::ranges::any_of(plan.faults, [&](const fault& each) {
    constexpr std::array kinds{slow_disk,  hang_disk,    loss,     corrupt,   delay,
                               delay_tail, delay_spikes, throttle, hold_large};
    return each.lasts == lasting &&
           (std::ranges::count(kinds, each.kind) > 0 || (each.kind == fail_writes && has_witness) ||
            (each.kind == partition_ring && waits_for_all));
  });
}

/// "A node that does not serve gives way, on any network" requires that priority 0 never leads.
/// Such a replica does lead if a forced recovery leaves no other that may. Returns true if `view`
/// shows a forced recovery of the metadata group or in the service of `group`.
inline bool may_ignore_priority_zero(const cluster_view& view, std::string_view group) {
  const auto found = view.placements.find(std::string{group.substr(0, group.find('/'))});
  return view.generation() > 0 ||
         (found != view.placements.end() &&
          std::ranges::any_of(found->second.partitions,
                              [](const assignment& row) { return row.recoveries > 0; }));
}

}  // namespace understudy::swarm
