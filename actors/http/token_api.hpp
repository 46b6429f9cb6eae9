#pragma once
/// The HTTP routes that create, list and revoke join tokens. They have their own access check,
/// because the body may contain the key of an intermediate authority, which must not appear in the
/// audit line.

#include "actors/http/http_access.hpp"
#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view tokens_path = "/api/v1/tokens";
inline constexpr std::string_view token_needs_tls_text =
    "a cluster without TLS uses no join tokens; join over loopback without a token, or enable TLS "
    "(see docs/operate/security.md)";

/// Requires the role `operate`. A GET returns a message::TokenList. A POST of a
/// message::TokenRequest returns {"token": TEXT}, or 409 if the controller has rejected the token.
/// A POST to the paths tokens/ID/revoke and tokens/all/revoke responds like handle_node_command().
void handle_token_request(const node_context& node, const http_request& request,
                          const http_access& access, const http_reply& reply);

}  // namespace understudy
