#include "actors/admin/status/resource_status.hpp"

#include "runtime/live/net/descriptor_budget.hpp"
#include "runtime/node/limits/disk_limit.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <optional>
#include <vector>

namespace understudy {

namespace {

struct resource_usage {
  std::uint64_t used = 0;
  std::uint64_t limit = 0;
};

/// Returns the bytes of the data directory's file system, or nullopt if its size is unknown.
std::optional<resource_usage> file_system_usage(const node_context& node) {
  const auto space = node.ports.disk ? node.ports.disk->space() : disk_space{};
  if (space.total == 0) return std::nullopt;
  return resource_usage{space.total - space.available, space.total};
}

void fill_usage(message::NodeStatus::Usage::Builder out, resource_usage usage, bool exhausted) {
  out.setUsed(usage.used);
  out.setLimit(usage.limit);
  out.setExhausted(exhausted);
}

/// Returns the names and the bytes of the records and of each use of the memory account.
std::vector<std::pair<const char*, std::uint64_t>> memory_by_holder(const memory_limit& memory) {
  std::vector<std::pair<const char*, std::uint64_t>> holders;
  holders.emplace_back("records", memory.status().sample.records);
  for (std::size_t i = 0; i < memory_use_count; ++i) {
    const auto use = static_cast<memory_use>(i);
    holders.emplace_back(memory_use_name(use), memory.account()->held(use));
  }
  return holders;
}

/// Lists the holders that use any memory now.
void fill_memory_holders(message::NodeStatus::Builder status, const memory_limit& memory) {
  auto holders = memory_by_holder(memory);
  std::erase_if(holders, [](const auto& each) { return each.second == 0; });
  auto list = status.getMemory().initHolders(static_cast<unsigned>(holders.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setName(holders[i].first);
    list[i].setBytes(holders[i].second);
  }
}

}  // namespace

void add_resource_status(const node_context& node, message::NodeStatus::Builder status) {
  // Memory is reported only if there is a limit to compare it with.
  if (node.memory->is_limited()) {
    const auto memory = node.memory->status();
    fill_usage(status.initMemory(), {memory.sample.used, memory.sample.limit}, memory.exhausted);
    fill_memory_holders(status, *node.memory);
  }

  // The disk counts as full if only the reserve is left, or if any replica lacks space.
  const auto disk = file_system_usage(node);
  if (!disk) return;
  bool is_disk_full = node.disk_space->is_exhausted();
  for (const auto service : status.asReader().getServices()) is_disk_full |= service.getDiskFull();
  fill_usage(status.initDisk(), *disk, is_disk_full);

  if (node.ports.loop == nullptr) return;  // A simulated node has no descriptors.
  const resource_usage descriptors{open_descriptor_count(), descriptor_limit()};
  fill_usage(status.initDescriptors(), descriptors, descriptors.used >= descriptors.limit);
}

void update_resource_metrics(const node_context& node) {
  const auto set = [&](const char* metric, const char* help, std::uint64_t value) {
    node.metrics->make_gauge(metric, help).set(static_cast<double>(value));
  };
  if (node.memory->is_limited()) {
    const auto memory = node.memory->status();
    set("understudy_memory_used_bytes", "Resident memory, without the memory of deleted records",
        memory.sample.used);
    set("understudy_memory_limit_bytes", "Memory limit of the node", memory.sample.limit);
    set("understudy_memory_exhausted", "1 while the node has no memory for more data, else 0",
        memory.exhausted ? 1 : 0);
    set("understudy_memory_account_bytes", "Memory that all buffers may hold together",
        node.memory->account()->size());
    // Unlike the status, the metrics include idle holders, so that a gauge returns to 0.
    for (const auto& [holder, bytes] : memory_by_holder(*node.memory))
      node.metrics
          ->make_gauge("understudy_memory_held_bytes", "Memory of the records and of each buffer",
                       {{"holder", holder}})
          .set(static_cast<double>(bytes));
  }

  if (const auto disk = file_system_usage(node)) {
    set("understudy_disk_used_bytes", "Used space in the file system of the data directory",
        disk->used);
    set("understudy_disk_limit_bytes", "Usable size of the file system of the data directory",
        disk->limit);
  }
}

std::string readiness_warning(const node_context& node, const std::string& full_services,
                              const std::optional<std::string>& metadata_problem,
                              const std::optional<std::string>& lease_warning) {
  std::vector<std::string> warnings;
  // The services that reject writes are the more precise statement about the disk.
  if (!full_services.empty())
    warnings.push_back("disk full: " + full_services);
  else if (node.disk_space->is_exhausted())
    warnings.emplace_back("disk full: only the reserve is left");

  // The memory of a peer matters too, because it must store this node's writes.
  const auto memory = node.memory->status();
  if (memory.exhausted)
    warnings.push_back("memory limit reached: " + mebibytes_text(memory.sample.used) + " of " +
                       mebibytes_text(memory.sample.limit) + " used");
  if (!memory.exhausted_peers.empty())
    warnings.push_back("memory limit reached on " + memory.exhausted_peers);

  if (metadata_problem) warnings.push_back(*metadata_problem + ": joins and moves wait");
  if (lease_warning) warnings.push_back(*lease_warning);
  return fmt::format("{}", fmt::join(warnings, "; "));
}

}  // namespace understudy
