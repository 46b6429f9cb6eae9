#pragma once
/// The HTTP handlers that create, list and revoke join tokens.

#include "actors/service_api/route.hpp"
#include "runtime/node/context.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view tokens_path = "/api/v1/tokens";
inline constexpr std::string_view token_needs_tls_text =
    "a cluster without TLS uses no join tokens; join over loopback without a token, or enable TLS "
    "(see docs/operate/security.md)";

/// Responds with a message::TokenList.
void list_join_tokens(const routed_request& call);
/// Responds with a message::TokenReply, or with status 409 if the controller has rejected the
/// token. The body may contain the key of an intermediate authority, which the audit line omits.
void create_join_token(const routed_request& call);
/// Revokes one token, or all for the id `all`. Responds like respond_with_command().
void revoke_join_token(const routed_request& call);

}  // namespace understudy
