#pragma once
/// The controller's rules for the commands by which an operator drains and removes nodes and
/// changes the replication factor. Each function has the contract of apply_command() in
/// controller_rules.hpp.

#include "actors/cluster/controller_rules.hpp"

namespace understudy::metadata {

/// Gives the node `name` the membership `next`. Rejects a drain or removal after which the
/// remaining nodes could not store or lead every service.
result<std::string> set_membership(cluster_view& view, const std::string& name,
                                   node_membership next, const command_context& context);

/// Stores the shared settings and the replication factors, and places new groups. Keeps the groups
/// that `settings` lacks, because nodes with the previous program may still run those groups.
result<std::string> update_settings(cluster_view& view,
                                    message::ClusterCommand::Settings::Reader settings);

/// Records the groups that the program of `node` does not run. Ignores groups without a placement.
result<std::string> update_missing_groups(cluster_view& view, node_id node,
                                          const std::vector<std::string>& names);

/// Removes each leaving node on which no partition depends any more. An unreachable leaving node
/// no longer has to hand over its multi-writer entries. Dropped groups do not count, so their
/// assignments may name nodes that the view lacks.
void remove_departed_nodes(cluster_view& view, const absences& absent);

/// Returns why a group of `view` cannot run beside the view's witnesses, or an empty string.
std::string witness_problem(const cluster_view& view);

}  // namespace understudy::metadata
