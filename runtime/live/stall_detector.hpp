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

namespace us {

class stall_detector {
 public:
  // -- from the loop
  void on_loop_iteration(time_point now) {
    turned_.store(now.time_since_epoch().count(), std::memory_order_relaxed);
  }
  void runs(const char* what) {
    const auto run = runs_.load(std::memory_order_relaxed);
    runs_.store(run + 1, std::memory_order_relaxed);
    std::atomic_thread_fence(std::memory_order_release);
    running_.store(what, std::memory_order_relaxed);
    runs_.store(run + 2, std::memory_order_release);
  }

  // -- from the thread that watches, at least every 50 ms
  /// So long it has had no turn; 0: it has turns, or has not begun.
  std::chrono::milliseconds look(const node_context& node);

 private:
  /// What the loop runs, or null; and its number.
  struct seen_run {
    std::uint64_t number = 0;
    const char* what = nullptr;
    time_point first;  ///< when it was seen running
    time_point last;   ///< still
    duration length() const { return last - first; }
  };

  seen_run running(time_point now) const;
  void look_for_stop(const node_context& node, time_point now);
  void look_at_handler(const node_context& node, time_point now);
  void look_at_work(const node_context& node, std::chrono::milliseconds busy);

  std::atomic<time_point::rep> turned_{0};
  std::atomic<std::uint64_t> runs_{0};  ///< odd: running_ changes
  std::atomic<const char*> running_{nullptr};

  // The watching thread's.
  time_point looked_;      ///< the last time
  time_point runs_since_;  ///< the process
  seen_run seen_;
  std::chrono::milliseconds to_tell_{0};
};

}  // namespace us
