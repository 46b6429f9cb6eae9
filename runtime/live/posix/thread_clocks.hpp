#pragma once
/// Reads the CPU time of the threads that limit the throughput of a node. The reader asks the
/// kernel, so the threads pay nothing, and a thread that never returns is still measured.

#include <chrono>
#include <ctime>
#include <map>
#include <mutex>
#include <string>

namespace understudy {

/// The CPU clocks of some threads of this process, by name. Thread-safe.
class thread_clocks {
 public:
  /// Adds the calling thread, in place of any earlier thread with the same `name`.
  void add_this_thread(const std::string& name);
  /// Returns the user and system time of each thread. Omits the threads that have ended.
  std::map<std::string, std::chrono::nanoseconds> read() const;

 private:
  mutable std::mutex mutex_;
  std::map<std::string, clockid_t> clocks_;
};

}  // namespace understudy
