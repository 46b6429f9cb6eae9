#include "actors/node/metadata/node_rules.hpp"

#include <algorithm>

namespace understudy::metadata {

result<std::string> set_membership(cluster_view& view, const std::string& name,
                                   node_membership next, const absences&) {
  const auto node = std::ranges::find(view.nodes, name, &peer::name);
  if (node == view.nodes.end()) return failure{errc::invalid_config, "there is no node " + name};
  node->membership = next;
  return std::string{};
}

result<std::string> update_settings(cluster_view&, message::ClusterCommand::Settings::Reader) {
  return failure{errc::invalid_config, "not supported"};
}

void remove_departed_nodes(cluster_view&, const absences&) {}

}  // namespace understudy::metadata
