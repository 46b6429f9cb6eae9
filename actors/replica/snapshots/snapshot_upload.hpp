#pragma once
/// The sending side of a snapshot transfer, for all replication patterns (Raft thesis, 5.1).
///
/// The receiver drives the transfer: each SnapshotReply names the offset of the next chunk, and one
/// chunk is in flight. After a timeout, the upload probes the receiver for its offset, so the
/// transfer resumes after a lost message or a restart of the receiver. The upload treats the
/// snapshot as opaque bytes, and reads them from a `source`.
///
/// Receives: SnapshotReply. Sends: SnapshotChunk. The receiving side is snapshot_download.hpp.

#include <understudy/actor.hpp>

#include "runtime/config/live_rate.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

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
    envelope header;  ///< The envelope of the chunks.
    snapshot_id id;
    std::uint64_t total_bytes = 0;  ///< The size of the snapshot, or 0 if not yet known.
    live_rate rate = 0;             ///< The limit in bytes per second.
    bool witness = false;           ///< See message::SnapshotChunk::witness.
    /// True if the receiver is a joining replica. The upload then also stays within the node's
    /// budget for moves (transfer_budget.hpp).
    bool is_for_move = false;
  };

  enum class state : unsigned char {
    probing,    ///< The upload waits for the receiver's offset.
    sending,    ///< The upload sends the chunks that the receiver requests.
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
  /// Returns the budget that limits this upload besides its own rate, or null.
  transfer_budget* budget() const;
  void read_next_chunk();
  void on_chunk_read(result<chunk> read, time_point started_at);
  void send(std::string_view bytes);

  node_actor& owner_;
  settings settings_;
  source read_;
  state state_ = state::probing;
  std::uint64_t offset_ = 0;  ///< The number of bytes that the receiver has written.
  time_point last_sent_at_;
  bool is_waiting_ = false;  ///< True while the next chunk waits for the rate limit.
  time_point next_read_at_;  ///< The earliest time for the next chunk under the rate limit.
};

}  // namespace understudy
