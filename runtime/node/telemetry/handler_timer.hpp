#pragma once
/// Measures the run time of a service's request handlers by sampling. Two clock reads cost a tenth
/// of a fast handler, so the timer skips more invocations the faster the last sample was. Each
/// sample is weighted by the invocations since the previous sample. Not thread-safe.

#include "runtime/node/context.hpp"

#include <algorithm>
#include <string>

namespace understudy {

class handler_timer {
 public:
  /// Creates a timer that measures nothing.
  handler_timer() = default;
  /// Creates a timer that records into the histogram that all partitions of `service` share.
  handler_timer(const node_context& node, const std::string& service) : clock_(node.ports.clock) {
    histogram_ = node.metrics->make_histogram("understudy_handler_duration_seconds",
                                              "Run time of the service's request handlers, sampled",
                                              {{"service", service}});
  }

  /// Calls `handler`, and returns the result.
  template <class Handler>
  auto run(Handler handler) {
    const bool is_sampled = ++invocations_ >= stride_ && clock_ != nullptr;
    const auto started_at = is_sampled ? clock_->now() : time_point{};
    auto result = handler();
    if (is_sampled) record(clock_->now() - started_at);
    return result;
  }

 private:
  /// A prime, so that the samples do not follow a periodic pattern in the requests.
  static constexpr std::int64_t stride_max = 61;
  /// The handler time after which the next sample is due.
  static constexpr duration sample_interval = std::chrono::microseconds{100};

  void record(duration elapsed) {
    histogram_.observe(elapsed, static_cast<std::uint64_t>(invocations_));
    invocations_ = 0;
    stride_ = std::min((sample_interval / std::max(elapsed, duration{1})) | 1, stride_max);
  }

  std::shared_ptr<const clock> clock_;
  metrics::histogram histogram_;
  std::int64_t invocations_ = 0;  ///< The invocations since the last sample.
  std::int64_t stride_ = 1;
};

}  // namespace understudy
