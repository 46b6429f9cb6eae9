#include "runtime/live/posix/thread_clocks.hpp"

#include <pthread.h>

namespace understudy {

void thread_clocks::add_this_thread(const std::string& name) {
  const std::lock_guard lock{mutex_};
  if (clockid_t id{}; ::pthread_getcpuclockid(::pthread_self(), &id) == 0) clocks_[name] = id;
}

std::map<std::string, std::chrono::nanoseconds> thread_clocks::read() const {
  std::map<std::string, std::chrono::nanoseconds> times;
  const std::lock_guard lock{mutex_};
  for (const auto& [name, id] : clocks_)
    if (timespec used{}; ::clock_gettime(id, &used) == 0)
      times[name] = std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
  return times;
}

}  // namespace understudy
