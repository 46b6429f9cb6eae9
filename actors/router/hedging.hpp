#pragma once
/// Computes the delay for hedged requests. Hedging hides a slow node. The load balancer waits for a
/// reply to an idempotent request for a quantile (by default 95%) of the recent latencies. It then
/// also sends the request to a second node, and uses the first reply.
///
/// Source: Dean and Barroso, "The Tail at Scale", 2013.

#include "runtime/ports/clock.hpp"

#include <array>
#include <cstddef>
#include <cstdint>

namespace understudy {

struct hedge_options {
  bool enabled = true;
  /// The minimum delay before a hedged request.
  duration delay_min = std::chrono::milliseconds{2};
  double quantile = 0.95;
};

/// Estimates a latency quantile from a sliding window of the most recent replies.
class latency_window {
 public:
  explicit latency_window(double quantile = 0.95) : quantile_(quantile) {}

  void add(duration latency);
  /// Returns the estimated quantile, or 0 until `refresh_period` samples have been added.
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

/// Returns how long the router waits for a reply before it also sends the request to a second node
/// (hedging). The delay is at most half of `attempt_timeout`.
duration hedge_delay(const latency_window& latencies, const hedge_options& options,
                     duration attempt_timeout);

}  // namespace understudy
