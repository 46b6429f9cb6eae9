#pragma once
/// Computes the delay for hedged requests. Hedging hides a slow node. The load balancer waits for a
/// reply to an idempotent request for the 95th percentile of the recent latencies. It then
/// also sends the request to a second node, and uses the first reply.
///
/// Source: Dean and Barroso, "The Tail at Scale", 2013.

#include "runtime/ports/clock.hpp"

#include <array>
#include <cstddef>
#include <cstdint>

namespace understudy {

/// Estimates the 95th percentile of the latency from a sliding window of the most recent replies.
class latency_window {
 public:
  void add(duration latency);
  /// Returns the estimate, or 0 until `refresh_period` samples have been added.
  duration estimate() const { return estimate_; }

  static constexpr std::size_t size = 256;
  static constexpr std::size_t refresh_period = 32;

 private:
  void refresh();

  std::array<std::int64_t, size> samples_{};
  std::uint64_t count_ = 0;
  duration estimate_{0};
};

/// Returns how long the router waits for a reply before it also sends the request to a second node
/// (hedging). The delay is at least 2 ms, but never more than half of `attempt_timeout`.
duration hedge_delay(const latency_window& latencies, duration attempt_timeout);

}  // namespace understudy
