#pragma once
/// Provides two configurations of the CAF actor system. In production, loop_system runs the actors
/// on the thread that reads the sockets. In simulations and actor tests, stepped_system runs the
/// actors one step at a time on the caller's thread.

#include "runtime/caf/task.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>
#include <caf/fwd.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>

namespace understudy {

class stepped_scheduler;

/// After this many messages, a loop_system lets the other actors of the thread run.
inline constexpr int messages_per_turn = 1000;

/// Registers the message types of CAF and Understudy, once for the process. With CAF 1.x, the
/// registration must precede the start of any actor system. A program that has an actor system of
/// its own therefore calls this function first. Does nothing with CAF 0.17.
void register_caf_types();

/// Sends `msg` to `to` after the event loop has polled the sockets once more. This is cheaper than
/// a timer, which would wake two threads.
void post_after_poll(actor_loop& loop, caf::actor to, task msg);

/// An actor system with an I/O event loop.
class loop_system {
 public:
  /// Gives CAF's scheduler `workers` threads for the application's CAF actors. They have the low
  /// CPU priority of jobs, so that they cannot delay the event loop or the storage. With 0, the
  /// scheduler has one thread, for CAF's internal actors. See the destructor for `on_abandoned`.
  /// Each of the `workers` calls `on_worker_start` first, unless that is null.
  loop_system(unsigned workers, std::function<void(std::size_t actors)> on_abandoned,
              void (*on_worker_start)() = nullptr);
  /// Waits up to 5 s until all actors have terminated. An application's CAF actor that is linked to
  /// nothing may never do so. The destructor then passes the number of the remaining actors to
  /// `on_abandoned`, which may be null, and leaves them running until the process ends.
  ~loop_system();
  loop_system(const loop_system&) = delete;
  loop_system& operator=(const loop_system&) = delete;

  caf::actor_system& actors() { return *actors_; }
  /// Returns the event loop, which is the epoll thread of CAF's middleman.
  actor_loop* loop();

 private:
  std::unique_ptr<caf::actor_system_config> config_;
  std::unique_ptr<caf::actor_system> actors_;
  std::function<void(std::size_t)> on_abandoned_;
};

/// A deterministic actor system that runs actors only when the caller requests a step. CAF's timers
/// fire only if the actors run within a `stepped_timers::scope`.
class stepped_system {
 public:
  stepped_system();
  ~stepped_system();
  stepped_system(const stepped_system&) = delete;
  stepped_system& operator=(const stepped_system&) = delete;

  caf::actor_system& actors() { return *actors_; }
  /// Runs one actor that has a pending message. Returns false if no actor has a pending message.
  bool step();
  /// Runs actors until no actor has a pending message.
  void run() {
    while (step()) {
    }
  }

 private:
  std::unique_ptr<caf::actor_system_config> config_;
  std::unique_ptr<caf::actor_system> actors_;
  stepped_scheduler* scheduler_ = nullptr;
};

/// CAF's clock and CAF's pending timers (delayed messages, request timeouts and behavior timeouts)
/// for one of the simulated processes that share a stepped_system.
class stepped_timers {
 public:
  using time_point = std::chrono::steady_clock::time_point;

  /// Makes `timers` the clock of `system` for the lifetime of the scope. The clock reads `now`.
  /// Scopes must not nest.
  class scope {
   public:
    scope(stepped_system& system, stepped_timers& timers, time_point now);
    ~scope();
    scope(const scope&) = delete;
    scope& operator=(const scope&) = delete;

   private:
    stepped_system& system_;
  };

  stepped_timers();
  ~stepped_timers();

  /// Returns the deadline of the earliest timer, or nullopt if no timer is pending.
  std::optional<time_point> next_deadline() const;
  /// Sends the messages of the timers that are due, in deadline order. Call within a scope.
  void fire_due();
  /// Drops all timers. An actor that only a timer kept alive terminates. Call within a scope.
  void clear();

 private:
  class process_clock;
  std::unique_ptr<process_clock> clock_;
};

}  // namespace understudy
