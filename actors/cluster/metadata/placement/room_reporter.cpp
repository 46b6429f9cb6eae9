#include "actors/cluster/metadata/placement/room_reporter.hpp"

#include "runtime/core/records/partition.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>

namespace understudy::metadata {

node_room measure_room(const node_context& node) {
  node_room room{.disk = node.disk_space->usage(), .replicas = node.disk_space->replicas()};
  if (!node.memory->is_limited()) return room;
  const auto sample = node.memory->status().sample;
  room.memory = rules::memory_room(sample);
  // The replicas do not know how much their allocator rounds up, but the node knows the total.
  double counted = 0;
  for (const auto& [key, size] : room.replicas)
    counted += size.memory > 0 ? static_cast<double>(size.data) : 0;
  const auto slack =
      std::clamp(static_cast<double>(sample.records) / std::max(counted, 1.0) - 1, 0.0, 0.25);
  for (auto& [key, size] : room.replicas)
    if (size.memory > 0)
      size.memory += static_cast<std::int64_t>(slack * static_cast<double>(size.data));
  return room;
}

void set_memory_aside(const node_context& node) {
  const auto view = node.view();
  if (view->find(node.id) == nullptr || view->find(node.id)->is_witness) return;
  const auto& sizes = node.disk_space->replicas();
  std::int64_t missing = 0;
  for (const auto& [name, group] : view->placements) {
    const auto count = static_cast<std::uint32_t>(group.partitions.size());
    for (std::uint32_t i = 0; i < count; ++i) {
      const auto& row = group.partitions[i];
      if (std::ranges::count(row.joining, node.id) == 0) continue;
      const auto own = sizes.find(replica_key(name, {i, count}));
      missing += std::max<std::int64_t>(static_cast<std::int64_t>(row.joining_memory) -
                                            (own == sizes.end() ? 0 : own->second.memory),
                                        0);
    }
  }
  node.memory->set_aside(missing);
}

}  // namespace understudy::metadata
