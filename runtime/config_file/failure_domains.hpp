#pragma once
/// Counts the hosts and zones of a set of nodes, and says how many a replication factor requires.

#include <algorithm>
#include <cstddef>
#include <set>
#include <string>

namespace understudy {

struct failure_domains {
  std::size_t nodes = 0;
  std::size_t hosts = 0;  ///< A node without a `host` has its own name as its host.
  std::size_t zones = 0;  ///< The nodes without a `zone` together are one zone.
};

/// Counts the failure domains of `nodes`, whose elements have the members `name`, `host` and
/// `zone`.
template <class Nodes>
failure_domains count_failure_domains(const Nodes& nodes) {
  std::set<std::string> hosts;
  std::set<std::string> zones;
  failure_domains count;
  for (const auto& each : nodes) {
    ++count.nodes;
    if (hosts.insert(each.host.empty() ? each.name : each.host).second) ++count.hosts;
    zones.insert(each.zone);
  }
  count.zones = zones.size();
  return count;
}

/// Returns the number of zones that `replicas` replicas require in a cluster with several zones.
/// With only two zones, the failure of one zone would take the majority of a partition.
constexpr std::size_t zones_required(std::size_t replicas) {
  return std::min<std::size_t>(replicas, 3);
}

}  // namespace understudy
