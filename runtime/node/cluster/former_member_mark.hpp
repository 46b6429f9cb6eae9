#pragma once
/// Recognizes a *former member*, a process whose node or data directory the cluster has removed or
/// replaced, and keeps it from starting again. The mark is a file next to the cluster id, and holds
/// the text for the operator. The functions that access the disk block.
///
/// Suppose that node b boots once without its volume, and copies the data from its peers. The
/// multi-writer replicas then agree without b's last writes, and forget which node has added how
/// much to a counter. If the volume returned, b's increments would count twice. Each directory
/// therefore has an id, and the view names the newest directory of each node.
///
/// The upper half of an id is a generation, and the lower half is random, because two directories
/// may succeed the same one. The first of the two that a view names wins.
///
/// The *interim* directory of such a boot is just as dangerous if no view has named it, and the
/// volume returns. It is one generation ahead of the volume, and would replace it at the next
/// failed mount. The volume therefore advances its own generation at each start. That must not
/// outdate its backups, so a view never refuses an id with the random half that it names, nor that
/// of a copy, which repeats a part of its original's random half.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/disk.hpp"
#include "runtime/ports/random.hpp"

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

constexpr std::uint64_t directory_generation(std::uint64_t id) {
  return id >> 32;
}
/// Returns true if `view` names another directory than `id` or its original for `node`, and not an
/// older one. Returns false if `id` is 0.
bool names_newer_directory(const cluster_view& view, node_id node, std::uint64_t id);
/// Returns true if the directory `id` is neither the one that `node` names, nor a copy of it.
bool has_replaced_directory(const peer& node, std::uint64_t id);
/// Returns the id of the data directory, or 0 if the id is missing or unreadable.
std::uint64_t load_directory_id(disk& storage);
/// Returns true if the files are copies, and open_directory_id() has not renewed the id since.
bool is_copied_directory(disk& storage);
/// Gives the data directory an id that succeeds `previous`, and has the lower half of `random`.
/// Returns that id once it is durable.
result<std::uint64_t> renew_directory_id(disk& storage, std::uint64_t previous,
                                         std::uint64_t random);
/// Like load_directory_id(), but first renews the id of a copy, which thus replaces its original.
std::uint64_t open_directory_id(disk& storage, random_source& random);

/// The folder of a data directory into which an operator moves the files of an outdated one. The
/// multi-writer replicas then journal the writes that only these files have (log_salvage.hpp).
inline constexpr const char* outdated_files_directory = "_outdated";

/// What the cluster has excluded.
enum class exclusion : std::uint8_t { node, directory };

/// Returns the instructions for the former member `node`.
std::string former_member_text(const std::string& node, exclusion what = exclusion::node);

/// Marks the data directory with `text`. The mark is durable when the function succeeds.
status mark_former_member(disk& storage, const std::string& text);
/// Fails with wrong_owner and the instructions if the data directory is marked. Other errors: disk
/// errors.
status check_membership(disk& storage);

}  // namespace understudy
