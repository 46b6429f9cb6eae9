#include "apps/cli/admin_client.hpp"

#include "actors/service_api/responses.hpp"
#include "apps/cli/output.hpp"
#include "apps/cli/server_screen.hpp"
#include "runtime/core/backoff.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/json/json.hpp"
#include "runtime/core/transport/tls_credentials.hpp"
#include "runtime/core/users/user_table.hpp"
#include "runtime/live/net/http/http_client.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <thread>

#include "messages/http.capnp.h"

namespace understudy {

namespace {

constexpr std::string_view misdirected_text = "another node responds at ";

/// Returns true if the node did not execute the request for a reason of its own: it has no data, is
/// starting or stopping, or has checked the rights against users that have changed since.
bool is_not_serving(const http_response& response) {
  if (response.status != 503) return false;
  const auto codes = codes_in(response);
  return codes.reason == "stopping" || codes.reason == "rightsWithdrawn" ||
         codes.code == users_pending_code;
}

/// Returns true if the node did not execute the request, because it has too much work now.
bool is_overloaded(const http_response& response) {
  return response.status == 503 && codes_in(response).reason == "overloaded";
}

/// Repeats `call` with exponential backoff while the node is overloaded, for at most `limit`.
template <class Call>
result<http_response> call_until_admitted(const Call& call, std::chrono::milliseconds limit) {
  const auto deadline = std::chrono::steady_clock::now() + limit;
  constexpr backoff pauses{std::chrono::milliseconds{20}};
  for (auto pause = pauses.first;; pause = pauses.next(pause)) {
    auto response = call();
    if (!response || !is_overloaded(*response) ||
        std::chrono::steady_clock::now() + pause >= deadline)
      return response;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace

std::vector<const node_config*> admin_nodes(const cluster_config& config,
                                            const std::string& only_node) {
  std::vector<const node_config*> nodes;
  for (const auto& node : config.nodes)
    if (node.admin.port != 0 && (only_node.empty() || only_node == node.name))
      nodes.push_back(&node);
  return nodes;
}

result<http_response> call_node(const cluster_config& config, const node_config& node,
                                http_request request, std::chrono::milliseconds timeout) {
  if (node.admin.port == 0)
    return failure{errc::unreachable,
                   "node " + node.name + " has no admin address, which this command needs"};
  const auto address = admin_endpoint(node);
  if (!node.name.empty())
    request.headers.insert_or_assign(target_node_header, config.name + "/" + node.name);
  const auto credentials = client_credentials::from_environment(config);
  if (!credentials) return failure{errc::unreachable, credentials.error().text};
  const auto call = [&] {
    return http_call(address, request, timeout, screened(*credentials),
                     node.name.empty() ? "" : node_certificate_name(config, node));
  };
  auto response = call_until_admitted(call, std::min(timeout, config.timing.request_timeout));
  // A new cluster needs a moment after its start to commit its users.
  static const std::chrono::time_point deadline =
      std::chrono::steady_clock::now() + std::chrono::seconds{4};
  while (response && response->status == 503 && codes_in(*response).code == users_pending_code &&
         std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(std::chrono::milliseconds{50});
    response = call();
  }
  if (response && response->status == http_misdirected_request)
    return failure{errc::unreachable, fmt::format("{}{}: {}", misdirected_text, to_string(address),
                                                  explanation_in(*response))};
  // A node responds to these requests only with JSON or Cap'n Proto, including errors.
  if (response && !response->content_type.starts_with("application/json") &&
      response->content_type != capnp_content_type)
    return failure{errc::unreachable, "another program responds at " + to_string(address)};
  return response;
}

bool is_from_another_cluster(const failure& error, const cluster_config& config) {
  return error.text.starts_with(misdirected_text) &&
         !error.text.ends_with(" of cluster " + config.name);
}

result<http_response> call_first_reachable(const cluster_config& config,
                                           const std::vector<const node_config*>& nodes,
                                           const http_request& request,
                                           std::chrono::milliseconds timeout) {
  result<http_response> response = failure{errc::unreachable, "no node has an admin address"};
  for (const auto* node : nodes) {
    response = call_node(config, *node, request, timeout);
    const bool reached = response || response.error().code != errc::unreachable;
    if (reached && !(response && is_not_serving(*response))) return response;
  }
  return response;
}

response_codes codes_in(const http_response& response) {
  capnp::MallocMessageBuilder arena;
  const auto outcome = read_json<message::HttpOutcome>(response.body, arena);
  return {outcome.getReason(), outcome.getCode()};
}

std::string explanation_in(const http_response& response) {
  capnp::MallocMessageBuilder arena;
  if (const auto outcome = read_json<message::HttpOutcome>(response.body, arena); outcome.hasText())
    return outcome.getText();
  const auto error = read_json<message::HttpError>(response.body, arena);
  return error.hasError() ? std::string{error.getError()}
                          : "the node responded with " + response.body;
}

void warn_of_nodes_behind(const std::vector<std::string>& names) {
  for (const auto& each : names)
    print_line(stderr,
               "warning: {} has not confirmed the change, and follows when it reaches another "
               "node; stop it if it is revoked, or if the change cannot wait",
               each);
}

status require_confirmation(const std::vector<std::string>& behind) {
  if (behind.empty()) return done{};
  return failure{errc::timed_out,
                 fmt::format("the change is committed, but not confirmed by {}; such a node grants "
                             "the former rights until it reaches another node, so reconnect it or "
                             "keep it stopped",
                             fmt::join(behind, ", "))};
}

std::chrono::milliseconds call_timeout(const cluster_config& config) {
  return config.timing.command_timeout() + std::chrono::milliseconds{2000};
}

failure no_response_error(const failure& cause) {
  return {cause.code, "no response: " + cause.text};
}

}  // namespace understudy
