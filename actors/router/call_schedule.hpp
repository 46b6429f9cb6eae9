#pragma once
/// A timer queue that lets all calls of a router share one timer.
///
/// The schedule has no clock. The schedule returns a `wakeup` whenever the caller must set a timer,
/// and the caller passes that wakeup back when the timer fires. Entries are never cancelled, so the
/// caller must ignore the ids of completed calls.
///
/// Local pauses: a timer that fires very late shows that this process was not running. Replies may
/// then wait unread in the sockets. The schedule postpones the due calls once, so that the router
/// reads these replies before it blames other nodes for the delay.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <optional>
#include <queue>

namespace understudy {

class call_schedule {
 public:
  struct wakeup {
    time_point when;
    bool postponed = false;  ///< The wakeup follows a local pause and is not postponed again.
  };

  /// Makes call `id` due at `when`.
  void add(request_sequence id, time_point when) { queue_.push({when, id}); }

  /// Returns the timer to set for the earliest entry, or nullopt if no new timer is needed.
  [[nodiscard]] std::optional<wakeup> arm();

  /// Records that the timer for `fired` has fired.
  /// @returns a replacement timer after a local pause, or nullopt if the due calls can run now.
  [[nodiscard]] std::optional<wakeup> on_wakeup(wakeup fired, time_point now);

  /// Removes and returns the earliest call that is due at `now`, or nullopt if no call is due.
  std::optional<request_sequence> pop_due(time_point now);

 private:
  struct entry {
    time_point when;
    request_sequence id;
    /// Reverses the order, so that the earliest entry is at the top of the queue.
    bool operator<(const entry& other) const { return when > other.when; }
  };

  std::priority_queue<entry> queue_;
  std::optional<time_point> armed_for_;  ///< The time of the newest timer, until that timer fires.
};

}  // namespace understudy
