#pragma once
/// The controller's rules for the commands by which nodes join the cluster and describe themselves.
/// Each function has the contract of apply_command() in controller_rules.hpp.

#include "actors/cluster/controller_rules.hpp"

namespace understudy::metadata {

/// The rejection of add_token() in a cluster that cannot issue certificates yet.
inline constexpr std::string_view missing_authority_text =
    "the cluster has no certificate authority yet; pass the directory from `certs init` with "
    "--authority";

/// Adds a node, or lets a node take the name of an unreachable node. The sender has authenticated a
/// node without a token. Returns the result of sign_request() if the node joins with a token.
result<std::string> join_node(cluster_metadata& state,
                              message::ClusterCommand::Join::Reader command,
                              const command_context& context);
/// Changes the sender's own addresses, zone, host, weight and priority.
result<std::string> update_node(cluster_metadata& state, message::ClusterNode::Reader node,
                                const command_context& context);
/// Adds a join token, and replaces the authority if the command has one. Returns authority_hash().
result<std::string> add_token(cluster_metadata& state,
                              message::ClusterCommand::AddToken::Reader command,
                              const command_context& context);
/// Issues a new certificate for the sender's pinned key. Returns the result of sign_request().
result<std::string> renew_certificate(cluster_metadata& state,
                                      message::ClusterCommand::Renewal::Reader command,
                                      const command_context& context);

}  // namespace understudy::metadata
