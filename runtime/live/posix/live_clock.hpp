#pragma once
/// Implements the `clock` interface with the system clocks and CAF's timers. CAF's clock thread
/// sends the timer's callback to the actor when a timer expires, so each timer costs one thread
/// handoff (about 50 us). A node uses a few timers per heartbeat interval and no timers per
/// request.

#include "runtime/ports/clock.hpp"

#include <caf/fwd.hpp>

namespace understudy {

/// Returns the monotonic time that live_clock::now() also returns. The clock keeps running while
/// the machine is suspended (CLOCK_BOOTTIME), so leases and keys also expire during a suspend.
time_point monotonic_now();
/// Returns the wall-clock time in milliseconds since the Unix epoch, for code that has no access to
/// a node's `clock` object.
std::int64_t wall_clock_ms();

class live_clock final : public clock {
 public:
  explicit live_clock(caf::actor_system& system) : system_(system) {}

  time_point now() const override;
  std::int64_t wall_ms() const override;
  void after(duration delay, caf::actor receiver, task work) override;

 private:
  caf::actor_system& system_;
};

}  // namespace understudy
