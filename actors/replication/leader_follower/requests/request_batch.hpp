#pragma once
/// Executes client requests on the Raft leader and collects their record changes for the next log
/// entry. A large batch of requests fills several entries. Each request sees all earlier writes,
/// even uncommitted ones. The batch also produces the replies that the leader sends after the
/// commit. This module has no actor and does no I/O.

#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/leader_follower/log/commit_rules.hpp"
#include "actors/replication/leader_follower/requests/uncommitted_state.hpp"
#include "actors/replication/replica/requests/request_runner.hpp"
#include "actors/replication/replica/scheduling/request_slice.hpp"
#include "messages/frame.hpp"
#include "messages/handlers.hpp"
#include "runtime/node/limits/user_reserve.hpp"
#include "runtime/service/import_records.hpp"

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
  /// If true, the disk is full and writes are rejected, except writes that may use `reserve_bytes`.
  bool disk_full = false;
  std::size_t reserve_bytes = 0;  ///< Bytes that delete-only requests may still use on a full disk.
  /// If true, writes that change no record may also use `reserve_bytes` on a full disk.
  bool has_spare_reserve = false;
  /// If true, a leadership transfer is in progress and requests are redirected.
  bool stopping = false;
  /// The members whose memory limits apply in addition to the leader's limit. May be null.
  const group_configuration* members = nullptr;
  /// Later entries would be committed too late. The leader then accepts only the writes that group
  /// commit can keep in the open batch.
  log_index last_timely_index{UINT64_MAX};

  bool is_overloaded() const { return available_bytes == 0; }
};

/// Returns the runner for `slice` at a replica whose record at restore_marker_key is `marker`.
inline request_runner runner_for(const node_context& node, const raft::group& group,
                                 const request_slice& slice, const record_bytes& marker,
                                 bool read_only) {
  return {.node = node,
          .target = group.service,
          .handler_times = group.handler_times,
          .limits = {group.limits.request_bytes, read_only, /*allows_tail=*/true},
          .marker_reason = marker_reason(marker),
          .replied_bytes = slice.progress.reply_bytes,
          .replied_bytes_max = 2 * group.limits.frame_bytes,
          .has_temporary_keys = true};
}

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
  using request_reader = message::Request::Reader;
  struct slice_context;

  /// Returns the index that must be committed before `replies` may be sent. A read depends only on
  /// the entries that wrote the records read. Unrelated writes, which can stall on a full disk,
  /// thus do not delay the read.
  log_index required_commit_of(const std::vector<request_reply>& replies,
                               log_index next_index) const;
  request_reply execute_one(const slice_context& slice, const request_reader& request,
                            const rejection* refusal);
  request_reply execute_new(const slice_context& slice, const request_reader& request,
                            std::uint64_t key);
  /// Returns the answer to a request whose scoped idempotency key `key` was used before, or may
  /// have been. Returns nullopt if the key is new.
  std::optional<request_reply> find_idempotent_reply(const slice_context& slice, std::uint64_t key,
                                                     const request_reader& request);
  /// Returns true if the first attempt of `retry` may have stored a key that is gone by now.
  bool may_have_forgotten_key(message::Request::Reader retry);
  /// Executes `lookup`, a result of make_late_reply_lookup(), and returns the answer to the retry.
  request_reply find_late_reply(const slice_context& slice, capnp::MessageBuilder& lookup,
                                rejection if_missing);
  void record_idempotent_reply(const slice_context& slice, std::uint64_t key,
                               const request_reader& request, const std::string& reply);
  request_reply reject(session_id session, request_sequence sequence, rejection cause);
  request_reply run_handler(const slice_context& slice, const request_reader& request);
  /// Returns why the backlog cannot take a write of `bytes` now, or nullopt if it can. Counts a
  /// write that needs the reserve until its commit.
  std::optional<rejection> check_backlog(const slice_context& slice, const request_reader& request,
                                         std::size_t bytes);
  /// Adds `changes` to the log entry being built. Returns the range [first, second) that they
  /// occupy in the entry's list of changes.
  std::pair<std::size_t, std::size_t> add_changes(std::vector<change> changes,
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
