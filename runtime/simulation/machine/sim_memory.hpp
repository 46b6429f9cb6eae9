#pragma once
/// The memory of a simulated node. Only records take memory, and the memory is plentiful unless a
/// test or a fault sets a capacity.

#include "runtime/node/cluster/cluster_view.hpp"
#include "runtime/node/inspection.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <memory>
#include <optional>

namespace understudy::sim {

/// The bytes of records at which a node reaches its memory limit. nullopt means no limit.
using memory_capacity = std::optional<std::uint64_t>;

/// Returns the size of the services' records. The metadata group does not count, because the size
/// of its schema catalog depends on the program.
inline std::uint64_t record_bytes_of(const replica_inspector& inspector) {
  std::uint64_t sum = 0;
  for (const auto* replica : inspector.replicas())
    if (!replica->view().service.starts_with(metadata_group_name)) sum += replica->record_bytes();
  return sum;
}

class sim_memory_probe final : public memory_probe {
 public:
  sim_memory_probe(std::shared_ptr<const memory_capacity> capacity,
                   std::shared_ptr<const replica_inspector> inspector)
      : capacity_(std::move(capacity)), inspector_(std::move(inspector)) {}

  /// Without a capacity, reports no records, because counting takes a scan of all records.
  memory_sample sample() override {
    if (!*capacity_) return {.limit = unlimited_bytes};
    const auto limit = base_bytes + 2 * **capacity_;
    const auto records = record_bytes_of(*inspector_);
    const auto used = records >= **capacity_ + background_bytes
                          ? limit
                          : limit - rules::memory_headroom(limit) - **capacity_ + records;
    return {limit, used, used, records};
  }

 private:
  static constexpr std::uint64_t unlimited_bytes = std::uint64_t{1} << 56;
  /// The bytes beyond the capacity at which background work is rejected too.
  static constexpr std::uint64_t background_bytes = 4096;
  /// Large enough that the limit shrinks no buffer.
  static constexpr std::uint64_t base_bytes = std::uint64_t{4} << 30;

  std::shared_ptr<const memory_capacity> capacity_;
  std::shared_ptr<const replica_inspector> inspector_;
};

}  // namespace understudy::sim
