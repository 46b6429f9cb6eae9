#pragma once
/// The parts of the HTTP API that concern entities: addresses, watches as server-sent events, and
/// the description of the program. docs/reference/commands.md lists the paths.

#include <understudy/config.hpp>
#include <understudy/service.hpp>

#include "actors/service_api/route.hpp"

#include <string>
#include <vector>

namespace understudy {

/// The entity that an HTTP request addresses.
struct entity_target {
  const detail::receiver_info* entity = nullptr;
  std::string key;
  const detail::handler_info* handler = nullptr;  ///< Null for a read or a watch of the state.
  std::optional<std::string> cursor = {};         ///< Replaces the field `cursor` of a query.
  // For a handler with a responder.
  std::string resumed = {};  ///< The id of the open request that a GET or a DELETE names.
  bool cancels = false;      ///< True for a DELETE.
  std::optional<std::chrono::seconds> wait = {};  ///< From the header `Prefer: wait=N`.
};

/// The encoded request of a call or a watch, and the encoding that its client wants for replies.
struct call_body {
  /// Moves the body out of `call`. A GET has the parameter `request` instead.
  static call_body take_from(routed_request& call);

  std::string bytes;
  bool is_capnp;
  bool accepts_capnp;
  bool is_posted;  ///< False if the request comes from the URL, where it is optional.
};

/// Returns the time of the header `Prefer: wait=N`, or nullopt without one. Fails if the time
/// exceeds the longest timeout of a call.
result<std::optional<std::chrono::seconds>> parse_wait_preference(const http_request& request);

/// Resolves the entity type `name`, and `rest`, the end of the path. `rest` is KEY/REQUEST, or KEY
/// for the GET of a state. Fails with not_found for an unknown or private name, and with
/// invalid_input for a bad key or for a parameter that the target does not take.
result<entity_target> resolve_entity(const service& owner, const std::string& name,
                                     std::string_view rest, const http_request& request);

/// Returns the Invoke of `target` with the request `body`. Empty JSON stands for a request whose
/// fields have their default values.
result<std::shared_ptr<capnp::MessageBuilder>> parse_invoke(const entity_target& target,
                                                            const call_body& body,
                                                            const http_access& access);

/// Returns the response with status 202 for the open request `id`.
http_response accepted_response(const std::string& service, const entity_target& target,
                                const std::string& id);

/// Responds with the states of an entity, or the replies to the query `body`, as server-sent
/// events, until the client disconnects or loses the right to read the entity.
void stream_entity(const node_context& node, const std::string& service,
                   const entity_target& target, const call_body& body, const http_access& access,
                   const http_reply& reply);

/// Returns the JSON for GET /api/v1/services: each service with its replication pattern, its public
/// requests and its entity types, and the address of `port` on each node.
std::string describe_services(const node_context& node, const std::vector<service>& services,
                              const std::vector<service_config>& configs,
                              const http_request& request);

}  // namespace understudy
