#pragma once
/// CAF's actor system in the two ways that actors run here: on the thread that reads the sockets
/// (live), and job by job in the caller's thread (simulation, tests of actors).

#include "runtime/caf/task.hpp"

#include <caf/actor.hpp>
#include <caf/actor_system.hpp>
#include <caf/fwd.hpp>

#include <memory>

namespace understudy {

/// The thread on which the actors of a node run.
using actor_loop = caf::execution_unit;

/// Sends once the loop has looked at its sockets again. A timer would wake two threads for that.
void post_after_poll(actor_loop& loop, caf::actor to, task msg);

/// Destruction waits until every actor has ended.
class loop_system {
 public:
  loop_system();
  ~loop_system();
  loop_system(const loop_system&) = delete;
  loop_system& operator=(const loop_system&) = delete;

  caf::actor_system& actors() { return *actors_; }
  /// The middleman's thread, an epoll loop.
  actor_loop* loop();

 private:
  std::unique_ptr<caf::actor_system_config> config_;
  std::unique_ptr<caf::actor_system> actors_;
};

/// CAF's own clock and timeouts stand still.
class stepped_system {
 public:
  stepped_system();
  ~stepped_system();
  stepped_system(const stepped_system&) = delete;
  stepped_system& operator=(const stepped_system&) = delete;

  caf::actor_system& actors() { return *actors_; }
  /// Has one actor handle what it was sent; false: none was sent anything.
  bool step();
  /// As post() and step(), for an event-based actor while none was sent anything: it handles this
  /// at once, and its mailbox and CAF's scheduler cost nothing.
  void deliver_now(const caf::actor& to, frame msg);
  void deliver_now(const caf::actor& to, task msg);
  void run() {
    while (step()) {
    }
  }

 private:
  std::unique_ptr<caf::actor_system_config> config_;
  std::unique_ptr<caf::actor_system> actors_;
  caf::scheduler::test_coordinator* scheduler_;
};

}  // namespace understudy
