#pragma once
/// Passes tasks from the thread of an ordinary CAF actor to its host, in order.
///
/// A CAF message costs as much as a small task. The tasks that come while the host has not caught
/// up therefore share one message. They have no order with the host's other messages.

#include "actors/application/plain/actor_scope.hpp"

#include <caf/actor_addr.hpp>
#include <caf/actor_cast.hpp>

#include <deque>
#include <memory>
#include <mutex>
#include <utility>

namespace understudy::detail {

class task_batcher : public std::enable_shared_from_this<task_batcher> {
 public:
  /// This object may outlive `scope`.
  explicit task_batcher(actor_scope& scope) : scope_(scope), host_(scope.host().address()) {}

  /// Runs `work` in the host, or destroys it if the host has ended or has lost its lease.
  /// Thread-safe.
  void add(task work) {
    // This may become the last owner of the batch, whose tasks must not end under the lock.
    std::shared_ptr<batch> current;
    std::unique_lock lock{mutex_};
    current = open_.lock();
    const bool is_first = current == nullptr;
    if (is_first) {
      current = std::make_shared<batch>();
      open_ = current;
    }
    current->added.push_back(std::move(work));
    lock.unlock();
    if (is_first) schedule(current);
  }

 private:
  /// Belongs to a message to the host, so that a host that drops the message destroys the tasks.
  struct batch {
    std::deque<task> added;  ///< Guarded by the mutex.
    std::deque<task> taken;  ///< Only for the host. These precede `added`.
  };

  void schedule(const std::shared_ptr<batch>& tasks) {
    post(caf::actor_cast<caf::actor>(host_),
         task{[self = shared_from_this(), tasks] { self->run(tasks); }});
  }

  /// Runs the tasks for one slice of time, so that a flood of them does not delay the node.
  void run(const std::shared_ptr<batch>& tasks) {
    const auto end = scope_.host().now() + loop_actor::slice_length;
    while (take_added(*tasks)) {
      const auto next = std::move(tasks->taken.front());
      tasks->taken.pop_front();
      next();
      if (scope_.host().now() >= end || !scope_.may_act()) return schedule(tasks);
    }
  }

  /// Refills `taken` if it is empty. Returns false if no task is left, and then closes the batch.
  bool take_added(batch& tasks) {
    if (!tasks.taken.empty()) return true;
    const std::lock_guard lock{mutex_};
    tasks.taken.swap(tasks.added);
    if (tasks.taken.empty()) open_.reset();
    return !tasks.taken.empty();
  }

  actor_scope& scope_;  ///< Valid only in the host.
  const caf::actor_addr host_;
  std::mutex mutex_;
  std::weak_ptr<batch> open_;
};

}  // namespace understudy::detail
