#pragma once
/// The priority queue of a simulation's events. Events are ordered by virtual time, and events with
/// the same time are ordered by insertion, which keeps runs deterministic.

#include "messages/frame.hpp"
#include "runtime/caf/task.hpp"
#include "runtime/ports/clock.hpp"

#include <caf/actor.hpp>
#include <caf/actor_addr.hpp>

#include <cstdint>
#include <functional>
#include <vector>

namespace understudy::sim {

enum class event_kind : std::uint8_t {
  frame,          ///< A frame arrives at node `to`.
  damaged_frame,  ///< A frame arrives at node `to` with flipped bits.
  timer,          ///< A timer of node `to` fires.
  /// The oldest disk work item in one work queue of node `to` finishes. `from` is the index of that
  /// queue (executor lane).
  disk_work,
  call,       ///< The simulator runs a callback, such as a fault or a test's after() function.
  caf_timer,  ///< The timers that the actors of node `to` have set on CAF's clock may be due.
};

struct event {
  event_kind kind = event_kind::call;
  std::uint32_t from = 0;
  std::uint32_t to = 0;
  /// For `timer`, `caf_timer` and `disk_work` events, the node's number of starts when the event
  /// was scheduled. Identifies the process to which the event belongs.
  std::uint64_t start_count = 0;
  time_point deadline{};  ///< For `timer`, the deadline on the node's local clock.
  frame payload{};
  duration sent_at{};        ///< For a frame. A slow handler sends ahead of the simulation's time.
  bool has_arrived = false;  ///< True if the event waits for a busy or paused process.
  caf::actor_addr receiver{};
  task work{};  ///< For `timer` and `call`, the function to run.
};

class event_queue {
 public:
  bool empty() const { return heap_.empty(); }
  duration next_time() const { return heap_.front().time; }

  void push(duration time, event e);
  /// Removes and returns the earliest event. The queue must not be empty.
  event pop();
  /// Removes and returns the events for which `is_selected` is true.
  std::vector<event> take_if(const std::function<bool(const event&)>& is_selected);
  void clear();

 private:
  // An element of the event heap. Holds an index into `slots_` instead of the event itself, so that
  // heap operations do not move the large events. The elements of `slots_` are reused.
  struct entry {
    duration time;
    std::uint64_t sequence;
    std::uint32_t slot;
  };
  struct later_first {
    bool operator()(const entry& x, const entry& y) const {
      // The comparison is branchless, because the branch predictor cannot predict the result.
      return (x.time > y.time) | ((x.time == y.time) & (x.sequence > y.sequence));
    }
  };

  std::vector<entry> heap_;
  std::vector<event> slots_;
  std::vector<std::uint32_t> free_slots_;
  std::uint64_t next_sequence_ = 0;
};

}  // namespace understudy::sim
