#pragma once
/// Recognizes requests that a page of another web site may have sent from an operator's browser.
/// The module performs no I/O.

#include "runtime/net/http/message.hpp"

#include <string>
#include <vector>

namespace understudy {

/// Returns the reason for rejecting a request with `headers`, or an empty string to accept the
/// request. A browser sends the requesting page's site in Origin, and the name that the browser
/// used for this server in Host. The two headers must agree. With `uses_tls`, the page must
/// use TLS too, because anybody on the network can forge a page without TLS. A cleartext port
/// accepts both schemes, because a proxy may have ended TLS.
std::string check_origin(const http_headers& headers, bool uses_tls);

/// Returns the headers that let the page of another origin read the response to `request` (CORS;
/// Fetch Standard, 3.2). Returns no headers unless the request's origin is in `origins`, and the
/// path belongs to the services. The headers never allow credentials, so such a page cannot use the
/// login of an operator's browser to read.
http_headers cors_headers(const http_request& request, const std::vector<std::string>& origins);
/// Returns the response to a preflight request, for which cors_headers() has returned `headers`.
http_response preflight_response(http_headers headers);

/// Returns the reason for rejecting a cleartext request, or an empty string to accept the request.
/// An attacker can point their own name at this server (DNS rebinding). Host must therefore be an
/// IP address, a name without a dot, or one of `names`. TLS needs no such check, because a browser
/// compares the name with the server's certificate.
std::string check_host(const http_headers& headers, const std::vector<std::string>& names);

}  // namespace understudy
