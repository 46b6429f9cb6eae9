#pragma once
/// The rows of the HTTP API's route table, and the one function that admits a request to its
/// handler. service_api.cpp and admin_api.cpp have the rows.
///
/// A row declares all input that its handler uses, and serve_route() refuses any other input. If
/// `?dry_run=true` or a misspelled `key` were ignored, the request would do more than was asked.

#include "actors/service_api/http_access.hpp"

#include <capnp/message.h>
#include <capnp/schema.h>

#include <functional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace understudy {

/// A query parameter. No parameter may be empty or repeated.
struct query_parameter {
  enum class kind { text, boolean, number };

  std::string_view name;
  kind type = kind::text;
  std::uint64_t min = 0;  ///< The range of a number.
  std::uint64_t max = 0;
};

/// The number of items in one page of a list.
inline constexpr query_parameter page_limit{"limit", query_parameter::kind::number, 1, 1000};

/// A body whose type depends on the path, or that is not JSON. The handler parses it.
struct opaque_body {};
/// No body, or the JSON of a struct, or an opaque body. An empty body is the same as `{}`.
using body_type = std::variant<std::monostate, capnp::StructSchema, opaque_body>;

/// A request that serve_route() has admitted. Its parameters have their declared types.
struct routed_request {
  node_ptr node;
  http_request request;
  std::vector<std::string> names;  ///< The values of the path's placeholders, in order.
  http_access access;
  http_reply reply;
  std::shared_ptr<capnp::MessageBuilder> message = {};  ///< The body, if it is a struct.

  /// Returns the value of a query parameter, or an empty string if the parameter is absent.
  std::string text(const char* parameter) const;
  std::uint64_t number(const char* parameter, std::uint64_t fallback) const;
  bool is_true(const char* parameter) const { return text(parameter) == "true"; }
  template <class Body>
  typename Body::Reader body() const {
    return message->getRoot<Body>();
  }
};

struct route {
  /// The values of `options`.
  enum option : unsigned {
    /// Admits a user who has `role` for only some keys. A handler that accesses keys calls
    /// http_access::authorize() for them.
    some_keys = 1u << 0,
    /// Admits a request that names an end user in Understudy-Caller.
    end_users = 1u << 1,
    /// The handler is quick, and must not wait behind the work items of the worker thread. Several
    /// threads may run the handler at the same time.
    socket_thread = 1u << 2,
    /// The handler writes the audit line, because the body has secrets or does not show the change.
    own_audit = 1u << 3,
    /// The request may withdraw its client's own rights, who must still learn the outcome.
    changes_rights = 1u << 4,
    /// The query is meant for the script of a program's page, or is a load balancer's cache buster.
    any_parameters = 1u << 5,
    /// Matches only a request that has the first of `parameters`.
    by_first_parameter = 1u << 6,
    /// Matches only a request that accepts server-sent events.
    event_stream = 1u << 7,
    /// Is also served before the node's first cluster view. Until then, the rights come from the
    /// node's own files, which may still list a user whom the cluster has removed.
    before_first_view = 1u << 8,
    /// Is served at `http` as well as at `admin`.
    both_ports = 1u << 9,
    /// Is served only at `http`, because its scripts must not share the origin of `admin`.
    application_page = 1u << 10,
  };

  std::string_view method;
  /// A placeholder such as {service} matches one segment. {key} matches the whole rest of the path,
  /// because a key may contain slashes.
  std::string path;
  user_role role;
  std::function<void(routed_request&)> handler;
  std::vector<query_parameter> parameters = {};
  body_type body = {};
  unsigned options = 0;

  bool has(option wanted) const { return (options & wanted) != 0; }
  bool is_served_at(http_port port) const {
    return has(both_ports) || has(application_page) == (port == http_port::application);
  }
};

/// Finds the first row that matches `request`, checks the rights, the caller, the parameters and
/// the body, and runs the handler. Audits each request that needs the role `operate`. Call on the
/// socket thread. `routes` must outlive the HTTP server.
void serve_route(const std::vector<route>& routes, const node_ptr& node, http_request&& request,
                 const http_reply& reply);

}  // namespace understudy
