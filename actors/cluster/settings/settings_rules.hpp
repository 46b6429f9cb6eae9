#pragma once
/// The controller's rule for changes of the shared settings and users. Pure.
///
/// A change carries the whole new text, and the version of the text that it replaces. Suppose that
/// a adds the user bob, and repeats the command because the reply is lost. Meanwhile, an operator
/// at b removes bob. The repeated command names a version that has passed, so bob stays removed.

#include "actors/cluster/metadata/controller_rules.hpp"
#include "actors/cluster/settings/file_rules.hpp"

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

/// A change of the settings or the users. An empty text changes nothing.
struct shared_change {
  shared_settings settings = {};
  std::uint64_t settings_version = 0;  ///< The version that `settings` replace.
  versioned_text users = {};           ///< With the version that they replace.
  std::uint64_t file_hash = 0;         ///< 0 unless a node commits or records its file.
};

/// Returns the change with which a node commits its file. `stored` are the settings of `view`.
shared_change change_by_file(const own_file& file, const cluster_view& view,
                             const shared_settings& stored);
void write_change(const shared_change& change, message::ClusterCommand::Shared::Builder out);

/// Returns how the file of `node` relates to `view`, whose settings are `stored`. Uses the file,
/// the disk and the failed start of `plan`.
file_facts facts_about_file(const start_plan& plan, const cluster_view& view,
                            const shared_settings& stored, node_id node);

}  // namespace understudy::metadata
