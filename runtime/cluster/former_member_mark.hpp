#pragma once
/// Recognizes a *former member*, a process whose node the cluster has removed or replaced, and
/// keeps it from starting again. The mark is a file next to the cluster id, and holds the text for
/// the operator. The functions that access the disk block.

#include "runtime/cluster/cluster_view.hpp"
#include "runtime/ports/disk.hpp"

#include <string>

namespace understudy {

/// Returns a version of `view` that excludes the process of the node `name`, or 0 if the process
/// may be a member. `own_version` is the version of the process's committed view, or 0.
///
/// Suppose that d is paused at version 10, and another machine joins as d in version 12. The new d
/// has had version 12 since its start, so a d with an older view can only be the former holder of
/// the name. A process without a view has an empty disk, and may be the current holder.
std::uint64_t excluding_version(const cluster_view& view, const std::string& name,
                                std::uint64_t own_version);
/// Returns true if another process has taken the name of `node` between the views `own` and `next`.
bool is_replaced_in(const cluster_view& next, const cluster_view& own, node_id node);

/// Returns the instructions for the former member `node`.
std::string former_member_text(const std::string& node);

/// Marks the data directory of `node`. The mark is durable when the function succeeds.
status mark_former_member(disk& storage, const std::string& node);
/// Fails with wrong_owner and the instructions if the data directory is marked. Other errors: disk
/// errors.
status check_membership(disk& storage);

}  // namespace understudy
