#include "tests/swarm/slow_nodes.hpp"

#include "runtime/node/cluster/priorities.hpp"
#include "tests/swarm/probes.hpp"

namespace understudy::swarm {
namespace {

/// Returns a group that the node `name` leads and must hand over under a fault of `kind`, or "".
std::string group_to_hand_over(deployment& cluster, const std::string& name, fault_kind kind) {
  const auto view = cluster.view();
  const auto priority = [&](node_id node) {
    return understudy::priority_of(node, view->priorities);
  };
  const auto leader = node_id_of(name);
  const auto is_successor = [&](node_id node) {
    return node != leader && view->find(node) && !view->find(node)->is_witness &&
           (kind != fault_kind::slow_links || priority(node) >= priority(leader));
  };
  for (const auto* replica : cluster.world().node(name).replicas()) {
    const auto state = replica->view();
    const auto* service = cluster.config().find_service(
        std::string{state.service.substr(0, state.service.find('/'))});
    // The probes do not write to `counter`.
    if (service && service->name != "counter" &&
        service->replication == replication_pattern::leader_follower && state.role == "leader" &&
        state.voters >= 3 && std::ranges::any_of(state.members.first(state.voters), is_successor))
      return std::string{state.service};
  }
  return {};
}

}  // namespace

std::string find_staying_leader(deployment& cluster, fault_kind kind) {
  auto leaders = cluster.reachable();
  std::erase_if(leaders,
                [&](const auto& each) { return group_to_hand_over(cluster, each, kind).empty(); });
  if (leaders.empty()) return {};
  const auto slow = leaders.front();
  const double amount = kind == fault_kind::slow_disk    ? 300
                        : kind == fault_kind::slow_links ? 20
                                                         : 0.25;
  cluster.damage.faults.insert(kind);
  cluster.world().play({{fault{{}, lasting, kind, {slow}, amount}}});
  const auto& timeouts = cluster.config().timing;
  const auto problem = cluster.await(
      [&] {
        if (kind == fault_kind::slow_disk) (void)find_failing_request(cluster);  // Causes syncs.
        const auto group = group_to_hand_over(cluster, slow, kind);
        return group.empty() ? "" : slow + " still leads " + group + " despite " + to_string(kind);
      },
      30s + 500 * std::max(timeouts.heartbeat, timeouts.leader_heartbeat));
  cluster.world().heal_all();
  return problem;
}

std::string find_unmoved_address(deployment& cluster) {
  const auto holders = cluster.addresses.holders();
  for (const auto& each : holders) cluster.addresses.set_link_up(each, false);
  const auto view = cluster.view();
  const auto service = std::ranges::find_if(cluster.config().services,
                                            [](auto& each) { return each.addresses.has_value(); });
  const auto is_successor = [&](node_id id) {
    return std::ranges::count(holders, view->find(id)->name) == 0 && !view->find(id)->is_witness;
  };
  if (std::ranges::none_of(view->find_assignment(service->name, 0)->replicas, is_successor))
    return {};
  return cluster.await(
      [&]() -> std::string {
        const auto now = cluster.addresses.holders();
        return now.size() == 1 && now != holders ? "" : "no connected node has taken the address";
      },
      30s);
}

std::string find_slow_node(deployment& cluster) {
  for (const auto& name : cluster.reachable())
    for (const auto& other : cluster.members())
      if (const auto speed =
              cluster.world().node(name).context()->observed->speeds.of(node_id_of(other));
          speed.is_impaired || speed.is_distant)
        return name + " counts " + other + " as slow";
  return {};
}

}  // namespace understudy::swarm
