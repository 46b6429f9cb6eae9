#pragma once
/// The Raft leader's write path after request execution. This module appends batches of executed
/// requests to the log and decides when the entries go to the followers. It then advances the
/// commit index and sends the replies to the clients.
///
/// The pipeline uses group commit (Raft thesis, 10.2). A batch contains all requests executed until
/// the actor has no more messages to handle. A batch becomes one log entry, or several entries if
/// the batch is large. Each entry has a fixed cost on every node, so the leader delays the append
/// and keeps adding requests to the batch:
/// - while two entries are waiting for the local disk;
/// - for up to 2 ms while clients are waiting for earlier entries to commit.
///
/// With acknowledgement `async`, no client waits for replication, so the leader holds entries back
/// and sends them to the followers together. The leader sends such entries every 2 ms, and the last
/// entries of a burst after 4 ms. The measured gain is 8 to 16% more writes with 11 to 19% less CPU
/// time; see the table "What made writes faster" in docs/internals/measurements.md.

#include "actors/leader_follower/replication/commit_rules.hpp"
#include "actors/leader_follower/requests/request_batch.hpp"
#include "actors/leader_follower/roles.hpp"

namespace understudy {

namespace commit_pipeline {

/// Appends an entry to the leader's log without sending the entry yet. The local disk write runs in
/// parallel with replication (Raft thesis, 10.2.1).
void append(leader_actor* self, const entry_content& content);
/// Appends an entry, applies any membership change in the entry and sends the entry to the
/// followers immediately.
void propose(leader_actor* self, const entry_content& content);

/// Commits and applies the entries that are durable on a majority, then sends the replies that have
/// become ready.
void advance_commit(leader_actor* self);
/// Sends the queued replies whose acknowledgement conditions are met.
void release_replies(leader_actor* self);

/// Appends the batch of executed requests to the log, unless group commit waits for more requests,
/// and advances the commit index. First sends a heartbeat if reads are waiting for a confirmation
/// of the leadership.
void flush_batch(leader_actor* self);
/// Schedules flush_batch() to run after the messages that are already queued for the actor.
void schedule_flush(leader_actor* self);

/// Sends `reply` to the client once the request's data is as durable as the acknowledgement mode
/// requires (commit_rules.hpp).
void enqueue_reply(leader_actor* self, pending_reply reply);

/// Returns the limits for executing further requests, based on the size of the uncommitted log
/// entries and the free disk space.
batch_limits current_limits(leader_actor* self);

}  // namespace commit_pipeline

/// The group commit state, which determines when the leader stops collecting requests and appends
/// them to the log.
struct flush_state {
  bool scheduled = false;     ///< True if flush_batch() will run after the actor's queued messages.
  bool timer_armed = false;   ///< True while the group commit timer is pending.
  time_point last_append_at;  ///< When the leader last appended an entry.
};

/// The entries that this leader has appended but not yet committed.
struct commit_backlog {
  /// Index and size in bytes of each entry.
  std::deque<std::pair<log_index, std::size_t>> entries;
  std::size_t bytes = 0;
};

/// Tracks the entries that the leader is holding back to send several entries in one append
/// request.
struct linger_state {
  log_index released_index;  ///< Entries up to this index may be sent to the followers.
  std::size_t bytes = 0;     ///< Total size of the entries after `released_index`.
  /// When the leader last allowed held-back log entries to be sent, by advancing `released_index`.
  time_point last_sent_at;
  /// True while the timer that sends the held-back log entries is pending.
  bool timer_armed = false;
};

/// Decides when the leader sends new entries: immediately if a client is waiting for replication,
/// otherwise after a short linger period that combines several entries.
namespace append_linger {

/// Sends the followers all appended log entries, including entries that were held back for
/// batching.
void flush(leader_actor* self);
/// Calls flush() if the log entries held back for batching are due to be sent, and otherwise starts
/// a timer for sending them. Call after each batch of requests.
void flush_if_due(leader_actor* self);

}  // namespace append_linger
}  // namespace understudy
