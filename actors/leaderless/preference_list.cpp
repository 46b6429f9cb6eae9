#include "actors/leaderless/preference_list.hpp"

#include <algorithm>
#include <tuple>

namespace understudy::leaderless {

std::vector<node_id> replicas_of(const partition_id& partition, const std::vector<node_id>& nodes,
                                 std::size_t replication_factor) {
  const auto count =
      replication_factor == 0 ? nodes.size() : std::min(replication_factor, nodes.size());
  std::vector<node_id> replicas;
  for (std::size_t i = 0; i < count; ++i)
    replicas.push_back(nodes[(partition.index + i) % nodes.size()]);
  return replicas;
}

node_id select_replica(const std::vector<replica_candidate>& candidates, node_id self) {
  const auto best = std::ranges::max_element(candidates, {}, [self](const auto& each) {
    return std::tuple{each.readiness, each.node == self, !each.slow};
  });
  return best == candidates.end() || best->readiness == readiness::UNAVAILABLE ? node_id{}
                                                                               : best->node;
}

}  // namespace understudy::leaderless
