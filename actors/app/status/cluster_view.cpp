#include "actors/app/status/cluster_view.hpp"

#include "actors/app/admin/json.hpp"
#include "actors/app/commands/node_call.hpp"
#include "actors/app/status/partition_status.hpp"

#include <algorithm>
#include <map>

namespace us {

namespace {

using cluster_status = message::ClusterStatus;

constexpr std::chrono::milliseconds node_query_timeout{2500};

status ask(const cluster_config& config, const node_config& node,
           cluster_status::Node::Builder into) {
  if (node.admin.port == 0) return failure{errc::not_found, "it has no admin address"};
  auto response = call_node(config, node, {"GET", "/api/v1/status", "", {{"partitions", "true"}}},
                          node_query_timeout);
  if (!response) return response.error();
  if (response->status != 200) return failure{errc::unreachable, "it answers " + response->body};
  if (auto read = from_json(response->body, into.initStatus(), unknown_fields::skip); !read)
    return read;
  // One of a version before answers also when another is meant.
  const auto told = into.getStatus().asReader();
  if (told.getNode() != node.name || told.getCluster() != config.name)
    return failure{errc::unreachable, std::string{"node "} + told.getNode().cStr() +
                                          " of cluster " + told.getCluster().cStr() +
                                          " answers at its address"};
  return done{};
}

/// A replica that answers for the group: that leads it, or follows one that was not asked itself.
bool is_authoritative(cluster_status::Reader cluster, cluster_status::Node::Reader node,
             message::ServiceStatus::Reader seen) {
  if (seen.getRole() == "active" || is_led_by(seen, node.getNode())) return true;
  return seen.getLeader().size() > 0 && !was_asked(cluster, seen.getLeader());
}

}  // namespace

bool was_asked(cluster_status::Reader cluster, capnp::Text::Reader name) {
  for (auto node : cluster.getNodes())
    if (node.getNode() == name) return true;
  return false;
}

void collect_cluster_status(const cluster_config& config, cluster_status::Builder into) {
  into.setCluster(config.name);
  auto nodes = into.initNodes(static_cast<unsigned>(config.nodes.size()));
  for (unsigned i = 0; i < nodes.size(); ++i) {
    nodes[i].setNode(config.nodes[i].name);
    auto asked = ask(config, config.nodes[i], nodes[i]);
    nodes[i].setReachable(static_cast<bool>(asked));
    if (asked) continue;
    nodes[i].disownStatus();
    nodes[i].setError(asked.error().text);
  }
  exclude_foreign_nodes(into);
}

void exclude_foreign_nodes(cluster_status::Builder cluster) {
  std::map<std::string, std::vector<std::string>> nodes_by_id;  // by the id that they say
  for (auto node : cluster.getNodes())
    if (node.getReachable() && node.getStatus().hasClusterId())
      nodes_by_id[node.getStatus().getClusterId().cStr()].push_back(node.getNode().cStr());
  if (nodes_by_id.size() < 2) return;
  const auto size = [](const auto& each) { return each.second.size(); };
  const auto most = std::ranges::max_element(nodes_by_id, {}, size);
  const bool decided = std::ranges::count(nodes_by_id, size(*most), size) == 1;
  for (auto node : cluster.getNodes()) {
    if (!node.getReachable() || !node.getStatus().hasClusterId()) continue;
    const std::string id = node.getStatus().getClusterId().cStr();
    if (decided && id == most->first) continue;
    const auto& [others_id, others] = id == most->first ? *nodes_by_id.rbegin() : *most;
    node.setForeign(true);
    node.setReachable(false);
    node.setError(
        "it belongs to another cluster named " + std::string{cluster.getCluster().cStr()} +
        " (id " + id + ") than " + others.front() + " (" + others_id +
        "): correct its address in the configuration file, or its data directory if it was "
        "taken from the other cluster");
    node.disownStatus();
  }
}

std::vector<message::ServiceStatus::Reader> groups_of(cluster_status::Node::Reader node) {
  std::vector<message::ServiceStatus::Reader> all;
  for (auto service : node.getStatus().getServices()) {
    if (service.getPartitions() <= 1) all.push_back(service);
    for (auto each : service.getEach()) all.push_back(each);
  }
  return all;
}

std::optional<message::ServiceStatus::Reader> leader_of(cluster_status::Reader cluster,
                                                        std::string_view service,
                                                        std::uint32_t partition) {
  std::optional<message::ServiceStatus::Reader> newest;
  for (auto node : cluster.getNodes())
    for (auto seen : groups_of(node))
      if (std::string_view{seen.getName().cStr()} == service && seen.getPartition() == partition &&
          is_authoritative(cluster, node, seen) && (!newest || newest->getEpoch() < seen.getEpoch()))
        newest = seen;
  return newest;
}

const pattern_words& words_of(const cluster_config& config, std::string_view service) {
  const auto* how = config.find_service(service);
  return traits_of(how == nullptr ? replication_pattern::leader_follower : how->replication).words;
}

std::string validate_node_name(const cluster_config& config, cluster_status::Reader cluster,
                        const std::string& service, const std::string& node) {
  if (config.find_node(node) != nullptr || has_member(cluster, service, node)) return {};
  return config.file + ": there is no node " + node +
         ", and no node that was reached knows it as a member of " + service;
}

bool has_member(cluster_status::Reader cluster, std::string_view service, std::string_view name) {
  for (auto node : cluster.getNodes())
    for (auto seen : groups_of(node))
      if (seen.getName().cStr() == service)
        for (auto member : seen.getMembers())
          if (member.getName().cStr() == name) return true;
  return false;
}

}  // namespace us
