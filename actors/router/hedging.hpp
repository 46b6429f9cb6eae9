#pragma once
/// When a request that may be executed twice is sent to a second node as well: after the time
/// within which 95 of 100 recent ones were answered. Whichever answers first counts.
///
/// Pure. Source: Dean, Barroso: The Tail at Scale, 2013.

#include "runtime/ports/clock.hpp"

#include <array>
#include <cstddef>
#include <cstdint>

namespace understudy {

struct hedge_options {
  bool enabled = true;
  duration delay_min = std::chrono::milliseconds{2};  ///< not earlier, however fast the nodes are
  double quantile = 0.95;
};

/// The latencies of the last answers, and the one that `share` of them do not exceed.
class latency_window {
 public:
  explicit latency_window(double quantile = 0.95) : quantile_(quantile) {}

  void add(duration latency);
  /// 0 before there are enough.
  duration estimate() const { return estimate_; }

  static constexpr std::size_t size = 256;
  static constexpr std::size_t refresh_period = 32;

 private:
  void refresh();

  double quantile_;
  std::array<std::int64_t, size> samples_{};
  std::uint64_t count_ = 0;
  duration estimate_{0};
};

/// How long after it was sent a request is hedged; never later than half of what a node may take
/// before it counts as failed.
duration hedge_delay(const latency_window& latencies, const hedge_options& options,
                     duration attempt_timeout);

}  // namespace understudy
