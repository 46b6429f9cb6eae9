#include "runtime/live/live_executor.hpp"

#include "runtime/caf/post.hpp"

#include <pthread.h>
#include <sched.h>

#include <chrono>
#include <condition_variable>
#include <ctime>
#include <deque>
#include <mutex>
#include <system_error>
#include <thread>

namespace us {

namespace {

// A write into the kernel's cache takes microseconds. If one took this long, it waited for the
// disk. For some time after that only the lane's own thread writes.
constexpr auto brief_max = std::chrono::milliseconds{5};

struct queued_job {
  std::function<void()> job;
  caf::actor receiver;
  task then;
};

// Shared with the thread, which may outlive the executor by one job.
struct job_queue {
  std::mutex mutex;
  std::condition_variable changed;
  std::deque<queued_job> jobs;
  bool running = false;
  bool closed = false;

  bool idle() {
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
  // False: closed, and nothing is left.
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

/// What the job has is given back to the caller's thread, which may own the last of it.
void post_completion(queued_job done) {
  done.job = nullptr;
  if (done.receiver) post(done.receiver, std::move(done.then));
}

void run_and_complete(queued_job next) {
  next.job();
  post_completion(std::move(next));
}

/// In a thread of its own, which is idle only while it works: a process that is killed lives on,
/// with its ports and files, until each of its threads got a processor once more.
void run_in_idle_time(const std::function<void()>& job) {
  try {
    std::jthread{[&job] {
      const sched_param none{};  // where that is not allowed, it is as urgent as the others
      (void)pthread_setschedparam(pthread_self(), SCHED_IDLE, &none);
      job();
    }};
  } catch (const std::system_error&) {
    job();  // there are as many threads as there may be
  }
}

/// Runs steps. False: there are more, and this thread gets hardly any time for them.
bool work_in_idle_time(const std::function<bool()>& step, std::chrono::nanoseconds starvation_timeout) {
  using std::chrono::steady_clock;
  const auto worked = [] {
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
  };
  auto since = steady_clock::now();
  auto before = worked();
  while (step()) {
    const auto passed = steady_clock::now() - since;
    if (passed < starvation_timeout) continue;
    if (10 * (worked() - before) < passed) return false;
    since += passed;
    before = worked();
  }
  return true;
}

void work_off(const std::shared_ptr<job_queue>& queue, lane where) {
  for (;;) {
    queued_job next;
    if (!queue->pop(next)) return;
    where == lane::idle ? run_in_idle_time(next.job) : next.job();
    post_completion(std::move(next));
  }
}

}  // namespace

class live_executor::worker {
 public:
  explicit worker(lane where)
      : queue_(std::make_shared<job_queue>()),
        thread_([q = queue_, where] { work_off(q, where); }) {}
  ~worker() {
    queue_->close();
    if (thread_.get_id() == std::this_thread::get_id()) thread_.detach();  // else it joins
  }
  void push(queued_job next) { queue_->push(std::move(next)); }
  bool idle() { return queue_->idle(); }
  void finish() {
    queue_->close();
    if (thread_.joinable()) thread_.join();
  }

 private:
  std::shared_ptr<job_queue> queue_;
  std::jthread thread_;
};

live_executor::live_executor(std::chrono::nanoseconds distrust, std::chrono::nanoseconds starvation_timeout)
    : distrust_(distrust), starvation_timeout_(starvation_timeout), hurried_(std::make_shared<worker>(lane::bulk)) {
  for (std::size_t i = 0; i < workers_.size(); ++i)
    workers_[i] = std::make_unique<worker>(static_cast<lane>(i));
}

live_executor::~live_executor() = default;

void live_executor::finish() {
  for (auto& each : workers_) each->finish();
  hurried_->finish();  // last: the idle lane may have left it something
}

void live_executor::run(lane where, std::function<void()> job, caf::actor receiver, task then) {
  workers_[static_cast<std::size_t>(where)]->push(
      {std::move(job), std::move(receiver), std::move(then)});
}

void live_executor::run_steps(std::function<bool()> step, caf::actor receiver, task then) {
  queued_job all{[step] {
                   while (step()) {
                   }
                 },
                 std::move(receiver), std::move(then)};
  // It may be at work for minutes.
  if (!workers_[static_cast<std::size_t>(lane::idle)]->idle())
    return hurried_->push(std::move(all));
  auto job = [step = std::move(step), all = std::move(all), starvation_timeout = starvation_timeout_,
              hurried = hurried_] {
    if (!work_in_idle_time(step, starvation_timeout)) return hurried->push(all);
    run_and_complete({[] {}, all.receiver, all.then});
  };
  run(lane::idle, std::move(job), {}, {});
}

bool live_executor::busy() const {
  for (auto each : {lane::log, lane::sync, lane::bulk})
    if (!workers_[static_cast<std::size_t>(each)]->idle()) return true;
  return false;
}

void live_executor::run_brief(lane where, std::function<void()> job, caf::actor receiver,
                              task then) {
  const auto begun = std::chrono::steady_clock::now();
  if (busy() || begun.time_since_epoch().count() < distrusted_until_.load())
    return run(where, std::move(job), std::move(receiver), std::move(then));
  runs_brief_.store(true, std::memory_order_relaxed);
  run_and_complete({std::move(job), std::move(receiver), std::move(then)});
  runs_brief_.store(false, std::memory_order_relaxed);
  const auto ended = std::chrono::steady_clock::now();
  if (ended - begun > brief_max) distrusted_until_ = (ended + distrust_).time_since_epoch().count();
}

}  // namespace us
