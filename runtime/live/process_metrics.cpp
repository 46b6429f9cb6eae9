#include "runtime/live/process_metrics.hpp"

#include "runtime/live/net/descriptor_budget.hpp"

#include <fstream>
#include <sys/resource.h>
#include <unistd.h>

namespace understudy {

namespace {

/// Set during static initialization, which is close enough to the start of the process.
const std::chrono::time_point process_started_at = std::chrono::system_clock::now();

double timeval_seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

}  // namespace

void add_process_metrics(metrics& registry) {
  registry.make_gauge("process_start_time_seconds", "Start time of the process as Unix time")
      .set(std::chrono::duration<double>(process_started_at.time_since_epoch()).count());

  if (rusage usage{}; ::getrusage(RUSAGE_SELF, &usage) == 0)
    registry.make_counter("process_cpu_seconds_total", "User and system CPU time of the process")
        .add(timeval_seconds(usage.ru_utime) + timeval_seconds(usage.ru_stime));

  // The first two numbers of statm are the virtual and the resident size, in pages.
  double virtual_pages = 0;
  double resident_pages = 0;
  std::ifstream pages{"/proc/self/statm"};
  pages.imbue(std::locale::classic());  // The program's locale may group digits with spaces.
  if (pages >> virtual_pages >> resident_pages)
    registry.make_gauge("process_resident_memory_bytes", "Resident memory of the process")
        .set(resident_pages * static_cast<double>(::sysconf(_SC_PAGESIZE)));

  registry.make_gauge("process_max_fds", "Limit on open file descriptors")
      .set(static_cast<double>(descriptor_limit()));
  registry.make_gauge("process_open_fds", "Open file descriptors")
      .set(static_cast<double>(open_descriptor_count()));
}

}  // namespace understudy
