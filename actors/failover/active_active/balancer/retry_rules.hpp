#pragma once
/// Decides whether a call to any instance of an actor goes to a further instance. Pure functions.
///
/// A call is at one instance at a time. It is never hedged, because a second copy would carry an
/// endless loop to a second node, and run a long job twice.
///
/// | the instance | an ordinary call | an idempotent call |
/// |---|---|---|
/// | refuses the call before a handler has seen it | goes on | goes on |
/// | is unavailable, or has no room for the handler's job | is rejected | goes on |
/// | is gone, fails in other code, or is unreachable | is unknown, or waits | is repeated |
/// | throws in this call, or crashes its node | is unknown | is unknown |
///
/// An instance may only pass on that its callee is unavailable. The call then goes on only within
/// the retry budget, because the next instance will probably ask the same callee.
///
/// A request that is parked after a crash is rejected. All nodes park it, except for one that has
/// not heard of the crash yet, and that node would crash too.

#include "messages/ids.hpp"
#include "runtime/core/calls/answer_source.hpp"
#include "runtime/core/calls/outcome.hpp"
#include "runtime/core/time.hpp"

#include <vector>

namespace understudy {

/// What the rules remember of one call to any instance.
struct spread_call {
  bool is_idempotent = false;
  duration timeout{};
  time_point sent_at = {};  ///< The start of the latest attempt.
  /// True if an abandoned attempt may have been executed. The call can then no longer be rejected.
  bool is_in_doubt = false;
  bool needs_retry_token = false;  ///< True if the next attempt is a repetition.
  /// The nodes that have refused the call. Each is asked once, so an overloaded cluster rejects.
  std::vector<node_id> refused_by = {};
};

enum class answer_effect : unsigned char {
  ends_call,
  goes_on,  ///< The call goes to an instance that has not refused it yet.
  repeats,  ///< The call may have been executed, and is repeated within the retry budget.
};

/// Returns true if the `outcome` of an attempt speaks against the instance that has sent it. A
/// handler that rejects a request is working, and so is one whose callee has failed.
inline bool counts_toward_ejection(const call_outcome& outcome, answer_source source) {
  if (outcome.kind == outcome_kind::done || source == answer_source::callee) return false;
  return !is_handler_rejection(outcome.reason);
}

/// Returns what the `outcome` of an attempt means for `call`.
inline answer_effect effect_of_answer(const spread_call& call, const call_outcome& outcome,
                                      answer_source source) {
  using message::Reason;
  if (outcome.kind == outcome_kind::rejected) {
    const bool is_temporary =
        outcome.reason == Reason::OVERLOADED || outcome.reason == Reason::UNAVAILABLE;
    const bool may_go_on = source == answer_source::host || (call.is_idempotent && is_temporary);
    return may_go_on ? answer_effect::goes_on : answer_effect::ends_call;
  }
  // The request that has failed its instance has another reason, and so cannot fail the next one.
  const bool is_gone =
      outcome.reason == Reason::STOPPING || outcome.reason == Reason::SESSION_EXPIRED;
  return is_gone && call.is_idempotent ? answer_effect::repeats : answer_effect::ends_call;
}

/// Returns true if `call` has had no attempt for a quarter of its timeout. Such a call may be
/// repeated even if the retry budget is exhausted, so the budget delays a call but never fails it.
inline bool is_overdue(const spread_call& call, time_point now) {
  return now - call.sent_at >= call.timeout / 4;
}

}  // namespace understudy
