#pragma once
/// Detects that one channel or effect is overloaded. By Little's law, new work waits for the length
/// of the queue divided by its rate. Only progress is measured, so a receiver that is down never
/// counts as overloaded. The faster of two intervals counts, so neither does a single stall.

#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

namespace understudy::entities {

class backlog_meter {
 public:
  /// Records that `done` items have ended, while `waiting` items have not had their turn.
  /// @returns the time until which new flows should be rejected, which may have passed.
  time_point on_progress(time_point now, std::uint64_t done, std::uint64_t waiting,
                         duration request_timeout) {
    // Half of the request_scheduler's bound on a standing queue, since a flow waits repeatedly.
    const duration wait_max = request_timeout / 20;
    if (waiting == 0) *this = {};
    if (waiting == 0 || done == 0) return {};
    done_ += static_cast<std::int64_t>(done);
    since_ = std::min(since_, now);
    if (now - since_ >= wait_max) {
      const auto length = now - std::exchange(since_, now);
      previous_ = std::exchange(latest_, {length, length / std::exchange(done_, 0)});
    }
    const auto& faster = latest_.per_item < previous_.per_item ? latest_ : previous_;
    return now +
           std::min(faster.per_item * static_cast<std::int64_t>(waiting) - wait_max, faster.length);
  }

 private:
  struct interval {
    duration length{0};
    duration per_item{0};
  };

  time_point since_ = time_point::max();
  std::int64_t done_ = 0;
  interval latest_, previous_;
};

}  // namespace understudy::entities
