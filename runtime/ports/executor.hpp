#pragma once
/// The interface that runs blocking work, mainly disk I/O, outside the actors' thread. A live node
/// uses one thread per lane. The simulator runs the work items in virtual time, in the order
/// of the simulated disk.

#include "runtime/caf/task.hpp"
#include "runtime/caf/version.hpp"
#include "runtime/core/time.hpp"

#include <caf/actor.hpp>

#include <cstddef>
#include <functional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace understudy {

/// A FIFO work queue of the executor. The work items of one lane run sequentially in submission
/// order, and different lanes run concurrently.
enum class lane : unsigned char {
  log,   ///< The queue for appends to the replicated log, which clients wait for.
  sync,  ///< The queue for background syncs of written data, which no client waits for.
  /// The queue for bulk disk work: preallocating log segment files, reading old log entries, and
  /// snapshots.
  bulk,
  idle,  ///< Long-running, low-priority work items that use only spare CPU time.
};
/// The number of values of `lane`.
inline constexpr std::size_t lane_count = 4;

/// A job of a plain actor. See actor::run_job().
struct application_job {
  std::function<void()> work;  ///< Must not throw.
  std::string actor;           ///< The name of the plain actor.
  /// The token that `work` observes, if any. The simulator ends the job early when it is stopped.
  std::stop_token stop;
};

/// Independent work items, numbered from 0. See executor::run_parallel().
struct parallel_work {
  std::size_t count = 0;
  std::function<void(std::size_t item)> run;  ///< Must not throw.
  /// Must call `block`, in which the event loop runs `item` or waits for it.
  std::function<void(std::size_t item, const std::function<void()>& block)> supervise;
};

/// Runs blocking work items in the background and notifies an actor when a work item has completed.
class executor {
 public:
  virtual ~executor() = default;
  /// Runs `item` on `target_lane`, and then runs `on_done` in the context of `receiver`. `item`
  /// must not throw. `item` must own all data that it accesses, because the receiver may terminate
  /// before the work item runs.
  virtual void run(lane target_lane, std::function<void()> item, caf::actor receiver,
                   task on_done) = 0;
  /// Like run(), for a work item that serves more actors the later it starts. An idle lane may wait
  /// until `loop` has run the actors that are ready, and those that its next poll wakes. The item
  /// takes its place in the lane at once, and reports its completion itself.
  virtual void run_after_poll(lane target_lane, std::function<void()> item, actor_loop& /*loop*/) {
    run(target_lane, std::move(item), {}, {});
  }
  /// Runs a long work item at low priority by calling `step` until `step` returns false, and then
  /// runs `on_done` in the context of `receiver`. Each step should take a few milliseconds. If the
  /// machine has no spare CPU time, the remaining steps run at normal priority.
  virtual void run_steps(std::function<bool()> step, caf::actor receiver, task on_done) {
    run(
        lane::idle,
        [step = std::move(step)] {
          while (step()) {
          }
        },
        std::move(receiver), std::move(on_done));
  }
  /// Runs `item` on a thread of its own, which may have run earlier items, and then runs `on_done`
  /// in the context of `receiver`. The work item may block for any time, for example in a call to
  /// another system, and does not delay the node's shutdown. `item` must not throw and must be safe
  /// to repeat: the simulator runs some work items twice. If no thread can be started, `on_done`
  /// runs without the work item.
  virtual void run_blocking(std::function<void()> item, caf::actor receiver, task on_done) {
    run(lane::idle, std::move(item), std::move(receiver), std::move(on_done));
  }
  /// Like run_blocking(), but never repeats `job`, and gives way to the node's own threads.
  virtual void run_job(application_job job, caf::actor receiver, task on_done) {
    run_blocking(std::move(job.work), std::move(receiver), std::move(on_done));
  }
  /// Runs a short work item that does not wait for a device, such as a small write to the page
  /// cache. If the queue `target_lane` is idle, the work item may run on the calling thread before
  /// this function returns. Otherwise the work item is queued as by run(). In both cases, `on_done`
  /// is sent to `receiver` as a message.
  virtual void try_run_inline(lane target_lane, std::function<void()> item, caf::actor receiver,
                              task on_done) {
    run(target_lane, std::move(item), std::move(receiver), std::move(on_done));
  }
  /// Returns how many work items run_parallel() runs at a time. At 1, that function must not be
  /// called.
  virtual unsigned threads() const { return 1; }
  /// Runs `items` on the event loop and on further threads, and returns how long each has taken.
  virtual std::vector<duration> run_parallel(const parallel_work& /*items*/) { return {}; }
};

}  // namespace understudy
