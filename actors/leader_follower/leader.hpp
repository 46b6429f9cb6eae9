#pragma once
/// Executes clients' requests, appends what they changed to the log, replicates the log, and
/// answers once as many disks have it as was asked for.
///
/// Receives: SubmitBatch, OpenSession, ReadPoint, AppendReply, SnapshotReply, VoteRequest,
/// AppendRequest (of another leader), TransferRequest, MembersRequest.
/// Sends: AppendRequest (pipelined, within a window of bytes per follower; empty ones as sign of
/// life), SnapshotChunk, Admitted, ReplyBatch, and LeadNow when it hands over.
///
/// - What arrives in one turn becomes one entry, one append, and one answer for each client that
///   asked. When a turn ends, and when followers get its entry: commit_pipeline.hpp.
/// - Reads need no entry. They are answered once a majority has confirmed this leadership since
///   (read index), or at once while a majority has promised not to replace it (lease.hpp).
/// - A request with `async` asks for this leader's word alone. After a long piece of work, or a
///   pause, that word counts for nothing until a majority has confirmed this leadership.
/// - It retires when a newer epoch shows, or when a majority was not heard for the longest election
///   timeout.
///
/// Invariants: commit never exceeds what a majority has durably; only entries of this epoch are
/// committed by counting; answers of one mode leave in the order of their gates.
/// Source: Ongaro's thesis 3.5, 3.6, 3.10, 6.2, 6.4, 10.2.

#include "actors/leader_follower/election/leader_balancer.hpp"
#include "actors/leader_follower/election/leadership_transfer.hpp"
#include "actors/leader_follower/election/lease.hpp"
#include "actors/leader_follower/membership/conf_change.hpp"
#include "actors/leader_follower/recovery/quorum_loss_detector.hpp"
#include "actors/leader_follower/replication/commit_pipeline.hpp"
#include "actors/leader_follower/replication/progress.hpp"
#include "actors/leader_follower/replication/quiescence.hpp"
#include "actors/leader_follower/role_actor.hpp"
#include "actors/leader_follower/snapshots/snapshot_sender.hpp"

#include <optional>

namespace understudy {

struct leader_state {
  static constexpr role role_kind = role::leader;
  void check_invariants(const replica_store& store) const;

  /// Null: it is no follower.
  follower_progress* find(node_id node);

  time_point started_at;
  log_index epoch_start_index;  ///< the entry that began this leadership
  std::vector<follower_progress> followers;
  heartbeat_rounds rounds;

  std::optional<uncommitted_state> uncommitted;
  std::optional<understudy::request_batch> batch;
  understudy::flush_state flush;
  linger_state linger;
  commit_backlog backlog;
  reply_queue pending_replies;

  std::vector<outgoing_snapshot> snapshot_transfers;
  conf_change_state conf_changes;
  quorum_loss_state quorum_loss;
  std::optional<transfer_attempt> transfer;
  disk_progress local_disk;
  understudy::balancer_state balance{};
  quiescence_state quiescence;
};

caf::behavior leader(leader_actor* self);
/// Beats now, and from now on.
void start_heartbeats(leader_actor* self);

}  // namespace understudy
