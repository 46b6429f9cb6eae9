#include "actors/cluster/metadata/placement/group_layout.hpp"
#include "actors/cluster/metadata/placement/planner.hpp"

#include <algorithm>
#include <deque>

namespace understudy::metadata {

namespace {

/// Returns true if any node is as good as any other: all have the same weight and the needed
/// priority, none is a witness, and hosts and zones impose no rule.
bool are_interchangeable(const node_table& nodes, unsigned priority_needed) {
  for (node_index node = 0; node < nodes.size(); ++node)
    if (nodes[node].weight != nodes[0].weight || nodes[node].is_witness ||
        nodes[node].priority < priority_needed)
      return false;
  return nodes.is_flat();
}

/// Starts partition i at the active node i, and continues with the next active nodes.
std::vector<assignment> rotated_assignments(const cluster_view& view, std::size_t size,
                                            std::uint32_t partitions) {
  std::vector<node_id> active;
  for (const auto& each : view.nodes)
    if (each.membership == node_membership::active) active.push_back(each.id);
  std::vector<assignment> all(partitions);
  for (std::uint32_t partition = 0; partition < partitions; ++partition)
    for (std::size_t i = 0; i < size; ++i)
      all[partition].replicas.push_back(active[(partition + i) % active.size()]);
  return all;
}

/// Applies all changes that the planner would otherwise propose after the start.
void settle_layout(group_layout& layout, std::uint32_t partitions) {
  // A rule repair may disturb the balance, so the two alternate until neither finds a change.
  for (bool has_changed = true; has_changed;) {
    while (const auto change = layout.find_balancing_change()) layout.apply(*change);
    has_changed = false;
    for (std::uint32_t partition = 0; partition < partitions; ++partition)
      if (const auto change = layout.find_rule_repair(partition)) {
        layout.apply(*change);
        has_changed = true;
      }
  }

  // The replicas are final now. Balance their leaders.
  for (bool has_changed = true; has_changed;) {
    has_changed = false;
    for (std::uint32_t partition = 0; partition < partitions; ++partition)
      if (const auto change = layout.find_better_leader(partition)) {
        layout.prefer(*change);
        has_changed = true;
      }
  }
}

}  // namespace

std::size_t group_size(std::string_view name, const cluster_view::placement& group,
                       std::size_t hosts) {
  // The metadata group grows with the cluster, but stays small and odd.
  if (name == metadata_group_name) {
    if (hosts < 3) return 1;
    return hosts < 7 ? 3 : 5;
  }

  // Each renewal of a lease asks all its granters, so their number is bounded.
  constexpr std::size_t lease_granters_max = 5;
  if (group.is_lease()) return std::min(hosts, lease_granters_max);

  // A replication factor of 0 means a replica on each host.
  return group.replication_factor == 0 ? hosts : group.replication_factor;
}

std::vector<node_id> address_holders(const cluster_view& view, std::string_view service) {
  auto holders = view.replicas_of(service, 0);
  std::erase_if(holders, [&view](node_id node) {
    const auto* found = view.find(node);
    return found == nullptr || !found->can_hold_addresses;
  });
  return holders;
}

std::vector<assignment> initial_assignments(const cluster_view& view, std::string_view name,
                                            const cluster_view::placement& group,
                                            std::uint32_t partitions) {
  // Virtual addresses go where their service is.
  if (!group.follows.empty())
    if (const auto holders = address_holders(view, group.follows); !holders.empty())
      return std::vector<assignment>(partitions, {.replicas = holders});

  // If the choice of nodes does not matter, a simple rotation will do.
  node_table nodes{view, {}};
  const auto size = std::min(group_size(name, group, nodes.active_hosts()), nodes.active_hosts());
  const bool is_on_all_nodes = size == nodes.size();
  if (is_on_all_nodes || are_interchangeable(nodes, priority_needed_by(group, nodes)))
    return rotated_assignments(view, size, partitions);

  // Otherwise, fill an empty layout as the planner would, with the load of the other groups.
  std::deque<group_layout> others;  // Counts the replicas of the other groups in `nodes`.
  for (const auto& [other_name, other] : view.placements)
    if (other_name != name && !view.is_dropped(other_name))
      others.emplace_back(nodes, other_name, other);
  const cluster_view::placement empty{.protocol = group.protocol,
                                      .replication_factor = group.replication_factor,
                                      .partitions = std::vector<assignment>(partitions)};
  group_layout layout{nodes, name, empty};
  for (std::uint32_t partition = 0; partition < partitions; ++partition)
    for (std::size_t i = 0; i < size; ++i)
      layout.apply({partition, layout.best_addition(partition, no_node)});
  settle_layout(layout, partitions);

  // Convert the layout's indexes to the ids of the nodes.
  auto all = empty.partitions;
  for (std::uint32_t partition = 0; partition < partitions; ++partition)
    for (const auto node : layout.replicas(partition))
      all[partition].replicas.push_back(nodes[node].id);
  return all;
}

}  // namespace understudy::metadata
