#include "actors/cluster/metadata/placement/room_reporter.hpp"

#include "actors/entity/entity_host.hpp"
#include "runtime/core/records/partition.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>

namespace understudy::metadata {

namespace {

std::map<std::string, unused_service> describe_unused(const node_context& node,
                                                      const unused_service_sizes& sizes) {
  std::map<std::string, unused_service> described;
  for (const auto& [name, bytes] : sizes) {
    auto& service = described[name];
    service.bytes = bytes;
    for (const auto& each : node.entity_host->services())
      if (each.has_entities() && each.index.may_await(name)) service.is_awaited = true;
  }
  return described;
}

}  // namespace

node_room measure_room(const node_context& node, const unused_service_sizes& unused) {
  node_room room{.disk = node.disk_space->usage(),
                 .replicas = node.disk_space->replicas(),
                 .unused_services = describe_unused(node, unused)};
  if (!node.memory->is_limited()) return room;
  const auto sample = node.memory->status().sample;
  room.memory = rules::memory_room(sample);

  // The replicas do not know how much their allocator rounds up, but the node knows the total.
  double counted = 0;
  for (const auto& [key, size] : room.replicas)
    if (size.memory > 0) counted += static_cast<double>(size.data);

  // Charge the difference to the replicas in memory, in proportion to their data.
  constexpr double slack_max = 0.25;
  const auto overhead = static_cast<double>(sample.records) / std::max(counted, 1.0) - 1;
  const auto slack = std::clamp(overhead, 0.0, slack_max);
  for (auto& [key, size] : room.replicas)
    if (size.memory > 0)
      size.memory += static_cast<std::int64_t>(slack * static_cast<double>(size.data));
  return room;
}

void set_memory_aside(const node_context& node) {
  const auto view = node.view();
  if (view->find(node.id) == nullptr || view->find(node.id)->is_witness) return;

  // Sum up, for each partition that this node joins, the part that has not arrived yet.
  const auto& sizes = node.disk_space->replicas();
  std::int64_t missing = 0;
  for (const auto& [name, group] : view->placements) {
    const auto count = static_cast<std::uint32_t>(group.partitions.size());
    for (std::uint32_t i = 0; i < count; ++i) {
      const auto& row = group.partitions[i];
      if (std::ranges::count(row.joining, node.id) == 0) continue;
      const auto own = sizes.find(replica_key(name, {i, count}));
      const std::int64_t received = own == sizes.end() ? 0 : own->second.memory;
      const auto expected = static_cast<std::int64_t>(row.joining_memory);
      missing += std::max<std::int64_t>(expected - received, 0);
    }
  }
  node.memory->set_aside(missing);
}

}  // namespace understudy::metadata
