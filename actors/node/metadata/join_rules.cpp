#include "actors/node/metadata/join_rules.hpp"

#include "runtime/cluster/view_codec.hpp"

#include <algorithm>

namespace understudy::metadata {

result<std::string> join_node(cluster_metadata& state,
                              message::ClusterCommand::Join::Reader command,
                              const command_context&) {
  auto& view = state.view;
  const auto node = read_node(command.getNode());
  if (view.find(node.id) != nullptr) return std::string{};
  view.nodes.insert(std::ranges::upper_bound(view.nodes, node.name, {}, &peer::name), node);
  std::erase(view.removed_nodes, node.name);
  return std::string{};
}

result<std::string> update_node(cluster_metadata&, message::ClusterNode::Reader,
                                const command_context&) {
  return failure{errc::invalid_config, "not supported"};
}

result<std::string> add_token(cluster_metadata&, message::ClusterCommand::AddToken::Reader,
                              const command_context&) {
  return failure{errc::invalid_config, "not supported"};
}

result<std::string> renew_certificate(cluster_metadata&, message::ClusterCommand::Renewal::Reader,
                                      const command_context&) {
  return failure{errc::invalid_config, "not supported"};
}

}  // namespace understudy::metadata
