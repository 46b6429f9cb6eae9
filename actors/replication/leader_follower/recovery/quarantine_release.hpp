#pragma once
/// Decides when the peers have replaced the damaged files that a Raft replica has set aside
/// (runtime/storage/quarantine.hpp).
///
/// Catching up with a leader does not prove that. Suppose that the log of node a is damaged, while
/// nodes b and c run on old disk images. Node a catches up with their leader, and still has the
/// only copy of the newer entries. The replica therefore looks for the last entry that can be read
/// from the files. By Raft's log matching property, a log that contains that entry also contains
/// all earlier entries.

#include "runtime/storage/quarantine.hpp"
#include "runtime/storage/state/state_engine.hpp"

#include <memory>
#include <string>
#include <vector>

namespace understudy::raft {

class role_base;

/// A quarantine that the peers have not replaced.
struct held_quarantine {
  quarantine files;
  /// The last entry in the log, the snapshots or the databases. None if no entry is readable, and
  /// unless the files are in the state `unexamined`.
  entry_id last_entry = {};
};

/// Returns the quarantines in the replica's `directory` that are not replaced. Blocks.
result<std::vector<held_quarantine>> load_quarantines(const std::shared_ptr<disk>& storage,
                                                      const std::string& directory,
                                                      const state_engine& engine);

/// Concludes each unexamined quarantine whose last index the replica has applied and synced: as
/// `replaced` if the group has committed the same entry there, and otherwise as `kept`.
void release_quarantines(role_base& self);

}  // namespace understudy::raft
