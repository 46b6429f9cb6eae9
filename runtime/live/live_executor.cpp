#include "runtime/live/live_executor.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/core/config/program_state.hpp"
#include "runtime/live/memory/allocator.hpp"
#include "runtime/live/posix/stall_detector.hpp"

#include <pthread.h>
#include <sched.h>

#include <chrono>
#include <condition_variable>
#include <ctime>
#include <deque>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>
#include <unistd.h>

namespace understudy {

namespace {

// A write to the page cache takes microseconds. An inline job that exceeds this duration has waited
// for the disk, so inline execution is disabled for a while.
constexpr auto inline_duration_max = std::chrono::milliseconds{5};

struct queued_job {
  std::function<void()> job;
  caf::actor receiver;
  task on_done;
};

// The job queue of one lane. The worker thread shares ownership, because the thread may outlive the
// executor by one job.
struct job_queue {
  std::mutex mutex;
  std::condition_variable changed;
  std::deque<queued_job> jobs;
  bool running = false;
  bool closed = false;

  bool is_idle() {
    std::lock_guard lock{mutex};
    return !running && !closed && jobs.empty();
  }
  void push(queued_job next) {
    {
      std::lock_guard lock{mutex};
      if (closed) return;
      jobs.push_back(std::move(next));
    }
    changed.notify_one();
  }
  void close() {
    {
      std::lock_guard lock{mutex};
      closed = true;
    }
    changed.notify_one();
  }
  // Waits for the next job. Returns false if the queue is closed and empty.
  bool pop(queued_job& next) {
    std::unique_lock lock{mutex};
    running = false;
    changed.wait(lock, [this] { return closed || !jobs.empty(); });
    if (jobs.empty()) return false;
    next = std::move(jobs.front());
    jobs.pop_front();
    running = true;
    return true;
  }
};

/// Destroys the job's closure and then posts the completion task. In this order, the receiver's
/// thread can hold the last reference to the objects that the job captured.
void post_completion(queued_job finished) {
  finished.job = nullptr;
  if (finished.receiver) post(finished.receiver, std::move(finished.on_done));
}

void run_and_complete(queued_job next) {
  next.job();
  post_completion(std::move(next));
}

/// Runs `job` on a temporary SCHED_IDLE thread. A permanent low-priority thread would delay process
/// exit: a killed process keeps its ports and files until every thread has been scheduled once
/// more.
void run_at_idle_priority(const std::function<void()>& job) {
  try {
    std::jthread{[&job] {
      const sched_param none{};  // If SCHED_IDLE is not permitted, the job runs at normal priority.
      (void)pthread_setschedparam(pthread_self(), SCHED_IDLE, &none);
      job();
    }};
  } catch (const std::system_error&) {
    job();  // The thread limit is reached, so run the job on the current thread.
  }
}

/// Calls `step` until the job is complete, and returns true. Returns false early if the thread gets
/// less than 10% of a CPU for `starvation_timeout`.
bool run_steps_until_starved(const std::function<bool()>& step,
                             std::chrono::nanoseconds starvation_timeout) {
  using std::chrono::steady_clock;
  const auto cpu_time = [] {
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
  };
  auto window_start = steady_clock::now();
  auto cpu_at_start = cpu_time();
  while (step()) {
    const auto elapsed = steady_clock::now() - window_start;
    if (elapsed < starvation_timeout) continue;
    if (10 * (cpu_time() - cpu_at_start) < elapsed) return false;
    window_start += elapsed;
    cpu_at_start = cpu_time();
  }
  return true;
}

void run_worker(const std::shared_ptr<job_queue>& queue, lane job_lane) {
  for (;;) {
    queued_job next;
    if (!queue->pop(next)) return;
    job_lane == lane::idle ? run_at_idle_priority(next.job) : next.job();
    post_completion(std::move(next));
    trim_allocator_if_due();
  }
}

/// The state of one run_parallel(). A thread that wakes after the end finds no job left.
struct parallel_run {
  const parallel_jobs* jobs = nullptr;
  std::mutex mutex;
  std::condition_variable job_ended;
  std::size_t next_job = 0;
  std::vector<duration> lengths;
  /// The running jobs, with the flags that tell whether their threads wait for the disk.
  std::map<std::size_t, const std::atomic<bool>*> running;

  bool has_next_job() const { return next_job < lengths.size(); }
  void run_next_job(std::unique_lock<std::mutex>& lock) {
    const auto job = next_job++;
    running[job] = &disk_wait_scope::flag_of_this_thread();
    lock.unlock();
    const auto started_at = std::chrono::steady_clock::now();
    jobs->run(job);
    lengths[job] = std::chrono::steady_clock::now() - started_at;
    lock.lock();
    running.erase(job);
    job_ended.notify_one();
  }
  /// The stall detector observes only the event loop, which therefore mirrors the job's disk waits.
  void wait_for(std::size_t job, std::unique_lock<std::mutex>& lock) {
    while (running.contains(job)) {
      const disk_wait_scope mirrored{*running[job]};
      job_ended.wait_for(lock, stall_detector::check_interval);
    }
  }
};

}  // namespace

class live_executor::worker {
 public:
  explicit worker(lane job_lane)
      : queue_(std::make_shared<job_queue>()),
        thread_([q = queue_, job_lane] { run_worker(q, job_lane); }) {}
  ~worker() {
    queue_->close();
    // A thread cannot join itself. In all other cases, the destructor of std::jthread joins.
    if (thread_.get_id() == std::this_thread::get_id()) thread_.detach();
  }
  void push(queued_job next) { queue_->push(std::move(next)); }
  void set_name(const std::string& name) {
    (void)::pthread_setname_np(thread_.native_handle(), name.c_str());
  }
  bool is_idle() { return queue_->is_idle(); }
  void finish() {
    queue_->close();
    if (thread_.joinable()) thread_.join();
  }

 private:
  std::shared_ptr<job_queue> queue_;
  std::jthread thread_;
};

/// Holds the completions of running jobs, so that a job's thread owns no actor handle. Such a
/// thread may therefore outlive the actor system.
class live_executor::blocking_jobs {
 public:
  std::uint64_t add(queued_job completion) {
    const std::lock_guard lock{mutex_};
    if (!closed_) completions_.emplace(++last_id_, std::move(completion));
    return closed_ ? 0 : last_id_;
  }
  void complete(std::uint64_t id) {
    const std::lock_guard lock{mutex_};
    if (auto found = completions_.extract(id)) post_completion(std::move(found.mapped()));
  }
  void close() {
    std::map<std::uint64_t, queued_job> abandoned;
    const std::lock_guard lock{mutex_};
    closed_ = true;
    abandoned.swap(completions_);
  }

 private:
  std::mutex mutex_;
  std::map<std::uint64_t, queued_job> completions_;
  std::uint64_t last_id_ = 0;
  bool closed_ = false;
};

live_executor::live_executor(std::chrono::nanoseconds inline_backoff,
                             std::chrono::nanoseconds starvation_timeout)
    : inline_backoff_(inline_backoff),
      starvation_timeout_(starvation_timeout),
      fallback_worker_(std::make_shared<worker>(lane::bulk)),
      blocking_jobs_(std::make_shared<blocking_jobs>()) {
  if (program_state::current != nullptr) effect_mask_ = program_state::current->effect_mask;
  for (std::size_t i = 0; i < workers_.size(); ++i)
    workers_[i] = std::make_unique<worker>(static_cast<lane>(i));
}

live_executor::~live_executor() {
  blocking_jobs_->close();
}

void live_executor::finish() {
  blocking_jobs_->close();
  for (auto& each : workers_) each->finish();
  fallback_worker_->finish();  // Finishes last, because the idle lane may hand over jobs.
}

void live_executor::run(lane job_lane, std::function<void()> job, caf::actor receiver,
                        task on_done) {
  workers_[static_cast<std::size_t>(job_lane)]->push(
      {std::move(job), std::move(receiver), std::move(on_done)});
}

void live_executor::run_steps(std::function<bool()> step, caf::actor receiver, task on_done) {
  queued_job remaining_steps{[step] {
                               while (step()) {
                               }
                             },
                             std::move(receiver), std::move(on_done)};
  // Do not queue behind the idle lane's current job, which may run for minutes.
  if (!workers_[static_cast<std::size_t>(lane::idle)]->is_idle())
    return fallback_worker_->push(std::move(remaining_steps));
  auto job = [step = std::move(step), remaining_steps = std::move(remaining_steps),
              starvation_timeout = starvation_timeout_, fallback = fallback_worker_] {
    if (!run_steps_until_starved(step, starvation_timeout)) return fallback->push(remaining_steps);
    run_and_complete({[] {}, remaining_steps.receiver, remaining_steps.on_done});
  };
  run(lane::idle, std::move(job), {}, {});
}

void live_executor::run_blocking(std::function<void()> job, caf::actor receiver, task on_done) {
  const auto id = blocking_jobs_->add({nullptr, std::move(receiver), std::move(on_done)});
  if (id == 0) return;
  try {
    std::thread{[jobs = blocking_jobs_, id, mask = effect_mask_, job = std::move(job)] {
      if (mask) ::pthread_sigmask(SIG_SETMASK, &*mask, nullptr);
      job();
      jobs->complete(id);
    }}.detach();
  } catch (const std::system_error&) {
    blocking_jobs_->complete(id);  // The thread limit is reached.
  }
}

/// SCHED_IDLE would starve a job on a busy machine. With the default increment of nice(1), a thread
/// has about a tenth of the weight of the event loop. On Linux, each thread has its own nice value.
void live_executor::run_job(application_job job, caf::actor receiver, task on_done) {
  run_blocking(
      [work = std::move(job.work)] {
        [[maybe_unused]] const int niceness = ::nice(10);
        work();
      },
      std::move(receiver), std::move(on_done));
}

std::vector<duration> live_executor::run_parallel(const parallel_jobs& jobs) {
  const auto shared = std::make_shared<parallel_run>();
  shared->jobs = &jobs;
  shared->lengths.resize(jobs.count);
  for (std::size_t i = 0; i + 1 < std::min<std::size_t>(threads_, jobs.count); ++i) try {
      if (i == parallel_workers_.size())
        parallel_workers_.emplace_back(std::make_unique<worker>(lane::log))
            ->set_name("parallel_" + std::to_string(i));
      const auto help = [shared] {
        for (std::unique_lock lock{shared->mutex}; shared->has_next_job();)
          shared->run_next_job(lock);
      };
      parallel_workers_[i]->push({help, {}, {}});
    } catch (const std::system_error&) {
      break;  // The thread limit is reached, so the existing threads run all jobs.
    }
  std::unique_lock lock{shared->mutex};
  while (shared->has_next_job())
    jobs.supervise(shared->next_job, [&] { shared->run_next_job(lock); });
  for (std::size_t job = 0; job < jobs.count; ++job)
    if (shared->running.contains(job)) jobs.supervise(job, [&] { shared->wait_for(job, lock); });
  return shared->lengths;
}

bool live_executor::is_busy() const {
  for (auto each : {lane::log, lane::sync, lane::bulk})
    if (!workers_[static_cast<std::size_t>(each)]->is_idle()) return true;
  return false;
}

void live_executor::try_run_inline(lane job_lane, std::function<void()> job, caf::actor receiver,
                                   task on_done) {
  const auto started_at = std::chrono::steady_clock::now();
  if (is_busy() || started_at.time_since_epoch().count() < inline_disabled_until_.load())
    return run(job_lane, std::move(job), std::move(receiver), std::move(on_done));
  running_inline_.store(true, std::memory_order_relaxed);
  run_and_complete({std::move(job), std::move(receiver), std::move(on_done)});
  running_inline_.store(false, std::memory_order_relaxed);
  const auto finished_at = std::chrono::steady_clock::now();
  if (finished_at - started_at > inline_duration_max)
    inline_disabled_until_ = (finished_at + inline_backoff_).time_since_epoch().count();
}

}  // namespace understudy
