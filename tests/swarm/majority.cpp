#include "tests/swarm/majority.hpp"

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

}  // namespace understudy::swarm
