#pragma once
/// The thread_clocks of a real machine. The reader asks the kernel, so the threads pay nothing, and
/// a thread that never returns is still measured.

#include "runtime/ports/thread_clocks.hpp"

#include <pthread.h>

#include <ctime>
#include <mutex>

namespace understudy {

class live_thread_clocks final : public thread_clocks {
 public:
  void add_this_thread(const std::string& name) override {
    const std::lock_guard lock{mutex_};
    if (clockid_t id{}; ::pthread_getcpuclockid(::pthread_self(), &id) == 0) clocks_[name] = id;
  }

  std::map<std::string, std::chrono::nanoseconds> read() const override {
    std::map<std::string, std::chrono::nanoseconds> times;
    const std::lock_guard lock{mutex_};
    for (const auto& [name, id] : clocks_)
      if (timespec used{}; ::clock_gettime(id, &used) == 0)
        times[name] = std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
    return times;
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, clockid_t> clocks_;
};

}  // namespace understudy
