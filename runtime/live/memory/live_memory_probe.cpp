#include "runtime/live/memory/live_memory_probe.hpp"

#include "runtime/core/transport/socket.hpp"
#include "runtime/live/memory/allocator.hpp"
#include "runtime/live/memory/cgroup.hpp"
#include "runtime/storage/state/record_heap.hpp"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <sstream>
#include <unistd.h>
#include <utility>

namespace understudy {

namespace {

std::uint64_t pages_to_bytes(std::uint64_t pages) {
  return pages * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

/// Returns the first line of the file `path`, or an empty string.
std::string first_line_of(const std::string& path) {
  std::ifstream file{path};
  std::string line;
  std::getline(file, line);
  return line;
}

/// Returns how much memory one page fault of an ordinary allocation can make resident.
std::uint64_t page_fault_bytes_max() {
  const std::string settings = "/sys/kernel/mm/transparent_hugepage/";
  // The allocator asks for huge pages, so the setting "madvise" allows them too.
  const auto mode = first_line_of(settings + "enabled");
  if (mode.empty() || mode.find("[never]") != std::string::npos) return pages_to_bytes(1);
  return std::strtoull(first_line_of(settings + "hpage_pmd_size").c_str(), nullptr, 10);
}

/// Returns the minor page faults of one thread of this process, or 0 if /proc is not mounted.
std::uint64_t minor_faults_of(pid_t thread) {
  const auto line = first_line_of("/proc/self/task/" + std::to_string(thread) + "/stat");
  // See proc_pid_stat(5). The name of the thread ends with ')', and may contain spaces.
  std::istringstream fields{line.substr(line.rfind(')') + 1)};
  constexpr int fields_before_minor_faults = 7;
  std::string skipped;
  for (int i = 0; i < fields_before_minor_faults; ++i) fields >> skipped;
  std::uint64_t faults = 0;
  fields >> faults;
  return faults;
}

/// Reads the sizes of this process in bytes. They are 0 if /proc is not mounted.
class process_statm {
 public:
  struct sizes {
    std::uint64_t resident = 0;
    std::uint64_t of_files = 0;  ///< The part of `resident` that the kernel can drop.
  };

  sizes read() const {
    char text[128] = {};
    if (::pread(file_.get(), text, sizeof text - 1, 0) <= 0) return {};
    char* next = std::strchr(text, ' ');  // Skip the virtual size.
    if (next == nullptr) return {};
    const auto resident = pages_to_bytes(std::strtoull(next, &next, 10));
    return {resident, pages_to_bytes(std::strtoull(next, nullptr, 10))};
  }

 private:
  const owned_socket file_{::open("/proc/self/statm", O_RDONLY | O_CLOEXEC)};
};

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
  std::uint64_t resident_bytes() const { return statm_.read().resident; }

  const std::uint64_t limit_;
  const std::size_t nodes_;
  const process_statm statm_;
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

memory_gauge make_memory_gauge(std::uint64_t limit) {
  const auto read = [statm = std::make_shared<process_statm>()] {
    const auto sizes = statm->read();
    return sizes.resident - std::min(sizes.resident, sizes.of_files);
  };
  const auto read_touched = [bytes_per_fault = page_fault_bytes_max()](pid_t thread) {
    return minor_faults_of(thread) * bytes_per_fault;
  };
  return {std::min(available_memory(), 2 * limit), read, read_touched};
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
