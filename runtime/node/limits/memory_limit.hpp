#pragma once
/// Admission control for memory: decides whether a node may execute a write that adds data.
///
/// The limit applies to the resident memory of the process. Buffers for replication, snapshots and
/// clients need memory at any time, so writes stop at the limit minus a headroom. The buffers take
/// what the records leave from the node's memory_account.
///
/// A replica must apply every replicated write, because the replica could otherwise not reach the
/// later deletes. Only the executing node can therefore protect a peer. Each heartbeat carries a
/// memory_report, and the executing node rejects a write for which any replica lacks memory.
///
/// account(), status(), buffer_bytes(), request_bytes() and release_free_memory() are thread-safe.
/// Call all other functions on the event loop.

#include "messages/frame.hpp"
#include "messages/ids.hpp"
#include "runtime/node/limits/key_account.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/user_reserve.hpp"
#include "runtime/ports/memory_probe.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace understudy {

namespace rules {

/// Returns the bytes below `limit` that records may not use.
std::uint64_t memory_headroom(std::uint64_t limit);

/// Returns the bytes that writes may still add. The result is 0 or negative at the limit.
///
/// `used` may grow up to the headroom. `resident` may take half of the headroom as well, because
/// new records do not always fit into the gaps that deleted records have left.
std::int64_t memory_room(const memory_sample& sample);

}  // namespace rules

/// The state of a node's memory, as the node tells its peers. All sizes are in bytes.
struct memory_report {
  std::uint64_t limit = 0;               ///< See memory_sample::limit.
  std::int64_t room = 0;                 ///< See rules::memory_room().
  std::uint64_t records = 0;             ///< See memory_sample::records.
  std::uint64_t keys = 0;                ///< The memory of the idempotency keys.
  std::uint64_t key_share = UINT64_MAX;  ///< See memory_account::key_share().
  std::uint32_t largest_key_user = 0;    ///< See key_account::largest_user().
  std::uint64_t largest_user_keys = 0;   ///< That user's part of `keys`.
};

/// What a write asks the replicas to keep for a retry.
enum class key_kind {
  lasting,        ///< A key that the caller has set, with its reply.
  small,          ///< A lasting key of an end user that keeps no large reply.
  temporary,      ///< A key that the client library has added (temporary_key.hpp).
  optional_reply  ///< The large reply of a temporary key. Without it, the write still runs once.
};

/// A new idempotency key for which the caller asks for memory.
struct key_request {
  share_id holder = {};
  key_kind kind = key_kind::lasting;  ///< Selects the threshold; see rules::has_room_for_key().
  bool is_delete = false;             ///< See rules::usable_key_bytes().
  std::function<bool(node_id)> is_replica;  ///< See memory_request::is_replica.
};

namespace rules {

/// Returns the bytes that the idempotency keys of `node` may take. Writes leave a sixteenth of the
/// share to deletes. They also leave half of the room to the records, because keys that took all of
/// it would stop the writes without a key.
std::uint64_t usable_key_bytes(const memory_report& node, bool is_delete);

/// Returns true if keys that take `held` of `usable` bytes leave room for a further key of a holder
/// who has `owned`.
///
/// A dynamic threshold (Choudhury and Hahne 1998): a user may hold four times as much as is free.
/// A flood thus stops at four fifths, and leaves the rest to smaller users. The caller has not
/// asked for a temporary key, so large replies never count against one, and its own large reply is
/// kept only while the user holds less than is free. An end user gets a part of the user's share.
/// Large replies do not count against its small keys either, or a few end users could stop all.
bool has_room_for_key(std::uint64_t held, std::uint64_t usable, const held_keys& owned,
                      key_kind kind);

}  // namespace rules

/// A write for which the caller asks for memory.
struct memory_request {
  std::size_t bytes = 0;  ///< The size of the keys and values.
  /// True for work that the cluster has accepted earlier, such as the delivery of a message. Such
  /// work often frees memory, and may use a quarter of the headroom.
  bool is_background = false;
  /// Returns true if the given peer stores the records that the write changes.
  std::function<bool(node_id)> is_replica;
};

/// The state of a node's memory, as the node tells its operator.
struct memory_status {
  memory_sample sample;    ///< The latest measurement.
  bool exhausted = false;  ///< True if this node has no memory for writes that add data.
  /// The names of the running peers that have no memory for such writes, separated by commas.
  std::string exhausted_peers = {};
};

/// Formats a size in whole mebibytes, such as "256 MiB".
std::string mebibytes_text(std::uint64_t bytes);

/// The memory limit of one node, and the latest reports of the node's peers.
class memory_limit {
 public:
  /// Creates the form without a limit, which measures nothing and admits everything.
  memory_limit();
  /// `node` is the name of the local node, for messages.
  memory_limit(std::string node, std::shared_ptr<memory_probe> probe);
  /// Returns false for the form without a limit.
  bool is_limited() const { return probe_ != nullptr; }

  /// Returns the reason why a replica has no memory for `write`, or nullopt if all replicas have.
  std::optional<std::string> find_shortage(const memory_request& write);
  /// Returns the name of a replica's node that has no room for a new idempotency key, or nullopt.
  std::optional<std::string> find_full_key_share(const key_request& key) const;

  /// Measures the memory and updates status(). Call with each heartbeat. Returns a message for the
  /// operator if the node has reached the limit or has recovered, and otherwise an empty string.
  std::string poll();
  /// Keeps `bytes` free for the records that moves are still copying to this node.
  void set_aside(std::int64_t bytes) { set_aside_ = bytes; }
  /// Returns the latest measurement.
  memory_report report() const;
  /// Returns the smallest limit of this node and of the peers that `stores_records`, also if they
  /// are down.
  std::uint64_t smallest_limit(const std::function<bool(node_id)>& stores_records) const;
  /// Returns the report for the peers, at the cluster time `now_ms`.
  memory_report report_for_peers(std::int64_t now_ms) const;
  /// Records the report of a heartbeat from the peer `id`.
  void on_peer_report(node_id id, const std::string& name, const memory_report& reported);
  /// Records that the peer `id` is down. Its lack of memory then no longer stops writes, because a
  /// node that has crashed for lack of memory must not stop the cluster. A smaller limit of the
  /// peer still applies, so that the records fit when the peer returns.
  void on_peer_down(node_id id);
  /// Discards the report of the peer `id`, which has left the cluster.
  void on_peer_removed(node_id id);

  /// Returns true if a second copy of a replica with a snapshot of `snapshot_bytes` fits easily.
  bool fits_second_copy(std::uint64_t snapshot_bytes);
  /// See memory_probe::release_free_memory().
  void release_free_memory();

  /// Returns the account of the buffers, whose size follows each measurement.
  const std::shared_ptr<memory_account>& account() const { return account_; }
  /// Returns the result of the latest poll().
  memory_status status() const;
  /// Returns the bound for a buffer: `usual` bytes, but at most a sixteenth of the limit.
  std::size_t buffer_bytes(std::size_t usual) const;
  /// Returns the bound for one request: `usual` bytes, but at most a 25th of the limit, or 8 MiB if
  /// that is more. A node holds up to ten copies of a write while it replicates the write.
  std::size_t request_bytes(std::size_t usual) const;

  /// Counts the large frames among `replies` until their receiver or the link has released them.
  void track_replies(const std::vector<frame>& replies);
  /// Returns the size of the largest reply that a handler may build for `holder` now. `batch_bytes`
  /// is the size of the replies that are not tracked yet. Once all replies have reached their
  /// limit in the account, the result is the holder's room in a reserve.
  std::size_t reply_room(share_id holder, std::size_t batch_bytes);
  /// Counts a reply against the reserve, until the frames of the next track_replies() are released.
  /// Call if reply_room() was less than SIZE_MAX.
  void use_reply_reserve(share_id holder, std::size_t bytes);

 private:
  struct peer_memory {
    node_id id;
    std::string name;
    memory_report reported;
    bool is_up = true;
  };

  void measure();
  std::int64_t room() const { return rules::memory_room(sample_) - set_aside_; }
  void release_delivered_replies();
  bool is_smaller(const peer_memory& other) const;
  std::int64_t room_of(const peer_memory& other) const;

  const std::string node_;
  const std::shared_ptr<memory_probe> probe_;
  memory_sample sample_;
  const std::shared_ptr<memory_account> account_ = std::make_shared<memory_account>(sample_.limit);
  std::int64_t set_aside_ = 0;
  std::uint64_t unmeasured_bytes_ = 0;  ///< The bytes of the writes since the latest measurement.
  std::vector<peer_memory> peers_;
  /// The large frames, each with its ticket in `reply_reserve_`.
  std::vector<std::pair<frame, std::uint64_t>> replies_;
  user_reserve reply_reserve_;
  std::uint64_t next_reply_ticket_ = 0;
  memory_claim reply_memory_{account_, memory_use::replies};  ///< The size of `replies_`.
  bool reported_exhausted_ = false;  ///< True if the operator's last message announced the limit.
  mutable std::mutex status_mutex_;
  memory_status status_;
};

}  // namespace understudy
