#pragma once
/// The HTTP routes that read and replace the cluster's settings and users. The routes have their
/// own access check, because the audit line shows the difference instead of the body.

#include "actors/http/http_access.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view settings_path = "/api/v1/settings";
inline constexpr std::string_view users_path = "/api/v1/users";

/// Handles GET and POST for both paths. The bodies are message::SharedText as JSON. A GET returns
/// this node's version, and needs no majority. A POST responds like handle_node_command(). Only
/// reading the settings is allowed without the role `operate`.
void handle_shared_text(const node_ptr& node, http_request request, const http_access& access,
                        const http_reply& reply);

}  // namespace understudy
