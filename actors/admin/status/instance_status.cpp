#include "actors/admin/status/instance_status.hpp"

#include <map>
#include <set>

namespace understudy {

namespace {

/// Returns the health of `instance` as this node sees it. See message::NodeStatus::Instance.
const char* health_of_instance(const observed_instance& instance, const cluster_view& view,
                               time_point now) {
  switch (instance.state) {
    case instance_state::unreachable: return "unreachable";
    case instance_state::down: return "down";
    case instance_state::starting: return "starting";
    case instance_state::running: break;
  }

  // A running instance may still be avoided: its node is leaving, or its calls have failed.
  const auto* member = view.find(instance.node);
  if (member != nullptr && member->membership != node_membership::active) return "draining";
  return now < instance.ejected_until ? "ejected" : "healthy";
}

/// What all nodes report about one instance.
struct instance_reports {
  std::string own_health = {};  ///< Empty if the instance's node has not reported it.
  bool is_ejected = false;
  std::uint64_t requests = 0;
};

/// By actor and node.
using reports_by_actor = std::map<std::string, std::map<std::string, instance_reports>>;

reports_by_actor collect_instance_reports(
    const std::vector<message::NodeStatus::Reader>& statuses) {
  reports_by_actor actors;
  for (const auto status : statuses)
    for (const auto each : status.getInstances()) {
      auto& known = actors[each.getActor()][each.getNode()];
      // Only the instance's own node decides its health, but any caller's node can eject it.
      if (each.getNode() == status.getNode()) known.own_health = each.getHealth();
      if (each.getHealth() == "ejected") known.is_ejected = true;
      known.requests += each.getRequests();
    }
  return actors;
}

}  // namespace

void add_instance_status(const node_context& node, message::NodeStatus::Builder status) {
  const auto now = node.ports.clock->now();
  const auto view = node.view();
  std::vector<instance_summary> listed;
  for (const auto& [actor, instances] : node.observed->instances.snapshot())
    for (const auto& each : instances) {
      const auto requests = each.calls.value(now);
      // Other instances are listed only if this node has something to add to their own report.
      const bool is_worth_listing =
          each.node == node.id || requests > 0 || now < each.ejected_until;
      if (is_worth_listing)
        listed.push_back(
            {actor, node.name_of(each.node), health_of_instance(each, *view, now), requests});
    }

  if (listed.empty()) return;
  auto out = status.initInstances(static_cast<unsigned>(listed.size()));
  for (unsigned i = 0; i < out.size(); ++i) {
    out[i].setActor(listed[i].actor);
    out[i].setNode(listed[i].node);
    out[i].setHealth(listed[i].health);
    out[i].setRequests(listed[i].requests);
  }
}

std::vector<instance_summary> summarize_instances(
    const std::vector<std::string>& nodes,
    const std::vector<message::NodeStatus::Reader>& statuses) {
  std::set<std::string> reporters;
  for (const auto status : statuses) reporters.insert(status.getNode());

  std::vector<instance_summary> summaries;
  for (auto& [actor, by_node] : collect_instance_reports(statuses)) {
    // The shares refer only to the listed nodes, so that they add up to 100.
    double total = 0;
    for (const auto& node : nodes) total += static_cast<double>(by_node[node].requests);
    for (const auto& node : nodes) {
      const auto& known = by_node[node];
      instance_summary summary{.actor = actor, .node = node, .requests = known.requests};
      // A node that runs another version of the program may lack the actor.
      if (reporters.contains(node))
        summary.health = known.own_health.empty() ? "down" : known.own_health;
      if (summary.health == "healthy" && known.is_ejected) summary.health = "ejected";
      if (total > 0) summary.percent = 100 * static_cast<double>(known.requests) / total;
      summaries.push_back(std::move(summary));
    }
  }
  return summaries;
}

}  // namespace understudy
