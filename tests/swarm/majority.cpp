#include "tests/swarm/majority.hpp"

#include "tests/swarm/probes.hpp"

namespace understudy::swarm {
namespace {

/// Returns true if a majority of `voters` is in `core`, and has intact records. A witness may have
/// the only copy of the newest entries within the core.
bool has_working_majority(deployment& cluster, const names& core,
                          const std::vector<node_id>& voters) {
  const auto view = cluster.view();
  const auto working = std::ranges::count_if(voters, [&](node_id id) {
    const auto* node = view->find(id);
    return node && std::ranges::count(core, node->name) > 0 && !node->is_witness &&
           !cluster.damage.recovering.contains(node->name);
  });
  return voters.empty() || 2 * working > std::ssize(voters);
}

bool has_working_majority(deployment& cluster, const names& core, const assignment& row) {
  return has_working_majority(cluster, core, row.replicas) &&
         has_working_majority(cluster, core, row.previous);
}

using nodes_by_host = std::map<std::string, names>;

/// Returns the partitions whose requests need a majority, and that can do without any one host.
std::set<std::string> groups_that_survive(deployment& cluster, const nodes_by_host& hosts) {
  auto groups = groups_served_by(cluster, cluster.members());
  const auto health = cluster.console().health();
  for (const auto& [service, partitions] : health.services)
    for (std::uint32_t i = 0; i < partitions.size(); ++i)
      for (const auto& [host, nodes] : hosts) {
        const auto& group = partitions[i];
        auto rest = group.voters - group.departed;
        for (std::size_t n = 0; n < health.nodes.size(); ++n)
          rest -= group.replicas[n].is_voter && std::ranges::count(nodes, health.nodes[n].name) > 0;
        if (group.needed != group.voters / 2 + 1 || rest < group.needed)
          groups.erase(group_name(service->name, {i, service->partitions}));
      }
  return groups;
}

}  // namespace

names fail_minority(deployment& cluster, sim::random_stream& random) {
  auto rest = cluster.members();
  const auto size = rest.size();
  std::erase_if(rest, [&](const auto& each) { return cluster.machines.at(each).is_lost; });
  const auto view = cluster.view();
  const auto* metadata = view->find_assignment(metadata_group_name, 0);
  names core;
  const auto is_majority = [&] {
    return 2 * core.size() > size &&
           (metadata == nullptr || 2 * std::ranges::count_if(core, [&](const auto& each) {
                                     return metadata->has_replica(node_id_of(each));
                                   }) > std::ssize(metadata->replicas));
  };
  while (!rest.empty() && !is_majority()) std::erase(rest, core.emplace_back(one_of(random, rest)));
  using enum fault_kind;
  for (const auto& name : rest) {
    const auto kind = one_of<fault_kind>(random, {kill, kill, pause, partition});
    cluster.world().play({{fault{{}, lasting, kind, {name}}}});
  }
  cluster.world().run_for(1us);
  return core;
}

std::set<std::string> groups_served_by(deployment& cluster, const names& core) {
  const auto view = cluster.view();
  const auto* metadata = view->find_assignment(metadata_group_name, 0);
  if (view->is_provisional || cluster.damage.has_lost_commits || metadata == nullptr ||
      !has_working_majority(cluster, core, *metadata))
    return {};
  std::set<std::string> groups;
  for (const auto& service : cluster.config().services)
    for (std::uint32_t i = 0; i < service.partitions; ++i) {
      const auto* row = view->find_assignment(service.name, i);
      const auto group = group_name(service.name, {i, service.partitions});
      if (row != nullptr && has_working_majority(cluster, core, *row) &&
          cluster.excused().trusts_any_majority(group))
        groups.insert(group);
    }
  return groups;
}

std::string find_outage_by_stops(deployment& cluster, sim::random_stream random, duration limit) {
  auto& world = cluster.world();
  nodes_by_host hosts;
  for (const auto view = cluster.view(); const auto& each : view->nodes)
    hosts[each.host.empty() ? each.name : each.host].push_back(each.name);
  const auto groups = groups_that_survive(cluster, hosts);
  const auto staying =
      hosts.extract(std::next(hosts.begin(), random.between(0, hosts.size() - 1))).mapped();
  names unsignalled;
  for (const auto& [host, nodes] : hosts)
    unsignalled.insert(unsignalled.end(), nodes.begin(), nodes.end());
  while (!unsignalled.empty()) {
    const std::string name = one_of(random, unsignalled);
    std::erase(unsignalled, name);
    cluster.console().signal(name);
    world.run_for(one_of<duration>(random, {0ms, 1ms, 300ms}));
  }
  for (auto deadline = world.now() + limit; !hosts.empty(); world.run_for(500ms)) {
    const auto stopping = cluster.console().may_stop();
    for (const auto& name : stopping) world.node(name).request_stop();
    for (const auto& name : stopping)
      if (!world.node(name).stop()) return name + " does not stop";
    if (!stopping.empty()) {
      deadline = world.now() + limit;
      if (auto problem = find_unserved_group(cluster, staying, groups); !problem.empty())
        return problem;
    }
    std::erase_if(hosts, [&](const auto& host) {
      const auto is_running = [&](const auto& name) { return world.node(name).running(); };
      if (std::ranges::any_of(host.second, is_running) || random.bernoulli(0.5)) return false;
      for (const auto& name : host.second) world.node(name).start();
      return true;
    });
    if (world.now() > deadline) return "a node still waits to stop\n" + cluster.console().status();
  }
  return {};
}

}  // namespace understudy::swarm
