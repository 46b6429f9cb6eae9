#pragma once
/// The controller's rules for the commands by which nodes join the cluster and describe themselves.
/// Each function has the contract of apply_command() in controller_rules.hpp.

#include "actors/cluster/metadata/controller_rules.hpp"

namespace understudy::metadata {

/// Adds a node, or lets a node take the name of an unreachable node. The sender has authenticated a
/// node without a token. Returns the result of sign_request() if the node joins with a token.
result<command_reply> join_node(cluster_metadata& state,
                                message::ClusterCommand::Join::Reader command,
                                const command_context& context);
/// Changes the sender's own addresses, zone, host, weight and priority, and records its key.
status update_node(cluster_metadata& state, message::ClusterNode::Reader node,
                   const command_context& context);
/// Adds a join token, and replaces the authority if the command has one. Returns root_hash().
result<std::string> add_token(cluster_metadata& state,
                              message::ClusterCommand::AddToken::Reader command,
                              const command_context& context);
/// Revokes the token `id`, or all tokens if `id` is empty.
status revoke_token(cluster_view& view, const std::string& id);

/// Issues a new certificate for the sender's pinned key. Returns the result of sign_request().
result<std::string> renew_certificate(cluster_metadata& state,
                                      message::ClusterCommand::Renewal::Reader command,
                                      const command_context& context);

}  // namespace understudy::metadata
