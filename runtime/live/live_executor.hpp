#pragma once
/// Implements the `executor` interface, which runs blocking jobs outside the event loop. Each lane
/// (class of jobs) has one thread and one FIFO queue. Thread-safe.
///
/// Jobs on lane::idle run under Linux's SCHED_IDLE policy, so any other runnable thread preempts
/// these jobs. On a saturated CPU, such a job gets only about 1/300 of the time. An unprivileged
/// thread cannot raise its own priority again. A starved run_steps() job therefore moves to a
/// fallback thread with normal priority. A run_steps() job also starts on the fallback thread if
/// the idle lane is busy.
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
#include <csignal>
#include <cstdint>
#include <memory>
#include <optional>

namespace understudy {

class live_executor final : public executor {
 public:
  /// Creates an executor with one thread per lane (job queue).
  /// @param inline_backoff How long try_run_inline() stops running jobs on the caller's thread
  ///   after one such job was slow.
  /// @param starvation_timeout How long a low-priority run_steps() job may get less than 10% of a
  ///   CPU before the job moves to a thread with normal priority.
  explicit live_executor(std::chrono::nanoseconds inline_backoff = std::chrono::seconds{2},
                         std::chrono::nanoseconds starvation_timeout = std::chrono::seconds{2});
  ~live_executor() override;
  live_executor(const live_executor&) = delete;
  live_executor& operator=(const live_executor&) = delete;

  void run(lane job_lane, std::function<void()> job, caf::actor receiver, task on_done) override;
  void run_steps(std::function<bool()> step, caf::actor receiver, task on_done) override;
  /// Runs `job` on the calling thread if all lanes (job queues) except lane::idle are empty,
  /// because a thread handoff costs more than a short write. Otherwise queues the job, because
  /// another thread may be in a file sync that would block the write. If a job takes more than 5 ms
  /// on the calling thread, all jobs are queued for the next `inline_backoff`.
  void try_run_inline(lane job_lane, std::function<void()> job, caf::actor receiver,
                      task on_done) override;
  /// Runs `job` on a detached thread. After finish(), the job's completion is not reported.
  void run_blocking(std::function<void()> job, caf::actor receiver, task on_done) override;
  /// Like run_blocking(), and raises the nice value of the thread.
  void run_job(application_job job, caf::actor receiver, task on_done) override;
  void set_threads(unsigned count) { threads_ = count; }
  unsigned threads() const override { return threads_; }
  /// The threads start when they are first needed, and have the priority of the event loop.
  std::vector<duration> run_parallel(const parallel_jobs& jobs) override;
  /// Returns true while try_run_inline() is running a job on its caller's thread.
  bool is_running_inline() const { return running_inline_.load(std::memory_order_relaxed); }
  /// Finishes the queued jobs and stops accepting new jobs. Must not be called from a job.
  void finish();

 private:
  class worker;
  class blocking_jobs;
  bool is_busy() const;

  std::chrono::nanoseconds inline_backoff_;
  std::chrono::nanoseconds starvation_timeout_;
  /// A thread with normal priority that takes over the jobs that get too little CPU time on the
  /// low-priority thread of lane::idle.
  std::shared_ptr<worker> fallback_worker_;
  /// One worker thread with its job queue for each value of `lane`.
  std::array<std::unique_ptr<worker>, lane_count> workers_;
  unsigned threads_ = 1;
  std::vector<std::unique_ptr<worker>> parallel_workers_;
  /// The completions of the run_blocking() jobs that are still running.
  std::shared_ptr<blocking_jobs> blocking_jobs_;
  std::optional<sigset_t> effect_mask_;  ///< The signal mask of the run_blocking() jobs.
  /// The steady clock time, in nanoseconds, until which try_run_inline() queues jobs instead of
  /// running them on the caller's thread.
  std::atomic<std::int64_t> inline_disabled_until_{0};
  std::atomic<bool> running_inline_{false};
};

}  // namespace understudy
