#pragma once
/// The Raft follower role: the actor that copies the leader's log to the local disk, applies
/// committed entries, votes in elections and forwards client requests to the leader.
///
/// The follower becomes a candidate if no message from a leader arrives within the election
/// timeout, which is randomized between the configured minimum and twice that minimum. Time during
/// which the local process was paused does not count toward the timeout (election_timer.hpp).
///
/// Receives: AppendRequest, SnapshotChunk, VoteRequest, TimeoutNow, Admitted, ReadIndexReply,
/// StatusRequest, and node_status_changed from the heartbeat monitor. SubmitBatch and
/// OpenSession are forwarded unchanged to the leader, except for reads that the follower may
/// serve locally (follower_reads.hpp).
/// Sends: AppendReply, VoteReply, SnapshotReply, ReadIndex.
/// Invariant: the follower acknowledges an entry or grants a vote only after the entry or vote is
/// durable.
/// Source: Raft thesis (Ongaro 2014), 3.3 to 3.6 and 9.6.

#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "actors/replication/leader_follower/role_actor.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_receiver.hpp"
#include "runtime/core/timer.hpp"

#include <set>

namespace understudy::raft {

struct follower_state {
  static constexpr role role_kind = role::follower;
  void check_invariants(const replica_store& store) const;

  /// True while the heartbeat monitor suspects that the leader's node has failed.
  bool leader_suspected = false;
  std::string suspicion_reason;
  time_point last_contact;  ///< When the last leader message arrived, or the role started.
  /// When the follower campaigns unless a leader message arrives first.
  time_point election_deadline;
  timer deadline_timer;
  /// True if the Raft group is idle and the leader has announced that it stops sending heartbeats
  /// (quiescence.hpp).
  bool quiescent = false;
  std::set<node_id> alive_nodes;  ///< The nodes that the heartbeat monitor reports as alive.
  /// The highest index up to which the local log is known to match the current leader's log. The
  /// follower acknowledges entries up to this index as the entries become durable.
  log_index verified_index;
  /// The number of the newest heartbeat broadcast received from the current leader. The follower
  /// echoes the number in append replies.
  std::uint64_t round = 0;
  /// True once an append from the current leader has passed the log consistency check.
  bool log_matched = false;
  std::optional<time_point> matched_at;  ///< When an append has last passed that check.
  /// Created by the first snapshot chunk.
  std::optional<snapshot_reception> incoming_snapshot;
  pending_reads reads;
  time_point started_at;
  /// True once the follower has begun to write to disk that it counts toward quorums again after a
  /// data loss. The leader grants this with an Admitted message.
  bool admission_pending = false;
  /// True during the disk write that records whether this replica is a witness (a voter that stores
  /// no records).
  bool witness_flag_pending = false;
  /// True once the follower has logged that the leader expects a full replica, but the data
  /// directory belongs to a witness.
  bool witness_mismatch_reported = false;
  /// True while the follower writes to the recovery state file that its disk was rolled back, that
  /// is, reverted to older contents.
  bool rollback_pending = false;
  /// True if the leader lacks entries that this replica has committed (truncation_journal.hpp).
  bool diverged = false;
  /// Callbacks to run once the log entries that are about to be truncated have been copied to the
  /// loss journal, the on-disk record of discarded writes.
  std::vector<std::function<void(bool journaled)>> journal_waiters;
};

/// Starts the election timer and returns the message handlers of the follower role.
caf::behavior follower(follower_actor* self);

}  // namespace understudy::raft
