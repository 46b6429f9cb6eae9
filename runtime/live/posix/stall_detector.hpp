#pragma once
/// A watchdog for the event loop. A separate thread samples how long the current loop iteration has
/// been running and which handler is executing. The cost to the event loop is a few atomic stores.
///
/// A handler that ran for 100 ms or more is counted and logged after the handler returns. A stall
/// of one second is logged as an event while the stall continues, and again each time the duration
/// doubles.
///
/// A handler is charged only for the time between two samples that both observed the same
/// invocation, because another handler may have used the time while the watchdog thread was
/// delayed. A very long gap between two samples means that the whole process or machine was paused.
/// The detector reports such a gap as a pause and does not charge a handler.
///
/// A C++ handler cannot be interrupted. Once one handler has been charged `stall_timeout`, the
/// detector therefore ends the process, by sending SIGABRT to the event loop's thread. The crash
/// ledger then records the handler's work, and a core file shows where the handler was stuck. Time
/// in which the handler waits for the records on disk (disk_wait.hpp) does not count toward this.
/// For an embedded node, the detector records the work itself, and calls `on_stall` instead.

#include "runtime/node/context.hpp"
#include "runtime/node/crash_ledger.hpp"
#include "runtime/ports/disk_wait.hpp"

#include <pthread.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <string>
#include <string_view>

namespace understudy {

class stall_detector {
 public:
  /// The maximum time between two calls of check().
  static constexpr std::chrono::milliseconds check_interval{50};

  /// `end_process` replaces the signal, for tests. `on_stall` is set for an embedded node.
  explicit stall_detector(std::function<void()> end_process = {},
                          std::function<void(const std::string&)> on_stall = {})
      : end_process_(std::move(end_process)), on_stall_(std::move(on_stall)) {}

  // Records that the event loop is making progress. Called on the event loop thread.
  void on_loop_iteration(time_point now) {
    last_iteration_.store(now.time_since_epoch().count(), std::memory_order_relaxed);
  }
  /// Publishes the label of the running handler, or null if no handler is running, and the key
  /// of the handler's entity. Called on the event loop thread.
  void set_current_handler(const char* label, std::string_view key = {}) {
    const auto sequence = sequence_.load(std::memory_order_relaxed);
    sequence_.store(sequence + 1, std::memory_order_relaxed);
    std::atomic_thread_fence(std::memory_order_release);
    current_handler_.store(label, std::memory_order_relaxed);
    key_size_.store(key.size(), std::memory_order_relaxed);
    for (std::size_t i = 0; i < std::min(key.size(), key_.size()); ++i)
      key_[i].store(key[i], std::memory_order_relaxed);
    loop_thread_.store(::pthread_self(), std::memory_order_relaxed);
    loop_work_.store(&work_scope::of_this_thread(), std::memory_order_release);
    is_loop_reading_disk_.store(&disk_wait_scope::flag_of_this_thread(), std::memory_order_release);
    sequence_.store(sequence + 2, std::memory_order_release);
  }

  // Samples the event loop and logs stalls. The watchdog thread must call this function every
  // `check_interval`.
  // @returns the time since the last loop iteration, or 0 if the loop has run within two heartbeat
  //   intervals or has not started.
  std::chrono::milliseconds check(const node_context& node);

 private:
  /// One observed invocation of a handler. `label` is null if no handler was running.
  struct handler_sample {
    std::uint64_t sequence = 0;
    const char* label = nullptr;
    time_point first_seen;  ///< When the watchdog thread first observed this handler invocation.
    time_point last_seen;   ///< When the watchdog thread last observed this handler invocation.
    duration disk_wait{};   ///< The part of length() in which the handler waited for the disk.
    duration cpu_time{};    ///< The CPU time of the event loop's thread at `last_seen`.
    /// The number of checks since the handler has exceeded the stall timeout.
    unsigned overdue_checks = 0;
    std::string key = {};  ///< Ends with "..." if it was cut.
    duration length() const { return last_seen - first_seen; }
  };

  handler_sample sample_handler(time_point now) const;
  void check_process_pause(const node_context& node, time_point now);
  void check_slow_handler(const node_context& node, time_point now);
  void check_endless_handler(const node_context& node);
  void report_stall(const node_context& node, std::chrono::milliseconds busy);

  std::atomic<time_point::rep> last_iteration_{0};
  /// A seqlock counter that is odd while `current_handler_` and the key are being updated.
  std::atomic<std::uint64_t> sequence_{0};
  std::atomic<const char*> current_handler_{nullptr};
  /// A copy of the start of the key, which the handler may free while the watchdog reads.
  std::array<std::atomic<char>, 64> key_{};
  std::atomic<std::size_t> key_size_{0};
  // The event loop's thread and its variables, which are valid while a handler runs.
  std::atomic<pthread_t> loop_thread_{};
  std::atomic<const std::atomic<work_id>*> loop_work_{nullptr};
  std::atomic<const std::atomic<bool>*> is_loop_reading_disk_{nullptr};

  // The remaining fields are used only by the watchdog thread.
  std::function<void()> end_process_;
  std::function<void(const std::string&)> on_stall_;
  time_point checked_at_;  ///< The time of the previous check().
  /// When the process last resumed after a pause of the whole process or machine.
  time_point resumed_at_;
  handler_sample sample_;
  std::chrono::milliseconds next_report_{0};
};

}  // namespace understudy
