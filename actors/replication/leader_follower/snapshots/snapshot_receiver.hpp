#pragma once
/// The follower's side of Raft's InstallSnapshot (Raft thesis, 5.1): decides whether the follower
/// needs the leader's snapshot, receives the file through a snapshot_download, and replaces the
/// follower's state once the file is complete.
///
/// Invariants: the store is replaced only by a verified snapshot that the replica still needs at
/// that moment (rules::needs_snapshot()). A crash at any point leaves either the old store or the
/// new store.

#include "actors/replication/leader_follower/roles.hpp"
#include "actors/replication/replica/snapshots/snapshot_download.hpp"
#include "runtime/storage/log/change_log.hpp"

namespace understudy::raft {

namespace rules {

/// Returns true if the follower should install the snapshot `offered`. Returns false if the
/// follower has committed the snapshot's index or has the snapshot's last entry in the log, because
/// installing would then only discard acknowledged entries.
bool needs_snapshot(const change_log& log, log_index commit, const snapshot_id& offered);

}  // namespace rules

/// The follower's state for receiving snapshots.
struct snapshot_reception {
  snapshot_download download;
  /// True while the complete file is being loaded. The follower accepts no entries meanwhile.
  bool installing = false;
};

namespace snapshot_receiver {

/// Handles one snapshot chunk. The caller must have checked that `from` is the leader of the
/// current epoch.
void handle_chunk(follower_actor* self, message::SnapshotChunk::Reader chunk, const sender& from);

}  // namespace snapshot_receiver

}  // namespace understudy::raft
