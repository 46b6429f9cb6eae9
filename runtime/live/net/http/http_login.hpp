#pragma once
/// Finds out who has sent an HTTP request: one of the cluster's users, an end user, or a visitor.
/// The handler then authorizes the request (http_access.hpp). Used only inside this folder.

#include "runtime/core/transport/message.hpp"

namespace understudy {

struct node_context;

/// Removes the credentials that a browser may have added by itself.
///
/// A browser adds cookies, a cached password and a client certificate to the requests of any page.
/// A page of another origin could thereby act as the user, so it counts only with its own bearer
/// token.
void drop_ambient_login(http_request& request);

/// Sets `request.client` or `request.end_user`, and `request.may_be_anonymous`. At first,
/// `request.client` has the login of the client's certificate, if any. Returns the response if the
/// credentials are invalid, or if the client must log in. A probe, such as a load balancer's
/// request for /readyz, is never refused.
std::optional<http_response> identify_client(const node_context& node, http_request& request);

/// The share of the connections against which a request counts.
struct connection_share {
  share_holder holder;
  user_role role = user_role::write;
};
/// Returns the share of the client that identify_client() has found. `node` may be null.
connection_share share_of(const node_context* node, const http_request& request);

}  // namespace understudy
