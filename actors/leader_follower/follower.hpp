#pragma once
/// Keeps the leader's log on its own disk, applies what is committed, votes, and passes
/// clients' requests to the leader. Stands for election when it hears no leader.
///
/// Receives: AppendRequest, VoteRequest, LeadNow, StatusRequest; SubmitBatch and OpenSession, which
/// it passes on as they are, but for reads that it may answer (follower_reads.hpp); ReadPointReply;
/// member_changed from the heartbeat monitor.
/// Sends: AppendReply (once what it acknowledges is durable), VoteReply (once the vote is durable).
/// Time: a leader must be heard within a random election timeout in [min, 2 min]. Its own
/// pauses do not count as the leader's silence.
/// Source: Ongaro's thesis 3.3-3.6, 9.6.

#include "actors/leader_follower/reads/follower_reads.hpp"
#include "actors/leader_follower/role_actor.hpp"
#include "actors/leader_follower/snapshots/snapshot_receiver.hpp"

#include <set>

namespace understudy {

struct follower_state {
  static constexpr role role_kind = role::follower;
  void check_invariants(const replica_store& store) const;

  bool leader_suspected = false;
  std::string suspicion_reason;
  time_point last_contact;        ///< the leader, or the start of this role
  time_point election_deadline;   ///< stands when it passes in silence
  bool timer_armed = false;       ///< for the deadline
  bool quiescent = false;         ///< it has agreed to hear no beats, see quiescence.hpp
  std::set<node_id> alive_nodes;  ///< nodes, by the heartbeat monitor
  /// What the leader's last append request let us verify, acknowledged as it becomes durable.
  log_index verified_index;
  std::uint64_t round = 0;
  bool log_matched = false;
  bool stopping = false;
  std::optional<rules::snapshot_download> incoming_snapshot;  ///< a snapshot
  pending_reads reads;
  time_point started_at;
  bool admission_pending = false;
  bool witness_flag_pending =
      false;  ///< its directory is being marked as that of a witness, or of none
  bool witness_mismatch_reported = false;  ///< which it is not, and that was reported
  bool rollback_pending = false;           ///< its disk lacks what it has had, which is being noted
  bool diverged = false;    ///< the leader lacks what is committed here, see lost_write_tracker.hpp
  bool journaling = false;  ///< a tail is on its way into the loss journal
  std::vector<std::function<void(bool journaled)>> journal_waiters;
};

caf::behavior follower(follower_actor* self);

}  // namespace understudy
