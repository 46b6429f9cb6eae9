#pragma once
/// Carries the requests of the commands `backup` and `restore` over HTTP to a node's backup agent.
/// The bodies are Cap'n Proto messages (backup.capnp). Every request needs the role `operate`.

#include "actors/backup/agent_client.hpp"
#include "actors/http/http_access.hpp"
#include "runtime/net/http/http_server.hpp"

namespace understudy::backup {

inline constexpr std::string_view api_path = "/api/v1/backup";

/// Returns the longest time for a step. A step waits for at most one gateway and one request.
inline std::chrono::milliseconds step_timeout(const timing& settings) {
  return 2 * settings.request_timeout + std::chrono::seconds{5};
}

/// Handles a request for api_path. Does not block.
void handle_http_request(const node_context& node, http_request request, const http_access& access,
                         const http_reply& reply);

}  // namespace understudy::backup
