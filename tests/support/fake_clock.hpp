#pragma once
/// A manually set clock without timers, for unit tests that need no actor.

#include "runtime/ports/clock.hpp"

namespace understudy::test {

struct fake_clock final : clock {
  duration uptime = std::chrono::hours{1};  ///< Time since boot.
  std::int64_t offset_ms = 0;               ///< Wall clock offset from true time.

  time_point now() const override { return time_point{uptime}; }
  std::int64_t wall_ms() const override { return true_time_ms() + offset_ms; }
  void after(duration, caf::actor, task) override {}

  /// Returns the time of an accurate wall clock, in milliseconds since the Unix epoch.
  std::int64_t true_time_ms() const {
    return 1'700'000'000'000 + uptime / std::chrono::milliseconds{1};
  }
};

}  // namespace understudy::test
