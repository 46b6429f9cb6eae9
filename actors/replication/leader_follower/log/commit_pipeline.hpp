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
/// - while clients are waiting for earlier entries to commit.
///
/// Pipelining several entries hides the time on the links, but not the time on CPUs and disks,
/// where each further entry only lengthens the queues. The leader therefore pipelines only if the
/// round trip is most of the commit time. A leader never waits for another partition.
///
/// With acknowledgement `async`, no client waits for replication, so the leader holds entries back
/// and sends them to the followers together. The leader sends such entries every 2 ms, and the last
/// entries of a burst after 4 ms. "Benchmarks" in docs/internals/testing.md has the measured gains.

#include "actors/replication/leader_follower/log/commit_rules.hpp"
#include "actors/replication/leader_follower/requests/request_batch.hpp"
#include "actors/replication/leader_follower/roles.hpp"
#include "actors/replication/replica/scheduling/progress_watch.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <utility>

namespace understudy::raft {

class commit_pipeline {
 public:
  explicit commit_pipeline(leader_actor* self);

  /// Appends the batch of executed requests, which must not be empty, to the leader's log without
  /// sending the entry yet. The local disk write runs in parallel with replication (Raft thesis,
  /// 10.2.1).
  void append_batch();
  /// Appends the batch of executed requests, if there is one, and sends the entry immediately. Call
  /// before propose(), because the batch has already reserved the next log index.
  void propose_batch();
  /// Appends an entry that the leader itself creates, applies any membership change in the entry
  /// and sends the entry immediately. Sets the entry's creation time and leader.
  void propose(entry_content content);
  /// Sends the followers all appended log entries, including the entries that were held back.
  void release_entries();
  /// Returns the index up to which entries may be sent to the followers.
  log_index released_index() const { return linger_.released_index; }

  /// Appends the batch of executed requests to the log, unless group commit waits for more
  /// requests, and advances the commit index. First sends a heartbeat if reads are waiting for a
  /// confirmation of the leadership.
  void flush();
  /// Schedules flush() to run after the messages that are already queued for the actor.
  void schedule_flush();
  /// Commits and applies the entries that are durable on a majority, then sends the replies that
  /// have become ready.
  void advance_commit();

  /// Sends `reply` to the client once the request's data is as durable as the acknowledgement mode
  /// requires (commit_rules.hpp).
  void enqueue_reply(pending_reply reply);
  /// Sends the queued replies whose acknowledgement conditions are met.
  void release_replies();

  /// Returns the limits for executing further requests, based on the size of the uncommitted log
  /// entries and the free disk space.
  batch_limits current_limits() const;
  /// Reports the uncommitted entries and the open batch to the node's memory account. Call after
  /// executing requests, so that the other partitions see the batch.
  void count_memory();
  /// Returns true if no request waits to be appended, confirmed or answered.
  bool is_idle() const;
  /// Returns the mark of the appends, commits and replies that wait for neither a disk nor a peer.
  progress_mark progress() const;

 private:
  /// The group commit state, which determines when the leader stops collecting requests and appends
  /// the requests to the log.
  struct flush_state {
    bool scheduled = false;  ///< True if flush() will run after the actor's queued messages.
    timer commit_timer;
    time_point last_append_at;  ///< When the leader last appended an entry.
  };
  /// The entries that the leader is holding back to send several entries in one append request.
  struct linger_state {
    log_index released_index;  ///< Entries up to this index may be sent to the followers.
    std::size_t bytes = 0;     ///< Total size of the entries after `released_index`.
    time_point released_at;    ///< When `released_index` last advanced.
    timer release_timer;
  };
  /// An entry that this leader has appended and not yet committed.
  struct uncommitted_entry {
    log_index index;
    std::size_t bytes = 0;
    time_point appended_at;
    std::size_t ahead = 0;  ///< The number of uncommitted entries before this one, at its append.
  };

  void append(const entry_content& content);
  bool can_append_batch();
  bool is_batch_held();
  bool defer_for_group_commit();
  void release_entries_if_due();
  void shrink_backlog(log_index commit);
  void confirm_leadership(pending_reply& reply);
  void start_read_round();
  void hedge_read_round();
  reply_watermarks watermarks() const;

  leader_actor* self_;
  flush_state flush_;
  linger_state linger_;
  std::deque<uncommitted_entry> backlog_;
  std::size_t backlog_bytes_ = 0;
  duration pipelining_interval_{0};  ///< 0 if a batch waits until all entries are committed.
  memory_claim memory_;
  reply_queue replies_;
  std::uint64_t backlog_entries_max_ = UINT32_MAX;  ///< As many as can be committed in time.
  std::uint64_t released_reply_count_ = 0;
  /// True if a read is waiting for the next heartbeat broadcast to confirm the leadership.
  bool heartbeat_requested_ = false;
  timer hedge_timer_;
  log_index announced_commit_;  ///< The commit index at the latest round for reads.
  /// The applied and the synced index at the pipeline's last call of maintain_state().
  std::pair<log_index, log_index> maintained_at_;
};

}  // namespace understudy::raft
