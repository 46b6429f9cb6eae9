#pragma once
/// The actor that submits requests to one service on behalf of the node's HTTP threads and of the
/// actors that use a gateway_client.
///
/// Each node runs one gateway per service, registered under gateway_key(). Any thread may send
/// execute_batch to the gateway. The gateway submits the requests through a partitioned_client,
/// which finds the responsible partitions. A request's callback runs in the gateway's context. If
/// the gateway exits first, the callback is destroyed without being called, and the outcome is
/// unknown. On a graceful shutdown, the gateway rejects new requests, and waits up to one second
/// for the outcomes of the submitted requests.
///
/// The gateway also receives CancelRequests from all nodes, on behalf of the node's replicas.

#include <understudy/service.hpp>

#include "actors/client/partitioned_client.hpp"
#include "runtime/core/calls/call_transport.hpp"

#include <caf/fwd.hpp>
#include <capnp/message.h>

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

struct execute_request {
  std::uint64_t type = 0;
  /// The request's Cap'n Proto message. The sender must not access the message after sending the
  /// request.
  std::shared_ptr<capnp::MessageBuilder> body;
  outcome_handler callback;
  submit_options options = {};
  /// The type under which the metrics count a client's request: `type` itself, or
  /// entity_call_type(). nullopt for an internal request, which is not counted.
  std::optional<std::uint64_t> counted_as = {};
  request_source flow = {};
  bool has_late_reply = false;  ///< True if the reply is a message::LateReply.
  /// For a plain actor on each node: the node whose actor is called. Empty for this node, and
  /// detail::any_node for any instance.
  std::string node = {};
  /// Calls with the same value, other than 0, keep their order: see ordered_calls and call_order.
  std::uint64_t order = 0;
  bool is_query = false;  ///< True if the request cannot write, whatever its options say.
  /// Identifies the port whose connection makes the call, or is 0. Each port has room of its own.
  std::uint64_t port = 0;
  /// Set if the call is an attempt of an entity's send to a plain actor. The entity's relay retries
  /// it, so it gives up on a missing instance earlier than on a slow handler.
  detail::shared_origin send = {};
  /// Unless 0, only the instance of the plain actor with this id may run the call. See
  /// monitor_request::on_attached.
  std::uint64_t instance = 0;
};

/// Returns true if the unsent calls that are ordered behind a call with `result` must not run.
inline bool stops_later_calls(const call_outcome& result) {
  return result.kind != outcome_kind::done && result.reason != message::Reason::FAILED &&
         result.reason != message::Reason::FORBIDDEN;
}
inline constexpr const char* earlier_call_failed_text =
    "not sent, because an earlier call of this actor to the same receiver has failed";

/// Returns true if two requests may share a SubmitBatch. A precondition applies to a single
/// request.
inline bool may_share_batch(submit_options a, const submit_options& b) {
  a.idempotency_key = b.idempotency_key;  // Each request carries its own key.
  a.traceparent = b.traceparent;
  return a == b && a.if_match == 0;
}

/// Tells a gateway that the client with this request_source::caller has disconnected.
struct cancel_call {
  std::uint64_t caller = 0;
};

/// Returns the id under which the metrics count the calls of the entity type `entity` with the
/// request type `type_id`. A `type_id` of 0 stands for reads of the entity's state.
inline std::uint64_t entity_call_type(std::string_view entity, std::uint64_t type_id) {
  return actor_key_of(entity).value ^ type_id;
}

/// Counts a request to `service` that did not pass through the gateway's client as one request.
/// Does nothing for an internal request or an unknown service. Thread-safe.
void count_request(const node_context& node, std::string_view service,
                   std::optional<std::uint64_t> counted_as, request_result result);

/// Independent requests. Consecutive requests with equal options share one SubmitBatch per
/// partition.
struct execute_batch {
  std::vector<execute_request> requests;
  std::string service = {};  ///< Needed by the actor proxy, which is the gateway of several names.
};

/// How long a gateway that shuts down waits for the outcomes of its requests.
inline constexpr duration gateway_drain_timeout = std::chrono::seconds{1};

/// Rejects and counts all requests of `batch`, with the explanation `text`.
void refuse_batch(const node_context& node, const execute_batch& batch, message::Reason reason,
                  const char* text);

actor_key gateway_key(const std::string& service);

/// Spawns the actor that submits the node's requests to `service`. For `replication`, see
/// service_client::options. `port_calls_max` is the most that all ports of on_each_connection() can
/// have pending. It is added to the gateway's limit, so that no port can use up the room of others.
caf::actor spawn_gateway(caf::actor_system& system, node_ptr node, std::string service,
                         partitioning partitions = {},
                         std::optional<replication_pattern> replication = {},
                         std::size_t port_calls_max = 0);

}  // namespace understudy
