#pragma once
/// A timer queue that lets all pending requests (calls) of a router, the client-side load balancer,
/// share one timer.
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
    /// True if this timer replaces one that fired late because the process was paused. Such a timer
    /// is not postponed again.
    bool postponed = false;
  };

  /// Makes call `id` due at `when`.
  void add(request_sequence id, time_point when) { queue_.push({when, id}); }

  /// Returns the timer that the caller must set for the request that is due first, or nullopt if no
  /// new timer is needed.
  [[nodiscard]] std::optional<wakeup> arm();

  /// Records that the timer `fired` has fired.
  /// @returns nullopt if the due requests can be processed now. If the timer fired very late
  ///   because the process was paused, returns a new timer, so that the router first reads the
  ///   waiting replies.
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
  /// When the most recently set timer will fire; nullopt after it has fired.
  std::optional<time_point> armed_for_;
};

}  // namespace understudy
