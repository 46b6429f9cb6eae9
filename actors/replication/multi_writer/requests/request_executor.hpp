#pragma once
/// Runs the service's handlers on the records of a multi-writer replica, one request at a time.
/// Sends nothing: the caller passes the result to a write_quorum.
///
/// A request changes the records immediately. The executor records every outcome except the result
/// of a plain read, and answers a retry with the recorded outcome (executed_requests.hpp). A
/// recorded rejection is therefore final. A session id is a random number, and a session has no
/// state before its first request.

#include "actors/replication/multi_writer/crdt/renewal.hpp"
#include "actors/replication/multi_writer/requests/executed_batch.hpp"
#include "actors/replication/multi_writer/storage/store.hpp"
#include "actors/replication/replica/log_backlog.hpp"
#include "actors/replication/replica/requests/replies.hpp"
#include "actors/replication/replica/scheduling/request_slice.hpp"
#include "runtime/node/telemetry/handler_timer.hpp"
#include "runtime/service/execute.hpp"

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy::multi_writer {

/// The decisions of the replication pattern about one batch.
struct execute_options {
  durability required = {};
  /// If true, requests that may write are rejected, and the batch needs no session.
  bool read_only = false;
  /// The staleness to report with the replies, if known.
  std::optional<duration> staleness = {};
  /// If set, rejects all requests that have no recorded outcome.
  std::optional<rejection> reject_all = {};
  std::optional<rejection> reject_writes = {};   ///< Rejects requests that store records.
  std::optional<rejection> reject_deletes = {};  ///< Rejects requests that only delete records.
  std::uint64_t released_reply_bytes = 0;        ///< See write_quorum::released_bytes().
};

/// The rejection text for a SubmitBatch.minVector that cannot be decoded.
inline constexpr const char* malformed_vector_text = "the client's version vector is malformed";

/// The code with which a replica rejects a relay's step while its work_gate is closed.
inline constexpr const char* outdated_replica_code = "outdated_replica";

/// Returns the time at which a replica gives up on `batch`, shortly before the client's timeout.
/// `bytes` is the size of the batch's frame.
time_point reply_deadline(const node_context& node, message::SubmitBatch::Reader batch,
                          std::size_t bytes);

/// Returns the rejection of a write for lack of disk space on `disks`, such as "this node's disk".
/// `deletes_work` is true if there is still room for deletes.
rejection disk_full_rejection(std::string_view disks, bool deletes_work);

class request_executor {
 public:
  /// While `may_start_work` returns false, the executor rejects the steps with which a relay starts
  /// timers, effects and deliveries (log_exchange/work_gate.hpp).
  request_executor(const node_context& node, const group& replica_group, store& local_store,
                   const log_backlog& backlog, std::function<bool()> may_start_work)
      : node_(node),
        group_(replica_group),
        store_(local_store),
        backlog_(backlog),
        may_start_work_(std::move(may_start_work)) {}

  /// Executes the requests of `slice` in order. `stable` is omitted from the session token, because
  /// all replicas have these entries.
  executed_batch execute(request_slice& slice, const execute_options& options,
                         const crdt::version_vector& stable);
  /// Runs one periodic task. Such tasks erase expired records, so it sees only the time that the
  /// clocks of a majority have reached, and does not run while too few clocks are known. Its scans
  /// skip the expired records that one of `peers` may have renewed.
  periodic_task_result run_periodic_task(const service::periodic_task& task,
                                         std::vector<crdt::peer_horizon> peers);
  /// Returns the log index of the newest entry that only deletes records.
  log_index last_delete_index() const { return last_delete_index_; }

 private:
  using request_reader = message::Request::Reader;
  struct batch_context;

  std::vector<request_reply> execute_requests(batch_context& batch, request_slice& slice);
  void encode_result(batch_context& batch, std::vector<request_reply> replies, const sender& from,
                     const crdt::version_vector& stable);

  // These functions fill in `reply`, and return the request's entry, if any.
  crdt::dot execute_once(batch_context& batch, const request_reader& request, request_reply& reply);
  crdt::dot execute_fresh(batch_context& batch, const request_reader& request,
                          request_reply& reply);
  crdt::dot run_handler(batch_context& batch, const request_reader& request,
                        const request_metadata& idempotency, request_reply& reply);
  crdt::dot repeat_reply(batch_context& batch, const executed_requests::outcome& before,
                         request_reply& reply) const;

  std::optional<rejection> check_batch(const batch_context& batch) const;
  std::optional<rejection> check_log(const batch_context& batch, std::uint64_t type,
                                     std::size_t bytes) const;
  void advance_time();

  const node_context& node_;
  const group& group_;
  store& store_;
  const log_backlog& backlog_;
  std::function<bool()> may_start_work_;
  handler_timer handler_times_{node_, group_.service.name()};
  std::string body_;         ///< A copy of the current request's body. Reused.
  std::int64_t now_ms_ = 0;  ///< The time that handlers see.
  std::uint64_t produced_reply_bytes_ = 0;
  log_index last_delete_index_;
};

}  // namespace understudy::multi_writer
