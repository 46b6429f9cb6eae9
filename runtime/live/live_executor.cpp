// A *lane* is a queue of work items with one thread, a `worker`. After a work item has run, its
// *completion* is posted to the actor that has submitted it. The ways to run an item:
// - run() queues it on a lane. run_after_poll() does the same, but wakes the thread later.
// - run_steps() runs a long item step by step at idle priority. It moves to the fallback worker if
//   it gets too little CPU time.
// - run_blocking() and run_job() use detached threads, because application code may never return.
//   The threads of run_blocking() form a pool, which grows whenever all of them are busy.
// - run_parallel() shares several items between the calling thread and helper threads, and waits.
// - try_run_inline() runs a short item on the calling thread if that is likely to be quick.

#include "runtime/live/live_executor.hpp"

#include "runtime/caf/call_on_loop.hpp"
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
#include <utility>

namespace understudy {

namespace {

/// A write to the page cache takes microseconds. An inline work item that exceeds this duration has
/// waited for the disk, so inline execution is disabled for a while.
constexpr auto inline_duration_max = std::chrono::milliseconds{5};

/// How long a thread of the pool waits for its next work item. Starting a thread takes less than a
/// ten-thousandth of this time, so a thread that is needed less often is not worth its memory.
constexpr auto pool_idle_time_max = std::chrono::seconds{1};

struct queued_item {
  std::function<void()> item;
  caf::actor receiver;
  task on_done;
};

/// The work queue of one lane. The worker thread shares ownership, because the thread may outlive
/// the executor by one work item.
struct work_queue {
  std::mutex mutex;
  std::condition_variable changed;
  std::deque<queued_item> items;
  bool running = false;
  bool closed = false;

  bool is_idle() {
    std::lock_guard lock{mutex};
    return !running && !closed && items.empty();
  }
  /// Returns true if the caller must notify `changed`, because the thread may be waiting.
  [[nodiscard]] bool push(queued_item next) {
    std::lock_guard lock{mutex};
    if (closed) return false;
    items.push_back(std::move(next));
    return !running;
  }
  void close() {
    {
      std::lock_guard lock{mutex};
      closed = true;
    }
    changed.notify_one();
  }
  /// Waits for the next work item. Returns false if the queue is closed and empty.
  bool pop(queued_item& next) {
    std::unique_lock lock{mutex};
    running = false;
    changed.wait(lock, [this] { return closed || !items.empty(); });
    if (items.empty()) return false;
    next = std::move(items.front());
    items.pop_front();
    running = true;
    return true;
  }
};

/// Destroys the work item's closure and then posts the completion task. In this order, the
/// receiver's thread can hold the last reference to the objects that the work item captured.
void post_completion(queued_item finished) {
  finished.item = nullptr;
  if (finished.receiver) post(finished.receiver, std::move(finished.on_done));
}

void run_and_complete(queued_item next) {
  next.item();
  post_completion(std::move(next));
}

/// Runs `item` on a temporary SCHED_IDLE thread. A permanent low-priority thread would delay
/// process exit: a killed process keeps its ports and files until every thread has been scheduled
/// once more.
void run_at_idle_priority(const std::function<void()>& item) {
  try {
    // The destructor of the temporary thread object waits for the item.
    std::jthread{[&item] {
      // If SCHED_IDLE is not permitted, the item runs at normal priority.
      const sched_param none{};
      (void)pthread_setschedparam(pthread_self(), SCHED_IDLE, &none);
      item();
    }};
  } catch (const std::system_error&) {
    item();  // The thread limit is reached, so run the work item on the current thread.
  }
}

/// Calls `step` until the work item is complete, and returns true. Returns false early if the
/// thread gets less than 10% of a CPU for `starvation_timeout`.
bool run_steps_until_starved(const std::function<bool()>& step,
                             std::chrono::nanoseconds starvation_timeout) {
  using std::chrono::steady_clock;
  const auto cpu_time = [] {
    timespec used{};
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return std::chrono::seconds{used.tv_sec} + std::chrono::nanoseconds{used.tv_nsec};
  };

  // Compare the CPU time with the elapsed time, once for each window of `starvation_timeout`.
  auto window_start = steady_clock::now();
  auto cpu_at_start = cpu_time();
  while (step()) {
    const auto elapsed = steady_clock::now() - window_start;
    if (elapsed < starvation_timeout) continue;
    const bool is_starved = 10 * (cpu_time() - cpu_at_start) < elapsed;
    if (is_starved) return false;
    window_start += elapsed;
    cpu_at_start = cpu_time();
  }
  return true;
}

void run_worker(const std::shared_ptr<work_queue>& queue, lane target_lane) {
  for (;;) {
    queued_item next;
    if (!queue->pop(next)) return;
    if (target_lane == lane::idle)
      run_at_idle_priority(next.item);
    else
      next.item();
    post_completion(std::move(next));
    trim_allocator_if_due();
  }
}

/// The state of one run_parallel(). A thread that wakes after the end finds no work item left.
struct parallel_run {
  const parallel_work* items = nullptr;
  std::mutex mutex;
  std::condition_variable item_ended;
  std::size_t next_item = 0;
  std::vector<duration> lengths;
  /// The thread of a running work item.
  struct item_thread {
    pthread_t id;
    const std::atomic<bool>* waits_for_disk;
  };
  std::map<std::size_t, item_thread> running;

  bool has_next_item() const { return next_item < lengths.size(); }
  /// Takes the next item, and runs it with `lock` released.
  void run_next_item(std::unique_lock<std::mutex>& lock) {
    const auto item = next_item++;
    running[item] = {::pthread_self(), &disk_wait_scope::flag_of_this_thread()};
    lock.unlock();
    const auto started_at = std::chrono::steady_clock::now();
    items->run(item);
    lengths[item] = std::chrono::steady_clock::now() - started_at;
    lock.lock();
    running.erase(item);
    item_ended.notify_one();
  }
  /// The stall detector observes only the event loop, which therefore mirrors the work item's disk
  /// waits, and names its thread.
  void wait_for(std::size_t item, std::unique_lock<std::mutex>& lock) {
    while (running.contains(item)) {
      const disk_wait_scope mirrored{*running[item].waits_for_disk};
      stall_detector::awaited_thread = running[item].id;
      item_ended.wait_for(lock, stall_detector::check_interval);
    }
    stall_detector::awaited_thread = pthread_t{};
  }
};

}  // namespace

class live_executor::worker {
 public:
  explicit worker(lane target_lane)
      : queue_(std::make_shared<work_queue>()),
        thread_([q = queue_, target_lane] { run_worker(q, target_lane); }) {}
  ~worker() {
    queue_->close();
    // A thread cannot join itself. In all other cases, the destructor of std::jthread joins.
    if (thread_.get_id() == std::this_thread::get_id()) thread_.detach();
  }
  void push(queued_item next) {
    if (queue_->push(std::move(next))) queue_->changed.notify_one();
  }
  /// A function that is posted to the loop runs after the next poll, but before the actors which
  /// that poll wakes. Only a second function follows them.
  void push_after_poll(queued_item next, actor_loop& loop) {
    if (!queue_->push(std::move(next))) return;
    call_on_loop(loop, [&loop, queue = queue_] {
      call_on_loop(loop, [queue] { queue->changed.notify_one(); });
    });
  }
  void set_name(const std::string& name) {
    (void)::pthread_setname_np(thread_.native_handle(), name.c_str());
  }
  bool is_idle() { return queue_->is_idle(); }
  void finish() {
    queue_->close();
    if (thread_.joinable()) thread_.join();
  }

 private:
  std::shared_ptr<work_queue> queue_;
  std::jthread thread_;
};

/// Holds the completions of running work items, so that a work item's thread owns no actor handle.
/// Such a thread may therefore outlive the actor system.
class live_executor::blocking_items {
 public:
  /// Returns the id for complete(), or 0 after close().
  std::uint64_t add(queued_item completion) {
    const std::lock_guard lock{mutex_};
    if (closed_) return 0;
    ++last_id_;
    completions_.emplace(last_id_, std::move(completion));
    return last_id_;
  }
  void complete(std::uint64_t id) {
    const std::lock_guard lock{mutex_};
    if (auto found = completions_.extract(id)) post_completion(std::move(found.mapped()));
  }
  void close() {
    // Declared before the lock, so that the completions are destroyed after unlocking.
    std::map<std::uint64_t, queued_item> abandoned;
    const std::lock_guard lock{mutex_};
    closed_ = true;
    abandoned.swap(completions_);
  }

 private:
  std::mutex mutex_;
  std::map<std::uint64_t, queued_item> completions_;
  std::uint64_t last_id_ = 0;
  bool closed_ = false;
};

/// The threads of run_blocking() that wait for a work item. The pool accepts only as many items as
/// it has waiting threads, so that no item ever waits for another one, which might hang.
class live_executor::thread_pool {
 public:
  /// Moves `item` to a waiting thread. Returns false, and leaves `item` alone, if there is none.
  bool offer(std::function<void()>& item) {
    {
      const std::lock_guard lock{mutex_};
      if (items_.size() >= waiting_count_) return false;
      items_.push_back(std::move(item));
    }
    changed_.notify_one();
    return true;
  }
  /// Runs `item` and then the offered items on the calling thread, until none has come for a while.
  /// Call this function once, on a new thread.
  static void serve(const std::shared_ptr<thread_pool>& pool, std::function<void()> item) {
    // This variable is destroyed after the thread_local variables of the items.
    thread_local const std::shared_ptr<thread_pool> until_exit{
        pool.get(), [pool](thread_pool*) { pool->on_exit(); }};
    const int niceness = ::nice(0);
    while (item) {
      // The closure must not keep the objects that it has captured alive during the wait.
      std::exchange(item, nullptr)();
      trim_allocator_if_due();

      // A thread cannot get its priority back, and must not pass the lower one on.
      item = pool->wait_for_item(/*is_reusable=*/::nice(0) == niceness);
    }
  }
  /// Ends each thread as soon as it has no work item. Waits a moment for those that have none now,
  /// because the destructor of a thread_local variable may flush a buffer or close a connection.
  void close() {
    std::unique_lock lock{mutex_};
    if (std::exchange(closed_, true)) return;
    changed_.notify_all();
    thread_ended_.wait_for(lock, pool_idle_time_max, [this] {
      return waiting_count_ == items_.size() && ending_count_ == 0;
    });
  }

 private:
  /// Returns null if the calling thread should end.
  std::function<void()> wait_for_item(bool is_reusable) {
    std::unique_lock lock{mutex_};
    if (is_reusable) {
      ++waiting_count_;
      changed_.wait_for(lock, pool_idle_time_max, [this] { return closed_ || !items_.empty(); });
      --waiting_count_;
    }
    if (!is_reusable || items_.empty()) {
      ++ending_count_;
      return nullptr;
    }
    auto item = std::move(items_.front());
    items_.pop_front();
    return item;
  }

  void on_exit() {
    const std::lock_guard lock{mutex_};
    --ending_count_;
    thread_ended_.notify_all();
  }

  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::function<void()>> items_;
  std::size_t waiting_count_ = 0;
  std::size_t ending_count_ = 0;  ///< The threads that are destroying their variables.
  std::condition_variable thread_ended_;
  bool closed_ = false;
};

live_executor::live_executor(std::chrono::nanoseconds inline_backoff,
                             std::chrono::nanoseconds starvation_timeout)
    : inline_backoff_(inline_backoff),
      starvation_timeout_(starvation_timeout),
      fallback_worker_(std::make_shared<worker>(lane::bulk)),
      blocking_items_(std::make_shared<blocking_items>()),
      pool_(std::make_shared<thread_pool>()) {
  if (program_state::current != nullptr) effect_mask_ = program_state::current->effect_mask;
  for (std::size_t i = 0; i < workers_.size(); ++i)
    workers_[i] = std::make_unique<worker>(static_cast<lane>(i));
}

live_executor::~live_executor() {
  blocking_items_->close();
  pool_->close();
}

void live_executor::finish() {
  blocking_items_->close();
  pool_->close();
  for (auto& each : workers_) each->finish();
  fallback_worker_->finish();  // Finishes last, because the idle lane may hand over work items.
}

void live_executor::run(lane target_lane, std::function<void()> item, caf::actor receiver,
                        task on_done) {
  workers_[static_cast<std::size_t>(target_lane)]->push(
      {std::move(item), std::move(receiver), std::move(on_done)});
}

void live_executor::run_after_poll(lane target_lane, std::function<void()> item, actor_loop& loop) {
  workers_[static_cast<std::size_t>(target_lane)]->push_after_poll({std::move(item), {}, {}}, loop);
}

void live_executor::run_steps(std::function<bool()> step, caf::actor receiver, task on_done) {
  // The fallback thread runs this item, which continues wherever the steps have got to.
  queued_item remaining_steps{[step] {
                                while (step()) {
                                }
                              },
                              std::move(receiver), std::move(on_done)};

  // Do not queue behind the idle lane's current item, which may run for minutes.
  if (!workers_[static_cast<std::size_t>(lane::idle)]->is_idle()) {
    fallback_worker_->push(std::move(remaining_steps));
    return;
  }

  // The item reports its own completion, because it may end on either thread.
  auto item = [step = std::move(step), remaining_steps = std::move(remaining_steps),
               starvation_timeout = starvation_timeout_, fallback = fallback_worker_] {
    if (run_steps_until_starved(step, starvation_timeout))
      run_and_complete({[] {}, remaining_steps.receiver, remaining_steps.on_done});
    else
      fallback->push(remaining_steps);
  };
  run(lane::idle, std::move(item), {}, {});
}

void live_executor::run_blocking(std::function<void()> item, caf::actor receiver, task on_done) {
  const auto id = blocking_items_->add({nullptr, std::move(receiver), std::move(on_done)});
  if (id == 0) return;  // The executor has finished.

  std::function<void()> reporting_item = [items = blocking_items_, id, item = std::move(item)] {
    item();
    items->complete(id);
  };
  if (pool_->offer(reporting_item)) return;
  start_thread(id, [pool = pool_, first = std::move(reporting_item)]() mutable {
    thread_pool::serve(pool, std::exchange(first, nullptr));
  });
}

/// SCHED_IDLE would starve a job on a busy machine. With the default increment of nice(1), a thread
/// has about a tenth of the weight of the event loop. On Linux, each thread has its own nice value.
/// An unprivileged thread cannot lower that value again, so a job does not use the pool.
void live_executor::run_job(application_job job, caf::actor receiver, task on_done) {
  const auto id = blocking_items_->add({nullptr, std::move(receiver), std::move(on_done)});
  if (id == 0) return;  // The executor has finished.

  start_thread(id, [items = blocking_items_, id, work = std::move(job.work)] {
    [[maybe_unused]] const int niceness = ::nice(10);
    work();
    items->complete(id);
  });
}

void live_executor::start_thread(std::uint64_t id, std::function<void()> body) {
  // Nobody joins the thread, because the application's code may block for any time.
  try {
    std::thread{[mask = effect_mask_, body = std::move(body)] {
      if (mask) ::pthread_sigmask(SIG_SETMASK, &*mask, nullptr);
      body();
    }}.detach();
  } catch (const std::system_error&) {
    blocking_items_->complete(id);  // The thread limit is reached.
  }
}

std::vector<duration> live_executor::run_parallel(const parallel_work& items) {
  const auto shared = std::make_shared<parallel_run>();
  shared->items = &items;
  shared->lengths.resize(items.count);

  // Wake the helper threads. The calling thread takes items too, so one helper fewer suffices.
  const auto take_items = [shared] {
    std::unique_lock lock{shared->mutex};
    while (shared->has_next_item()) shared->run_next_item(lock);
  };
  const auto thread_count = std::min<std::size_t>(threads_, items.count);
  for (std::size_t i = 0; i + 1 < thread_count; ++i) {
    try {
      if (i == parallel_workers_.size()) {
        parallel_workers_.push_back(std::make_unique<worker>(lane::log));
        parallel_workers_.back()->set_name("parallel_" + std::to_string(i));
      }
      parallel_workers_[i]->push({take_items, {}, {}});
    } catch (const std::system_error&) {
      break;  // The thread limit is reached, so the existing threads run all work items.
    }
  }

  // Take work items until none is left, and then wait for those that still run on the helpers.
  std::unique_lock lock{shared->mutex};
  while (shared->has_next_item())
    items.supervise(shared->next_item, [&] { shared->run_next_item(lock); });
  for (std::size_t item = 0; item < items.count; ++item)
    if (shared->running.contains(item))
      items.supervise(item, [&] { shared->wait_for(item, lock); });
  return shared->lengths;
}

bool live_executor::is_busy() const {
  for (auto each : {lane::log, lane::sync, lane::bulk})
    if (!workers_[static_cast<std::size_t>(each)]->is_idle()) return true;
  return false;
}

void live_executor::try_run_inline(lane target_lane, std::function<void()> item,
                                   caf::actor receiver, task on_done) {
  const auto started_at = std::chrono::steady_clock::now();
  const bool is_backing_off = started_at.time_since_epoch().count() < inline_disabled_until_.load();
  if (is_backing_off || is_busy()) {
    run(target_lane, std::move(item), std::move(receiver), std::move(on_done));
    return;
  }

  // The flag tells the busy heartbeat that a stall of the event loop is a wait for the disk.
  running_inline_.store(true, std::memory_order_relaxed);
  run_and_complete({std::move(item), std::move(receiver), std::move(on_done)});
  running_inline_.store(false, std::memory_order_relaxed);

  // A slow disk must not block the event loop again and again.
  const auto finished_at = std::chrono::steady_clock::now();
  if (finished_at - started_at > inline_duration_max)
    inline_disabled_until_ = (finished_at + inline_backoff_).time_since_epoch().count();
}

}  // namespace understudy
