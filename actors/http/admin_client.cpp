#include "actors/http/admin_client.hpp"

#include "actors/http/admin_responses.hpp"
#include "runtime/config/node_endpoints.hpp"
#include "runtime/net/http/http_client.hpp"
#include "runtime/net/tls/tls_credentials.hpp"

#include <utility>

namespace understudy {

namespace {

constexpr const char* target_node_header = "Understudy-Node";
constexpr int http_misdirected_request = 421;

/// Returns true if the node is starting or stopping and therefore did not execute the request.
bool is_not_serving(const http_response& response) {
  return response.status == 503 &&
         response.body.find("\"reason\":\"stopping\"") != std::string::npos;
}

}  // namespace

std::optional<http_response> reject_if_misdirected(const node_context& node,
                                                   const http_request& request) {
  const auto target = request.headers.find(target_node_header);
  if (target == request.headers.end() || target->second == node.cluster + "/" + node.name)
    return std::nullopt;
  return error_response(http_misdirected_request,
                        "this is node " + node.name + " of cluster " + node.cluster);
}

node_config contact_of(const peer& node) {
  node_config contact;
  contact.name = node.name;
  contact.certificate_name = node.certificate_name;
  if (const auto address = parse_endpoint(node.address)) contact.address = *address;
  if (const auto admin = parse_endpoint(node.admin)) contact.admin = *admin;
  return contact;
}

std::vector<const node_config*> admin_nodes(const cluster_config& config,
                                            const std::string& only_node) {
  std::vector<const node_config*> nodes;
  for (const auto& node : config.nodes)
    if (node.admin.port != 0 && (only_node.empty() || only_node == node.name))
      nodes.push_back(&node);
  return nodes;
}

std::string dashboard_url(const cluster_config& config, const node_config& node) {
  return (config.uses_tls() ? "https://" : "http://") + to_string(admin_endpoint(node)) + "/";
}

result<http_response> call_node(const cluster_config& config, const node_config& node,
                                http_request request, std::chrono::milliseconds timeout) {
  const auto address = admin_endpoint(node);
  if (!node.name.empty())
    request.headers.insert_or_assign(target_node_header, config.name + "/" + node.name);
  const auto credentials = client_credentials::from_environment(config);
  if (!credentials) return failure{errc::unreachable, credentials.error().text};
  auto response = http_call(address, request, timeout, *credentials,
                            node.name.empty() ? "" : node_certificate_name(config, node));
  if (response && response->status == http_misdirected_request)
    return failure{errc::unreachable,
                   "another node responds at " + to_string(address) + ": " + response->body};
  // A node responds to these requests only with JSON or Cap'n Proto, including errors.
  if (response && !response->content_type.starts_with("application/json") &&
      response->content_type != capnp_content_type)
    return failure{errc::unreachable, "another program responds at " + to_string(address)};
  return response;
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

std::chrono::milliseconds call_timeout(const cluster_config& config) {
  return config.timing.request_timeout + std::chrono::milliseconds{2000};
}

}  // namespace understudy
