#pragma once
/// Passes tasks from the thread of an ordinary CAF actor to its host, in order.
///
/// A CAF message costs as much as a small task. The tasks that come while the host has not caught
/// up therefore share messages. A task still runs before any message that is sent after it, such as
/// the one that stops the host.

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
    // This may become the last owner of the queue, whose tasks must not end under the lock.
    std::shared_ptr<task_queue> queue;
    std::unique_lock lock{mutex_};
    queue = queue_.lock();
    if (!queue) {
      queue = std::make_shared<task_queue>();
      queue_ = queue;
    }
    queue->tasks.push_back(std::move(work));
    const bool needs_message = queue->room == 0;
    if (needs_message) queue->room = tasks_per_message;
    --queue->room;
    lock.unlock();

    if (needs_message)
      post(caf::actor_cast<caf::actor>(host_),
           task{[self = shared_from_this(), queue] { self->run(*queue); }});
  }

 private:
  /// A task starts or ends one call, so this many take about as long as a slice of the event loop.
  static constexpr int tasks_per_message = 32;

  /// Belongs to the messages to the host, so that a host that drops them destroys the tasks.
  struct task_queue {
    std::deque<task> tasks;
    int room = 0;  ///< How many further tasks the messages that have been sent will run.
  };

  void run(task_queue& queue) {
    for (int i = 0; i < tasks_per_message && scope_.may_act(); ++i) {
      std::unique_lock lock{mutex_};
      if (queue.tasks.empty()) {
        queue.room = 0;
        return;
      }
      const auto next = std::move(queue.tasks.front());
      queue.tasks.pop_front();
      lock.unlock();
      next();
    }
  }

  actor_scope& scope_;  ///< Valid only in the host.
  const caf::actor_addr host_;
  std::mutex mutex_;
  std::weak_ptr<task_queue> queue_;
};

}  // namespace understudy::detail
