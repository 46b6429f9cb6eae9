#pragma once
/// The controller's rules for the commands by which nodes join the cluster and describe themselves.
/// Each function has the contract of apply_command() in controller_rules.hpp.

#include "actors/node/metadata/controller_rules.hpp"

namespace understudy::metadata {

result<std::string> join_node(cluster_metadata& state,
                              message::ClusterCommand::Join::Reader command,
                              const command_context& context);
result<std::string> update_node(cluster_metadata& state, message::ClusterNode::Reader node,
                                const command_context& context);
result<std::string> add_token(cluster_metadata& state,
                              message::ClusterCommand::AddToken::Reader command,
                              const command_context& context);
result<std::string> renew_certificate(cluster_metadata& state,
                                      message::ClusterCommand::Renewal::Reader command,
                                      const command_context& context);

}  // namespace understudy::metadata
