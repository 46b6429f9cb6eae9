#include "actors/status/cluster_status.hpp"

#include "actors/http/admin_client.hpp"
#include "actors/status/partition_status.hpp"
#include "runtime/cluster/recovery_marks.hpp"
#include "runtime/json/json.hpp"

#include <algorithm>
#include <cstdlib>
#include <map>

namespace understudy {

namespace {

using cluster_status = message::ClusterStatus;

constexpr std::chrono::milliseconds node_query_timeout{2500};

/// Returns true if `group` is the status of the leader or active node, or of a follower whose
/// leader was not queried.
bool is_authoritative(cluster_status::Reader cluster, cluster_status::Node::Reader node,
                      message::ServiceStatus::Reader group) {
  if (group.getRole() == message::Role::ACTIVE || is_led_by(group, node.getNode())) return true;
  if (group.getRole() == message::Role::PROXY) return false;  // A proxy may name a former leader.
  return group.getLeader().size() > 0 && !was_queried(cluster, group.getLeader());
}

/// Returns the cluster id that `node` has reported, or the null id.
cluster_id reported_id(cluster_status::Node::Reader node) {
  return {std::strtoull(node.getStatus().getClusterId().cStr(), nullptr, 16)};
}

/// Excludes the nodes whose cluster id is superseded, even if these nodes are the majority.
void exclude_former_members(cluster_status::Builder cluster) {
  for (auto node : cluster.getNodes())
    for (const auto other : cluster.asReader().getNodes()) {
      if (!rules::supersedes(reported_id(other), reported_id(node))) continue;
      node.setForeign(true);
      node.setReachable(false);
      node.setError(former_member_text(node.getNode().cStr(), other.getNode().cStr()));
      node.disownStatus();
    }
}

}  // namespace

status query_node_status(const cluster_config& config, const node_config& node,
                         cluster_status::Node::Builder out) {
  if (node.admin.port == 0) return failure{errc::not_found, "the node has no admin address"};
  auto response = call_node(config, node, {"GET", "/api/v1/status", "", {{"partitions", "true"}}},
                            node_query_timeout);
  if (!response) return response.error();
  if (response->status == 401)
    return failure{errc::unreachable,
                   std::string{access_denied_prefix} +
                       "the login is missing or wrong; set UNDERSTUDY_SECRET_FILE to a file with a "
                       "user's secret"};
  if (response->status == 403 && response->body.find("\"notPermitted\"") != std::string::npos)
    return failure{errc::unreachable, std::string{access_denied_prefix} +
                                          "the status needs the role read for all keys; check the "
                                          "user's rights with `users list`"};
  if (response->status != 200)
    return failure{errc::unreachable, "the node responded with " + response->body};
  if (auto read = from_json(response->body, out.initStatus(), unknown_fields::skip); !read)
    return read;
  // Older versions do not reject misdirected requests, so check the identity of the responder.
  const auto reported = out.getStatus().asReader();
  if (reported.getNode() != node.name || reported.getCluster() != config.name)
    return failure{errc::unreachable, std::string{"node "} + reported.getNode().cStr() +
                                          " of cluster " + reported.getCluster().cStr() +
                                          " responds at this node's address"};
  return done{};
}

std::string total_failure_of(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    if (node.getReachable()) return {};
  const auto first = cluster.getNodes()[0];
  return std::string{"node "} + first.getNode().cStr() + ": " + first.getError().cStr();
}

bool was_queried(cluster_status::Reader cluster, capnp::Text::Reader name) {
  for (auto node : cluster.getNodes())
    if (node.getNode() == name) return true;
  return false;
}

void collect_cluster_status(const cluster_config& config, cluster_status::Builder out) {
  out.setCluster(config.name);
  auto nodes = out.initNodes(static_cast<unsigned>(config.nodes.size()));
  for (unsigned i = 0; i < nodes.size(); ++i) {
    nodes[i].setNode(config.nodes[i].name);
    auto queried = query_node_status(config, config.nodes[i], nodes[i]);
    nodes[i].setReachable(static_cast<bool>(queried));
    if (queried) continue;
    nodes[i].disownStatus();
    nodes[i].setError(queried.error().text);
  }
  exclude_foreign_nodes(out);
}

void exclude_foreign_nodes(cluster_status::Builder cluster) {
  exclude_former_members(cluster);
  std::map<std::string, std::vector<std::string>> nodes_by_id;  // Node names, keyed by cluster id.
  for (auto node : cluster.getNodes())
    if (node.getReachable() && node.getStatus().hasClusterId())
      nodes_by_id[node.getStatus().getClusterId().cStr()].push_back(node.getNode().cStr());
  if (nodes_by_id.size() < 2) return;
  const auto size = [](const auto& each) { return each.second.size(); };
  const auto largest = std::ranges::max_element(nodes_by_id, {}, size);
  const bool is_unique = std::ranges::count(nodes_by_id, size(*largest), size) == 1;
  for (auto node : cluster.getNodes()) {
    if (!node.getReachable() || !node.getStatus().hasClusterId()) continue;
    const std::string id = node.getStatus().getClusterId().cStr();
    if (is_unique && id == largest->first) continue;
    const auto& [others_id, others] = id == largest->first ? *nodes_by_id.rbegin() : *largest;
    node.setForeign(true);
    node.setReachable(false);
    node.setError(
        "the node belongs to another cluster named " + std::string{cluster.getCluster().cStr()} +
        " (id " + id + ") than " + others.front() + " (" + others_id +
        "): correct its address in the configuration file, or its data directory if it was "
        "taken from the other cluster");
    node.disownStatus();
  }
}

std::vector<message::ServiceStatus::Reader> groups_of(cluster_status::Node::Reader node) {
  std::vector<message::ServiceStatus::Reader> groups;
  for (auto service : node.getStatus().getServices()) {
    if (service.getPartitions() <= 1) groups.push_back(service);
    for (auto each : service.getPerPartition()) groups.push_back(each);
  }
  return groups;
}

std::optional<message::ServiceStatus::Reader> leader_of(cluster_status::Reader cluster,
                                                        std::string_view service,
                                                        std::uint32_t partition) {
  std::optional<message::ServiceStatus::Reader> newest;
  for (auto node : cluster.getNodes())
    for (auto group : groups_of(node))
      if (std::string_view{group.getName().cStr()} == service &&
          group.getPartition() == partition && is_authoritative(cluster, node, group) &&
          (!newest || newest->getEpoch() < group.getEpoch()))
        newest = group;
  return newest;
}

const pattern_labels& vocabulary_of(const cluster_config& config, std::string_view service) {
  const auto* settings = config.find_service(service);
  return traits_of(settings == nullptr ? replication_pattern::leader_follower
                                       : settings->replication)
      .labels;
}

std::string validate_node_name(const cluster_config& config, cluster_status::Reader cluster,
                               const std::string& service, const std::string& node) {
  if (config.find_node(node) != nullptr || has_member(cluster, service, node)) return {};
  return config.file + ": there is no node " + node +
         ", and no reachable node lists it as a member of " + service;
}

bool has_member(cluster_status::Reader cluster, std::string_view service, std::string_view name) {
  for (auto node : cluster.getNodes())
    for (auto group : groups_of(node))
      if (group.getName().cStr() == service)
        for (auto member : group.getMembers())
          if (member.getName().cStr() == name) return true;
  return false;
}

}  // namespace understudy
