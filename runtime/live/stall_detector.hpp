#pragma once
/// What the loop is at, seen from another thread: how long the present piece of work takes, and
/// which handler it is. Costs the loop a few stores.
///
/// A handler that ran for 100 ms or more is logged once it is over, and counted; any work of a
/// second is an event while it goes on, and again each time that it has taken twice as long. A
/// handler is blamed only for the time between two looks that both saw this very run of it: when
/// the watching thread itself was late, another one may have taken the time. When it was very late,
/// the whole process was stopped, or its machine was: that is told as such, and no work is blamed.

#include "runtime/node/context.hpp"

#include <atomic>
#include <chrono>

namespace understudy {

class stall_detector {
 public:
  // -- from the loop
  void on_loop_iteration(time_point now) {
    last_iteration_.store(now.time_since_epoch().count(), std::memory_order_relaxed);
  }
  void set_current_handler(const char* label) {
    const auto sequence = sequence_.load(std::memory_order_relaxed);
    sequence_.store(sequence + 1, std::memory_order_relaxed);
    std::atomic_thread_fence(std::memory_order_release);
    current_handler_.store(label, std::memory_order_relaxed);
    sequence_.store(sequence + 2, std::memory_order_release);
  }

  // -- from the thread that watches, at least every 50 ms
  /// So long it has had no turn; 0: it has turns, or has not begun.
  std::chrono::milliseconds check(const node_context& node);

 private:
  /// What the loop runs, or null; and its number.
  struct handler_sample {
    std::uint64_t sequence = 0;
    const char* label = nullptr;
    time_point first_seen;  ///< when it was seen running
    time_point last_seen;   ///< still
    duration length() const { return last_seen - first_seen; }
  };

  handler_sample sample_handler(time_point now) const;
  void check_process_pause(const node_context& node, time_point now);
  void check_slow_handler(const node_context& node, time_point now);
  void report_stall(const node_context& node, std::chrono::milliseconds busy);

  std::atomic<time_point::rep> last_iteration_{0};
  std::atomic<std::uint64_t> sequence_{0};  ///< odd: running_ changes
  std::atomic<const char*> current_handler_{nullptr};

  // The watching thread's.
  time_point checked_at_;  ///< the last time
  time_point resumed_at_;  ///< the process
  handler_sample sample_;
  std::chrono::milliseconds next_report_{0};
};

}  // namespace understudy
