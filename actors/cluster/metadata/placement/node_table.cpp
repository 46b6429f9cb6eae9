#include "actors/cluster/metadata/placement/node_table.hpp"

#include "runtime/node/cluster/priorities.hpp"

#include <set>

namespace understudy::metadata {

node_table::node_table(const cluster_view& view, const absences& absent, const cluster_room& room)
    : room_(view, room) {
  std::map<std::string_view, std::size_t> hosts;
  std::map<std::string_view, std::size_t> zones;
  std::set<std::size_t> active;
  std::set<std::size_t> usable;
  for (const auto& each : view.nodes) {
    const node_index index = nodes_.size();
    const auto absence = absent.find(each.id);

    // A host is numbered by its first node, and the zones in the order of their appearance.
    const auto host = hosts.emplace(each.host.empty() ? each.name : each.host, index).first->second;
    const auto zone = zones.emplace(each.zone, zones.size()).first->second;
    node_facts node{.id = each.id,
                    .host = host,
                    .zone = zone,
                    .weight = each.weight,
                    .priority = each.is_witness ? 0 : priority_of(each.id, view.priorities),
                    .is_witness = each.is_witness,
                    .membership = each.membership,
                    .is_present = absence == absent.end()};
    if (!node.is_present) node.absent_ms = absence->second;
    // Nobody waits for an absent node that an operator has removed.
    node.is_lost = !node.is_present && (node.absent_ms >= view.rebuild_after_ms ||
                                        node.membership == node_membership::leaving);

    // Count the hosts, because each replica of a partition needs one of its own.
    if (node.host == index) ++host_count_;
    if (node.is_active()) active.insert(node.host);
    if (node.is_active() && !node.is_lost) usable.insert(node.host);
    indexes_[each.id] = index;
    nodes_.push_back(node);
  }

  // The last entry stands for all nodes that the view lacks.
  nodes_.push_back({.host = nodes_.size()});
  zone_count_ = zones.size();
  active_hosts_ = active.size();
  usable_hosts_ = usable.size();
}

node_index node_table::index_of(node_id node) const {
  const auto found = indexes_.find(node);
  return found == indexes_.end() ? size() : found->second;
}

std::string node_table::describe(const room_shortage& shortage) const {
  std::vector<node_index> candidates;
  for (node_index node = 0; node < size(); ++node)
    if (nodes_[node].is_available() && !nodes_[node].is_witness) candidates.push_back(node);
  return room_.describe(shortage, std::move(candidates));
}

void node_table::add_to_total(node_index node, std::int64_t replicas) {
  nodes_[node].total_replicas += replicas;
}

}  // namespace understudy::metadata
