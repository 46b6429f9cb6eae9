#include "actors/cluster/recovered_view.hpp"

#include "actors/cluster/node_rules.hpp"
#include "actors/leader_follower/election/leader_balancer.hpp"

#include <algorithm>
#include <tuple>

namespace understudy::metadata {

namespace {

std::uint64_t next_generation_version(const cluster_view& view) {
  // Generation 1 may exist even if this node has never stored a view.
  return first_view_version(std::max(view.generation(), 1u) + 1);
}

/// Returns an assignment without a move. The nodes that `current` involves keep their files.
assignment forced_assignment(group_kind kind, const assignment& current,
                             std::vector<node_id> replicas, std::vector<node_id> retiring,
                             std::uint64_t version) {
  assignment forced{.version = version,
                    .replicas = std::move(replicas),
                    .retiring = std::move(retiring),
                    .is_bootstrapped = kind == group_kind::raft};
  // The recovery creates the log of an empty Raft replica. An empty multi-writer replica must
  // bootstrap the partition by itself, which only an initial replica does.
  const std::uint64_t since_of_empty = kind == group_kind::multi_writer ? 1 : version;
  for (const auto node : forced.involved_nodes())
    if (const auto since = current.involves(node) ? current.since(node) : since_of_empty; since > 1)
      forced.added_at[node] = since;
  return forced;
}

std::vector<node_id> survivors_among(std::vector<node_id> nodes, const node_loss& loss) {
  std::erase_if(nodes, [&loss](node_id node) { return loss.lost.contains(node); });
  return nodes;
}

/// Returns the surviving replicas that have all data, or else the survivors that may have some.
std::vector<node_id> surviving_replicas(const assignment& current, const node_loss& loss) {
  auto complete =
      survivors_among(current.previous.empty() ? current.replicas : current.previous, loss);
  return complete.empty() ? survivors_among(current.involved_nodes(), loss) : complete;
}

/// Returns the first of `candidates` that stores records and may lead, as far as possible. A node
/// that is still joining comes before a witness, which has no records at all.
node_id best_raft_survivor(const cluster_view& view, const assignment& current,
                           std::vector<node_id> candidates, const node_loss& loss) {
  const auto is_witness = [&view](node_id node) {
    const auto* known = view.find(node);
    return known != nullptr && known->is_witness;
  };
  if (std::ranges::all_of(candidates, is_witness))
    for (const auto node : survivors_among(current.involved_nodes(), loss))
      candidates.push_back(node);
  return *std::ranges::min_element(candidates, {}, [&](node_id node) {
    return std::tuple{is_witness(node), raft::rules::priority_of(node, view.priorities) == 0};
  });
}

}  // namespace

cluster_view view_of_sole_survivor(const cluster_view& stored, cluster_view configured,
                                   node_id survivor) {
  configured.version = next_generation_version(stored);
  configured.is_provisional = false;
  if (stored.generation() > 0) {
    configured.settings = stored.settings;
    configured.users = stored.users;
  }
  // The nodes of the file may return with their certificates. All other nodes count as removed.
  configured.revoked_keys = stored.revoked_keys;
  for (auto& each : configured.nodes)
    if (const auto* known = stored.find(each.id)) each.file_keys = known->file_keys;
  for (const auto& each : stored.nodes) revoke_keys_of(configured, each);
  auto& own = *std::ranges::find(configured.nodes, survivor, &peer::id);
  own.is_witness = false;  // The file may still name a former witness that has joined again.
  if (const auto* known = stored.find(survivor)) {
    own.key_hash = known->key_hash;
    own.certified_hosts = known->certified_hosts;
  }
  const assignment unknown{.replicas = {survivor}};
  for (auto& [name, group] : configured.placements)
    for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
      const auto* current = stored.find_assignment(name, i);
      group.partitions[i] = forced_assignment(group.kind, current ? *current : unknown, {survivor},
                                              {}, configured.version);
    }
  return configured;
}

bool has_lost_majority(const assignment& current, const node_loss& loss) {
  const auto lacks_majority = [&loss](const std::vector<node_id>& nodes) {
    return !nodes.empty() && 2 * survivors_among(nodes, loss).size() <= nodes.size();
  };
  return lacks_majority(current.replicas) || lacks_majority(current.previous);
}

node_id recovery_coordinator(const cluster_view& view, const node_loss& loss) {
  if (const auto* members = view.find_assignment(metadata_group_name, 0))
    if (const auto survivors = surviving_replicas(*members, loss); !survivors.empty())
      return survivors.front();
  for (const auto& each : view.nodes)
    if (!loss.lost.contains(each.id)) return each.id;
  return {};
}

cluster_view view_without_lost_majorities(cluster_view view, const node_loss& loss) {
  const auto coordinator = recovery_coordinator(view, loss);
  view.version = next_generation_version(view);
  for (auto& each : view.nodes)
    if (loss.lost.contains(each.id)) each.membership = node_membership::leaving;
  std::set<node_id> sole_replicas;
  for (auto& [name, group] : view.placements)
    for (auto& each : group.partitions) {
      if (!has_lost_majority(each, loss)) continue;
      auto replicas = surviving_replicas(each, loss);
      if (replicas.empty()) replicas = {coordinator};
      if (name == metadata_group_name) {
        replicas.resize(1);
      } else if (group.kind == group_kind::raft) {
        replicas = {best_raft_survivor(view, each, replicas, loss)};
        sole_replicas.insert(replicas.front());
      }
      // Every other multi-writer survivor may have entries to hand over.
      std::vector<node_id> retiring;
      if (group.kind == group_kind::multi_writer)
        for (const auto node : survivors_among(each.involved_nodes(), loss))
          if (std::ranges::count(replicas, node) == 0) retiring.push_back(node);
      each = forced_assignment(group.kind, each, std::move(replicas), std::move(retiring),
                               view.version);
    }
  // A witness that is the last survivor starts the partition empty, and stores its records.
  for (auto& each : view.nodes)
    if (sole_replicas.contains(each.id)) each.is_witness = false;
  return view;
}

bool is_sole_replica(const assignment& current, node_id node) {
  const std::vector only{node};
  return (current.replicas == only && current.joining.empty()) ||
         (current.previous == only && current.retiring.empty());
}

}  // namespace understudy::metadata
