#pragma once
/// Sends one peer the log entries that the peer's version vector lacks (EntryBatches). Runs inside
/// the replica's actor.
///
/// The sender has two streams. The local stream carries this replica's own entries. The relay
/// stream carries entries of other origins, if the peer requests them or has not received them for
/// `relay_after_heartbeats`. Both streams read the log in order, limit the unacknowledged bytes
/// (backpressure) and retransmit after a timeout. A slow peer therefore delays no other peer.
///
/// A peer with a full disk receives only deletes. A peer that lacks compacted entries receives
/// nothing, and needs a snapshot. The backlog of a joining peer counts against the node's budget
/// for moves.

#include "actors/replication/multi_writer/log_exchange/peer_table.hpp"
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "runtime/node/node_actor.hpp"

#include <deque>
#include <memory>
#include <optional>
#include <vector>

namespace understudy::multi_writer {

class entry_sender {
 public:
  static constexpr std::uint64_t relay_after_heartbeats = 25;

  /// The log positions that need special treatment. Shared by the senders of one replica.
  struct urgency {
    log_index awaited;      ///< Peers should acknowledge the entries up to here without delay.
    log_index last_delete;  ///< Peers with a full disk still receive the entries up to here.
  };

  /// Creates the sender for the peer `to`, an element of `peers`. The sender must not be moved.
  entry_sender(node_actor& self, const group& replica_group, store& local_store,
               const peer_table& peers, const heartbeat_history& history, const urgency& urgent,
               const peer_state& to)
      : self_(self),
        group_(replica_group),
        store_(local_store),
        peers_(peers),
        history_(history),
        urgency_(urgent),
        to_(to),
        backlog_end_(to.role == replica_role::joining ? local_store.log().last_index()
                                                      : log_index{}) {}

  /// Sends the local entries that the window allows.
  void send_local() { send_missing(local_); }
  /// Sends the entries of other origins that are due and that the window allows.
  void send_relayed() { send_missing(relay_); }
  /// Handles the peer's request for missing entries: the whole log becomes due for relaying.
  void relay_on_request();
  /// Releases the window space of the entries that the peer has reported as durable. Pauses while
  /// the peer `is_backlogged`, and then resends the entries that it has dropped.
  void on_status(bool is_backlogged);
  /// Retransmits overdue entries and sends due entries. Call on each heartbeat.
  void tick();
  /// Restarts both streams at the beginning of the log.
  void rewind();

  bool is_idle() const { return local_.inflight.empty() && relay_.inflight.empty(); }
  /// Returns true if the peer lacks entries that the local log has compacted.
  bool needs_snapshot() const;
  /// Returns the mark of the entries that are due. Entries that wait for an acknowledgement, a
  /// snapshot, room or the budget for moves do not count.
  progress_mark progress() const;

 private:
  struct stream {
    struct inflight_batch {
      log_index index;
      std::size_t bytes = 0;
      /// The last heartbeat before this batch. Links preserve order, so a peer that acknowledges a
      /// later heartbeat has received the batch, unless the batch was lost.
      std::uint64_t heartbeat = 0;
    };
    log_index next{1};
    std::deque<inflight_batch> inflight;
    std::size_t inflight_bytes = 0;
    time_point last_progress_at{};  ///< The start of the retransmission timeout.
    unsigned retries = 0;           ///< The retransmissions since the last acknowledgement.
    std::uint64_t attempts = 0;  ///< Counts the frames for the link, and the disk's failed reads.
    bool reading = false;        ///< True while a disk read is in progress.
    std::optional<time_point> next_send_at;  ///< The stream's turn in the budget for moves.

    void rewind_to(log_index from);
  };
  enum class action : unsigned char { skip, send, wait };

  bool can_receive() const;
  action action_for(const stream& flow, log_index index) const;
  log_index send_limit(const stream& flow) const;
  transfer_budget* budget_for(const stream& flow) const;
  bool waits_for_budget(stream& flow) const;
  void send_missing(stream& flow);
  bool send_frame(stream& flow, const std::vector<log_entry>& candidates);
  void retransmit_if_due(stream& flow);

  node_actor& self_;
  const group& group_;
  store& store_;
  const peer_table& peers_;
  const heartbeat_history& history_;
  const urgency& urgency_;
  const peer_state& to_;
  log_index backlog_end_;  ///< The end of the log when the peer began to join, or none.
  stream local_;
  stream relay_;
  /// Expires with the sender, which a new assignment may replace during a disk read.
  std::shared_ptr<const bool> lifetime_ = std::make_shared<const bool>();
  log_index requested_index_;  ///< The end of the log at the peer's last request.
  bool is_paused_ = false;
  bool large_backlog_ = false;  ///< True if the peer then lacked more than one window.
};

}  // namespace understudy::multi_writer
