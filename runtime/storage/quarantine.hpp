#pragma once
/// Sets the files of a replica aside (quarantine), so that the replica can be rebuilt from its
/// peers without destroying anything. All functions block, and return disk errors.
///
/// A quarantine consists of the replica's directories `log`, `snapshots` and `records`, renamed to
/// `log.damaged` and so on. If these names are taken, the suffix is `.damaged-2`, `.damaged-3`, and
/// so on. An empty file in the renamed log directory records the quarantine's state, which thus
/// ends when an operator restores or deletes the directories.
///
/// Invariant: only a quarantine in the state `replaced` is ever deleted. Suppose that the log of
/// node a is damaged, and that the disks of nodes b and c are lost before node a has caught up. The
/// quarantine of node a then holds the only copy of the records.
///
/// The three renames are atomic against a crash. The empty file `pending.damaged` is durable before
/// the first rename and is removed after the last, and finish_quarantine() completes the rest.

#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

enum class quarantine_state : std::uint8_t {
  unexamined,  ///< The files are damaged, and have not been compared with the peers' entries yet.
  replaced,    ///< The rebuilt replica has all entries that can be read from the files.
  kept,        ///< The files are damaged, and have entries that the rebuilt replica lacks.
  last_copy,   ///< The files are intact, and have committed entries that the leader lacks.
};

/// The files that one repair has set aside.
struct quarantine {
  std::string directory;     ///< The replica's directory, such as "kv" or "kv/partitions/5".
  std::uint64_t number = 1;  ///< Tells the quarantines of a replica apart. Starts at 1.
  quarantine_state state = quarantine_state::unexamined;

  /// Returns where the directory `part` is now: "log" -> "kv/log.damaged".
  std::string path(std::string_view part) const;
  /// Returns the shell pattern that matches the directories, for messages: "kv/*.damaged".
  std::string pattern() const { return path("*"); }
};

/// Returns true if the entry `name` of a replica's directory belongs to a quarantine.
bool is_quarantine_name(std::string_view name);

/// Returns the quarantines in the replica's `directory`, by ascending number.
result<std::vector<quarantine>> list_quarantines(disk& storage, const std::string& directory);

/// Durably sets the files in the replica's `directory` aside, in the state `unexamined` or
/// `last_copy`. Fences the replica's background work items, and deletes the replaced quarantines.
result<quarantine> quarantine_replica(const std::shared_ptr<disk>& storage,
                                      const std::string& directory, quarantine_state initial);

/// Completes a quarantine_replica() that a crash has interrupted, if there is one. Call this
/// function before anything else reads or changes the replica's files.
status finish_quarantine(disk& storage, const std::string& directory);

/// Durably moves an unexamined quarantine to the state `replaced` or `kept`. A replaced quarantine
/// loses its database at once, which is as large as the replica. Its log and snapshots stay for
/// inspection until the next repair.
status conclude_quarantine(disk& storage, const quarantine& files, quarantine_state outcome);

/// Deletes the replaced quarantines in the replica's `directory`.
status remove_replaced_quarantines(disk& storage, const std::string& directory);

/// Removes a file, or a directory with its contents. The caller syncs the parent directory.
status remove_tree(disk& storage, const std::string& path);

}  // namespace understudy
