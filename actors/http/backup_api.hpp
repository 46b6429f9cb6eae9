#pragma once
/// Carries the requests of the commands `backup` and `restore` over HTTP to a node's backup agent.
/// The bodies are Cap'n Proto messages (backup.capnp). Every request needs the role `operate`.

#include "actors/backup/agent_client.hpp"
#include "actors/http/http_access.hpp"
#include "runtime/net/http/http_server.hpp"

namespace understudy::backup {

inline constexpr std::string_view api_path = "/api/v1/backup";

/// Handles a request for api_path. Does not block.
void handle_http_request(const node_context& node, http_request request, const http_access& access,
                         const http_reply& reply);

/// Sends a serialized BackupRequest to `node`. See transport::call.
result<std::string> call_over_http(const cluster_config& config, const std::string& node,
                                   std::string request, bool is_probe);

}  // namespace understudy::backup
