#pragma once
/// The client of one service. Frontends (Redis, HTTP, a user's actor) submit requests through this
/// class. The client lives inside a host actor and must be used only from that actor's context.
///
/// The client sends batches to the replica or proxy on its own node, whatever its role. The
/// client retries a request under the same session and sequence number until a reply arrives or the
/// request times out (Raft thesis, 6.3). A failover of a leader only delays a request. Each request
/// gets exactly one outcome; see outcome_kind.
///
/// - Order: the requests of one batch execute in order, unless their request_source differs.
///   Concurrent batches execute in any order.
/// - Time: a periodic tick drives retries and timeouts, and stops while the client is idle. A batch
///   gets half a second more per megabyte, both between retries and until its timeout.
/// - Backpressure: beyond `pending_max` pending requests, the client rejects batches as overloaded.
///
/// This class decides when to retry and which outcome a reply means. The other duties are
/// delegated:
/// - `client_session` opens the session.
/// - `pending_batches` holds the batches, each with its deadline and its `attempt_history`.
/// - `client_coordinator` routes the writes of a multi-writer service. Such a write is never
///   retried at another replica, so its outcome is unknown if its replica fails.
///
/// Sends WatchLeader and SubmitBatch. Receives SessionOpened, LeaderChanged, ReplyBatch
/// and WriteAck.

#include <understudy/options.hpp>

#include "actors/client/client_channel.hpp"
#include "actors/client/client_coordinator.hpp"
#include "actors/client/client_session.hpp"
#include "actors/client/pending_batches.hpp"
#include "messages/handlers.hpp"
#include "runtime/core/calls/outcome.hpp"  // IWYU pragma: export
#include "runtime/core/config/patterns.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/context.hpp"

#include <caf/actor.hpp>
#include <capnp/any.h>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "messages/request.capnp.h"

namespace understudy {

/// Submits requests to one group of replicas, with retries, deduplication and timeouts. This class
/// is a part of partitioned_client. Applications call services through understudy::caller.
class service_client : public std::enable_shared_from_this<service_client> {
 public:
  /// The settings of a client.
  struct options {
    /// The name of the service.
    std::string service;
    /// The partition's actor, which receives the batches. None selects that of an unpartitioned
    /// service.
    actor_key target{};
    /// The maximum number of requests without an outcome.
    std::size_t pending_max = 100'000;
    /// The request timeout. 0 selects the node's `request_timeout`.
    std::chrono::milliseconds timeout{0};
    /// The default acknowledgement level of this client. nullopt selects the service's level.
    std::optional<acknowledgement> acknowledge = {};
    /// The partition under whose name the status reports failed requests.
    partition_id partition = {};
    /// If set, the client rejects the options that this pattern cannot keep.
    std::optional<replication_pattern> replication = {};
    /// If false, later requests may overtake a request for all partitions. See partitioned_client.
    bool keeps_pipelines = true;
  };
  /// Receives the sequence number and the outcome of a request. Runs once per request, in any
  /// order, in the context of the actor that owns the client. The callback may call `submit`.
  using outcome_callback = std::function<void(request_sequence, const outcome&)>;

  /// Creates a client that lives inside the actor `host`, and starts to open the client's session.
  /// `key` is that actor's key in the node's actor registry. The actor must dispatch frames to
  /// `handlers()` and must run `understudy::task` messages.
  static std::shared_ptr<service_client> make(node_ptr node, caf::actor host, actor_key key,
                                              options config, outcome_callback on_outcome);

  /// Returns the handlers that the host must add to its dispatch table.
  std::vector<typed_handler> handlers();
  /// Returns handlers that pass each type of frame that a client receives to `receiver`.
  static std::vector<typed_handler> forwarding_handlers(
      const std::function<void(const frame&, const sender&)>& receiver);
  /// Handles a frame of one of those types, which must come from `options::target`.
  void receive(const frame& received, const sender& from);

  /// Submits `count` requests as one batch. The outcome callback runs before this function returns
  /// only if the client is overloaded or rejects the options.
  /// @param count the number of requests.
  /// @param fill a function `fill(i, request)` that sets the type and body of request `i`.
  /// @param words_hint the expected size of the batch in 8-byte words.
  /// @param batch_options the consistency and durability options of the batch.
  /// @returns the sequence number of the first request. The other requests follow consecutively.
  request_sequence submit(std::size_t count,
                          const std::function<void(std::size_t, message::Request::Builder)>& fill,
                          std::size_t words_hint = 128, const submit_options& batch_options = {});

  /// Returns the number of requests without an outcome.
  std::size_t pending_count() const { return batches_.request_count(); }
  /// Returns the sequence number that the next request will get.
  request_sequence next_sequence() const { return batches_.next_sequence(); }

 private:
  service_client(node_ptr node, caf::actor host, actor_key key, options config,
                 outcome_callback on_outcome);

  // Sending
  void send(pending_batch& batch, time_point now);
  errc transmit(pending_batch& batch);
  write_route choose_route(const pending_batch& batch, std::size_t bytes) const;
  void rebuild_frame(pending_batch& batch);

  // Leader and session changes
  void watch_leader();
  void on_leader_changed(message::LeaderChanged::Reader notice, epoch leader_epoch);
  void on_routing_changed();
  void on_session_opened(message::SessionOpened::Reader reply);
  void on_session_expired(pending_batch& batch, bool conclusive);
  void restart_in_current_session(pending_batch& batch);

  // Replies and outcomes
  void on_reply_frame(const frame& replies, message::ReplyBatch::Reader header, const sender& from);
  void release_acknowledged();
  void on_replies(message::ReplyBatch::Reader replies, const sender& from);
  void on_rejection(pending_batch& batch, message::ReplyBatch::Reader replies,
                    message::Reply::Reader reply, epoch leader_epoch);
  void complete(pending_batch& batch, request_sequence request, const outcome& result);
  void complete_remaining(pending_batch& batch, const outcome& result);

  // Retries and timeouts
  duration tick_interval() const;
  void schedule_tick();
  void schedule_early_timeout(const pending_batch& batch);
  void tick();
  void retry_or_give_up(pending_batch& batch, time_point now);
  void time_out(pending_batch& batch);
  std::string describe_timeout(const pending_batch& batch) const;

  client_channel channel_;
  caf::actor host_;
  options options_;
  std::string group_ = group_name(options_.service, options_.partition);
  outcome_callback on_outcome_;
  client_session session_;
  pending_batches batches_;
  client_coordinator coordinator_;
  /// The leader, or the leaderless replica for new requests. None while there is no such replica.
  replica_id leader_;
  epoch leader_epoch_;  ///< None without a Raft leader.
  /// Why the local replica knows no leader. Used in error messages.
  std::string no_leader_reason_;
  std::uint64_t tick_count_ = 0;
  bool tick_scheduled_ = false;
  backlog_registration backlog_;
};

}  // namespace understudy
