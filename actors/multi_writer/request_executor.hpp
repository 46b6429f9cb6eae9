#pragma once
/// Executes client requests on a multi-writer replica, one at a time, and holds each reply until
/// the write quorum is reached. Runs inside the replica's actor.
///
/// A request changes the records immediately. The reply to a batch is sent once the batch's changes
/// and the data that the batch read are durable on this replica, on a majority or on all replicas,
/// as the client requested. An acknowledgement implies no order: an acknowledged write can still
/// conflict with a concurrent write.
///
/// Retries are deduplicated (executed_requests.hpp). A session id is a random number, and a session
/// has no state before its first request.

#include "actors/multi_writer/anti_entropy.hpp"
#include "actors/multi_writer/request_metadata.hpp"
#include "actors/replica/replies.hpp"
#include "runtime/service/execute.hpp"

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy::multi_writer {

class request_executor {
 public:
  struct execute_options {
    /// Why none of them is executed, but for those that were before.
    std::optional<rejection> reject_with = {};
    /// Everything is here that a majority had when they came.
    bool quorum_confirmed = false;
    /// Another owner executes them: only those are answered of which this one has the entry.
    bool entries_only = false;
  };

  request_executor(node_actor& self, const group& replica_group, store& local_store,
                   anti_entropy& peers);

  void open_session(message::OpenSession::Reader request, const sender& from);
  /// `bytes`: of the message that it came in.
  void execute(message::SubmitBatch::Reader batch, std::size_t bytes, const sender& from,
               const execute_options& options);
  /// Runs one periodic task of the service. Returns true if the task has more work to do
  /// immediately.
  bool run_periodic_task(const service::periodic_task& task);
  /// Ends the turn: what it changed is written and sent.
  void flush_batch();
  /// Sends the answers whose time has come: more is on the disks, here or elsewhere.
  void send_ready_replies();

 private:
  using request_reader = message::Request::Reader;
  struct batch_context;
  /// Answers that wait for disks.
  struct pending_reply {
    understudy::address to;
    std::vector<frame> frames;
    std::size_t bytes = 0;
    acknowledgement ack_level = acknowledgement::async;
    crdt::dot written{};
    log_index required_index{};   ///< what they say was made by the log up to here
    bool needs_majority = false;  ///< so much has to be on the disks of one
    bool counted = false;         ///< by its client, as one disk that has it
    time_point deadline{};        ///< its client gives up soon after
  };

  // These four fill in `reply`, and return the request's entry; none: it has none.
  crdt::dot execute_one(batch_context& batch_state, const request_reader& request,
                        executed_requests::request_state before, request_reply& reply);
  crdt::dot read_one(batch_context& batch_state, const request_reader& request,
                     bool quorum_confirmed, request_reply& reply);
  crdt::dot run_handler(batch_context& batch_state, const request_reader& request, bool may_write,
                        std::uint64_t fingerprint, request_reply& reply);
  crdt::dot repeat_reply(batch_context& batch_state, const executed_requests::outcome& before,
                         request_reply& reply) const;

  bool logs_reply_of(const request_reader& request) const;
  /// Views of the reply, and of body_.
  request_metadata make_metadata(const batch_context& batch_state, const request_reader& request,
                                 const std::string& reply, std::uint64_t fingerprint,
                                 std::size_t bytes_max) const;
  void defer_reply(pending_reply pending);
  bool has_enough_acks(const pending_reply& pending) const;
  std::size_t ack_count(const crdt::dot& written, log_index required_index) const;
  void time_out(const pending_reply& pending);
  void send(const pending_reply& pending);
  std::int64_t now_ms() const;
  time_point reply_deadline(message::SubmitBatch::Reader batch, std::size_t bytes) const;

  node_actor& self_;
  const group& group_;
  store& store_;
  anti_entropy& anti_entropy_;
  std::string body_;         ///< of the request that is executed
  std::int64_t now_ms_ = 0;  ///< of the batch that is executed, or was last
  std::map<log_index, std::vector<pending_reply>>
      awaiting_local_disk_;  ///< by what has to be on this disk
  std::deque<pending_reply> awaiting_peers_;
  log_index majority_index_;
  std::size_t pending_bytes_ = 0;
  acknowledgement batch_ack_level_ =
      acknowledgement::async;  ///< most that a client of it waits for
  log_index flushed_index_;    ///< the log's end at the last turn's
};

}  // namespace understudy::multi_writer
