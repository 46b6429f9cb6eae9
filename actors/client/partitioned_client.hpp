#pragma once
/// The client of a service that may be partitioned. The client routes each request to its
/// partition, creates one service_client (with its own session) per partition on first use, and
/// numbers all requests in one sequence.
///
/// The client lives inside a host actor and must be used only from that actor's context. Each
/// request has the same guarantees as with service_client. Within one batch, the requests of one
/// partition execute in order, and the requests of different partitions execute concurrently.
///
/// A scatter-gather request is executed by all partitions. Its outcome is done if all partitions
/// executed the request, rejected if all partitions rejected the request, and unknown otherwise.
///
/// Each partition has its own log. With several partitions, outcome::index therefore encodes both a
/// partition and an index in that partition's log. A later read can pass this value as
/// read_policy::min_index. The encoded partition then uses the encoded index as its minimum. Every
/// other partition uses the highest index that this client has received from that partition. The
/// outcome of a scatter-gather request has no index.
///
/// The client counts each request once in the node's request metrics.

#include "actors/client/service_client.hpp"  // IWYU pragma: export
#include "runtime/core/calls/running_work.hpp"
#include "runtime/core/users/share_holder.hpp"
#include "runtime/node/telemetry/request_result.hpp"

#include <deque>
#include <span>
#include <unordered_map>

#include "messages/request.capnp.h"  // IWYU pragma: export

namespace understudy {

class request_meter;

/// Merges two session tokens (outcome::session_token) into one token that covers both, for use as
/// read_policy::min_vector. Returns `first` if `second` is empty. Returns `second` if the tokens
/// belong to different partitions.
std::string merge_session_tokens(std::string_view first, std::string_view second);

/// Returns the log index in outcome::index of a service with several partitions.
log_index index_of_token(log_index tagged);

/// Tells a busy node whose request this is, so that the node can let its clients take turns. The
/// members set the fields of the same names in message::Request.
struct request_source {
  share_id holder = {};
  std::uint32_t flow = 0;     ///< Usually a hash of the request type.
  std::uint16_t subflow = 0;  ///< The connection or the key. Only a subflow keeps its order.
  /// If true, no other request runs between the previous request and this one.
  bool joins_previous = false;
  std::uint64_t caller = 0;     ///< The id for partitioned_client::cancel(), or 0 for an actor.
  std::uint16_t followers = 0;  ///< The number of later requests that must not overtake this one.
  bool caches_reply = false;    ///< If true, a read is logged, so that its retry does not run.
  sender_id sender = sender_id::program;  ///< Against whom a crash of the handler counts.
  bool is_from_program = false;           ///< If true, an entity's allow() does not run.

  /// Sets the fields of `request`.
  void write_to(message::Request::Builder request) const {
    request.setUser(holder.user);
    request.setEndUser(holder.end_user);
    request.setIsFromProgram(is_from_program);
    request.setFlow(flow);
    request.setLane(subflow);
    request.setJoinsPrevious(joins_previous);
    request.setCaller(caller);
    request.setFollowers(followers);
    request.setCacheReply(caches_reply);
    request.setSender(static_cast<std::uint32_t>(sender));
  }
};

/// Submits requests to a service with any number of partitions.
class partitioned_client : public std::enable_shared_from_this<partitioned_client> {
 public:
  /// Receives the sequence number and the outcome of each request. Runs once per request, in the
  /// host's context, in any order.
  using outcome_callback = service_client::outcome_callback;
  /// Returns the route of request `i` of a batch; see service::route(). Not called if the service
  /// has only one partition.
  using route_function = std::function<request_route(std::size_t i)>;
  /// Sets the type and the body of request `i` of a batch.
  using fill_function = std::function<void(std::size_t i, message::Request::Builder)>;

  /// Creates a client.
  /// @param node the node of the host actor.
  /// @param host the actor that owns the client. The host must dispatch frames to handlers() and
  ///   must run `understudy::task` messages.
  /// @param key the host's key in the node's actor registry.
  /// @param settings the service name and limits.
  /// @param partitions the number of partitions of the service.
  /// @param on_outcome receives the outcome of each request.
  static std::shared_ptr<partitioned_client> make(node_ptr node, caf::actor host, actor_key key,
                                                  service_client::options settings,
                                                  std::uint32_t partitions,
                                                  outcome_callback on_outcome);

  /// Returns the handlers that the host must add to its dispatch table.
  std::vector<typed_handler> handlers();

  /// Submits `count` requests, split into one batch per partition. See service_client::submit().
  /// The outcome callback runs before this function returns only for requests that are rejected as
  /// overloaded, or as malformed because `route` returned an error.
  /// `series` selects the label `type` of each request in the metrics. If `series` is empty, the
  /// label is the name of the request's Cap'n Proto type.
  /// @returns the sequence number of the first request. The other requests follow consecutively.
  request_sequence submit(std::size_t count, const fill_function& fill, const route_function& route,
                          std::size_t words_hint = 128, const submit_options& request_options = {},
                          std::span<const request_series> series = {});

  /// Makes all nodes reject the requests of `caller` that wait long for their turn. Each request
  /// still gets an outcome. The frontends of a node must use different values for `caller`.
  void cancel(std::uint64_t caller) const;

  /// Returns the series under which the metrics count requests of the type `type_id`.
  request_series series_of_type(std::uint64_t type_id);

  /// Returns the number of requests without an outcome.
  std::size_t pending_count() const {
    return partitions_ == 1 ? partition_states_.at(0).client->pending_count() : pending_count_;
  }

 private:
  struct partition_state {
    std::shared_ptr<service_client> client;
    /// The numbers that partitioned_client::submit() has returned for the requests of `client`,
    /// from its oldest pending request on. None for a request that has an outcome.
    std::deque<request_sequence> outer_sequences;
    request_sequence first_inner_sequence;  ///< The number that `client` has for the first of them.
    log_index highest_index;  ///< The highest log index in any outcome from the partition.
  };
  /// One request of a call of submit(), on its way to one partition.
  struct routed_position {
    std::uint32_t partition = 0;
    std::size_t position = 0;  ///< The index of the request in that call.
    friend auto operator<=>(const routed_position&, const routed_position&) = default;
  };
  /// The progress of a request that all partitions execute.
  struct scatter_request {
    request_route::merge_function merge;
    std::vector<std::string> replies;  ///< The replies, by partition index.
    std::size_t outstanding = 0;
    std::size_t succeeded = 0;
    std::optional<outcome_kind> worst_outcome;
    message::Reason reason = message::Reason::NONE;
    std::string text;
    std::string code;
    /// The highest staleness of any reply, or nullopt if any staleness is unknown.
    std::optional<duration> age = duration{0};
    /// A copy of the message::Request, while only the first partition has it.
    std::unique_ptr<capnp::MallocMessageBuilder> held;
    submit_options options;
    running_work merging;  ///< What a crash in `merge` counts against.
  };
  partitioned_client(node_ptr node, caf::actor host, actor_key key,
                     service_client::options settings, std::uint32_t partitions,
                     outcome_callback f);
  request_sequence route_and_submit(std::size_t count, const fill_function& fill,
                                    const route_function& route, std::size_t words_hint,
                                    const submit_options& request_options);
  void deliver(request_sequence sequence, const outcome& result);
  partition_state& get_or_create_partition(std::uint32_t partition);
  void reject(request_sequence sequence, message::Reason reason, std::string text);
  void submit_to_partition(std::span<const routed_position> requests, request_sequence first,
                           const fill_function& fill, std::size_t words_hint,
                           const submit_options& request_options);
  std::optional<submit_options> untag_tokens(std::uint32_t partition,
                                             const submit_options& tagged) const;
  void on_partition_outcome(std::uint32_t partition, request_sequence inner_sequence,
                            const outcome& result);
  void report_outcome(request_sequence sequence, const outcome& result, std::uint32_t partition);
  bool start_scatter(request_sequence sequence, request_route::merge_function merge,
                     const std::function<void(message::Request::Builder)>& fill,
                     const submit_options& request_options);
  void submit_to_other_partitions(request_sequence sequence, scatter_request& scatter);
  void collect_reply(scatter_request& scatter, std::uint32_t partition, const outcome& result);
  void finish_scatter(request_sequence sequence, scatter_request scatter);
  void dispatch(const frame& f, const sender& from);

  node_ptr node_;
  caf::actor host_;
  actor_key key_;
  service_client::options options_;
  std::uint32_t partitions_;
  outcome_callback on_outcome_;
  std::shared_ptr<request_meter> meter_;
  std::unordered_map<std::uint32_t, partition_state> partition_states_;
  /// The clients in `partition_states_`, which are never removed.
  std::unordered_map<actor_key, service_client*> client_by_replica_;
  std::unordered_map<request_sequence, scatter_request> scatters_;
  request_sequence next_sequence_{1};
  std::size_t pending_count_ = 0;
};

}  // namespace understudy
