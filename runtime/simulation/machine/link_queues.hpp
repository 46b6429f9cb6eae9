#pragma once
/// Models which frames may overtake other frames on a simulated link. Mirrors the real link's
/// scheduling in runtime/live/net/links/frame_stager.hpp.

#include "messages/frame.hpp"
#include "runtime/ports/clock.hpp"

#include <algorithm>
#include <vector>

namespace understudy::sim {

/// A FIFO queue within one link. Frames in the same queue arrive in order.
struct frame_queue {
  duration last_arrival{0};
  duration busy_until{0};
};

/// The two queues of one directed link: one queue for small frames and one queue for large frames.
class link_queues {
 public:
  /// Chooses the queue for the frame `f`. A frame larger than
  /// `small_max` bytes uses the queue for large frames, because a real link fragments such a frame
  /// and lets small frames overtake. A small frame also uses that queue if a large frame to the
  /// same actor is in flight, unless the small frame has the flag `may_overtake`.
  frame_queue& queue_for(const frame& f, std::size_t small_max, duration now) {
    std::erase_if(in_flight_, [now](const auto& each) { return each.arrival <= now; });
    const bool must_wait =
        !f.head().may_overtake &&
        std::ranges::any_of(in_flight_, [&](auto& each) { return each.to == f.head().to; });
    return f.size() > small_max || must_wait ? large_ : small_;
  }
  bool is_large(const frame_queue& queue) const { return &queue == &large_; }
  /// Returns the queue for small frames. A large frame never overtakes
  /// an earlier small frame.
  const frame_queue& small_queue() const { return small_; }
  void record_sent(const frame_queue& queue, const frame& f, duration arrival) {
    if (is_large(queue)) in_flight_.push_back({f.head().to, arrival});
  }

 private:
  struct large_frame {
    actor_key to;
    duration arrival;
  };

  frame_queue small_;
  frame_queue large_;
  std::vector<large_frame> in_flight_;
};

}  // namespace understudy::sim
