#pragma once
/// The executor port: one thread per lane, first in, first out. Jobs of lane::idle run where a
/// processor has nothing else to do, under Linux' SCHED_IDLE: whatever becomes ready takes their
/// place at once. On one that is never idle it is left a three-hundredth: then a job in steps goes
/// on in a thread that is as urgent as all others (without privileges no thread can become so). It
/// begins there if the lane has other work.
///
/// Brief jobs run on the thread that asks, beside what other threads give meanwhile.
/// Destruction finishes the jobs that are queued, then joins the threads; so it takes as long as
/// they do and no longer. It may happen on a lane's own thread (a job's closure held the
/// last reference): that thread then ends by itself. Thread-safe.

#include "runtime/ports/executor.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>

namespace understudy {

class live_executor final : public executor {
 public:
  /// `distrust`: how long brief jobs are handed over after one that was not brief. `patience`: how
  /// long a job in steps may get less than a tenth of a processor.
  explicit live_executor(std::chrono::nanoseconds inline_backoff = std::chrono::seconds{2},
                         std::chrono::nanoseconds starvation_timeout = std::chrono::seconds{2});
  ~live_executor() override;
  live_executor(const live_executor&) = delete;
  live_executor& operator=(const live_executor&) = delete;

  void run(lane job_lane, std::function<void()> job, caf::actor receiver, task on_done) override;
  void run_steps(std::function<bool()> step, caf::actor receiver, task on_done) override;
  /// On the caller's thread while no lane but the idle one has a job, which might be a sync that
  /// writes wait for: handing one over costs more than a short write. Not for some time after one
  /// that took over 5 ms.
  void try_run_inline(lane job_lane, std::function<void()> job, caf::actor receiver,
                      task on_done) override;
  /// Whether such a job runs on a caller's thread now.
  bool is_running_inline() const { return running_inline_.load(std::memory_order_relaxed); }
  /// Finishes the jobs that are queued; takes no more. Not from a job.
  void finish();

 private:
  class worker;
  bool is_busy() const;

  std::chrono::nanoseconds inline_backoff_;
  std::chrono::nanoseconds starvation_timeout_;
  std::shared_ptr<worker> fallback_worker_;                  ///< for what starves on lane::idle
  std::array<std::unique_ptr<worker>, lane_count> workers_;  ///< by lane
  std::atomic<std::int64_t> inline_disabled_until_{0};       ///< steady clock, ns
  std::atomic<bool> running_inline_{false};
};

}  // namespace understudy
