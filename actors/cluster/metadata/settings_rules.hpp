#pragma once
/// The controller's rule for changes of the shared settings and users. Pure.
///
/// A change carries the whole new text, and the version of the text that it replaces. Suppose that
/// a adds the user bob, and repeats the command because the reply is lost. Meanwhile, an operator
/// at b removes bob. The repeated command names a version that has passed, so bob stays removed.

#include "actors/cluster/metadata/controller_rules.hpp"

namespace understudy::metadata {

/// Replaces the settings or the users, and places the groups that the view lacks. Revokes the join
/// tokens of the users that lose the role `operate`. Records the hash of the file of `sender`, if
/// the command has one. Has the contract of apply_command().
status update_shared(cluster_view& view, message::ClusterCommand::Shared::Reader command,
                     node_id sender = {});

/// Returns the reason for which update_shared() would refuse these texts, if any.
status check_shared(cluster_view view, const versioned_text& settings, const versioned_text& users);

}  // namespace understudy::metadata
