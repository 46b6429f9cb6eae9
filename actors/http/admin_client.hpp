#pragma once
/// A blocking HTTP client for the admin API of a node, used by the CLI commands.
///
/// Each request names the intended cluster and node in the Understudy-Node header. A different node
/// at the same address rejects the request with status 421. Nodes that run a version before 0.2
/// ignore the header. The credentials come from the environment (client_credentials.hpp).

#include <understudy/config.hpp>

#include "runtime/net/http/message.hpp"
#include "runtime/node/context.hpp"

#include <optional>
#include <string>
#include <vector>

namespace understudy {

/// The Content-Type of a response that is a Cap'n Proto message.
inline constexpr const char* capnp_content_type = "application/x-capnp";

/// Returns a 421 response if the request names a different node or cluster, otherwise nullopt.
std::optional<http_response> reject_if_misdirected(const node_context& node,
                                                   const http_request& request);

/// Returns the name, the addresses and the certificate name of a node of the cluster view.
node_config contact_of(const peer& node);

/// Returns the nodes that have an admin address. A non-empty `only_node` restricts the result to
/// the node with that name.
std::vector<const node_config*> admin_nodes(const cluster_config& config,
                                            const std::string& only_node = {});

/// Sends `request` to the admin address of `node`. The error errc::unreachable means that the node
/// definitely did not receive the request. After any other error, the node may have received the
/// request. A `node` without a name stands for any node at that address.
result<http_response> call_node(const cluster_config& config, const node_config& node,
                                http_request request, std::chrono::milliseconds timeout);

/// Sends `request` to the first of `nodes` that is reachable and serving. Tries the next node only
/// if the request was definitely not executed. Returns the same errors as call_node().
result<http_response> call_first_reachable(const cluster_config& config,
                                           const std::vector<const node_config*>& nodes,
                                           const http_request& request,
                                           std::chrono::milliseconds timeout);

/// Returns the address of the node's dashboard, such as "https://a.example:8101/". The node must
/// have an admin address.
std::string dashboard_url(const cluster_config& config, const node_config& node);

/// Returns the HTTP timeout for a service request: the cluster's request timeout plus 2 s.
std::chrono::milliseconds call_timeout(const cluster_config& config);

}  // namespace understudy
