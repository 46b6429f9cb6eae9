#include "actors/cluster/metadata/recovery_rules.hpp"

#include "actors/cluster/metadata/node_rules.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

/// Returns those of `nodes` that `view` still has. The lost nodes have been erased from it.
std::vector<node_id> survivors_among(const cluster_view& view, std::vector<node_id> nodes) {
  std::erase_if(nodes, [&view](node_id node) { return view.find(node) == nullptr; });
  return nodes;
}

/// Returns the node on which `group` starts without records, or none. The partitions take turns.
node_id choose_empty_replica(const cluster_view& view, const lost_group& group) {
  std::vector<node_id> able;
  for (const auto& each : view.nodes)
    if (group.name == metadata_group_name || !each.is_witness) able.push_back(each.id);
  // If only the lost nodes had a new service, its group waits for the upgrade of a survivor.
  const auto lacks_group = [&](node_id node) {
    return std::ranges::count(view.find(node)->missing_groups, group.name) > 0;
  };
  if (!std::ranges::all_of(able, lacks_group)) std::erase_if(able, lacks_group);
  return able.empty() ? node_id{} : able[group.partition % able.size()];
}

/// Returns an assignment without a move. The nodes that `current` involves keep their files.
assignment forced_assignment(const assignment& current, std::vector<node_id> replicas,
                             std::vector<node_id> retiring, std::uint64_t version) {
  assignment forced{.version = version,
                    .replicas = std::move(replicas),
                    .retiring = std::move(retiring),
                    .recoveries = current.recoveries + 1};
  // With a newer version, a node would conclude that it was added again, and delete its files.
  for (const auto node : forced.involved_nodes())
    if (current.since(node) > 1) forced.added_at[node] = current.since(node);
  return forced;
}

/// Returns the assignment with which a Raft group begins its recovery. It lists the survivors,
/// which then report their logs. `empty_replica` is none unless the group starts empty.
assignment frozen_assignment(const cluster_view& view, const lost_group& group,
                             const assignment& current, node_id empty_replica) {
  auto replicas = survivors_among(view, current.involved_nodes());
  if (!empty_replica.is_none() && !current.involves(empty_replica))
    replicas.push_back(empty_replica);
  // Witnesses store no records, and so must never be a majority. The replicas become voters in the
  // order of this list. So the witnesses go last, and there are no more of them than of the others.
  const auto witnesses = std::stable_partition(replicas.begin(), replicas.end(), [&](node_id node) {
    return group.name == metadata_group_name || !view.find(node)->is_witness;
  });
  if (const auto others = static_cast<std::size_t>(witnesses - replicas.begin()); others > 0)
    replicas.resize(std::min(replicas.size(), 2 * others));
  auto frozen = forced_assignment(current, std::move(replicas), {}, view.version);
  frozen.step = move_phase::frozen;
  frozen.is_bootstrapped = true;
  if (!empty_replica.is_none()) frozen.added_at[empty_replica] = view.version;
  return frozen;
}

/// Returns the assignment with which a multi-writer partition or a lease group continues. Its
/// replicas are the first of these that exist:
/// 1. The survivors among the replicas from before any move in progress, which have all data.
/// 2. The other survivors, such as a joining node, which may have some data.
/// 3. `empty_replica`.
assignment surviving_assignment(const cluster_view& view, move_protocol protocol,
                                const assignment& current, node_id empty_replica) {
  auto others = survivors_among(view, current.involved_nodes());
  auto replicas =
      survivors_among(view, current.previous.empty() ? current.replicas : current.previous);
  if (replicas.empty()) replicas = others.empty() ? std::vector{empty_replica} : others;
  // The other survivors retire, and hand over their entries. A lease group has no entries.
  std::erase_if(others, [&](node_id node) {
    return protocol == move_protocol::lease || std::ranges::count(replicas, node) > 0;
  });
  auto forced = forced_assignment(current, std::move(replicas), std::move(others), view.version);
  if (protocol == move_protocol::lease && !current.involves(forced.replicas.front()))
    forced.added_at[empty_replica] = view.version;
  return forced;
}

failure recovery_rejection(const std::string& reason) {
  return {errc::invalid_config, "nothing was changed: " + reason};
}

}  // namespace

bool recovery_order::includes_metadata_group() const {
  return std::ranges::count(groups, metadata_group_name, &lost_group::name) > 0;
}

void write_order(const recovery_order& order, message::ClusterCommand::Recovery::Builder to) {
  write_names(order.lost, to.initLost(static_cast<unsigned>(order.lost.size())));
  to.setViewVersion(order.view_version);
  for (unsigned i = 0; auto each : to.initGroups(static_cast<unsigned>(order.groups.size()))) {
    const auto& group = order.groups[i++];
    each.setName(group.name);
    each.setPartition(group.partition);
    each.setAssignmentVersion(group.assignment_version);
    each.setStartsEmpty(group.starts_empty);
  }
}

recovery_order read_order(message::ClusterCommand::Recovery::Reader from) {
  recovery_order order{read_names(from.getLost()), from.getViewVersion()};
  for (const auto each : from.getGroups())
    order.groups.push_back(
        {each.getName(), each.getPartition(), each.getAssignmentVersion(), each.getStartsEmpty()});
  return order;
}

node_id recovery_driver(const cluster_view& view, const recovery_order& order) {
  for (const auto& each : view.nodes)
    if (std::ranges::count(order.lost, each.name) == 0) return each.id;
  return {};
}

status apply_recovery(cluster_view& view, const recovery_order& order,
                      const command_context& context) {
  // Remove the lost nodes. A node that the view lacks is already gone.
  for (const auto& name : order.lost) {
    const auto* node = view.find(node_id_of(name));
    if (node == nullptr) continue;
    if (!context.absent.contains(node->id))
      return recovery_rejection(name + " is running; stop the node, or omit it from --lost");
    revoke_unannounced_keys(view, *node, context);
    erase_node(view, *node);
  }

  // If the survivors were all being drained in favour of the lost nodes, no node could store
  // anything now. Make them active again.
  const bool has_active_node = std::ranges::any_of(view.nodes, [](const peer& each) {
    return each.membership == node_membership::active && !each.is_witness;
  });
  if (!has_active_node)
    for (auto& each : view.nodes) each.membership = node_membership::active;

  // Give each group to its survivors, provided that it is still as the operator has seen it.
  for (const auto& each : order.groups) {
    const auto* current = view.find_assignment(each.name, each.partition);
    if (current == nullptr || current->version != each.assignment_version)
      return failure{
          errc::invalid_config,
          "the replicas of \"" + each.name + "\" have changed since the plan; repeat the command"};
    auto& group = view.placements.at(each.name);
    const bool is_empty =
        each.starts_empty || survivors_among(view, current->involved_nodes()).empty();
    const auto empty_replica = is_empty ? choose_empty_replica(view, each) : node_id{};
    if (is_empty && empty_replica.is_none())
      return recovery_rejection("no surviving node can store \"" + each.name +
                                "\"; restore a backup into a new cluster");
    group.partitions[each.partition] =
        group.has_total_order()
            ? frozen_assignment(view, each, *current, empty_replica)
            : surviving_assignment(view, group.protocol, *current, empty_replica);
  }
  return done{};
}

}  // namespace understudy::metadata
