#pragma once
/// The leader's side of catching up by snapshot: sends its newest one to followers that lack
/// entries which the log no longer has.
///
/// One part is on its way to a follower at a time, read off this thread, at most `snapshot_rate`
/// bytes a second; the follower says what it wants next. At most `transfers_max` followers are sent
/// to at once, the others wait for their turn. A witness is sent one without records, which is made
/// when it is wanted, is small, and waits for no turn. Append requests, beats and the entries of
/// the other followers do not wait for any of it. Until the follower has caught up from the log,
/// that snapshot and the log after it stay. One that falls silent loses its turn. Receives
/// SnapshotReply; sends SnapshotChunk.

#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/ports/clock.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <string>

#include "messages/leader_follower.capnp.h"

namespace understudy {

struct follower_progress;

/// A snapshot on its way to a follower.
struct outgoing_snapshot {
  node_id follower;
  snapshot_info info;
  std::string witness_bytes;  ///< the snapshot itself, of a witness; else it lies on the disk
  std::uint64_t offset = 0;   ///< durable there
  bool started = false;       ///< it has told how far it is, and what follows is on its way
  bool installed = false;     ///< and now it catches up from the log
  log_index catch_up_index;
  time_point last_sent_at;  ///< newest thing sent
  time_point next_send_at;  ///< by the rate that is allowed
};

namespace snapshot_sender {

/// The follower lacks entries that are no longer in the log: gives it a turn when there is one.
void maybe_start(leader_actor* self, follower_progress& peer);
void handle_reply(leader_actor* self, message::SnapshotReply::Reader reply, const sender& from);
/// With every beat: repeats what was not answered, ends what nobody waits for any more.
void tick(leader_actor* self, duration timeout);

/// It is followed no more.
void cancel(leader_actor* self, node_id to);

/// How much of a snapshot has arrived there, in percent; 0: none is on its way.
unsigned percent_sent(const leader_actor& self, node_id to);

}  // namespace snapshot_sender
}  // namespace understudy
