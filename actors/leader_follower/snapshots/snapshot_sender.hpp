#pragma once
/// The leader's side of Raft's InstallSnapshot (Raft thesis, 5.1): sends the newest snapshot to
/// followers that need entries that the log has already compacted.
///
/// Each transfer has one chunk in flight and is limited to `snapshot_rate` bytes per second. The
/// follower's reply names the next offset. Chunks are read on the executor, so transfers do not
/// delay heartbeats or replication to other followers.
///
/// At most `snapshot_transfers_max` transfers run concurrently, and further followers wait. That
/// limit does not apply to a witness (a voter that stores no records), which receives a small
/// snapshot built on demand. The leader keeps the snapshot and the subsequent log entries until the
/// follower has caught up. A transfer to an unreachable follower is aborted.
///
/// Receives: SnapshotReply. Sends: SnapshotChunk.

#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <string>

#include "messages/leader_follower.capnp.h"

namespace understudy {

struct follower_progress;

/// The leader's state for one snapshot transfer.
struct outgoing_snapshot {
  node_id follower;
  snapshot_info info;
  /// The encoded snapshot for a witness (a voter that stores no records). Empty for other
  /// followers, whose snapshot is read from disk.
  std::string witness_bytes;
  std::uint64_t offset = 0;  ///< The number of snapshot bytes that the follower has written.
  /// True once the follower has reported how much of the snapshot it already has, and chunks are
  /// being sent.
  bool started = false;
  /// True once the follower has installed the snapshot and is catching up from the log.
  bool installed = false;
  /// The log index that the follower must reach before the leader may delete the snapshot and the
  /// log entries after it.
  log_index catch_up_index;
  /// When the leader last sent a snapshot chunk or asked how much of the snapshot the follower has.
  time_point last_sent_at;
  time_point next_send_at;  ///< The earliest time for the next chunk under the rate limit.
};

namespace snapshot_sender {

/// Starts a snapshot transfer to `peer`, which needs compacted entries. Does nothing if the
/// follower is unreachable, no snapshot is ready or the limit on concurrent transfers is reached.
void maybe_start(leader_actor* self, follower_progress& peer);
void handle_reply(leader_actor* self, message::SnapshotReply::Reader reply, const sender& from);
/// Checks all snapshot transfers to followers. If a transfer has stalled, asks the follower how
/// many bytes it has. Ends a transfer if the follower has caught up or has been unreachable for
/// `timeout`. Call on every heartbeat.
void tick(leader_actor* self, duration timeout);

/// Cancels the snapshot transfer to the follower `to`, if any.
void cancel(leader_actor* self, node_id to);

/// Returns the percentage of the snapshot that the follower `to` has received, or 0 if no transfer
/// is in progress.
unsigned percent_sent(const leader_actor& self, node_id to);

}  // namespace snapshot_sender
}  // namespace understudy
