#pragma once
/// Executes client requests on the Raft leader and collects their record changes for the next log
/// entry. A large batch of requests fills several entries. Each request sees all earlier writes,
/// even uncommitted ones. The batch also produces the replies that the leader sends after the
/// commit. This module has no actor and does no I/O.

#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/leader_follower/log/commit_rules.hpp"
#include "actors/replication/leader_follower/requests/uncommitted_state.hpp"
#include "actors/replication/replica/requests/replies.hpp"
#include "actors/replication/replica/scheduling/request_slice.hpp"
#include "messages/frame.hpp"
#include "messages/handlers.hpp"
#include "runtime/node/limits/user_reserve.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy::raft {

/// The resource limits and conditions under which the leader executes a batch.
struct batch_limits {
  /// Bytes of changes that the leader may still accept before more entries commit. At 0, writes
  /// must fit into their user's part of a reserve (user_reserve.hpp).
  std::size_t available_bytes = 64u << 20;
  /// The part of replica_limits::uncommitted_bytes for which the memory account has no room.
  std::size_t withheld_bytes = 0;
  bool may_overshoot = true;  ///< If true, the last write may exceed `available_bytes`.
  /// Size in bytes at which the leader finishes the log entry being built and starts the next.
  std::size_t entry_bytes = 16u << 20;
  std::size_t request_bytes = 40u << 20;  ///< Maximum size of one request's changes and reply.
  /// Maximum total size of a batch's replies. The remaining requests are rejected.
  std::size_t reply_bytes = 128u << 20;
  std::size_t replied_bytes = 0;  ///< The size of the replies to the batch so far.
  /// If true, the disk is full and writes are rejected, except writes that may use `reserve_bytes`.
  bool disk_full = false;
  std::size_t reserve_bytes = 0;  ///< Bytes that delete-only requests may still use on a full disk.
  /// If true, writes that change no record may also use `reserve_bytes` on a full disk.
  bool has_spare_reserve = false;
  /// If true, a leadership transfer is in progress and requests are redirected.
  bool stopping = false;
  bool read_only = false;               ///< If true, requests that may change records are rejected.
  bool is_pinned = false;               ///< True for a retry that is pinned to this leader.
  const char* marker_reason = nullptr;  ///< Set during a restore or a freeze.
  /// The members whose memory limits apply in addition to the leader's limit. May be null.
  const group_configuration* members = nullptr;
  /// Later entries would be committed too late. The leader then accepts only the writes that group
  /// commit can keep in the open batch.
  log_index last_timely_index{UINT64_MAX};

  bool is_overloaded() const { return available_bytes == 0; }
};

class request_batch {
 public:
  request_batch(const node_context& node, const raft::group& group, uncommitted_state& uncommitted)
      : node_(node), group_(group), uncommitted_(uncommitted) {}

  /// Executes a slice of a client's batch and returns the reply. The caller must set the reply's
  /// heartbeat number, `round`. `next_index` is the index that the log entry being built will have.
  /// When that entry is full, calls `flush_entry`, which must append the result of seal() to the
  /// log and return the index of the following entry.
  pending_reply execute(request_slice& slice, understudy::epoch epoch, log_index next_index,
                        batch_limits limits, const std::function<log_index()>& flush_entry);
  /// Returns true if execute() would answer `request` from an earlier attempt, without its handler.
  /// Throws like scoped_idempotency_key().
  bool is_retry(session_id session, message::Request::Reader request);
  /// Adds a new client session to the log entry being built and returns the reply. If that entry
  /// cannot hold another session, the reply contains no message, and the client retries.
  pending_reply open_session(message::OpenSession::Reader request, const sender& from,
                             understudy::epoch epoch, log_index next_index);
  /// Runs a periodic task and adds the task's record changes to the log entry being built. If the
  /// task throws or changes too much data, the changes are discarded.
  periodic_task_result run_periodic_task(const service::periodic_task& periodic,
                                         log_index next_index, const batch_limits& limits);

  bool empty() const { return uncommitted_.open_entry() == nullptr; }
  std::size_t bytes() const { return bytes_; }
  /// Finishes the log entry being built, which must not be empty, and returns its contents. The
  /// next request starts a new entry.
  const entry_content& seal();

 private:
  using reply_type = request_reply;

  /// Returns the index that must be committed before `replies` may be sent. A read depends only on
  /// the entries that wrote the records read. Unrelated writes, which can stall on a full disk,
  /// thus do not delay the read.
  log_index required_commit_of(const std::vector<reply_type>& replies, log_index next_index) const;
  reply_type execute_one(session_id session, message::Request::Reader request,
                         const rejection* refusal, log_index next_index, const batch_limits& limits,
                         acknowledgement mode);
  /// Returns the answer to a request whose scoped idempotency key `key` was used before, or may
  /// have been. Returns nullopt if the key is new.
  std::optional<reply_type> find_idempotent_reply(session_id session, std::uint64_t key,
                                                  message::Request::Reader request,
                                                  const batch_limits& limits);
  /// Returns true if the first attempt of `retry` may have stored a key that is gone by now.
  bool may_have_forgotten_key(message::Request::Reader retry);
  /// Executes `lookup`, a result of make_late_reply_lookup(), and returns the answer to the retry.
  reply_type find_late_reply(session_id session, capnp::MessageBuilder& lookup,
                             rejection if_missing, const batch_limits& limits);
  void record_idempotent_reply(std::uint64_t key, message::Request::Reader request,
                               const std::string& reply, log_index next_index,
                               const batch_limits& limits);
  reply_type reject(session_id session, request_sequence sequence, rejection cause);
  reply_type run_handler(session_id session, message::Request::Reader request, log_index next_index,
                         const batch_limits& limits, acknowledgement mode);
  /// Returns why the group cannot store a write of `bytes` with its `reply` now, or nullopt if it
  /// can. Counts a write that needs the reserve of the backlog.
  std::optional<rejection> admit_write(message::Request::Reader request, const request_view& view,
                                       std::string_view reply, std::size_t bytes,
                                       log_index next_index, const batch_limits& limits);
  /// Adds `changes` to the log entry being built. Returns the range [first, second) that they
  /// occupy in the entry's list of changes.
  std::pair<std::size_t, std::size_t> add_changes(std::vector<change> changes,
                                                  log_index next_index);
  /// Returns true if a write of `bytes` fits into the reserve, and counts the write until its
  /// commit.
  bool use_backlog_reserve(share_id holder, std::size_t bytes, std::size_t backlog_bytes_max,
                           log_index next_index);
  std::size_t outcome_count() const;
  std::int64_t now_ms() {
    return uncommitted_.clock().now_ms(*node_.ports.clock, node_.observed->clocks);
  }

  const node_context& node_;
  const raft::group& group_;
  uncommitted_state& uncommitted_;
  std::size_t bytes_ = 0;  ///< Approximate size of the log entry being built.
  /// Total number of request replies stored in log entries by this object.
  std::uint64_t outcomes_added_ = 0;
  user_reserve backlog_reserve_;  ///< The tickets are log indexes.
};

}  // namespace understudy::raft
