#include "runtime/node/cluster/cluster_view.hpp"

#include "runtime/core/ensure.hpp"

#include <algorithm>

namespace understudy {

bool assignment::has_replica(node_id node) const {
  return std::ranges::count(replicas, node) > 0;
}

bool assignment::involves(node_id node) const {
  return has_replica(node) || std::ranges::count(joining, node) > 0 ||
         std::ranges::count(retiring, node) > 0;
}

std::vector<node_id> assignment::involved_nodes() const {
  auto all = replicas;
  // After the switch of a move, a joining node is also a replica, and must be listed only once.
  for (const auto* others : {&joining, &retiring})
    for (const auto node : *others)
      if (std::ranges::count(all, node) == 0) all.push_back(node);
  return all;
}

std::uint64_t assignment::since(node_id node) const {
  const auto found = added_at.find(node);
  return found == added_at.end() ? 1 : found->second;
}

const peer* cluster_view::find(node_id node) const {
  const auto found = std::ranges::find(nodes, node, &peer::id);
  return found == nodes.end() ? nullptr : &*found;
}

const assignment* cluster_view::find_assignment(std::string_view group,
                                                std::uint32_t partition) const {
  const auto found = placements.find(group);
  if (found == placements.end() || partition >= found->second.partitions.size()) return nullptr;
  return &found->second.partitions[partition];
}

std::vector<node_id> cluster_view::replicas_of(std::string_view group,
                                               std::uint32_t partition) const {
  if (const auto* found = find_assignment(group, partition)) return found->replicas;
  std::vector<node_id> all;
  for (const auto& each : nodes) all.push_back(each.id);
  return all;
}

assignment cluster_view::assignment_of(std::string_view group, std::uint32_t partition) const {
  const auto* found = find_assignment(group, partition);
  return found != nullptr ? *found : assignment{.replicas = replicas_of(group, partition)};
}

bool cluster_view::is_missing_somewhere(std::string_view group) const {
  return std::ranges::any_of(nodes, [group](const peer& node) {
    return node.membership == node_membership::active &&
           std::ranges::count(node.missing_groups, group) > 0;
  });
}

bool cluster_view::is_dropped(std::string_view group) const {
  const auto is_active = [](const peer& node) {
    return node.membership == node_membership::active;
  };
  const auto runs_group = [&](const peer& node) {
    return is_active(node) && std::ranges::count(node.missing_groups, group) == 0;
  };
  // Without any active node, every group would count as dropped.
  return std::ranges::any_of(nodes, is_active) && std::ranges::none_of(nodes, runs_group);
}

bool cluster_view::is_revoked(const peer& node) const {
  const auto prefix = node.name + ".node.";  // See peer::certificate_name.
  const auto revoked = revoked_names.lower_bound(prefix);
  const bool is_named = revoked != revoked_names.end() && revoked->first.starts_with(prefix);
  if (!is_named || !node.file_keys.empty()) return false;
  return node.key_hash.empty() || !accepts_key(node.key_hash, /*is_from_cluster=*/false);
}

bool cluster_view::has_revoked_name(const std::vector<std::string>& names,
                                    const std::string& key_hash, std::int64_t issued_ms) const {
  // A key that a current node uses is never revoked by its name.
  for (const auto& each : nodes)
    if (each.key_hash == key_hash || std::ranges::count(each.file_keys, key_hash) > 0) return false;
  return std::ranges::any_of(names, [&](const std::string& name) {
    return revoked_names.contains(name) && issued_ms <= revoked_names.at(name);
  });
}

bool cluster_view::accepts_key(const std::string& key_hash, bool is_from_cluster) const {
  if (std::ranges::count(revoked_keys, key_hash) > 0) return false;
  // A node without a committed view knows no keys, and must be able to fetch a view.
  return !is_from_cluster || generation() == 0 ||
         std::ranges::count(nodes, key_hash, &peer::key_hash) > 0;
}

std::string join_token::id() const {
  constexpr std::size_t id_digits = 12;
  return secret_hash.substr(secret_hash.size() - std::min(secret_hash.size(), id_digits));
}

void view_cell::record_peer_version(node_id node, std::uint64_t version) {
  const std::lock_guard lock{mutex_};
  peer_versions_[node] = version;
}

std::vector<std::string> view_cell::nodes_behind(std::uint64_t version, node_id self) const {
  const std::lock_guard lock{mutex_};
  std::vector<std::string> names;
  for (const auto& each : current_->nodes) {
    // A peer that has sent no heartbeat yet counts as having no view.
    std::uint64_t known = 0;
    if (each.id == self)
      known = current_->version;
    else if (const auto found = peer_versions_.find(each.id); found != peer_versions_.end())
      known = found->second;
    if (known < version) names.push_back(each.name);
  }
  return names;
}

view_ptr view_cell::current() const {
  const std::lock_guard lock{mutex_};
  return current_;
}

void cluster_view::check_invariants() const {
  for (const auto& each : nodes) ensure(find(each.id) == &each, each.name);
  for (const auto& [group, placed] : placements)
    for (const auto& row : placed.partitions) {
      ensure(row.is_moving() || (row.joining.empty() && row.leaving.is_none()), group);
      for (const auto replica : row.replicas)
        ensure(std::ranges::count(row.replicas, replica) == 1, group);
    }
}

bool view_cell::publish(cluster_view next) {
  const std::lock_guard lock{mutex_};
  if (next.version <= current_->version) return false;
  // A view of generation 0 was built from the file, and is not committed.
  if (first_version_ == 0 && next.generation() > 0) first_version_ = next.version;
  current_ = std::make_shared<const cluster_view>(std::move(next));
  return true;
}

std::uint64_t view_cell::first_version() const {
  const std::lock_guard lock{mutex_};
  return first_version_;
}

}  // namespace understudy
