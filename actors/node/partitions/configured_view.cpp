#include "actors/node/partitions/configured_view.hpp"

#include "actors/leader_follower/election/leader_balancer.hpp"
#include "actors/leaderless/placement.hpp"
#include "actors/leaderless/preference_list.hpp"

namespace understudy {

cluster_view configured_view(cluster_view base, const cluster_config& config) {
  ++base.version;
  std::vector<node_id> ids;
  std::vector<std::string> names;
  for (auto& each : base.nodes) {
    ids.push_back(each.id);
    names.push_back(each.name);
    if (const auto* settings = config.find_node(each.name); settings && settings->address.port != 0)
      each.address = to_string(settings->address);
  }
  for (const auto& each : config.nodes)
    if (each.priority != rules::default_priority)
      base.priorities[node_id_of(each.name)] = each.priority;
  for (const auto& each : config.services) {
    if (each.replication != replication_pattern::leaderless) continue;
    auto& placement = base.placements[each.name];
    for (std::uint32_t i = 0; i < each.partitions; ++i)
      placement.replicas.push_back(
          leaderless::replicas_of({i, each.partitions}, ids, each.replicas));
    placement.hash = leaderless::placement_hash(
        leaderless::make_placement(names, each.replicas, each.partitions));
  }
  return base;
}

}  // namespace understudy
