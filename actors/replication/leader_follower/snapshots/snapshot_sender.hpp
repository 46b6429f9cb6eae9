#pragma once
/// The leader's side of Raft's InstallSnapshot (Raft thesis, 5.1): sends the newest snapshot to
/// followers that need entries that the log has already compacted. Each transfer is a
/// snapshot_upload, whose chunks are read on the executor.
///
/// At most `snapshot_transfers_max` transfers run concurrently, and further followers wait. That
/// limit does not apply to a witness (a voter that stores no records), which receives a small
/// snapshot built on demand. The leader keeps the snapshot and the subsequent log entries until the
/// follower has caught up. A transfer to an unreachable follower is aborted.

#include "actors/replication/leader_follower/roles.hpp"
#include "messages/handlers.hpp"

#include <memory>

namespace understudy {
class snapshot_upload;
}

namespace understudy::raft {

struct tracked_follower;

/// The leader's state for one snapshot transfer.
struct outgoing_snapshot {
  node_id follower;
  std::shared_ptr<snapshot_upload> upload;
  bool is_witness = false;  ///< If true, the snapshot is in memory instead of on disk.
  /// Set once the follower has installed the snapshot: the log index that the follower must reach
  /// before the leader may delete the snapshot and the log entries after the snapshot.
  log_index catch_up_index = {};
};

namespace snapshot_sender {

/// Starts a snapshot transfer to `peer`, which needs compacted entries. Does nothing if the
/// follower is unreachable, no snapshot is ready or the limit on concurrent transfers is reached.
void maybe_start(leader_actor* self, tracked_follower& peer);
/// Returns the leader's handler for SnapshotReply.
typed_handler reply_handler(leader_actor* self);
/// Checks all snapshot transfers to followers. If a transfer has stalled, asks the follower how
/// many bytes it has. Ends a transfer if the follower has caught up or has been unreachable for
/// `timeout`. Also keeps the entries that lagging followers still need. Call on every heartbeat.
void tick(leader_actor* self, duration timeout);

/// Cancels the snapshot transfer to the follower `to`, if any.
void cancel(leader_actor* self, node_id to);

/// Returns the percentage of the snapshot that the follower `to` has received, or 0 if no transfer
/// is in progress.
unsigned percent_sent(const leader_actor& self, node_id to);
/// Like percent_sent(), in bytes.
std::uint64_t bytes_sent(leader_actor* self, node_id to);

}  // namespace snapshot_sender
}  // namespace understudy::raft
