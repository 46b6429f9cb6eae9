#include "actors/cluster/settings/agent/start_progress.hpp"

#include "actors/replication/replica/condition.hpp"
#include "runtime/node/findings/finding_code.hpp"

#include <algorithm>

namespace understudy {

namespace {

bool has_opened(const frame& reported) {
  opened_frame opened{reported};
  const auto condition = read_condition(opened.body<message::ServiceStatus>());
  return condition.cause != condition_cause::OPENING;
}

bool are_replicas_open(const node_snapshot& snapshot, const service_config& service) {
  const auto reports = snapshot.services.find(service.name);
  if (reports == snapshot.services.end() || reports->second.size() < service.partitions)
    return false;
  return std::ranges::all_of(reports->second,
                             [](const auto& each) { return has_opened(each.second); });
}

instance_state local_state_of(const node_context& node, const std::string& actor) {
  auto instances = node.observed->instances.snapshot();
  for (const auto& each : instances[actor])
    if (each.node == node.id) return each.state;
  return instance_state::down;
}

}  // namespace

start_progress assess_start(const node_context& node, const node_snapshot& snapshot,
                            const std::vector<service_config>& services,
                            const std::vector<std::string>& actors) {
  using phase = start_progress::phase;
  // An actor that keeps failing may run at this moment. A parked actor fails in the same way.
  for (const auto& each : node.notices->all(snapshot.now))
    if (each.code == finding_code::actor_failing) return {phase::failing, each.reason};

  if (snapshot.cluster->is_provisional) return {};
  bool has_new_service = false;
  for (const auto& each : services) {
    const bool is_placed = snapshot.cluster->placements.contains(each.name);
    if (is_placed && !are_replicas_open(snapshot, each)) return {};
    if (!is_placed || snapshot.cluster->is_missing_somewhere(each.name)) has_new_service = true;
  }

  for (const auto& each : actors)
    if (local_state_of(node, each) != instance_state::running)
      return {phase::starting_actors, "its actor " + each + " has not started yet",
              has_new_service};
  return {phase::started, ""};
}

bool hears_majority(const node_snapshot& snapshot) {
  const auto is_running = [&](node_id each) {
    const auto found = std::ranges::find(snapshot.peers, each, &node_status::node);
    return each == snapshot.node ||
           (found != snapshot.peers.end() && found->state == node_state::alive);
  };
  const auto replicas = snapshot.cluster->replicas_of(metadata_group_name, 0);
  return 2 * std::ranges::count_if(replicas, is_running) > std::ssize(replicas);
}

}  // namespace understudy
