#pragma once
/// The Raft leader's knowledge of one follower. This module does no I/O.
///
/// Each independent aspect has a class that owns the state: the replication progress
/// (progress.hpp), the heartbeat replies (follower_contact), the follower's disk (follower_disk)
/// and the lag (in_sync.hpp).

#include "actors/replication/leader_follower/log/in_sync.hpp"
#include "actors/replication/leader_follower/log/progress.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>

namespace understudy::raft {

/// Tracks the replies of one follower, which prove that the follower is alive and accepts the
/// leader. All times are on the leader's clock.
class follower_contact {
 public:
  explicit follower_contact(time_point tracked_since) : tracked_since_(tracked_since) {}

  /// Returns when the follower last replied in this epoch.
  time_point last_reply_at() const { return last_reply_at_; }
  /// Returns last_reply_at(), or the start of the tracking if the follower has not replied yet.
  time_point silent_since() const { return std::max(last_reply_at_, tracked_since_); }
  /// Returns the newest heartbeat round that the follower acknowledged, or 0.
  std::uint64_t round() const { return round_; }
  /// Returns when the leader sent round(), or the start of the tracking if that is later.
  time_point round_sent_at() const { return std::max(round_sent_at_, tracked_since_); }
  /// Returns when the follower's promise not to vote, which backs the read lease, expires.
  time_point lease_granted_until() const { return lease_granted_until_; }
  /// Returns the round in which the follower agreed to quiesce, or 0 if the last reply disagreed.
  std::uint64_t quiesce_round() const { return quiesce_round_; }

  void on_reply(time_point now, std::uint64_t quiesce_round) {
    last_reply_at_ = now;
    quiesce_round_ = quiesce_round;
  }
  /// Records the acknowledgement of `round`. `sent_at` is nullopt if the send time is unknown.
  void on_round_acknowledged(std::uint64_t round, std::optional<time_point> sent_at) {
    round_ = std::max(round_, round);
    if (sent_at) round_sent_at_ = std::max(round_sent_at_, *sent_at);
  }
  void extend_lease(time_point end) { lease_granted_until_ = std::max(lease_granted_until_, end); }
  /// Discards the acknowledged round, because the follower has lost its disk since then.
  void forget_round() { round_ = 0; }

  /// Records whether the heartbeat monitor suspects the follower's node.
  void set_suspected(bool suspected) { suspected_ = suspected; }
  /// Restarts the timeouts after quiescence, during which the follower sent no replies. Returns
  /// false, and grants no such grace period, if the follower's node is suspected.
  bool restart_timeouts(time_point now) {
    if (!suspected_) last_reply_at_ = round_sent_at_ = now;
    return !suspected_;
  }
  /// Shifts the contact times by `pause`, during which the leader was paused and could not process
  /// replies.
  void discount_local_pause(duration pause, time_point now) {
    for (auto* timestamp : {&last_reply_at_, &round_sent_at_, &tracked_since_})
      *timestamp = std::min(now, *timestamp + pause);
  }

 private:
  time_point tracked_since_;
  time_point last_reply_at_;
  std::uint64_t round_ = 0;
  time_point round_sent_at_;
  time_point lease_granted_until_;
  std::uint64_t quiesce_round_ = 0;
  bool suspected_ = false;
};

/// Tracks the disk of one follower, and the readmission of a follower that has lost data.
class follower_disk {
 public:
  /// The description of the disk in an append reply. All fields are 0 before the first reply.
  struct report {
    std::uint64_t id = 0;  ///< The id of the follower's data directory.
    /// The random id that the follower picks on every start (rollback_detector.hpp).
    std::uint64_t incarnation = 0;
    bool full = false;
    /// True if the follower lost data and does not count toward quorums until readmitted.
    bool recovering = false;
    /// The assignment version that has added the replica. 0 if the follower is a voter.
    std::uint64_t added_at = 0;
    bool votes_intact = false;  ///< While recovering: true if any leader can readmit the follower.
  };
  /// The conditions under which a recovering follower counts toward quorums again.
  struct admission_barrier {
    std::uint64_t round;  ///< The heartbeat round that the other voters must acknowledge.
    log_index index;      ///< The log index that the follower must reach.
  };

  std::uint64_t id() const { return last_.id; }
  std::uint64_t incarnation() const { return last_.incarnation; }
  std::uint64_t added_at() const { return last_.added_at; }
  bool is_full() const { return last_.full; }
  bool is_recovering() const { return last_.recovering; }
  bool has_intact_votes() const { return last_.votes_intact; }
  /// Returns true if the follower lost its disk, including its votes, during this epoch.
  bool has_lost_votes() const { return votes_lost_; }
  /// Returns nullopt until the follower requests admission with the current data directory.
  const std::optional<admission_barrier>& admission() const { return admission_; }

  void on_report(const report& latest) { last_ = latest; }
  void on_admission_requested(admission_barrier barrier) { admission_ = barrier; }
  /// Records that the follower has a new data directory, which needs a new admission.
  void on_replaced(bool votes_lost) {
    votes_lost_ = votes_lost;
    admission_.reset();
  }

 private:
  report last_;
  bool votes_lost_ = false;
  std::optional<admission_barrier> admission_;
};

/// The place of a follower in the group's latest configuration.
enum class follower_membership : unsigned char {
  voter,    ///< The follower counts toward quorums.
  learner,  ///< The follower receives entries, but does not count toward quorums.
  /// The follower was removed from the group. The leader keeps replicating only so that the
  /// follower learns of the removal.
  removed,
  /// The follower was removed, and the leader is sending the commit index that covers the removal.
  removal_sent,
};

/// The leader's state for copying existing data to a joining replica within the node's byte budget.
struct budgeted_copy {
  /// The last entry that the budget applies to. Newer entries are ordinary replication. Otherwise a
  /// write rate above the budget would keep the move from ending.
  log_index last;
  std::optional<time_point> next_send_at = {};  ///< The follower's turn in the budget, once taken.
};

/// One follower of the leader. Only conf_changer creates followers and assigns `membership`,
/// `witness` and `copy`.
struct tracked_follower {
  node_id node;
  follower_progress progress;
  follower_contact contact;
  lag_tracker sync;
  follower_disk disk = {};
  follower_membership membership = follower_membership::voter;
  /// True if the follower receives entries and snapshots without record data.
  bool witness = false;
  /// Set while the follower is a learner that a move adds.
  std::optional<budgeted_copy> copy = {};
  bool wants_snapshot_turn = false;  ///< See message::AppendReply.
  bool prefers_to_follow = false;    ///< See message::AppendReply.

  bool is_voter() const { return membership == follower_membership::voter; }
  bool is_removed() const { return membership >= follower_membership::removed; }
  /// Returns true if the follower is a voter that has not lost data.
  bool counts_for_quorum() const { return is_voter() && !disk.is_recovering(); }
};

}  // namespace understudy::raft
