#include "actors/leaderless/preference_list.hpp"

#include <algorithm>

namespace us::leaderless {

std::vector<node_id> replicas_of(const partition_id& partition, const std::vector<node_id>& nodes,
                               std::size_t replicas) {
  const auto count = replicas == 0 ? nodes.size() : std::min(replicas, nodes.size());
  std::vector<node_id> replicas;
  for (std::size_t i = 0; i < count; ++i)
    replicas.push_back(nodes[(partition.index + i) % nodes.size()]);
  return replicas;
}

node_id executor(const std::vector<replica_status>& replicas) {
  using ability = message::ReplicaAvailability::Ability;
  for (const auto able : {ability::EXECUTES, ability::REJECTING})
    if (const auto at = std::ranges::find(replicas, able, &replica_status::able); at != replicas.end())
      return at->node;
  return {};
}

}  // namespace us::leaderless
