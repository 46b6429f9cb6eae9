#include "apps/cli/cluster_status.hpp"

#include "actors/admin/http/dashboard_api.hpp"
#include "actors/admin/status/partition_status.hpp"
#include "actors/admin/status/verdict.hpp"
#include "apps/cli/admin_client.hpp"
#include "runtime/core/config/node_endpoints.hpp"
#include "runtime/core/json/json.hpp"

#include <capnp/message.h>

#include <algorithm>
#include <map>

namespace understudy {

namespace {

using cluster_status = message::ClusterStatus;

constexpr std::chrono::milliseconds node_query_timeout{2500};

/// Stores the contact's document in `out`. Returns false if there is no such document.
bool fetch_document(const discovered_cluster& cluster, cluster_status::Builder out) {
  const auto* contact = cluster.config.find_node(cluster.contact);
  if (contact == nullptr) return false;
  const http_request request{"GET", std::string{cluster_path}, "", {{"status", "true"}}};
  const auto response = call_node(cluster.config, *contact, request, node_query_timeout);
  return response && (*response).status == 200 &&
         from_json((*response).body, out, unknown_fields::skip);
}

/// Derives the findings and the nodes' states from the statuses in `out`, and drops the contact's
/// opinion of the services.
void reassess(const discovered_cluster& cluster, cluster_layout layout,
              cluster_status::Builder out) {
  std::vector<node_observation> observations;
  for (auto node : out.asReader().getNodes()) {
    // A node without an admin address was not asked.
    if (const auto* listed = cluster.config.find_node(node.getNode().cStr());
        !node.getReachable() && listed != nullptr && listed->admin.port == 0)
      continue;
    observations.push_back({node.getNode(), {}, node.getError(), node.getForeign()});
    if (node.getReachable()) observations.back().status = node.getStatus();
  }
  layout.adopt(cluster.view);
  const auto health = assess_cluster(layout, observations);
  write_findings(out, health);
  out.disownServices();
  for (auto node : out.getNodes()) {
    const auto found =
        std::ranges::find(health.nodes, std::string_view{node.getNode().cStr()},
                          [](const auto& each) { return std::string_view{each.name}; });
    if (found == health.nodes.end()) continue;
    node.setState(name_of(found->presence));
    node.setMember(found->is_member);
    node.setStale(!node.getReachable());
  }
}

/// Appends an entry without a status for each of `nodes`.
void append_nodes(const std::vector<node_config>& nodes, cluster_status::Builder out) {
  auto i = out.getNodes().size();
  auto list = out.disownNodes();
  list.truncate(i + static_cast<unsigned>(nodes.size()));
  out.adoptNodes(std::move(list));
  for (const auto& each : nodes) {
    out.getNodes()[i].setName(each.name);
    out.getNodes()[i++].setNode(each.name);
  }
}

/// Returns the outsider of `cluster` that has the name of the member `name`, or null.
const node_config* find_impostor(const discovered_cluster& cluster, const std::string& name) {
  const auto found = std::ranges::find(cluster.outsiders, name, &node_config::name);
  return found != cluster.outsiders.end() && cluster.config.find_node(name) ? &*found : nullptr;
}

std::string describe_impostor(const node_config& node) {
  return "the file's " + node.name + " at " + to_string(admin_endpoint(node)) +
         " and the other nodes belong to different clusters, or to a cluster and its copy";
}

}  // namespace

status query_node_status(const cluster_config& config, const node_config& node,
                         cluster_status::Node::Builder out) {
  if (node.admin.port == 0)
    return failure{errc::not_found, "no admin address is known for the node"};
  auto response = call_node(config, node, {"GET", "/api/v1/status", "", {{"partitions", "true"}}},
                            node_query_timeout);
  if (!response) return response.error();
  if (response->status == 401)
    return failure{errc::not_permitted, "access denied: " + explanation_in(*response)};
  if (response->status == 403 && codes_in(*response).reason == "notPermitted")
    return failure{errc::not_permitted,
                   "access denied: the status needs the role read for all keys; check the "
                   "user's rights with `users list`"};
  if (response->status != 200) return failure{errc::unreachable, explanation_in(*response)};
  return from_json(response->body, out.initStatus(), unknown_fields::skip);
}

std::optional<std::string> total_failure_of(cluster_status::Reader cluster) {
  for (auto node : cluster.getNodes())
    if (node.getReachable()) return std::nullopt;
  const auto first = cluster.getNodes()[0];
  return std::string{"node "} + first.getNode().cStr() + ": " + first.getError().cStr();
}

void collect_cluster_status(const discovered_cluster& cluster, cluster_status::Builder out,
                            std::optional<cluster_layout> layout) {
  auto config = cluster.config;
  bool is_assessed = fetch_document(cluster, out);
  if (!is_assessed) {
    out.setCluster(config.name);
    out.initNodes(0);
    append_nodes(config.nodes, out);
  }
  for (const auto& each : cluster.outsiders) {
    if (config.find_node(each.name)) continue;
    append_nodes({each}, out);
    config.nodes.push_back(each);
  }
  for (auto node : out.getNodes()) {
    if (node.hasStatus()) continue;
    const auto* listed = config.find_node(node.getNode().cStr());
    const auto queried = listed != nullptr ? query_node_status(config, *listed, node)
                                           : failure{errc::not_found, "the node has just joined"};
    is_assessed = is_assessed && node.getReachable() == static_cast<bool>(queried);
    node.setReachable(static_cast<bool>(queried));
    if (queried) continue;
    node.disownStatus();
    node.setError(queried.error().text);
    node.setAccessDenied(queried.error().code == errc::not_permitted);
    node.setForeign(is_from_another_cluster(queried.error(), config));
  }
  exclude_foreign_nodes(out);
  for (auto node : out.getNodes()) {
    const auto* impostor = find_impostor(cluster, node.getNode().cStr());
    if (impostor == nullptr || node.getForeign()) continue;
    is_assessed = false;
    node.setForeign(true);
    node.setReachable(false);
    node.setError(describe_impostor(*impostor));
    node.disownStatus();
  }
  if (!is_assessed) reassess(cluster, layout.value_or(layout_of(cluster.config)), out);
}

status check_listed_nodes(const cluster_config& config) {
  capnp::MallocMessageBuilder arena;
  auto all = arena.initRoot<cluster_status>();
  collect_cluster_status({config}, all);
  const auto nodes = all.asReader().getNodes();
  const auto refuse = [](const std::string& text) { return failure{errc::invalid_config, text}; };
  message::NodeStatus::Reader newest;
  for (const auto node : nodes) {
    if (node.getForeign()) return refuse(node.getError());
    if (node.getStatus().getViewVersion() > newest.getViewVersion()) newest = node.getStatus();
  }
  const auto cluster = discover_cluster(config, {});
  for (const auto& each : config.nodes)
    if (find_impostor(cluster, each.name))
      return refuse(describe_impostor(each) + "; correct the file");
  const auto unknown_to = [&](message::NodeStatus::Reader node) {
    std::vector<std::string> names;
    for (const auto& each : config.nodes) names.push_back(each.name);
    for (const auto each : node.getNodes()) std::erase(names, each.getName().cStr());
    return names;
  };
  if (newest.getViewVersion() >= first_view_version(1)) {
    const auto names = unknown_to(newest);
    if (names.empty()) return done{};
    return refuse(join_names(names) + (names.size() == 1 ? " is" : " are") +
                  " in the file, but not in the cluster of " + newest.getNode().cStr() +
                  "; add new nodes with `run --join`, or correct the file");
  }
  for (const auto node : nodes) {
    std::vector<std::string> listed;
    for (const auto each : node.getStatus().getNodes()) listed.push_back(each.getName());
    if (node.getReachable() &&
        (listed.size() != config.nodes.size() || !unknown_to(node.getStatus()).empty()))
      return refuse(std::string{"the files of "} + node.getNode().cStr() +
                    " and of this command list different nodes (" + node.getNode().cStr() +
                    " lists " + join_names(listed) +
                    "); pass the nodes' file, or correct it and restart the node");
  }
  return done{};
}

void exclude_foreign_nodes(cluster_status::Builder cluster) {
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
    node.setError(std::string{node.getNode().cStr()} + " and " + others.front() +
                  " belong to different clusters named " + cluster.getCluster().cStr() + " (ids " +
                  id + " and " + others_id +
                  "); correct an address in the file, or a data directory");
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
          group.getPartition() == partition &&
          (group.getRole() == message::Role::ACTIVE || is_led_by(group, node.getNode())) &&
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

}  // namespace understudy
