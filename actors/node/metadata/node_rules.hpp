#pragma once
/// The controller's rules for the commands by which an operator drains and removes nodes and
/// changes the replication factor. Each function has the contract of apply_command() in
/// controller_rules.hpp.

#include "actors/node/metadata/controller_rules.hpp"

namespace understudy::metadata {

/// Gives the node `name` the membership `next`.
result<std::string> set_membership(cluster_view& view, const std::string& name,
                                   node_membership next, const absences& absent);

result<std::string> update_settings(cluster_view& view,
                                    message::ClusterCommand::Settings::Reader settings);

/// Removes each leaving node on which no partition depends any more.
void remove_departed_nodes(cluster_view& view, const absences& absent);

}  // namespace understudy::metadata
