#include "actors/leaderless/preference_list.hpp"

#include <algorithm>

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

node_id select_executor(const std::vector<replica_status>& replicas) {
  using readiness = message::ReplicaAvailability::Readiness;
  for (const auto wanted : {readiness::READY, readiness::REJECTING})
    if (const auto at = std::ranges::find(replicas, wanted, &replica_status::readiness);
        at != replicas.end())
      return at->node;
  return {};
}

}  // namespace understudy::leaderless
