#pragma once
/// The Raft leader's replication progress and flow control for one follower. This module does no
/// I/O.
///
/// Normally the leader pipelines append requests: `next` runs ahead of `match`, limited by a window
/// of in-flight bytes. After a rejection, the leader switches to probing and sends one request at a
/// time until the follower accepts a request.
///
/// Source: Raft thesis (Ongaro 2014), 10.2.2. The byte window follows etcd.

#include "actors/leader_follower/replication/in_sync.hpp"
#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

namespace understudy {

struct follower_progress {
  node_id node;
  bool is_voter = true;  ///< True if the follower counts toward quorums.
  /// True if the follower receives entries and snapshots without record data.
  bool witness = false;
  /// True if the follower was removed from the group. The leader keeps replicating only so that the
  /// follower learns of the removal.
  bool leaving = false;
  /// For a removed follower: true once the leader is sending the commit index that covers the
  /// removal.
  bool removal_sent = false;
  log_index match;          ///< The highest index known to be durable on the follower.
  log_index next{1};        ///< The index of the next entry to send.
  std::uint64_t round = 0;  ///< The newest heartbeat round that the follower acknowledged.
  time_point last_contact;  ///< When the follower last replied in this epoch.
  /// When the leader sent the newest heartbeat that the follower acknowledged.
  time_point acked_round_sent_at;
  /// When the follower's promise not to vote, which backs the read lease, expires on the leader's
  /// clock.
  time_point lease_granted_until;
  time_point tracked_since;  ///< When the leader started to track the follower.
  bool probing = true;
  /// While the leader searches for the point where the follower's log matches: true if the leader
  /// must wait for a reply before sending more entries.
  bool probe_sent = false;
  /// True while the leader reads old entries from disk for the follower.
  bool reading_log = false;
  bool paused_for_space = false;  ///< True if the follower rejected entries because of a full disk.
  bool disk_full = false;         ///< True if the follower's last reply reported a full disk.
  /// The id of the follower's data directory, or 0 before the first reply.
  std::uint64_t disk_id = 0;
  /// The random id that the follower picks on every start (rollback_detector.hpp), or 0 before the
  /// first reply.
  std::uint64_t incarnation = 0;
  /// True if the follower lost data and does not count toward quorums until readmitted.
  bool recovering = false;
  /// True if the follower lost its disk, including its votes, during this epoch.
  bool votes_lost = false;
  /// For a follower that lost data: the number of the heartbeat that other voters must acknowledge
  /// before the follower counts toward quorums again.
  std::uint64_t admission_round = 0;
  /// For a follower that lost data: the log index that the follower must reach to count toward
  /// quorums again.
  log_index admission_index;
  /// The number of the newest heartbeat to which the follower replied that heartbeats may stop
  /// because the group is idle. 0 if the follower's last reply did not agree.
  std::uint64_t quiesce_round = 0;
  bool suspected = false;  ///< True if the heartbeat monitor suspects the follower's node.
  std::size_t inflight_bytes = 0;
  lag_tracker sync;

  bool can_send(std::size_t window) const {
    if (reading_log || paused_for_space) return false;
    return probing ? !probe_sent : inflight_bytes < window;
  }

  void on_sent(log_index last, std::size_t bytes) {
    next = last.next();
    inflight_.push_back({last, bytes});
    inflight_bytes += bytes;
    probe_sent = true;
  }

  void on_acknowledged(log_index index) {
    match = std::max(match, index);
    next = std::max(next, match.next());
    probing = probe_sent = paused_for_space = false;
    while (!inflight_.empty() && inflight_.front().last <= match) {
      inflight_bytes -= inflight_.front().bytes;
      inflight_.pop_front();
    }
  }

  /// Handles a rejected append request. The leader then sends one request at a time, starting at
  /// `hint`, the index that the follower suggested. A `hint` at or below `match` means that the
  /// rejection was delayed or the follower lost data. In that case, the leader first waits for a
  /// heartbeat reply, to avoid a tight loop of appends and rejections.
  void on_rejected(log_index hint, bool out_of_space) {
    next = std::max(match.next(), std::min(hint, next));
    inflight_.clear();
    inflight_bytes = 0;
    probing = true;
    probe_sent = hint <= match;
    paused_for_space = out_of_space;
  }

  /// Resumes replication after the follower has installed a snapshot that ends at `index`.
  void on_snapshot_installed(log_index index) {
    on_rejected(index.next(), paused_for_space);
    next = std::max(match.next(), index.next());
  }

  /// Resets the progress because the follower has a new data directory and has lost all
  /// acknowledged entries.
  void on_disk_replaced(std::uint64_t new_disk_id) {
    disk_id = new_disk_id;
    match = {};
    round = 0;
    admission_round = 0;
    recovering = votes_lost = true;
    on_rejected({1}, false);
  }

  /// Shifts the contact times by `pause`, during which the leader was paused and could not process
  /// replies.
  void discount_local_pause(duration pause, time_point now) {
    for (auto* timestamp : {&last_contact, &acked_round_sent_at, &tracked_since})
      *timestamp = std::min(now, *timestamp + pause);
    sync.discount_local_pause(pause, now);
  }

  /// Treats all in-flight appends as lost after a long time without replies. The leader sends more
  /// entries only after the follower replies to a heartbeat.
  void reset_inflight() {
    on_rejected(match.next(), paused_for_space);
    probe_sent = true;
  }

 private:
  struct inflight_append {
    log_index last;
    std::size_t bytes;
  };
  std::deque<inflight_append> inflight_;
};

}  // namespace understudy
