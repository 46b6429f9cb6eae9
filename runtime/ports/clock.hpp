#pragma once
/// The interface that provides time and timers to one node. A live node uses the system clocks. The
/// simulator provides virtual time with per-node offsets, drift, jumps and pauses.

#include "runtime/caf/task.hpp"
#include "runtime/core/time.hpp"

#include <caf/actor.hpp>

#include <chrono>
#include <cstdint>

namespace understudy {

/// Provides monotonic time, wall-clock time and timers.
class clock {
 public:
  virtual ~clock() = default;
  /// Returns the current monotonic time.
  virtual time_point now() const = 0;
  /// Returns the wall-clock time in milliseconds since the Unix epoch. The time may jump in either
  /// direction.
  virtual std::int64_t wall_ms() const = 0;
  /// Runs `work` in the context of `receiver` after `delay`. Sends the task immediately if `delay`
  /// is not positive. The task is dropped if the receiver has terminated by then. The timer does
  /// not keep the receiver alive, because a long timer would hold all resources of an ended actor.
  virtual void after(duration delay, caf::actor receiver, task work) = 0;
};

}  // namespace understudy
