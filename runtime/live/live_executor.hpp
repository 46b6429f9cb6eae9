#pragma once
/// Implements the executor port with one thread and one FIFO queue per lane. Thread-safe.
///
/// Jobs on lane::idle run under Linux's SCHED_IDLE policy, so any other runnable thread preempts
/// these jobs. On a saturated CPU, such a job gets only about 1/300 of the time. A starved
/// run_steps() job therefore continues on a fallback thread with normal priority, because an
/// unprivileged thread cannot raise its own priority again. A run_steps() job starts on the
/// fallback thread if the idle lane is busy.
///
/// try_run_inline() may run a short job on the calling thread, concurrently with jobs that other
/// threads submit in the meantime.
///
/// The destructor finishes the queued jobs and then joins the threads. The destructor may run on a
/// lane's thread if a job's closure held the last reference. That thread is then detached and exits
/// by itself.

#include "runtime/ports/executor.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>

namespace understudy {

class live_executor final : public executor {
 public:
  /// @param inline_backoff How long inline execution stays disabled after a slow inline job.
  /// @param starvation_timeout How long a run_steps() job may get less than 10% of a CPU before the
  ///   job moves to the fallback thread.
  explicit live_executor(std::chrono::nanoseconds inline_backoff = std::chrono::seconds{2},
                         std::chrono::nanoseconds starvation_timeout = std::chrono::seconds{2});
  ~live_executor() override;
  live_executor(const live_executor&) = delete;
  live_executor& operator=(const live_executor&) = delete;

  void run(lane job_lane, std::function<void()> job, caf::actor receiver, task on_done) override;
  void run_steps(std::function<bool()> step, caf::actor receiver, task on_done) override;
  /// Runs `job` on the calling thread if all lanes except lane::idle are empty, because a thread
  /// handoff costs more than a short write. Otherwise queues the job, because a running job may be
  /// a sync that would block the write. An inline job that takes more than 5 ms disables inline
  /// execution for `inline_backoff`.
  void try_run_inline(lane job_lane, std::function<void()> job, caf::actor receiver,
                      task on_done) override;
  /// Returns true while an inline job is running on a caller's thread.
  bool is_running_inline() const { return running_inline_.load(std::memory_order_relaxed); }
  /// Finishes the queued jobs and stops accepting new jobs. Must not be called from a job.
  void finish();

 private:
  class worker;
  bool is_busy() const;

  std::chrono::nanoseconds inline_backoff_;
  std::chrono::nanoseconds starvation_timeout_;
  std::shared_ptr<worker> fallback_worker_;  ///< Runs the jobs that starve on lane::idle.
  std::array<std::unique_ptr<worker>, lane_count> workers_;  ///< Indexed by lane.
  std::atomic<std::int64_t> inline_disabled_until_{0};       ///< Steady clock time in nanoseconds.
  std::atomic<bool> running_inline_{false};
};

}  // namespace understudy
