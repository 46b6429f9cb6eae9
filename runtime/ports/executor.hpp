#pragma once
/// Runs blocking work (the disk's) off the actors' threads. Live: one thread per lane.
/// Simulation: in virtual time, in the disk's order.

#include "runtime/caf/task.hpp"

#include <caf/actor.hpp>

#include <cstddef>
#include <functional>
#include <utility>

namespace understudy {

/// Jobs of a lane run one after another in the order given; lanes run beside each other.
enum class lane : unsigned char {
  log,   ///< appends: what clients wait for
  sync,  ///< syncs of what is written already, which no client waits for
  bulk,  ///< preparing segments, reading old entries, snapshots
  idle,  ///< what takes long and may take longer: gets the time that nobody else wants
};
inline constexpr std::size_t lane_count = 4;

class executor {
 public:
  virtual ~executor() = default;
  /// Runs `job`, then sends `then` to `receiver`. `job` must not throw and owns what it
  /// touches: the actor may be gone when it runs.
  virtual void run(lane job_lane, std::function<void()> job, caf::actor receiver, task on_done) = 0;
  /// As run() on lane::idle, for a job in steps of some milliseconds: `step` returns whether there
  /// are more. Where no processor is ever idle, the steps that are left get time like any work.
  virtual void run_steps(std::function<bool()> step, caf::actor receiver, task on_done) {
    run(
        lane::idle,
        [step = std::move(step)] {
          while (step()) {
          }
        },
        std::move(receiver), std::move(on_done));
  }
  /// As run(), for a job that waits for no device: it writes a little into the system's cache.
  /// If the lane has nothing to do, the job may be over before this returns; `then` is sent all
  /// the same.
  virtual void try_run_inline(lane job_lane, std::function<void()> job, caf::actor receiver,
                              task on_done) {
    run(job_lane, std::move(job), std::move(receiver), std::move(on_done));
  }
};

}  // namespace understudy
