#pragma once
/// Which frames of a simulated link pass others, as runtime/net/links/frame_stager.hpp sends them.

#include "messages/frame.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <vector>

namespace understudy::sim {

/// Frames of one lane keep their order.
struct frame_lane {
  duration last_arrival{0};
  duration busy_until{0};
};

class link_lanes {
 public:
  /// A frame of more than `small_max` bytes goes in pieces, so that others pass it; but for those
  /// that go to the same actor and may not overtake.
  frame_lane& lane_for(const frame& f, std::size_t small_max, duration now) {
    std::erase_if(in_flight_, [now](const auto& each) { return each.arrival <= now; });
    const bool must_wait =
        !f.head().may_overtake &&
        std::ranges::any_of(in_flight_, [&](auto& each) { return each.to == f.head().to; });
    return f.size() > small_max || must_wait ? large_ : small_;
  }
  bool is_large(const frame_lane& lane) const { return &lane == &large_; }
  /// What was sent before it and is small.
  const frame_lane& small_lane() const { return small_; }
  void record_sent(const frame_lane& lane, const frame& f, duration arrival) {
    if (is_large(lane)) in_flight_.push_back({f.head().to, arrival});
  }

 private:
  struct large_frame {
    actor_key to;
    duration arrival;
  };

  frame_lane small_;
  frame_lane large_;
  std::vector<large_frame> in_flight_;
};

}  // namespace understudy::sim
