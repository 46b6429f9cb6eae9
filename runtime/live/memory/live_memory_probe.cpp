#include "runtime/live/memory/live_memory_probe.hpp"

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/memory/allocator.hpp"
#include "runtime/live/memory/cgroup.hpp"
#include "runtime/storage/state/record_heap.hpp"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

std::uint64_t pages_to_bytes(std::uint64_t pages) {
  return pages * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

/// Measures the resident size of a process that runs only nodes.
class live_memory_probe final : public memory_probe {
 public:
  live_memory_probe(std::uint64_t limit, std::size_t process_nodes)
      : limit_(limit), nodes_(process_nodes) {}

  memory_sample sample() override {
    const auto records = record_memory_bytes();
    const auto resident = std::max(resident_bytes(), records);
    last_resident_ = resident;

    // Deleting records frees memory that stays resident, and that new records can reuse. Counting
    // it as used would keep the node at its limit however much is deleted. So subtract the distance
    // from the records' peak. Memory that has gone back to the operating system lowers that peak.
    const auto held = resident - std::min(resident, resident_at_start_);
    records_peak_ = std::max(records, std::min(records_peak_, held));
    const auto reusable = records_peak_ - records;

    const auto used = resident - reusable;
    return {limit_, resident / nodes_, used / nodes_, records / nodes_};
  }

  void set_scarce(bool is_scarce) override {
    if (is_scarce != is_scarce_) retain_freed_memory(!is_scarce);
    is_scarce_ = is_scarce;

    // Trimming returns freed memory to the operating system, usually on a timer. Large requests can
    // allocate all the remaining memory before the next trim is due. While memory is scarce,
    // therefore trim at once if the process has grown by a 32nd of its limit.
    const auto growth_max = limit_ * nodes_ / 32;
    if (is_scarce && last_resident_ > baseline_ + growth_max) {
      trim_allocator();
      baseline_ = resident_bytes();
    } else {
      trim_allocator_if_due();
      baseline_ = is_scarce ? std::min(baseline_, last_resident_) : last_resident_;
    }
  }

  void release_free_memory() override { trim_idle_thread(); }

 private:
  /// Reads the second number of /proc/self/statm. Returns 0 if /proc is not mounted.
  std::uint64_t resident_bytes() const {
    char text[128] = {};
    if (::pread(statm_.get(), text, sizeof text - 1, 0) <= 0) return 0;
    const auto* second = std::strchr(text, ' ');
    return second == nullptr ? 0 : pages_to_bytes(std::strtoull(second, nullptr, 10));
  }

  const std::uint64_t limit_;
  const std::size_t nodes_;
  const owned_socket statm_{::open("/proc/self/statm", O_RDONLY | O_CLOEXEC)};
  const std::uint64_t resident_at_start_ = resident_bytes();
  std::uint64_t records_peak_ = 0;
  std::uint64_t last_resident_ = 0;
  /// The lowest resident size since memory became scarce, or since the last forced trim.
  std::uint64_t baseline_ = 0;
  bool is_scarce_ = false;
};

/// Counts the records of a node that shares its process with another program.
class record_memory_probe final : public memory_probe {
 public:
  explicit record_memory_probe(std::uint64_t limit) : limit_(limit) {}

  memory_sample sample() override {
    constexpr std::uint64_t empty_node_bytes = 32u << 20;
    const auto records = record_memory_bytes();
    const auto used = empty_node_bytes + records;
    return {limit_, used, used, records};
  }

 private:
  const std::uint64_t limit_;
};

}  // namespace

std::shared_ptr<memory_probe> make_record_memory_probe(std::uint64_t limit) {
  return std::make_shared<record_memory_probe>(limit);
}

std::uint64_t available_memory() {
  const auto machine = pages_to_bytes(static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)));
  return std::min(machine, cgroup_memory_limit().value_or(machine));
}

std::uint64_t node_memory_limit(std::uint64_t configured, std::uint64_t available,
                                std::size_t sharing_nodes) {
  return configured != 0 ? std::min(configured, available) : available / sharing_nodes;
}

std::shared_ptr<memory_probe> make_live_memory_probe(std::uint64_t limit,
                                                     std::size_t process_nodes) {
  reserve_retained_memory(limit * process_nodes);
  return std::make_shared<live_memory_probe>(limit, process_nodes);
}

}  // namespace understudy
