// The *membership* of a node is one of these:
//
//   active     The node may store replicas.
//   draining   The planner moves its replicas away. The node stays in the cluster.
//   leaving    Like draining, but remove_departed_nodes() erases the node once nothing needs it.
//
// set_membership() starts a drain or a removal, provided that the other nodes can take over. A node
// that has left must not be able to return, so its TLS keys are revoked. If the node may have keys
// that it has never announced, its certificates are also revoked by their name.
//
// A *group* is a service, a singleton or a set of virtual addresses. It is *dropped* if no active
// node runs it any more, and then holds up no departure.

#include "actors/cluster/metadata/node_rules.hpp"

#include "actors/cluster/metadata/placement/room_rules.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/node/cluster/former_member_mark.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <functional>

namespace understudy::metadata {

namespace {

constexpr std::size_t revoked_keys_max = 1024;  ///< Also bounds the revoked names.

failure unknown_node(const std::string& name) {
  return {errc::not_found,
          "the cluster has no node \"" + name + "\"; `nodes list` shows the names"};
}

/// Revokes the certificates for `name` that were issued until `time_ms`. If the list is full, it
/// forgets the oldest revocation.
void revoke_name(cluster_view& view, const std::string& name, std::int64_t time_ms) {
  auto& revoked = view.revoked_names;
  revoked[name] = std::max(revoked[name], time_ms);
  if (revoked.size() > revoked_keys_max)
    revoked.erase(
        std::ranges::min_element(revoked, {}, [](const auto& each) { return each.second; }));
}

/// How long a leaving node must be unreachable before the cluster stops waiting for its entries.
constexpr std::uint64_t hand_over_absence_ms_max = 5'000;

std::vector<peer> active_nodes_without(const cluster_view& view, node_id excluded) {
  auto nodes = view.nodes;
  std::erase_if(nodes, [excluded](const peer& each) {
    return each.membership != node_membership::active || each.id == excluded;
  });
  return nodes;
}

std::string describe_factor(const std::string& name, std::uint32_t replicas) {
  return "\"" + name + "\" has replicas = " + std::to_string(replicas);
}

std::string describe_hosts(const failure_domains& count) {
  return std::to_string(count.hosts) + (count.hosts == count.nodes ? " node" : " host") +
         (count.hosts == 1 ? "" : "s");
}

/// Returns why the active nodes `remaining` could not run every group, or nullopt.
std::optional<missing_successor> successor_problem(const cluster_view& view,
                                                   const std::vector<peer>& remaining) {
  if (remaining.empty())
    return missing_successor{"it is the last active node", "join another node first"};
  const auto count = count_failure_domains(remaining);
  for (const auto& [name, group] : view.placements) {
    if (view.is_dropped(name)) continue;
    // Each replica of a partition needs a host of its own.
    if (count.hosts < group.replication_factor)
      return missing_successor{describe_factor(name, group.replication_factor) + ", but only " +
                                   describe_hosts(count) + " would remain",
                               "join another node first"};
    if (!group.follows.empty() && std::ranges::none_of(remaining, &peer::can_hold_addresses))
      return missing_successor{
          "no other node can hold the virtual addresses of \"" + group.follows + "\"",
          "join a node with an `interface` first"};
    // A witness stores no records, so the witnesses of a service must stay a minority.
    if (!group.has_total_order() || name == metadata_group_name) continue;
    if (2 * std::ranges::count_if(remaining, &peer::is_witness) >= std::ptrdiff_t(count.hosts))
      return missing_successor{
          "half of the remaining replicas of \"" + name + "\" would be witnesses",
          "join another node or remove a witness first"};
  }
  return {};
}

/// Checks that the cluster can do without the active node `node`.
status check_departure(const cluster_view& view, const peer& node, const command_context& context) {
  const auto remaining = active_nodes_without(view, node.id);
  if (const auto problem = successor_problem(view, remaining))
    return failure{errc::invalid_config, problem->cause + "; " + problem->next_step};

  // The departure must not leave a service with fewer zones than its replicas require.
  const auto before = count_failure_domains(active_nodes_without(view, {}));
  const auto after = count_failure_domains(remaining);
  for (const auto& [name, group] : view.placements) {
    const auto replicas = group.replication_factor;
    const bool loses_required_zone =
        before.zones >= zones_required(replicas) && after.zones < zones_required(replicas);
    // An unreachable node may always go: its zone is lost already, and the operator must go on.
    if (loses_required_zone && !view.is_dropped(name) && !context.absent.contains(node.id))
      return failure{
          errc::invalid_config,
          describe_factor(name, replicas) + ", which requires " +
              std::to_string(zones_required(replicas)) +
              " zones, and the node is the last one of its zone; join another node in zone \"" +
              node.zone + "\" first"};
  }

  // Finally, the replicas of the node must fit on the other nodes.
  if (const auto fits = check_room_for_departure(view, context.absent, context.room, node.id);
      !fits)
    return failure{errc::invalid_config, fits.error().text + "; " + more_room_advice};
  return done{};
}

bool depends_on(const assignment& current, node_id node) {
  return current.involves(node) || std::ranges::count(current.previous, node) > 0;
}

/// Stops waiting for the multi-writer entries of the retiring nodes that `is_gone` selects.
void abandon_hand_overs(cluster_view& view, const std::function<bool(node_id)>& is_gone) {
  for (auto& [name, group] : view.placements) {
    if (!group.has_several_writers()) continue;
    for (auto& each : group.partitions) {
      if (each.is_moving()) continue;
      const auto abandoned = std::erase_if(each.retiring, is_gone);
      if (abandoned == 0) continue;
      std::erase_if(each.added_at, [&](const auto& added) { return !each.involves(added.first); });
      each.version = view.version;
    }
  }
}

}  // namespace

std::optional<missing_successor> successor_problem(const cluster_view& view) {
  return successor_problem(view, active_nodes_without(view, {}));
}

status check_groups_allow_witnesses(const cluster_view& view) {
  const auto witness = std::ranges::find_if(view.nodes, &peer::is_witness);
  if (witness == view.nodes.end()) return done{};
  for (const auto& [name, group] : view.placements)
    if (!view.is_dropped(name) && (group.has_several_writers() || group.replication_factor != 0))
      return failure{
          errc::invalid_config,
          witness->name + " cannot be a witness of \"" + name +
              "\": in a cluster with a witness, every replicated service must be leader-follower, "
              "without the key `replicas`"};
  return done{};
}

status set_membership(cluster_view& view, const std::string& name, node_membership next,
                      const command_context& context) {
  const auto node = std::ranges::find(view.nodes, name, &peer::name);
  if (node == view.nodes.end()) {
    // A repeated removal succeeds, although the node has left by now.
    if (next == node_membership::leaving && std::ranges::count(view.removed_nodes, name) > 0)
      return done{};
    return unknown_node(name);
  }
  if (next != node_membership::active && node->membership == node_membership::active)
    if (const auto allowed = check_departure(view, *node, context); !allowed)
      return failure{
          errc::invalid_config,
          (next == node_membership::leaving ? "cannot remove node " : "cannot drain node ") + name +
              ": " + allowed.error().text};
  // A removal includes the drain, so a late drain must not undo the removal.
  const bool is_late_drain =
      next == node_membership::draining && node->membership == node_membership::leaving;
  if (!is_late_drain) node->membership = next;
  if (next != node_membership::leaving) return done{};

  // A running node needs its key to hand over its replicas, and keeps it until it has left. An
  // unreachable node may have been stolen, so its keys are revoked at once.
  if (context.absent.contains(node->id)) return revoke_node(view, name, context);
  revoke_unannounced_keys(view, *node, context);
  return done{};
}

status start_removal(cluster_view& view, const std::string& name,
                     const std::vector<std::string>& awaited, const command_context& context) {
  if (const auto started = set_membership(view, name, node_membership::leaving, context); !started)
    return started;
  const auto node = std::ranges::find(view.nodes, name, &peer::name);
  if (node == view.nodes.end()) return done{};

  // A node that is reachable now may still fail before it has passed on its writes.
  const auto service = std::ranges::find_if(awaited, [&](const std::string& each) {
    const auto group = view.placements.find(each);
    return group != view.placements.end() && !view.is_dropped(each) &&
           std::ranges::any_of(group->second.partitions,
                               [&](const assignment& row) { return depends_on(row, node->id); });
  });
  node->keeps_writes = service != awaited.end();
  if (!node->keeps_writes || !context.absent.contains(node->id)) return done{};
  return failure{
      errc::invalid_config,
      fmt::format("cannot remove node {0}: it is unreachable, and may have acknowledged writes to "
                  "\"{1}\" that no other node has (acknowledge = \"async\"); start or reconnect "
                  "{0}, or give these writes up with: nodes remove {0} --lose-writes",
                  name, *service)};
}

status set_replication_factor(const cluster_view& view, const std::string& name,
                              cluster_view::placement& group, std::uint32_t replicas) {
  const auto count = count_failure_domains(active_nodes_without(view, {}));
  if (replicas > count.hosts)
    return failure{errc::invalid_config, describe_factor(name, replicas) +
                                             ", but the cluster has only " + describe_hosts(count) +
                                             "; join more nodes first, or lower `replicas`"};
  group.replication_factor = replicas;
  return done{};
}

void revoke_keys_of(cluster_view& view, const peer& node) {
  // Whoever has the node may also have its token, and could join again with a new key.
  for (auto& token : view.tokens)
    if (std::ranges::count(token.admitted_keys, node.key_hash) > 0) token.is_revoked = true;

  auto keys = node.file_keys;
  if (!node.key_hash.empty()) keys.push_back(node.key_hash);
  for (const auto& key : keys) {
    const bool is_in_use = std::ranges::any_of(view.nodes, [&key](const peer& each) {
      return std::ranges::count(each.file_keys, key) > 0;
    });
    if (!is_in_use && view.accepts_key(key, /*is_from_cluster=*/false))
      view.revoked_keys.push_back(key);
  }
  // The list is bounded, and forgets the oldest keys.
  while (view.revoked_keys.size() > revoked_keys_max)
    view.revoked_keys.erase(view.revoked_keys.begin());
}

void revoke_unannounced_keys(cluster_view& view, const peer& node, const command_context& context) {
  if (!context.uses_tls) return;
  revoke_name(view, node_certificate_name(context.cluster, node.name), context.time_ms);
  if (!node.certificate_name.empty()) revoke_name(view, node.certificate_name, context.time_ms);
}

status revoke_node(cluster_view& view, const std::string& name, const command_context& context) {
  const auto node = std::ranges::find(view.nodes, name, &peer::name);
  const bool is_member = node != view.nodes.end();
  if (!is_member && std::ranges::count(view.removed_nodes, name) == 0) return unknown_node(name);
  const auto revoked = is_member ? *node : peer{node_id_of(name), name};
  revoke_unannounced_keys(view, revoked, context);
  // revoke_keys_of() spares the keys that a node of the view uses, so the entry gives them up.
  if (is_member) node->file_keys.clear();
  revoke_keys_of(view, revoked);
  return done{};
}

status update_missing_groups(cluster_view& view, node_id node,
                             const std::vector<std::string>& names) {
  const auto entry = std::ranges::find(view.nodes, node, &peer::id);
  if (entry == view.nodes.end())
    return failure{errc::invalid_config, "the sender is not a node of the cluster"};
  entry->missing_groups.clear();
  for (const auto& [name, group] : view.placements)
    if (name != metadata_group_name && std::ranges::count(names, name) > 0)
      entry->missing_groups.push_back(name);
  return done{};
}

status name_directory(cluster_view& view, node_id node, std::uint64_t id) {
  for (auto& each : view.nodes) {
    if (each.id != node || directory_generation(id) <= directory_generation(each.directory_id))
      continue;
    // The file of a new machine may be older than that of its predecessor.
    if (has_replaced_directory(each, id)) each.file_hash = 0;
    each.directory_id = id;
  }
  return done{};
}

void remove_departed_nodes(cluster_view& view, const absences& absent, const cluster_room& room) {
  // A leaving node that stays unreachable cannot hand over its multi-writer entries. Stop waiting
  // for it, or it could never leave, unless the operator wants to keep its writes.
  const auto absence_ms_max =
      std::min<std::uint64_t>(hand_over_absence_ms_max, view.rebuild_after_ms);
  abandon_hand_overs(view, [&](node_id id) {
    const auto* node = view.find(id);
    if (node == nullptr) return true;
    const bool is_long_absent = absent.contains(id) && absent.at(id) >= absence_ms_max;
    return node->membership == node_membership::leaving && is_long_absent && !node->keeps_writes;
  });

  // A leaving node goes once no assignment mentions it, and its clients have had time to move on.
  // The loop runs over a copy, because erase_node() changes the list.
  for (const auto& node : std::vector{view.nodes}) {
    const auto needs_node = [&view, &node](const auto& group) {
      return !view.is_dropped(group.first) &&
             std::ranges::any_of(group.second.partitions, [&node](const assignment& each) {
               return depends_on(each, node.id);
             });
    };
    const bool may_have_clients =
        room.nodes && room.nodes->contains(node.id) && room.nodes->at(node.id).may_have_clients;
    if (node.membership == node_membership::leaving && !may_have_clients &&
        std::ranges::none_of(view.placements, needs_node))
      erase_node(view, node);
  }
}

void erase_node(cluster_view& view, peer node) {
  // The view remembers the most recently removed names, so that it can reject these nodes.
  std::erase(view.removed_nodes, node.name);
  view.removed_nodes.push_back(node.name);
  if (view.removed_nodes.size() > cluster_nodes_max)
    view.removed_nodes.erase(view.removed_nodes.begin());
  view.priorities.erase(node.id);
  std::erase_if(view.nodes, [&node](const peer& each) { return each.id == node.id; });
  revoke_keys_of(view, node);
}

}  // namespace understudy::metadata
