#pragma once
/// The sending side of a snapshot transfer, for all replication patterns (Raft thesis, 5.1).
///
/// The protocol is go-back-N. Chunks are pipelined within a transfer_window, and each SnapshotReply
/// acknowledges the bytes written. If the receiver reports a gap, the upload begins a new attempt
/// at the acknowledged offset, and ignores the replies to earlier attempts. A probe reveals a gap
/// at the end. No timeout resends a chunk, so a slow link carries each byte once.
///
/// The upload reads opaque bytes from a `source`, and keeps each chunk until it is acknowledged. A
/// source may produce other bytes when it is read again, and a late chunk must not mix with them.
///
/// Receives: SnapshotReply. Sends: SnapshotChunk. The receiving side is snapshot_download.hpp.

#include "actors/replication/replica/snapshots/transfer_budget.hpp"
#include "actors/replication/replica/snapshots/transfer_window.hpp"
#include "runtime/config_file/live_rate.hpp"
#include "runtime/core/token_bucket.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "messages/snapshot.capnp.h"

namespace understudy {

/// Must be owned by a shared_ptr. Destroying the upload cancels the transfer.
class snapshot_upload : public std::enable_shared_from_this<snapshot_upload> {
 public:
  struct chunk {
    std::string bytes;
    std::uint64_t total_bytes = 0;  ///< The size of the snapshot, or 0 if not yet known.
  };
  using chunk_callback = std::function<void(result<chunk>)>;
  /// Reads some bytes at `offset` of the snapshot, and passes them to the callback, now or later.
  using source = std::function<void(std::uint64_t offset, chunk_callback)>;

  struct settings {
    node_id receiver;
    envelope header;  ///< The envelope of the chunks, which must not overtake each other.
    snapshot_id id;
    std::uint64_t total_bytes = 0;  ///< The size of the snapshot, or 0 if not yet known.
    live_rate rate = 0;             ///< The limit in bytes per second.
    bool witness = false;           ///< See message::SnapshotChunk::witness.
    /// Limits the upload to a joining replica besides `rate`. Null for other uploads.
    std::shared_ptr<transfer_budget> budget = {};
  };

  enum class state : unsigned char {
    probing,    ///< The upload waits for the receiver's first reply.
    sending,    ///< The upload sends chunks.
    installed,  ///< The receiver has installed the snapshot, or does not need the snapshot.
    corrupted,  ///< The snapshot failed verification at the receiver.
    unreadable  ///< The source has failed.
  };

  /// Creates an upload that runs in the actor `owner`, and sends the first probe.
  snapshot_upload(node_actor& owner, const settings& options, source read);

  const snapshot_id& id() const { return settings_.id; }
  state current_state() const { return state_; }
  bool is_active() const { return state_ == state::probing || state_ == state::sending; }
  /// Returns the percentage that the receiver has written, or 0 if the size is not yet known.
  unsigned percent_sent() const;
  std::uint64_t bytes_sent() const { return offset_; }

  /// Continues or ends the transfer. Ignores replies that belong to another snapshot.
  void handle_reply(message::SnapshotReply::Reader reply);
  /// Probes the receiver if the transfer has stalled. Call on every heartbeat.
  void tick();

 private:
  struct held_chunk {
    std::string bytes;
    time_point sent_at;  ///< The first transmission, so that no round trip is underestimated.
  };
  /// The event that the next chunk waits for.
  enum class awaited : unsigned char { window, rate_limit, source };

  void acknowledge(std::uint64_t offset);
  void continue_at(std::uint64_t offset);
  bool can_send() const;
  void schedule_chunk();
  void on_chunk_due();
  void on_chunk_read(std::uint64_t offset, result<chunk> read);
  void send_held_chunk();
  void send(std::string_view bytes);

  node_actor& owner_;
  settings settings_;
  source read_;
  state state_ = state::probing;
  std::uint64_t offset_ = 0;     ///< The number of bytes that the receiver has written.
  std::deque<held_chunk> held_;  ///< The chunks from `offset_` on.
  memory_claim held_memory_;
  std::size_t inflight_chunks_ = 0;  ///< How many of `held_` this attempt has sent.
  std::size_t inflight_bytes_ = 0;
  transfer_window window_;
  std::uint32_t attempt_ = 0;
  std::uint64_t attempt_offset_ = 0;  ///< The value of `offset_` when this attempt began.
  awaited awaited_ = awaited::window;
  time_point started_at_;
  time_point last_sent_at_;
  token_bucket rate_limit_;  ///< Starts empty, so that the first chunks keep the rate too.
};

}  // namespace understudy
