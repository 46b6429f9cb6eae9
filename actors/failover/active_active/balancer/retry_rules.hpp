#pragma once
/// Decides whether a call to any instance of an actor goes to a further instance. Pure functions.
///
/// A call is at one instance at a time. It is never hedged, because a second copy would carry an
/// endless loop to a second node, and run a long job twice.
///
/// | the instance | an ordinary call | an idempotent call |
/// |---|---|---|
/// | refuses the call before a handler has seen it | goes on | goes on |
/// | has no room for the handler's job | is rejected | goes on |
/// | is gone, or its node is unreachable | is unknown, or waits | is repeated |
/// | throws, or crashes its node | is unknown | is unknown |
///
/// A request that is parked after a crash is rejected. All nodes park it, except for one that has
/// not heard of the crash yet, and that node would crash too.

#include "messages/ids.hpp"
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

/// Returns what the `outcome` of an attempt means for `call`. `has_started` is false if the
/// instance has answered before the request reached its handler.
inline answer_effect effect_of_answer(const spread_call& call, const call_outcome& outcome,
                                      bool has_started) {
  using message::Reason;
  if (outcome.kind == outcome_kind::rejected) {
    const bool may_go_on =
        !has_started || (call.is_idempotent && outcome.reason == Reason::OVERLOADED);
    return may_go_on ? answer_effect::goes_on : answer_effect::ends_call;
  }
  // An instance that has thrown reports another reason for each of its open requests.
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
