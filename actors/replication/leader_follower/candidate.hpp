#pragma once
/// The Raft candidate role: the actor that runs a leader election for one replica. An "epoch" is
/// Raft's term.
///
/// An election has two phases. In the pre-vote phase, the candidate asks whether the voters would
/// vote for this node. A pre-vote changes no epoch, so a node that cannot win does not disrupt the
/// group. In the vote phase, the candidate enters a new epoch, persists a vote for itself and
/// requests real votes. During a leadership transfer, the candidate skips the pre-vote and requests
/// votes while its own vote is still being written.
///
/// If no candidate wins, the candidate retries after a randomized timeout. The candidate becomes a
/// follower when a message arrives from a leader or carries a newer epoch.
///
/// Owns: the vote tally. The current epoch and vote are stored in the log.
/// Receives: VoteReply, VoteRequest, AppendRequest, SnapshotChunk, RecoveryStateReply, SubmitBatch.
/// Client requests are redirected, except for reads that any replica may serve
/// (follower_reads.hpp).
/// Sends: VoteRequest, RecoveryStateRequest.
/// Invariant: a candidate becomes leader only after its own vote is durable.
/// Source: Raft thesis (Ongaro 2014), 3.4 (elections), 3.10 (leadership transfer), 9.6 (pre-vote).

#include "actors/replication/leader_follower/reads/follower_reads.hpp"
#include "actors/replication/leader_follower/recovery/quorum_loss_detector.hpp"
#include "actors/replication/leader_follower/role_actor.hpp"
#include "runtime/core/timer.hpp"

namespace understudy::raft {

struct candidate_state {
  static constexpr role role_kind = role::candidate;
  void check_invariants(const replica_store& store) const;

  enum class phase : unsigned char { pre_vote, vote };
  phase current_phase = phase::pre_vote;
  rules::vote_tally tally{std::vector<node_id>{}};
  /// When the candidate sent the vote requests whose replies `tally` counts.
  std::optional<time_point> requested_at;
  /// True if the leader requested this election attempt (leadership transfer).
  bool by_transfer = false;
  bool own_vote_durable = false;  ///< True once the candidate's vote for itself is on disk.
  pending_reads reads;
  std::uint64_t attempt = 0;  ///< Tells the polls of two election attempts apart.
  timer retry_timer;
  quorum_loss_detector quorum_loss;
};

/// Starts the election and returns the message handlers of the candidate role.
caf::behavior candidate(candidate_actor* self);

}  // namespace understudy::raft
