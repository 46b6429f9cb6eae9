#pragma once
/// The HTTP routes that change the nodes of the cluster, and the route from which commands learn
/// the cluster view. GET /api/v1/nodes belongs to the dashboard, which collects the nodes' reports.

#include <understudy/config.hpp>

#include "actors/service_api/route.hpp"
#include "runtime/node/controller_client.hpp"

#include <string_view>

namespace understudy {

inline constexpr std::string_view nodes_path = "/api/v1/nodes";
inline constexpr std::string_view view_path = "/api/v1/view";
inline constexpr std::string_view node_keys_path = "/api/v1/node-keys";

/// Responds with a message::NodeKeys as JSON. Needs no login, because a command reads it before it
/// trusts any node with a secret.
void send_node_keys(const routed_request& call);

/// Responds with a message::ViewDescription.
void send_view(const routed_request& call);

/// Sends the command that `fill` writes to the controller. The response is a
/// message::NodeCommandReply as JSON, with the status 200 once the controller has committed the
/// command, 409 if the controller has rejected it, and 504 if no controller has replied. With
/// `awaits_nodes`, first waits up to 2 s until all nodes have the new view.
void respond_with_command(const routed_request& call,
                          const std::function<void(message::ClusterCommand::Builder)>& fill,
                          bool awaits_nodes);

/// Carries out `init`. Responds with a message::NodeCommandReply, or with 409 and the obstacle.
void create_cluster(const routed_request& call);

/// Returns the services with several writers of which a single node acknowledges a write.
std::vector<std::string> services_with_lone_writes(const std::vector<service_config>& services);

// These handlers respond like respond_with_command().
void drain_node(const routed_request& call);
void undrain_node(const routed_request& call);
/// Waits for the node's writes to the services `awaited`, unless `call` has `lose_writes`.
void remove_node(const std::vector<std::string>& awaited, const routed_request& call);
void revoke_node_keys(const routed_request& call);
void pause_moves(const routed_request& call);
void resume_moves(const routed_request& call);
void cancel_moves(const routed_request& call);

/// Plans a recovery from the reports of the running nodes, and carries the plan out if it is the
/// one that the operator has confirmed. No client can thus reset a group that has a majority.
void recover_cluster(const routed_request& call);

}  // namespace understudy
