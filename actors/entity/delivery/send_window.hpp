#pragma once
/// Limits the open sends of one relay to one plain actor, like the congestion window of TCP, so
/// that the sends to a busy or absent actor wait in the outbox. No I/O, and no clock.
///
/// A refusal shrinks the window to the sends that are still open, because the actor has room for no
/// more. After a pause, each send that the actor handles widens it by one. If the actor takes no
/// send at all, one send probes it after each pause.
///
/// A handler may take minutes, so a long silence counts as acceptance, and widens the window too.

#include "runtime/core/backoff.hpp"
#include "runtime/core/time.hpp"

#include <algorithm>

namespace understudy::entities {

class send_window {
 public:
  static constexpr backoff pauses{std::chrono::milliseconds{100}, std::chrono::seconds{1}};

  /// An actor refuses a send within `refusal_time`, if at all.
  send_window(unsigned size_max, duration refusal_time)
      : size_max_(size_max), refusal_time_(refusal_time), size_(size_max) {}

  /// Returns how many sends may be open at `now`.
  unsigned size_at(time_point now) {
    while (next_growth() <= now) grow();
    return size_;
  }
  /// Returns when the window widens by itself, or time_point::max().
  time_point next_growth() const {
    if (size_ == size_max_) return time_point::max();
    return size_ == 0 ? quiet_since_ : quiet_since_ + refusal_time_;
  }

  /// Records that the actor has refused a send, while `open_count` others are open.
  void on_refused(unsigned open_count, time_point now) {
    size_ = std::min(size_, open_count);
    knows_capacity_ = size_ > 0;
    // The refusals of one burst count as one.
    if (now < quiet_since_) return;
    pause_ = pauses.next(pause_);
    quiet_since_ = now + pause_;
    resumes_at_ = quiet_since_;
  }
  /// Records that the actor has handled a send.
  void on_handled(time_point now) {
    pause_ = {};
    if (now >= resumes_at_) size_ = std::min(size_ + 1, size_max_);
  }

 private:
  /// Grows by an eighth near the actor's capacity, and eightfold after the actor's return.
  void grow() {
    constexpr unsigned factor = 8;
    quiet_since_ = next_growth();
    const auto wider = knows_capacity_ ? size_ + size_ / factor + 1 : size_ * factor;
    size_ = std::clamp(wider, 1U, size_max_);
  }

  unsigned size_max_;
  duration refusal_time_;
  unsigned size_;
  bool knows_capacity_ = false;  ///< True if sends were open at the last refusal.
  duration pause_{};             ///< The last pause since the actor has handled a send.
  time_point resumes_at_;        ///< The end of that pause.
  time_point quiet_since_;       ///< The end of that pause, or the last growth since.
};

}  // namespace understudy::entities
