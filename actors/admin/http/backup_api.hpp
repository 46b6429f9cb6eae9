#pragma once
/// Carries the requests of the commands `backup` and `restore` over HTTP to a node's backup agent.
/// The bodies are Cap'n Proto messages (backup.capnp). Every request needs the role `operate`.

#include "actors/cluster/backup/agent_client.hpp"
#include "actors/service_api/route.hpp"

namespace understudy::backup {

inline constexpr std::string_view api_path = "/api/v1/backup";

/// Returns the longest time for a step. A step waits for at most one gateway and one request.
inline std::chrono::milliseconds step_timeout(const timing& settings) {
  return 2 * settings.request_timeout + std::chrono::seconds{5};
}

/// Handles a request for api_path. Does not block.
void handle_http_request(routed_request& call);

}  // namespace understudy::backup
