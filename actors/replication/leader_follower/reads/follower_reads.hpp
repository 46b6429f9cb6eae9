#pragma once
/// Follower reads: a Raft replica serves read-only batches from the local state when the client's
/// read_policy accepts bounded or unbounded staleness (Raft thesis, 6.4).
///
/// A batch waits until the local state is known to be recent enough. To find out, the replica may
/// ask the leader for its commit index, with one ReadIndex request for all waiting batches. A batch
/// that is still waiting at the client's timeout is rejected without being executed. If the replica
/// changes its Raft role, the new role takes over the waiting batches.
///
/// A bounded read that has waited for an election timeout also goes to the leader.
///
/// Receives: SubmitBatch, ReadIndexReply. Sends: ReadIndex, ReplyBatch, SubmitBatch.

#include "actors/replication/leader_follower/reads/staleness_bound.hpp"
#include "actors/replication/leader_follower/requests/uncommitted_state.hpp"
#include "actors/replication/leader_follower/role_actor.hpp"
#include "actors/replication/replica/requests/replies.hpp"
#include "actors/replication/replica/scheduling/request_queue.hpp"
#include "runtime/core/timer.hpp"

#include <deque>
#include <vector>

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::raft {

/// Replies to every request in a SubmitBatch with the outcome `redirected`, which guarantees that
/// this replica did not execute the request. If `msg` is not a SubmitBatch, drops `msg`, and the
/// client will resend it.
void redirect(role_base& self, const frame& msg, const sender& from, node_id leader);

/// A local client's frame that the role supervisor forwards as a proxy would.
struct proxied_request {
  frame request;
  sender client;
};

/// Passes a local client's frame to the role supervisor and returns true if a move is adding or
/// removing this replica. Such a replica may lack records, and may not know the leader.
bool try_proxy(role_base& self, const frame& msg, const sender& from);

/// A role's queue of read batches that are waiting for the local state to become recent enough.
struct pending_reads {
  struct pending_read {
    frame batch;
    sender from;
    read_policy policy;
    time_point arrived_at;
    time_point deadline;
    bool is_forwarded = false;  ///< True once the leader has been asked to serve the batch.
  };

  std::deque<pending_read> batches;
  request_queue ready;  ///< The batches that now wait only for their turn on the event loop.
  /// The nonce of the outstanding ReadIndex request, or 0 if none.
  std::uint64_t read_index_nonce = 0;
  time_point read_index_sent_at;
  timer retry_timer;

  /// Moves `batches` to `out`, and drops the `ready` batches, which the clients resend.
  void drain(std::vector<frame>& out);
};

namespace follower_reads {

/// Serves or queues a SubmitBatch from a local client whose read policy allows follower reads.
/// Returns false, without handling the batch, if the batch is from another node or requires the
/// leader.
bool try_enqueue(role_base* self, pending_reads& reads, const frame& batch, const sender& from);
/// Serves the queued read batches for which this replica's state is now recent enough. Call after
/// entries were applied or the leader changed.
void serve_ready(role_base* self, pending_reads& reads);
/// Records the leader's read index and serves the batches that become ready. The caller must
/// advance the commit index first.
void handle_read_index_reply(role_base* self, pending_reads& reads,
                             message::ReadIndexReply::Reader reply);

/// Executes a slice of reads against the local committed state and returns the reply messages.
/// `now_ms` is the time on the Raft group's replicated clock. `age` is the staleness to report to
/// the client, or nullopt if unknown.
std::vector<frame> execute_reads(role_base* self, request_slice& slice, std::optional<duration> age,
                                 std::int64_t now_ms);
/// Executes a slice of reads against the leader's uncommitted state. The caller must hold the
/// returned reply frames until `index` is committed.
std::vector<frame> execute_reads(role_base* self, const uncommitted_state& uncommitted,
                                 request_slice& slice, log_index index);

}  // namespace follower_reads
}  // namespace understudy::raft
