#pragma once
/// Implements the `executor` interface, which runs blocking work items outside the event loop. Each
/// lane has one thread and one FIFO queue. Thread-safe.
///
/// Work items on lane::idle run under Linux's SCHED_IDLE policy, so any other runnable thread
/// preempts these work items. On a saturated CPU, such a work item gets only about 1/300 of the
/// time. An unprivileged thread cannot raise its own priority again. A starved run_steps() work
/// item therefore moves to a fallback thread with normal priority. A run_steps() work item also
/// starts on the fallback thread if the idle lane is busy.
///
/// try_run_inline() may run a short work item on the calling thread, concurrently with work items
/// that other threads submit in the meantime.
///
/// The destructor finishes the queued work items and then joins the threads. The destructor may run
/// on a lane's thread if a work item's closure held the last reference. That thread is then
/// detached and exits by itself.

#include "runtime/ports/executor.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <csignal>
#include <cstdint>
#include <memory>
#include <optional>

namespace understudy {

class live_executor final : public executor {
 public:
  /// Creates an executor with one thread per lane.
  /// @param inline_backoff How long try_run_inline() stops running work items on the caller's
  ///   thread after one such item was slow.
  /// @param starvation_timeout How long a low-priority item of run_steps() may get less than 10% of
  ///   a CPU before it moves to a thread with normal priority.
  explicit live_executor(std::chrono::nanoseconds inline_backoff = std::chrono::seconds{2},
                         std::chrono::nanoseconds starvation_timeout = std::chrono::seconds{2});
  ~live_executor() override;
  live_executor(const live_executor&) = delete;
  live_executor& operator=(const live_executor&) = delete;

  void run(lane target_lane, std::function<void()> item, caf::actor receiver,
           task on_done) override;
  /// Puts off waking the lane's thread. A later run() on that lane wakes it at once.
  void run_after_poll(lane target_lane, std::function<void()> item, actor_loop& loop) override;
  void run_steps(std::function<bool()> step, caf::actor receiver, task on_done) override;
  /// Runs `item` on the calling thread if all lanes except lane::idle are empty,
  /// because a thread handoff costs more than a short write. Otherwise queues the work item,
  /// because another thread may be in a file sync that would block the write. If a work item takes
  /// more than 5 ms on the calling thread, all work items are queued for the next `inline_backoff`.
  void try_run_inline(lane target_lane, std::function<void()> item, caf::actor receiver,
                      task on_done) override;
  /// Runs `item` on a detached thread that has finished an earlier item, or else on a new one.
  /// After finish(), the work item's completion is not reported.
  void run_blocking(std::function<void()> item, caf::actor receiver, task on_done) override;
  /// Like run_blocking(), but always starts a thread, and raises its nice value.
  void run_job(application_job job, caf::actor receiver, task on_done) override;
  void set_threads(unsigned count) { threads_ = count; }
  unsigned threads() const override { return threads_; }
  /// The threads start when they are first needed, and have the priority of the event loop.
  std::vector<duration> run_parallel(const parallel_work& items) override;
  /// Returns true while try_run_inline() is running a work item on its caller's thread.
  bool is_running_inline() const { return running_inline_.load(std::memory_order_relaxed); }
  /// Finishes the queued work items and stops accepting new work items. Must not be called from a
  /// work item.
  void finish();

 private:
  class worker;
  class blocking_items;
  class thread_pool;
  bool is_busy() const;
  /// Runs `body` on a new detached thread. If none can be started, completes the blocking item
  /// `id`.
  void start_thread(std::uint64_t id, std::function<void()> body);

  std::chrono::nanoseconds inline_backoff_;
  std::chrono::nanoseconds starvation_timeout_;
  /// A thread with normal priority that takes over the work items that get too little CPU time on
  /// the low-priority thread of lane::idle.
  std::shared_ptr<worker> fallback_worker_;
  /// One worker thread with its work queue for each value of `lane`.
  std::array<std::unique_ptr<worker>, lane_count> workers_;
  unsigned threads_ = 1;
  std::vector<std::unique_ptr<worker>> parallel_workers_;
  /// The completions of the run_blocking() work items that are still running.
  std::shared_ptr<blocking_items> blocking_items_;
  std::shared_ptr<thread_pool> pool_;
  std::optional<sigset_t> effect_mask_;  ///< The signal mask of the run_blocking() work items.
  /// The steady clock time, in nanoseconds, until which try_run_inline() queues work items instead
  /// of running them on the caller's thread.
  std::atomic<std::int64_t> inline_disabled_until_{0};
  std::atomic<bool> running_inline_{false};
};

}  // namespace understudy
