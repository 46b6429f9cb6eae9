#pragma once
/// The HTTP routes that change the nodes of the cluster, and the route from which commands learn
/// the cluster view. GET /api/v1/nodes belongs to the dashboard, which collects the nodes' reports.

#include "runtime/net/http/http_server.hpp"
#include "runtime/node/context.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view nodes_path = "/api/v1/nodes";
inline constexpr std::string_view view_path = "/api/v1/view";

/// Returns the response to GET /api/v1/view, which is a message::ViewDescription.
http_response describe_view(const node_context& node);

/// Handles POST /api/v1/nodes/NAME/ACTION, where ACTION is drain, undrain or remove. The caller has
/// checked the role `operate`. The response is a message::NodeCommandReply as JSON, with the status
/// 200 once the controller has committed the command, 409 if the controller has rejected the
/// command, and 504 if no controller has replied.
void handle_node_command(const node_context& node, const http_request& request,
                         const http_reply& reply);

}  // namespace understudy
