#pragma once
/// The controller's rule for changes of the shared settings and users. Pure.
///
/// A change carries the whole new text, and the version of the text that it replaces. Suppose that
/// a adds the user bob, and repeats the command because the reply is lost. Meanwhile, an operator
/// at b removes bob. The repeated command names a version that has passed, so bob stays removed.

#include "actors/cluster/metadata/controller_rules.hpp"
#include "runtime/node/settings/start_plan.hpp"

namespace understudy::metadata {

/// Replaces the settings or the users, and places the groups that the view lacks. Revokes the join
/// tokens of the users that lose the role `operate`. Records the hash of the sender's file, if
/// the command has one. Has the contract of apply_command().
status update_shared(cluster_view& view, message::ClusterCommand::Shared::Reader command,
                     const command_context& context = {});

/// Sets cluster_view::is_upgraded by the nodes' reports. A silent node changes nothing.
void record_upgrades(cluster_view& view, const cluster_room& room);

/// Returns the reason for which an operator may not commit these texts, if any.
status check_shared(cluster_view view, const versioned_text& settings, const versioned_text& users);

/// The command with which a node commits its file. Both texts carry the version that they replace.
struct file_change {
  versioned_text settings;
  versioned_text users;  ///< Empty unless the file brings the cluster's first users.
  std::uint64_t file_hash = 0;
};

file_change change_by_file(const own_file& file, const cluster_view& view);
void write_change(const file_change& change, message::ClusterCommand::Shared::Builder out);

/// Returns how the file of `node` relates to `view`. Uses the file, the disk and the failed start
/// of `plan`.
file_facts facts_about_file(const start_plan& plan, const cluster_view& view, node_id node);

}  // namespace understudy::metadata
