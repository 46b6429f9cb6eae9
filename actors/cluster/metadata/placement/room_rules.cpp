#include "actors/cluster/metadata/placement/room_rules.hpp"

#include "actors/cluster/metadata/placement/group_layout.hpp"

#include <algorithm>
#include <deque>

namespace understudy::metadata {

namespace {

bool stores_user_data(const cluster_view& view, const std::string& name) {
  return name != metadata_group_name && !view.placements.at(name).is_lease() &&
         !view.is_dropped(name);
}

/// Moves the replicas of the node `source`, whose index is `index`, within `layout` as the planner
/// would. Adds those that do not fit to `shortage`.
void place_elsewhere(group_layout& layout, const cluster_view::placement& group, node_id source,
                     node_index index, room_shortage& shortage) {
  for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
    // Skip a replica that the node is only receiving, because the planner cancels that move.
    if (std::ranges::count(layout.replicas(i), index) == 0 ||
        std::ranges::count(group.partitions[i].joining, source) > 0)
      continue;

    // A replica is a shortage only if some node would qualify but for its room.
    if (const auto add = layout.best_addition(i, index); add != no_node)
      layout.apply({i, add, index});
    else if (layout.best_addition(i, index, room_demand::ignored) != no_node)
      shortage.add(layout.size_of(i));
  }
}

/// Returns true if every node could take all replicas of any other node.
bool has_plenty_of_room(const cluster_view& view, const cluster_room& room) {
  // Find the most that any one node stores, separately for each resource.
  room_shortage largest;
  for (const auto& [node, report] : *room.nodes) {
    room_shortage stored;
    for (const auto& [key, size] : report.replicas) stored.add(size);
    largest.size = {std::max(largest.size.data, stored.size.data),
                    std::max(largest.size.memory, stored.size.memory),
                    std::max(largest.size.disk, stored.size.disk)};
  }
  const room_table table{view, room};
  for (node_index i = 0; i < view.nodes.size(); ++i)
    if (room.nodes->contains(view.nodes[i].id) && !table.fits(i, largest.size, room_demand::enough))
      return false;
  return true;
}

}  // namespace

status check_room_for_departure(cluster_view view, const absences& absent, const cluster_room& room,
                                node_id node) {
  // Plan the drain on a copy of the view. A group on all nodes has nothing to move.
  std::ranges::find(view.nodes, node, &peer::id)->membership = node_membership::draining;
  node_table nodes{view, absent, room};
  std::deque<std::pair<const cluster_view::placement*, group_layout>> groups;
  for (const auto& [name, group] : view.placements)
    if (stores_user_data(view, name) && group.replication_factor != 0)
      groups.emplace_back(&group, group_layout{nodes, name, group});

  // Nodes that are departing or lost already take their share of the room first.
  room_shortage of_others;
  for (node_index i = 0; i < nodes.size(); ++i)
    if (nodes[i].id != node && (!nodes[i].is_active() || nodes[i].is_lost))
      for (auto& [group, layout] : groups)
        place_elsewhere(layout, *group, nodes[i].id, i, of_others);
  room_shortage own;
  for (auto& [group, layout] : groups)
    place_elsewhere(layout, *group, node, nodes.index_of(node), own);
  if (own.replicas > 0) return failure{errc::invalid_config, nodes.describe(own)};
  return done{};
}

status check_room_for_join(const cluster_view& view, cluster_room room, node_id node,
                           node_room own) {
  if (!room.nodes) return done{};
  const auto index = static_cast<node_index>(view.find(node) - view.nodes.data());
  const room_table sizes{view, room};

  // Add up the replicas that the node must store, and find the smallest of the others.
  room_shortage needed;
  std::optional<replica_size> smallest;
  for (const auto& [name, group] : view.placements) {
    if (!stores_user_data(view, name)) continue;
    const bool is_on_all_nodes = group.replication_factor == 0 && view.nodes[index].host.empty();
    for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
      const auto size = sizes.size_of(name, i);
      if (is_on_all_nodes || group.partitions[i].has_replica(node)) {
        needed.add(size);
        own.disk.largest_replica = std::max(own.disk.largest_replica, size.data);
      } else if (!smallest || size.data < smallest->data) {
        smallest = size;
      }
    }
  }

  // A node that cannot take even the smallest replica would be of no use.
  if (needed.replicas == 0 && smallest) needed.add(*smallest);

  // The disk keeps a reserve for the largest replica. fits() would take the sum of all needed
  // replicas for one large replica, so the largest is set here, and the sum is cleared.
  own.disk.largest_replica =
      std::max(own.disk.largest_replica, needed.replicas == 1 ? needed.size.data : 0);
  needed.size.data = 0;

  // Check these needs against a table that has only the new node.
  const cluster_view alone{.nodes = {view.nodes[index]}};
  room.nodes = std::map<node_id, node_room>{{node, std::move(own)}};
  const room_table table{alone, room};
  if (!table.fits(0, needed.size, room_demand::enough))
    return failure{errc::invalid_config, table.describe(needed, {0})};
  return done{};
}

std::string loss_warning(const cluster_view& view, const absences& absent,
                         const cluster_room& room) {
  if (!room.nodes || has_plenty_of_room(view, room)) return {};
  // Each check plans all partitions on the event loop, so only the largest nodes are checked.
  constexpr std::size_t checked_nodes_max = 8;
  std::multimap<std::int64_t, const peer*, std::greater<>> by_size;
  for (const auto& each : view.nodes) {
    if (each.membership != node_membership::active) continue;
    std::int64_t bytes = 0;
    if (const auto report = room.nodes->find(each.id); report != room.nodes->end())
      for (const auto& [key, size] : report->second.replicas) bytes += size.data;
    by_size.emplace(bytes, &each);
    if (by_size.size() > checked_nodes_max) by_size.erase(std::prev(by_size.end()));
  }
  for (const auto& [bytes, node] : by_size)
    if (const auto fits = check_room_for_departure(view, absent, room, node->id); !fits)
      return "the loss of " + node->name + " could not be repaired: " + fits.error().text;
  return {};
}

}  // namespace understudy::metadata
