#pragma once
/// The HTTP route that creates join tokens. The route has its own access check, because the body
/// may contain the key of the certificate authority, which must not appear in the audit event.

#include "actors/http/http_access.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view tokens_path = "/api/v1/tokens";
inline constexpr std::string_view token_needs_tls_text =
    "a cluster without TLS uses no join tokens; join over loopback without a token, or enable TLS "
    "(see docs/operate/security.md)";

/// Handles a POST with the optional JSON members `valid_seconds`, `replaces` and `authority`.
/// Requires the role `operate`. Responds with {"token": TEXT}, or with 409 if the controller has
/// rejected the token.
void handle_token_request(const node_context& node, const http_request& request,
                          const http_access& access, const http_reply& reply);

}  // namespace understudy
