#pragma once
/// The events of one socket thread of an http_server: edge-triggered epoll, alarms, and a queue in
/// which the sockets take turns. Not thread-safe. Used only inside this folder.
///
/// The server reads and writes its sockets by itself, and so needs no more than this. KJ's event
/// loop would make a chain of promises for each event and each turn, at a fifth of the cost of a
/// small request.

#include "runtime/core/time.hpp"
#include "runtime/core/transport/socket.hpp"

#include <cstdint>
#include <functional>
#include <list>
#include <map>

namespace understudy {

class socket_events {
 public:
  class watch;

  /// The most descriptors whose events one poll() reports.
  static constexpr int events_per_poll_max = 32;

  /// Throws std::system_error if the process is out of descriptors.
  socket_events();

  /// Returns the time of the last poll(). All threads read the same clock.
  time_point now() const { return now_; }
  /// Reports the events of the descriptors to their watches, and wakes the watches whose alarm is
  /// due. Unless a turn is queued, first waits for an event or an alarm, at most until `until`.
  void poll(time_point until);
  bool has_turns() const { return !woken_.empty(); }
  /// Runs the turn that has been queued longest. Requires has_turns().
  void run_next_turn();

 private:
  /// Returns how long poll(until) may wait.
  int wait_ms(time_point until) const;

  const owned_socket epoll_;
  time_point now_;
  /// Each watch is in one of these two lists, so that queuing a turn allocates nothing.
  std::list<watch*> resting_;
  std::list<watch*> woken_;
  std::multimap<time_point, watch*> alarms_;
};

/// Gives one descriptor its events and its turns. The descriptor and the socket_events must outlive
/// the watch. No watch may be destroyed during poll(), or during its own turn.
class socket_events::watch {
 public:
  /// `on_events` receives flags such as EPOLLIN when the state of `descriptor` changes. Throws
  /// std::system_error if the kernel has no memory to watch another descriptor.
  watch(socket_events& events, int descriptor, std::function<void(std::uint32_t)> on_events,
        std::function<void()> on_turn);
  watch(const watch&) = delete;
  watch& operator=(const watch&) = delete;
  ~watch();

  /// Returns socket_events::now().
  time_point now() const { return events_.now(); }
  /// Queues a turn behind all others, unless one is queued.
  void wake();
  /// Queues a turn at `time` or earlier, after which the owner must call this function again.
  ///
  /// Each request postpones the deadline of its connection. An earlier alarm is therefore left
  /// running, which saves setting a new one for each request.
  void wake_by(time_point time);

 private:
  friend class socket_events;

  void cancel_alarm();

  socket_events& events_;
  const int descriptor_;
  const std::function<void(std::uint32_t)> on_events_;
  const std::function<void()> on_turn_;
  const std::list<watch*>::iterator place_;  ///< In `woken_` if `is_woken_`, else in `resting_`.
  bool is_woken_ = false;
  std::multimap<time_point, watch*>::iterator alarm_;  ///< The end of `alarms_` without an alarm.
};

}  // namespace understudy
