#pragma once
/// Turns typed calls into HTTP requests, with the description from GET /api/v1/services. Performs
/// no I/O.

#include "runtime/client/cluster_access.hpp"
#include "runtime/core/calls/call_transport.hpp"
#include "runtime/core/net/message.hpp"

#include <map>
#include <set>
#include <string>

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

/// A call_request whose body has been converted to JSON.
struct encoded_call {
  detail::call_address to;
  std::string request_name = {};  ///< Empty to read the state of an entity.
  std::string json = {};
  submit_options options = {};
  /// The Idempotency-Key for a leader-follower service if `options` has no key. call_runner makes
  /// it a temporary key.
  std::string random_key = {};
  std::string resumed = {};  ///< The id of the open request for which the call waits.
};

/// Fails if the request is invalid, or has no JSON form of an allowed size.
result<encoded_call> encode_call(const detail::call_request& request);

class service_directory {
 public:
  /// Returns nullopt if `json` is not a description of services.
  static std::optional<service_directory> parse(std::string_view json);

  /// Returns the request for `call`, or the reason why an outside client cannot make the call.
  result<routed_call> route(const encoded_call& call) const;

  /// Returns the nodes of the cluster view that have an admin address.
  const std::vector<node_address>& nodes() const { return nodes_; }

 private:
  struct service_entry {
    std::string replication;
    std::set<std::string> requests;
    std::string actor_class;  ///< The mangled class name of a plain actor. Empty for a service.
    bool is_on_each_node;
    bool suits_any_node;  ///< Applies to the requests with the default levels.
  };
  struct entity_entry {
    std::string service;
    std::string name;
    bool has_public_state;
    std::set<std::string> requests;
    std::set<std::string> read_only_requests;
  };

  static result<routed_call> apply_options(http_request request, const encoded_call& call,
                                           const service_entry& service, bool cannot_write);
  result<routed_call> route_to_service(const std::string& name, const encoded_call& call) const;
  result<routed_call> route_to_actor(const std::string& name, const encoded_call& call) const;
  result<routed_call> route_to_entity(const encoded_call& call) const;

  std::vector<node_address> nodes_;
  std::map<std::string, service_entry> services_;
  std::map<std::string, entity_entry> entities_;  ///< By mangled class name.
};

}  // namespace understudy::outside
