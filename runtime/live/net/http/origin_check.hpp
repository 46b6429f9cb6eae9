#pragma once
/// Recognizes requests that a page of another web site may have sent from an operator's browser.
/// The module performs no I/O.

#include <understudy/error.hpp>

#include "runtime/core/transport/message.hpp"

#include <string>
#include <vector>

namespace understudy {

struct node_context;

/// What the Origin header means for a request.
struct origin_decision {
  /// The headers that let the page of another origin read the response (CORS; Fetch Standard, 3.2).
  /// Empty unless `http_origins` lists the origin, and the path belongs to the services. The
  /// headers never allow credentials, so such a page cannot use the login of an operator's browser
  /// to read.
  http_headers cors;
  bool is_foreign = false;  ///< True if the page comes from another origin.
  /// Set if the handler must not run: for a preflight, and for an origin that is not allowed.
  std::optional<http_response> response;
};

/// A browser sends the requesting page's site in Origin, and the name that the browser used for
/// this server in Host. The page is foreign unless the two headers agree. With `uses_tls`, the page
/// must use TLS too, because anybody on the network can forge a page without TLS. A cleartext port
/// accepts both schemes, because a proxy may have ended TLS. `node` may be null.
origin_decision check_origin(const http_request& request, const node_context* node, bool uses_tls);

/// Adds the `cors` headers, and forbids caching. A browser's EventSource never reconnects after an
/// error status, so a watch gets a stream with one `stale` event in place of a response with status
/// 503.
void adapt_to_browser(http_response& response, const http_headers& cors, bool is_watch);

/// Checks the Host header of a cleartext request.
/// An attacker can point their own name at this server (DNS rebinding). Host must therefore be an
/// IP address, a name without a dot, or one of `names`. TLS needs no such check, because a browser
/// compares the name with the server's certificate.
status check_host(const http_headers& headers, const std::vector<std::string>& names);

}  // namespace understudy
