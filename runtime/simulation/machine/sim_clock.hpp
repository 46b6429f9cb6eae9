#pragma once
/// The clock of a simulated node: virtual time with an offset, a drift rate and wall clock jumps.
///
/// Timers follow the node's local clock. With a drift of +1000 ppm, a one-second timer fires after
/// about 999 ms of virtual time. A timer never fires before now() has reached the timer's deadline.

#include "runtime/core/time.hpp"

#include <chrono>
#include <cstdint>

namespace understudy::sim {

/// The monotonic clock and the wall clock of one simulated node.
class clock_state {
 public:
  /// The wall clock time at the start of every run: 2024-01-01 00:00 UTC.
  static constexpr std::int64_t wall_start_ms = 1'704'067'200'000;

  /// `now` refers to the simulation's virtual time and must outlive this object.
  explicit clock_state(const duration& now) : virtual_now_(now) {}

  /// Returns the reading of the monotonic clock.
  time_point now() const;
  /// Returns the reading of the wall clock in milliseconds since 1970.
  std::int64_t wall_ms() const;

  /// Makes the clock run fast by `ppm` parts per million, or slow if `ppm` is negative. The value
  /// is clamped to [-999000, 1000000].
  void set_drift(std::int64_t ppm);
  /// Moves the wall clock by `offset`. The monotonic clock is unaffected.
  void jump(std::chrono::milliseconds offset);
  /// Advances the monotonic clock by `step` whenever the node reads it. By default, a simulated
  /// clock stands still within a handler, which hides code that expects two readings to be equal.
  void set_step_per_reading(duration step) { step_per_reading_ = step; }
  /// Removes the drift and resets the wall clock to the correct time.
  void heal();

  /// Returns now() for the node's own code, and then applies set_step_per_reading().
  /// @internal
  time_point take_reading();
  /// Resets the monotonic clock to `uptime`, as after a reboot.
  /// @internal
  void boot(duration uptime);
  /// Returns the virtual time that this clock needs to advance by `local`, rounded up.
  duration virtual_delay(duration local) const;

 private:
  duration elapsed() const;

  const duration& virtual_now_;
  duration anchor_virtual_{0};
  duration anchor_local_{0};
  /// The wall clock's reading at the virtual time `anchor_virtual_`, from which later readings are
  /// extrapolated. Relative to the start of the simulation.
  duration anchor_wall_{0};
  std::int64_t drift_ppm_ = 0;
  duration step_per_reading_{0};
};

}  // namespace understudy::sim
