#pragma once
/// One step that a flow has started, and the transitions of its status:
///
///   RUNNING -> DONE or FAILED -> UNDOING -> UNDONE or NOT_UNDONE
///   FAILED  -> RUNNING
///   DONE    -> FAILED, if the flow fails before it has left the step
///
/// A step without anything to undo skips UNDOING. message::Flow::Step documents the members.

#include "runtime/core/ensure.hpp"

#include <cstdint>
#include <string>

#include "messages/entity.capnp.h"

namespace understudy::entities {

struct flow_step {
  using status = message::Flow::Step::Status;
  struct period {
    std::int64_t start_ms = 0;
    std::int64_t end_ms = 0;
  };

  bool has_ended() const { return state == status::DONE || state == status::FAILED; }
  /// Returns true once the flow has nothing more to do for this step.
  bool is_settled() const { return state == status::UNDONE || state == status::NOT_UNDONE; }

  /// Ends the step or its undo, which has nothing left to wait for.
  void complete() {
    ensure(state == status::RUNNING || state == status::UNDOING, name);
    if (state == status::RUNNING)
      state = status::DONE;
    else
      settle(/*is_undone=*/!is_given_up);
  }
  void fail() {
    ensure(!is_settled() && state != status::UNDOING, name);
    state = status::FAILED;
  }
  void revive() {
    ensure(state == status::FAILED, name);
    state = status::RUNNING;
  }
  /// The undo gets a new number, so that late inputs of the step do not count for it.
  void begin_undo(std::uint64_t undo_number, std::int64_t now_ms) {
    ensure(has_ended(), name);
    *this = {.name = name,
             .state = status::UNDOING,
             .number = undo_number,
             .may_have_acted = true,
             .has_undo = true,
             .run = run,
             .undo = {.start_ms = now_ms}};
  }
  void settle(bool is_undone) {
    ensure(!is_settled(), name);
    state = is_undone ? status::UNDONE : status::NOT_UNDONE;
  }

  std::string name;
  status state = status::RUNNING;
  std::uint64_t number = 0;
  std::uint32_t sent = 0;
  bool is_waiting = false;
  bool is_leaving = false;
  bool may_have_acted = false;
  std::uint32_t dead_timers = 0;
  std::uint32_t cancelled_through = 0;
  bool has_undo = false;
  bool is_final = false;
  bool is_given_up = false;
  bool has_abandoned_child = false;
  period run = {};
  period undo = {};
  std::uint64_t ended_by = 0;
  bool has_follow_up = false;
};

}  // namespace understudy::entities
