#pragma once
/// The scope guards that name the work of a thread while it runs the application's code. A crash is
/// blamed on the innermost scope of the crashing thread. See crash_ledger.hpp.

#include "runtime/ports/ports.hpp"

#include <atomic>
#include <memory>
#include <utility>

namespace understudy {

/// The work of a thread, and the recorder of the node for which the thread does that work.
struct thread_work {
  const running_work& work;
  crash_recorder& recorder;
};

/// Returns what the calling thread is doing, or null. Async-signal-safe.
const thread_work* work_of_this_thread();
/// Returns a copy of the calling thread's work, which may outlive its handler. Its `handler` is
/// null if there is no work.
running_work current_work();

/// Blames a crash of the calling thread on `work`. Both arguments must outlive the scope.
class work_scope {
 public:
  work_scope(crash_recorder& recorder, const running_work& work)
      : own_{work, recorder}, outer_(std::exchange(innermost_, &own_)) {
    if (outer_ == nullptr || &outer_->recorder != &recorder) recorder.watch_this_thread();
  }
  work_scope(crash_recorder&, running_work&&) = delete;
  work_scope(const work_scope&) = delete;
  ~work_scope() { innermost_ = outer_; }

 private:
  friend const thread_work* work_of_this_thread();

  // A plain pointer, because a signal handler must not run the constructor of a thread's variable.
  static inline constinit thread_local const thread_work* innermost_ = nullptr;
  const thread_work own_;
  const thread_work* const outer_;
};

/// A work_scope for the event loop. The node also reports the handler if it is slow, and aborts if
/// it does not return within timing::handler_timeout(). Another thread reads `work` meanwhile, so
/// that must not change.
class handler_scope {
 public:
  handler_scope(const ports& node, const running_work& work)
      : heartbeat_(*node.busy_heartbeat),
        scope_(*node.crash_recorder, work),
        outer_(std::exchange(innermost_, &work)) {
    heartbeat_.begin_handler(work);
  }
  handler_scope(const ports&, running_work&&) = delete;
  ~handler_scope() {
    innermost_ = outer_;
    heartbeat_.end_handler(outer_);
  }

 private:
  static inline constinit thread_local const running_work* innermost_ = nullptr;
  busy_heartbeat& heartbeat_;
  const work_scope scope_;
  const running_work* const outer_;
};

/// Takes the place of a work_scope if the code runs between two callbacks, and not within a
/// function of ours, as the handler of an ordinary CAF actor does.
class unscoped_work : public std::enable_shared_from_this<unscoped_work> {
 public:
  unscoped_work(std::shared_ptr<crash_recorder> recorder, const running_work& work)
      : recorder_(std::move(recorder)), work_(work) {}

  /// Blames the crashes of the calling thread on the work, except within a work_scope.
  void begin();
  /// Ends the blame. May be called on any thread.
  void end() { is_running_ = false; }
  bool is_running() const { return is_running_; }

 private:
  friend const thread_work* work_of_this_thread();

  const std::shared_ptr<crash_recorder> recorder_;
  const running_work work_;
  const thread_work own_{work_, *recorder_};
  std::atomic<bool> is_running_{true};
};

}  // namespace understudy
