#pragma once
/// The controller's rules for the commands by which an operator drains and removes nodes and
/// changes the replication factor. Each command has the contract of apply_command() in
/// controller_rules.hpp.

#include <understudy/error.hpp>

#include "actors/cluster/metadata/controller_rules.hpp"

namespace understudy::metadata {

/// Why the other nodes cannot take over from a node, and what the operator can do about it.
struct missing_successor {
  std::string cause;
  std::string next_step;
};

/// Gives the node `name` the membership `next`. Rejects a drain or removal after which the
/// remaining nodes could not store or lead every service.
status set_membership(cluster_view& view, const std::string& name, node_membership next,
                      const command_context& context);

/// Makes the node `name` leave, once it has passed on its writes to the services `awaited`. Rejects
/// the removal of an unreachable node that may still have such writes.
status start_removal(cluster_view& view, const std::string& name,
                     const std::vector<std::string>& awaited, const command_context& context);

/// Returns why the active nodes could not take over from a node that is drained or removed, or
/// nullopt if they can.
std::optional<missing_successor> successor_problem(const cluster_view& view);

/// Gives `group`, which is called `name`, the replication factor `replicas`. Rejects a factor that
/// the nodes of `view` cannot provide.
status set_replication_factor(const cluster_view& view, const std::string& name,
                              cluster_view::placement& group, std::uint32_t replicas);

/// Revokes the keys of `node`, which has just left `view`, and the token with which it has joined.
/// Spares a key that a remaining node uses.
void revoke_keys_of(cluster_view& view, const peer& node);

/// Revokes the certificates that were issued for `node` until now, except for the keys that the
/// nodes of `view` have announced (cluster_view::revoked_names). Does nothing without TLS.
void revoke_unannounced_keys(cluster_view& view, const peer& node, const command_context& context);

/// Revokes the keys of the node `name`, which stays in the view until it is removed or replaced.
status revoke_node(cluster_view& view, const std::string& name, const command_context& context);

/// Records the groups that the program of `node` does not run. Ignores groups without a placement.
status update_missing_groups(cluster_view& view, node_id node,
                             const std::vector<std::string>& names);

/// Records the directory `id` for `node`, unless the view already names a directory of the same or
/// a later generation (runtime/node/cluster/former_member_mark.hpp).
status name_directory(cluster_view& view, node_id node, std::uint64_t id);

/// Removes each leaving node on which no partition depends any more, and which has no clients.
/// An unreachable leaving node no longer has to hand over its multi-writer entries, unless it has
/// `keeps_writes`. Dropped groups do not count, so their assignments may name nodes that the view
/// lacks.
void remove_departed_nodes(cluster_view& view, const absences& absent,
                           const cluster_room& room = {});

/// Takes `node` out of the cluster, and revokes its keys. Leaves the assignments as they are.
void erase_node(cluster_view& view, peer node);

/// Checks that each group of `view` can run beside the view's witnesses.
status check_groups_allow_witnesses(const cluster_view& view);

}  // namespace understudy::metadata
