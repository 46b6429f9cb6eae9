#pragma once
/// A clock that a test sets by hand, for rules that need no actor.

#include "runtime/ports/clock.hpp"

namespace understudy::test {

struct fake_clock final : clock {
  duration uptime = std::chrono::hours{1};  ///< since the machine's boot
  std::int64_t offset_ms = 0;               ///< of the right time

  time_point now() const override { return time_point{uptime}; }
  std::int64_t wall_ms() const override { return true_time_ms() + offset_ms; }
  void after(duration, caf::actor, task) override {}

  /// What right clocks show.
  std::int64_t true_time_ms() const {
    return 1'700'000'000'000 + uptime / std::chrono::milliseconds{1};
  }
};

}  // namespace understudy::test
