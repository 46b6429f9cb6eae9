#pragma once
/// Raft leadership transfer: the leader makes a follower the new leader without waiting for an
/// election timeout. A transfer starts on shutdown, when the leader's disk is full or stalled, for
/// leader balancing, or at an operator's request.
///
/// During a transfer, the leader redirects new and waiting requests. Once the leader has sent its
/// pending replies and a follower has the whole log, the leader sends that follower TimeoutNow, and
/// the follower starts an election immediately.
///
/// A transfer either names its successor or accepts any follower. If a transfer with a named
/// successor times out, the leader continues to lead. If the other kind times out, the leader steps
/// down.
///
/// Source: Raft thesis (Ongaro 2014), 3.10.

#include <understudy/error.hpp>

#include "actors/replication/leader_follower/roles.hpp"
#include "messages/handlers.hpp"
#include "runtime/ports/clock.hpp"

#include <optional>
#include <string>

namespace understudy::raft {

/// Replies to a request for a leadership transfer. If the transfer has not `started`, the reply
/// carries the text of the error.
void send_transfer_reply(role_base* self, const status& started, const sender& to);
/// Returns the handler with which all roles except the leader reject a TransferRequest.
typed_handler transfer_rejection_handler(role_base* self);

class leadership_transfer {
 public:
  explicit leadership_transfer(leader_actor* self) : self_(self) {}

  /// Starts a leadership transfer to any follower that has the whole log. The leader steps down if
  /// no follower takes over in time.
  void start_to_any();
  /// Starts a leadership transfer to `target`. Fails with the reason for a rejection.
  /// `pinned` is true if an operator chose `target`.
  status start_to(node_id target, bool pinned);
  /// Continues a pending leadership transfer: once a suitable follower has the whole log, tells
  /// that follower to start an election (TimeoutNow). Call after each append reply.
  void resume();
  /// Retries or times out a pending leadership transfer. Also starts a leadership transfer if the
  /// leader's disk is full or stalled. Call on every heartbeat. Returns false if the leader has
  /// stepped down.
  bool tick();

  /// Returns true while a leadership transfer is in progress.
  bool is_active() const { return attempt_.has_value(); }
  /// Returns true once the leader has sent TimeoutNow, which voids the read lease. The result stays
  /// true after an aborted transfer, because the TimeoutNow may arrive late.
  bool has_revoked_lease() const { return lease_revoked_; }

  /// Extends the timeouts of the transfer and of the disk by `pause`, a pause of the leader.
  void discount_local_pause(duration pause);
  /// Treats the leader's disk as having made progress now. Call whenever heartbeats start.
  void restart_disk_stall_timeout();

 private:
  struct attempt {
    node_id target;  ///< The requested new leader, or none if any follower will do.
    time_point deadline;
    /// Until when the transfer waits for pending replies, which may need a follower that is down.
    time_point drain_deadline;
    /// The follower that was told to start an election (TimeoutNow), or none so far.
    node_id successor;
    bool pinned = false;  ///< True if an operator requested the leadership transfer.
  };

  void start(node_id target, duration timeout, bool pinned);
  void retry();
  void send_timeout_now();
  bool detect_disk_stall();

  leader_actor* self_;
  std::optional<attempt> attempt_;
  bool lease_revoked_ = false;
  /// The highest log index on the leader's disk at the last check for a stall.
  log_index disk_index_;
  time_point disk_advanced_at_;  ///< When the disk last made progress or had no pending writes.
};

}  // namespace understudy::raft
