#include "actors/node/metadata/planner.hpp"

#include <algorithm>

namespace understudy::metadata {

std::vector<assignment> initial_assignments(const cluster_view& view, std::string_view name,
                                            const cluster_view::placement& group,
                                            std::uint32_t partitions) {
  const auto nodes = view.nodes.size();
  std::size_t count = group.replication_factor == 0 ? nodes : group.replication_factor;
  if (name == metadata_group_name) count = nodes < 3 ? 1 : nodes < 7 ? 3 : 5;
  if (group.kind == group_kind::lease) count = 5;
  std::vector<assignment> all(partitions);
  for (std::uint32_t partition = 0; partition < partitions; ++partition)
    for (std::size_t i = 0; i < std::min(count, nodes); ++i)
      all[partition].replicas.push_back(view.nodes[(partition + i) % nodes].id);
  return all;
}

plan plan_moves(const cluster_view&, const absences&) {
  return {};
}

}  // namespace understudy::metadata
