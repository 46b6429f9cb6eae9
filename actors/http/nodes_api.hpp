#pragma once
/// The HTTP routes that change the nodes of the cluster, and the route from which commands learn
/// the cluster view. GET /api/v1/nodes belongs to the dashboard, which collects the nodes' reports.

#include "runtime/net/http/http_server.hpp"
#include "runtime/node/controller_client.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view nodes_path = "/api/v1/nodes";
inline constexpr std::string_view view_path = "/api/v1/view";
inline constexpr std::string_view node_keys_path = "/api/v1/node-keys";

/// Returns a message::NodeKeys as JSON. Needs no login, because a command reads it before it trusts
/// any node with a secret.
http_response describe_node_keys(const node_context& node);

/// Returns the response to GET /api/v1/view, which is a message::ViewDescription.
http_response describe_view(const node_context& node);

/// Sends the command that `fill` writes to the controller, and responds like handle_node_command().
/// With `awaits_nodes`, first waits up to 2 s until all nodes have the new view.
void respond_with_command(const node_context& node,
                          const std::function<void(message::ClusterCommand::Builder)>& fill,
                          bool awaits_nodes, const http_reply& reply);

/// Handles POST /api/v1/nodes/NAME/ACTION, where ACTION is drain, undrain or remove. The caller has
/// checked the role `operate`. The response is a message::NodeCommandReply as JSON, with the status
/// 200 once the controller has committed the command, 409 if the controller has rejected the
/// command, and 504 if no controller has replied.
void handle_node_command(const node_context& node, const http_request& request,
                         const http_reply& reply);

}  // namespace understudy
