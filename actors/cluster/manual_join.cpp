#include "actors/cluster/manual_join.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

void list_as_replica(assignment& row, node_id node, std::uint64_t version) {
  if (row.involves(node)) return;
  row.replicas.push_back(node);
  if (row.is_moving()) row.previous.push_back(node);  // A cancellation returns to `previous`.
  row.added_at[node] = row.version = version;
}

}  // namespace

result<std::string> join_manually(cluster_metadata& state, const peer& node,
                                  const absences& absent) {
  auto& view = state.view;
  // Without this rule, the certificate of a removed node would admit the node again.
  if (!state.authority.empty() && std::ranges::count(view.removed_nodes, node.name) > 0)
    return failure{errc::invalid_config,
                   "node " + node.name +
                       " was removed, which has revoked its certificate: choose another name"};
  const auto known = std::ranges::find(view.nodes, node.id, &peer::id);
  if (known == view.nodes.end()) {
    view.nodes.insert(std::ranges::upper_bound(view.nodes, node.name, {}, &peer::name), node);
    std::erase(view.removed_nodes, node.name);
  } else if (known->membership != node_membership::active) {
    return failure{errc::invalid_config,
                   node.name + " is being drained: run `nodes undrain " + node.name + "` first"};
  } else if (!node.address.empty() && absent.contains(node.id)) {
    known->address = node.address;
  }
  for (auto& [name, group] : view.placements)
    if (group.kind == group_kind::raft && group.replication_factor == 0 &&
        name != metadata_group_name)
      for (auto& row : group.partitions) list_as_replica(row, node.id, view.version);
  return std::string{};
}

}  // namespace understudy::metadata
