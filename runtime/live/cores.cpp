#include "runtime/live/cores.hpp"

#include "runtime/live/memory/cgroup.hpp"

#include <sched.h>

#include <algorithm>
#include <thread>

namespace understudy {

double available_cores() {
  cpu_set_t allowed{};
  // The call fails on a machine with more cores than a cpu_set_t has bits.
  const auto cores = ::sched_getaffinity(0, sizeof allowed, &allowed) == 0
                         ? static_cast<double>(CPU_COUNT(&allowed))
                         : static_cast<double>(std::thread::hardware_concurrency());
  return std::min(cores, cgroup_cpu_limit().value_or(cores));
}

unsigned default_http_threads(double cores, std::size_t sharing_nodes) {
  constexpr double cores_per_thread = 4;
  constexpr double threads_max = 4;
  const auto own_cores = cores / static_cast<double>(sharing_nodes);
  return static_cast<unsigned>(std::clamp(own_cores / cores_per_thread, 1.0, threads_max));
}

}  // namespace understudy
