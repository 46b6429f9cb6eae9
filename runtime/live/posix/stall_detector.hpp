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
/// A C++ handler cannot be interrupted. Once one handler has been charged
/// timing::handler_timeout(), the detector therefore records it as a crash, and sends SIGABRT to
/// the handler's thread, so that the logged stack shows where it was stuck. Time in which
/// the handler waits for the records on disk (disk_wait.hpp) does not count toward this. For an
/// embedded node, the detector calls `on_stall` in place of the signal.
///
/// A handler that is about to use up the memory is aborted in the same way (runaway_rules.hpp).

#include "runtime/live/memory/runaway_rules.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/disk_wait.hpp"

#include <pthread.h>

#include <atomic>
#include <chrono>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>

namespace understudy {

class stall_detector {
 public:
  /// The maximum time between two calls of check().
  static constexpr std::chrono::milliseconds check_interval{50};

  /// `end_process` replaces the signal, for tests. `on_stall` is set for an embedded node.
  explicit stall_detector(std::function<void()> end_process = {},
                          std::function<void(const std::string&)> on_stall = {},
                          memory_gauge memory = {})
      : end_process_(std::move(end_process)),
        on_stall_(std::move(on_stall)),
        memory_(std::move(memory)) {}

  /// While the event loop only waits for a handler that runs on another thread, names that thread.
  static inline std::atomic<pthread_t> awaited_thread{};

  // Records that the event loop is making progress. Called on the event loop thread.
  void on_loop_iteration(time_point now) {
    last_iteration_.store(now.time_since_epoch().count(), std::memory_order_relaxed);
  }
  /// Publishes the handler that starts on the event loop thread. `work` must stay valid and
  /// unchanged until its end_handler() has returned.
  void begin_handler(const running_work& work) {
    // Each thread has a flag of its own.
    const auto* known_flag = is_loop_reading_disk_.load(std::memory_order_relaxed);
    if (known_flag != &disk_wait_scope::flag_of_this_thread()) [[unlikely]]
      note_loop_thread();
    publish(&work, std::memory_order_release);
  }
  /// Publishes that the enclosing handler `outer` goes on, or none if it is null.
  void end_handler(const running_work* outer) {
    // As in Dekker's algorithm, the watchdog either finds `outer`, or is seen to be reading.
    publish(outer, std::memory_order_seq_cst);
    while (is_reading_work_) std::this_thread::yield();
  }

  // Samples the event loop and logs stalls. The watchdog thread must call this function every
  // `check_interval`.
  // @returns the time since the last loop iteration, or 0 if the loop has run within two heartbeat
  //   intervals or has not started.
  std::chrono::milliseconds check(const node_context& node);
  /// Returns `check_interval`, or less while a handler makes the memory grow. Only for the watchdog
  /// thread.
  std::chrono::milliseconds time_until_next_check() const;
  /// Returns the handler that has been blocking the event loop at the last check(), if any. Only
  /// for the watchdog thread.
  std::optional<blocking_handler> find_blocking_handler(const node_context& node) const;

 private:
  /// One observed invocation of a handler. `work.handler` is null if no handler was running.
  struct handler_sample {
    std::uint64_t sequence = 0;
    std::uint64_t invocation = 0;
    running_work work = {};
    std::uint64_t content_hash = 0;  ///< Is computed only if the handler is seen a second time.
    time_point first_seen;  ///< When the watchdog thread first observed this handler invocation.
    time_point last_seen;   ///< When the watchdog thread last observed this handler invocation.
    duration disk_wait{};   ///< The part of length() in which the handler waited for the disk.
    duration cpu_time{};    ///< The CPU time of the event loop's thread at `last_seen`.
    duration length() const { return last_seen - first_seen; }
    duration charged() const { return length() - disk_wait; }
  };

  /// This is the writer of a seqlock. The odd number tells sample_handler() to try again.
  void publish(const running_work* work, std::memory_order order) {
    const auto sequence = sequence_.load(std::memory_order_relaxed);
    sequence_.store(sequence + 1, std::memory_order_relaxed);
    const bool enters_subroutine = work != nullptr && work->is_subroutine;
    const bool leaves_subroutine = std::exchange(is_in_subroutine_, enters_subroutine);
    if (!enters_subroutine && !leaves_subroutine)
      invocation_.store(sequence + 2, std::memory_order_release);
    work_.store(work, order);
    sequence_.store(sequence + 2, std::memory_order_release);
  }
  void note_loop_thread();
  handler_sample sample_handler(time_point now);
  void check_process_pause(const node_context& node, time_point now);
  void check_slow_handler(const node_context& node, time_point now);
  void check_memory(const node_context& node);
  void check_endless_handler(const node_context& node);
  void begin_abort(const node_context& node, message::Crash::Cause cause, const std::string& what);
  void continue_abort();
  void report_stall(const node_context& node, std::chrono::milliseconds busy);

  std::atomic<time_point::rep> last_iteration_{0};
  /// A seqlock counter that is odd while `invocation_` and `work_` are being updated.
  std::atomic<std::uint64_t> sequence_{0};
  /// Changes with `sequence_`, except when a subroutine begins or ends.
  std::atomic<std::uint64_t> invocation_{0};
  bool is_in_subroutine_ = false;  ///< Only for the event loop.
  std::atomic<const running_work*> work_{nullptr};
  std::atomic<bool> is_reading_work_{false};  ///< True while the watchdog may use `work_`.
  // The event loop's thread and its variables, which are valid while a handler runs.
  std::atomic<pthread_t> loop_thread_{};
  std::atomic<pid_t> loop_thread_id_{};
  std::atomic<const std::atomic<bool>*> is_loop_reading_disk_{nullptr};

  // The remaining fields are used only by the watchdog thread.
  std::function<void()> end_process_;
  std::function<void(const std::string&)> on_stall_;
  memory_gauge memory_;
  memory_trend memory_trend_;
  std::uint64_t touched_before_handler_ = 0;  ///< See memory_gauge::read_touched.
  time_point checked_at_;                     ///< The time of the previous check().
  /// When the process last resumed after a pause of the whole process or machine.
  time_point resumed_at_;
  handler_sample sample_;
  /// The number of checks since a handler was recorded as a crash, or nullopt before that.
  std::optional<unsigned> overdue_checks_;
  std::string abort_cause_;
  std::chrono::milliseconds next_report_{0};
};

}  // namespace understudy
