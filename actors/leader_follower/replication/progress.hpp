#pragma once
/// How far one follower is, as its leader knows, and what is on its way to it. Pure.
///
/// Pipelined: `next` runs ahead of what is acknowledged, within a window of bytes. After a
/// refusal it probes: one request at a time until one is accepted.
/// Source: Ongaro's thesis 10.2.1; byte window as in etcd.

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
  bool is_voter = true;            ///< its answers count
  bool witness = false;            ///< it is sent entries and snapshots without data
  bool leaving = false;            ///< removed: it is sent no more than that
  bool removal_sent = false;       ///< leaving: that its removal is committed is on its way
  log_index match;                 ///< durable there
  log_index next{1};               ///< what to send next
  std::uint64_t round = 0;         ///< newest confirmed
  time_point last_contact;         ///< its last answer in this epoch
  time_point acked_round_sent_at;  ///< when the newest round was sent that it has answered
  time_point lease_granted_until;  ///< it votes for nobody else until then, by the leader's clock
  time_point tracked_since;        ///< it is followed by this leader
  bool probing = true;
  bool probe_sent = false;        ///< probing, and one request is on its way
  bool reading_log = false;       ///< old entries are being read from the disk for it
  bool paused_for_space = false;  ///< it refused entries because its disk is full
  bool disk_full = false;         ///< its disk is full, as its last answer says
  std::uint64_t disk_id = 0;      ///< number of its data directory; 0: not heard yet
  std::uint64_t incarnation = 0;  ///< of the replica, see rollback_detector.hpp; 0: not heard yet
  bool recovering = false;        ///< it lost its disk: counts for nothing until it is admitted
  bool votes_lost = false;        ///< and did so under this leader, with the votes it gave
  std::uint64_t admission_round = 0;  ///< recovering: this round must be confirmed by others first
  log_index admission_index;          ///< and this entry be there
  std::uint64_t quiesce_round = 0;    ///< newest in which it agreed to rest; 0: it does not
  bool suspected = false;             ///< its node is, by the heartbeat monitor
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

  /// It lacks the entry before what was sent: go on from `hint`. One that lacks what it had
  /// acknowledged answers late, or its disk forgot: then only an answer to a beat makes it worth
  /// sending more, or the two would refuse and repeat as fast as the network can.
  void on_rejected(log_index hint, bool out_of_space) {
    next = std::max(match.next(), std::min(hint, next));
    inflight_.clear();
    inflight_bytes = 0;
    probing = true;
    probe_sent = hint <= match;
    paused_for_space = out_of_space;
  }

  /// It has a snapshot up to `index`: go on from there.
  void on_snapshot_installed(log_index index) {
    on_rejected(index.next(), paused_for_space);
    next = std::max(match.next(), index.next());
  }

  /// It came back with another data directory: what it had acknowledged is gone.
  void on_disk_replaced(std::uint64_t new_disk_id) {
    disk_id = new_disk_id;
    match = {};
    round = 0;
    admission_round = 0;
    recovering = votes_lost = true;
    on_rejected({1}, false);
  }

  /// For so long the leader heard nobody, whoever spoke.
  void discount_local_pause(duration pause, time_point now) {
    for (auto* timestamp : {&last_contact, &acked_round_sent_at, &tracked_since})
      *timestamp = std::min(now, *timestamp + pause);
    sync.discount_local_pause(pause, now);
  }

  /// Nothing came back for long: what was on its way counts as lost, and only an answer (to a beat)
  /// makes it worth sending more.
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
