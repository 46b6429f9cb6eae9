#pragma once
/// The one list of findings that are known and not fixed yet. Each entry names the open issue that
/// removes it. A limit that the documentation states is no exception, and belongs in its check.

#include "runtime/cluster/cluster_view.hpp"
#include "tests/swarm/scenario.hpp"

namespace understudy::swarm {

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
