#pragma once
/// Turns typed calls into HTTP requests, with the description from GET /api/v1/services. Performs
/// no I/O.

#include "runtime/client/cluster_access.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/transport/message.hpp"

#include <string>

#include "messages/http.capnp.h"

namespace understudy::outside {

/// Says whether a request that a node may have received can be sent again.
enum class resend_rule {
  read,          ///< Yes, because the request changes nothing.
  deduplicated,  ///< Yes, because the leader recognizes the request's Idempotency-Key.
  never,         ///< No, because another node could execute the request a second time.
};

struct routed_call {
  http_request request;
  resend_rule resend;
  /// True if the request has the same guarantees at every node, wherever the client's earlier
  /// requests went.
  bool suits_any_node = false;
  bool is_for_plain_actor = false;
};

/// A call_request whose body has been serialized.
struct encoded_call {
  detail::call_address to;
  std::string request_name = {};  ///< Empty to read the state of an entity.
  std::string body = {};
  submit_options options = {};
  /// The Idempotency-Key for a leader-follower service if `options` has no key. call_runner makes
  /// it a temporary key.
  std::string random_key = {};
  std::string resumed = {};  ///< The id of the open request for which the call waits.
};

/// Fails if the request is invalid or too large.
result<encoded_call> encode_call(const detail::call_request& request);

class service_directory {
 public:
  /// Returns nullopt if `json` is not a description of services.
  static std::optional<service_directory> parse(std::string_view json);

  /// Returns the request for `call`, or the reason why an outside client cannot make the call.
  result<routed_call> route(const encoded_call& call) const;

  /// Returns the nodes of the cluster view that have an admin address.
  std::vector<node_address> nodes() const;

 private:
  using service_entry = message::ServiceList::Service::Reader;
  using entity_entry = message::ServiceList::Entity::Reader;

  static result<routed_call> apply_options(http_request request, const encoded_call& call,
                                           service_entry service, bool cannot_write);
  static result<routed_call> route_to_service(service_entry service, const encoded_call& call);
  static result<routed_call> route_to_actor(service_entry actor, const encoded_call& call);
  static result<routed_call> route_to_entity(service_entry service, entity_entry entity,
                                             const encoded_call& call);

  std::unique_ptr<capnp::MessageBuilder> arena_;  ///< Owns `listed_`.
  message::ServiceList::Reader listed_;
};

}  // namespace understudy::outside
