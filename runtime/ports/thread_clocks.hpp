#pragma once
/// The interface that measures the CPU time of the threads that limit the throughput of a node.

#include <chrono>
#include <map>
#include <string>

namespace understudy {

/// The CPU clocks of some threads, by name. Thread-safe. This base class measures nothing.
class thread_clocks {
 public:
  virtual ~thread_clocks() = default;
  /// Adds the calling thread, in place of any earlier thread with the same `name`.
  virtual void add_this_thread(const std::string& /*name*/) {}
  /// Returns the user and system time of each thread. Omits the threads that have ended.
  virtual std::map<std::string, std::chrono::nanoseconds> read() const { return {}; }
};

}  // namespace understudy
