#include "actors/cluster/metadata/configured_view.hpp"

#include "actors/cluster/metadata/placement/planner.hpp"
#include "actors/failover/active_passive/addresses/address_follows_leader.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/node/cluster/priorities.hpp"

#include <algorithm>

namespace understudy {

namespace {

void add_placement(cluster_view& view, std::string_view name, cluster_view::placement group,
                   std::uint32_t partitions = 1) {
  group.partitions = metadata::initial_assignments(view, name, group, partitions);
  view.placements[std::string{name}] = std::move(group);
}

/// Returns true if a node with `config` runs the group `name`. Every node runs the metadata group.
bool runs_group(const cluster_config& config, const std::string& name) {
  const auto has_name = [&name](const service_config& each) {
    return each.name == name || (each.addresses && leader_address_name(each.name) == name);
  };
  return name == metadata_group_name || config.find_singleton(name) != nullptr ||
         std::ranges::any_of(config.services, has_name);
}

}  // namespace

cluster_view configured_view(cluster_view base, const cluster_config& config) {
  ++base.version;
  base.settings = {origin_of(config).settings.text()};
  base.users = {origin_of(config).file_users};
  base.rebuild_after_ms = static_cast<std::uint32_t>(config.moves.rebuild_after.count());
  base.is_provisional = true;
  base.is_upgraded = true;
  base.file_hash = origin_of(config).settings.hash();

  // The first view assumes that all nodes have the same file.
  for (auto& each : base.nodes) {
    if (const auto* settings = config.find_node(each.name)) each = configured_peer(*settings);
    each.file_hash = base.file_hash;
  }
  for (const auto& each : config.nodes)
    if (each.priority != default_priority) base.priorities[node_id_of(each.name)] = each.priority;

  // The nodes are complete now, so the groups can be placed on them. The virtual addresses of a
  // service are a lease group of their own, which follows the service's leader.
  add_placement(base, metadata_group_name, {});
  for (const auto& each : config.services) {
    add_placement(base, each.name, {traits_of(each.replication).moves, each.replicas},
                  each.partitions);
    if (each.addresses)
      add_placement(base, leader_address_name(each.name), {move_protocol::lease, 0, each.name});
  }
  for (const auto& each : config.singletons) add_placement(base, each.name, {move_protocol::lease});
  return base;
}

std::vector<std::string> missing_groups_of(const cluster_view& view, const cluster_config& config) {
  std::vector<std::string> names;
  for (const auto& [name, group] : view.placements)
    if (!runs_group(config, name)) names.push_back(name);
  return names;
}

}  // namespace understudy
