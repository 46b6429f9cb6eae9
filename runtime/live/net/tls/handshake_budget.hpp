#pragma once
/// Limits the share of an event loop's time that TLS handshakes take, so that a reconnect storm
/// cannot delay heartbeats and established connections. The budget is a token bucket whose tokens
/// are time: the owner measures each handshake step, and defers further steps while delay() is
/// positive. Not thread-safe.

#include "runtime/core/token_bucket.hpp"

#include <algorithm>
#include <chrono>

namespace understudy {

class handshake_budget {
 public:
  using time_point = std::chrono::steady_clock::time_point;

  /// Handshakes get one part in `parts` of the time.
  static constexpr int parts = 4;
  /// After an idle period, handshakes may run for about this long without a pause.
  static constexpr std::chrono::milliseconds burst{4};

  /// Returns how long the next handshake step must wait. Zero means that the step may run now.
  std::chrono::nanoseconds delay(time_point now) const { return bucket_.delay(now); }

  /// Records a handshake step that ran from `start` to `end`. One step counts for at most `burst`,
  /// because a longer step was interrupted by the operating system.
  void charge(time_point start, time_point end) {
    bucket_.consume(parts * std::min<duration>(end - start, burst), start);
  }

 private:
  token_bucket bucket_{parts * burst};
};

}  // namespace understudy
