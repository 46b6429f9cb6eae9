#pragma once
/// The Raft leader role: the actor that executes client requests, appends the resulting record
/// changes to the log, replicates the log and replies once the requested number of replicas have
/// stored the changes. The log contains the effects of requests, not the requests themselves.
///
/// - Group commit: requests that arrive together share one log entry, one append and one reply
///   message per client (commit_pipeline.hpp).
/// - Reads add no log entry. The leader replies after a majority has acknowledged a heartbeat sent
///   after the read arrived (read index), or without a heartbeat while the leader holds a lease
///   (lease.hpp).
/// - A request with acknowledgement `async` needs only the leader's disk. After a stall or pause,
///   the leader treats such requests as `quorum` until a majority has confirmed the leadership
///   again.
/// - The leader steps down on seeing a newer epoch (Raft term), or after the maximum election
///   timeout without contact to a majority (check quorum).
///
/// Receives: SubmitBatch, OpenSession, ReadIndex, AppendReply, SnapshotReply, VoteRequest,
/// AppendRequest (from a rival leader), TransferRequest.
/// Sends: AppendRequest (pipelined within a byte window per follower; empty as a heartbeat),
/// SnapshotChunk, Admitted, ReplyBatch, TimeoutNow.
///
/// Invariants:
/// - The commit index never exceeds the index that is durable on a majority.
/// - Only entries of the current epoch are committed by counting replicas.
/// - Replies in the same reply queue are sent in order (commit_rules.hpp).
///
/// Source: Raft thesis (Ongaro 2014), 3.5, 3.6, 3.10, 6.2, 6.4 and 10.2.

#include "actors/replication/leader_follower/election/leader_balancer.hpp"
#include "actors/replication/leader_follower/election/leadership_transfer.hpp"
#include "actors/replication/leader_follower/election/lease.hpp"
#include "actors/replication/leader_follower/log/commit_pipeline.hpp"
#include "actors/replication/leader_follower/log/quiescence.hpp"
#include "actors/replication/leader_follower/log/tracked_follower.hpp"
#include "actors/replication/leader_follower/membership/conf_change.hpp"
#include "actors/replication/leader_follower/recovery/quorum_loss_detector.hpp"
#include "actors/replication/leader_follower/role_actor.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_sender.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"

#include <optional>

namespace understudy::raft {

/// The components of the leader. Each component owns its state, and reaches the store and the other
/// components through the leader actor.
struct leader_state {
  explicit leader_state(leader_actor* self);

  static constexpr role role_kind = role::leader;
  void check_invariants(const replica_store& store) const;

  /// Returns the follower on `node`, or null if the leader does not track that node.
  tracked_follower* find(node_id node);

  time_point started_at;
  log_index epoch_start_index;  ///< The index of the first entry that this leader appended.
  bool is_moving = false;       ///< True if the assignment had a move at the last heartbeat.
  std::vector<tracked_follower> followers;
  heartbeat_rounds rounds;
  std::vector<log_index> quorum_values;  ///< Scratch buffer with one value for each voter.

  std::optional<uncommitted_state> uncommitted;
  std::optional<raft::request_batch> batch;
  commit_pipeline pipeline;
  request_queue requests;

  std::vector<outgoing_snapshot> snapshot_transfers;
  node_id snapshot_turn;  ///< The replica that may start a snapshot of its own, or none.
  conf_changer conf_changes;
  quorum_loss_detector quorum_loss;
  leadership_transfer transfer;
  leader_balancer balancer;
  raft::quiescence quiescence;
};

/// Appends the first entry of the epoch, starts heartbeats and returns the message handlers of the
/// leader role.
caf::behavior leader(leader_actor* self);
/// Sends a heartbeat to all followers now and schedules periodic heartbeats.
void start_heartbeats(leader_actor* self);

}  // namespace understudy::raft
