#pragma once
/// Creates and deletes the directory of one replica as the partition's assignment changes.
///
/// The directory records the assignment version that added the node (assignment::since()) in the
/// name of the empty file `since-VERSION`. An initial replica has no such file, and so needs no
/// sync. Only a newer assignment deletes the directory's files. A former replica that is added
/// again has a newer version, and therefore starts empty.
///
/// The empty file `deleting` is durable before the first file is deleted, and is removed last, so
/// the next start completes an interrupted deletion. The loss journal is never deleted, and
/// neither are files that a repair has set aside and that no peer has replaced.
///
/// Source: the replica ids and range tombstones of CockroachDB.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace understudy {

/// What a replica's directory holds.
struct directory_state {
  bool has_files = false;    ///< True if the directory holds files of a replica.
  bool is_deleting = false;  ///< True if a deletion has not finished.
  std::uint64_t since = 1;   ///< The assignment version that created the replica.
};

/// What one cluster view demands of a replica's directory.
struct directory_target {
  std::uint64_t since = 0;  ///< assignment::since() of the node, or 0 if the node is not involved.
  std::uint64_t assignment_version = 1;
};

/// Returns true if the files of the directory must be deleted.
bool needs_deletion(const directory_state& state, const directory_target& target);
/// Returns true if update_replica_directory() has nothing to do.
bool is_up_to_date(const directory_state& state, const directory_target& target);

/// Returns the state of `directory`, which may be missing. Blocks, and returns disk errors.
result<directory_state> inspect_replica_directory(disk& storage, const std::string& directory);

/// Deletes the files of `directory` and records the new version, as far as `target` demands.
/// Returns the new, durable state. Requires that no replica uses the directory. Blocks, and is safe
/// to repeat after a disk error.
///
/// `journal_losses`, if set, is called before the log is deleted. If it fails, the log stays.
result<directory_state> update_replica_directory(
    const std::shared_ptr<disk>& storage, const std::string& directory,
    const directory_target& target, const std::function<status()>& journal_losses = {});

}  // namespace understudy
