#pragma once
/// Marks the time in which a thread reads records from disk. The stall detector does not charge
/// that time to the running handler, because a slow disk is no fault of the handler.

#include <atomic>

namespace understudy {

/// A scope guard around a blocking read. Scopes may nest.
class disk_wait_scope {
 public:
  /// With `is_waiting` false, the scope interrupts an outer scope, such as for a scan's callback.
  explicit disk_wait_scope(bool is_waiting = true) : outer_(flag_.load(std::memory_order_relaxed)) {
    flag_.store(is_waiting, std::memory_order_relaxed);
  }
  ~disk_wait_scope() { flag_.store(outer_, std::memory_order_relaxed); }
  disk_wait_scope(const disk_wait_scope&) = delete;
  disk_wait_scope& operator=(const disk_wait_scope&) = delete;

  /// Returns the calling thread's flag, which is true while the thread waits for the disk. Other
  /// threads may read the flag as long as the calling thread lives.
  static const std::atomic<bool>& flag_of_this_thread() { return flag_; }

 private:
  static inline constinit thread_local std::atomic<bool> flag_{false};
  bool outer_;
};

}  // namespace understudy
