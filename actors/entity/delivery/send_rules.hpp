#pragma once
/// Decides what the outcome of a call means for the send to a plain actor whose attempt it was. A
/// pure function.

#include "runtime/core/calls/outcome.hpp"

namespace understudy::entities {

enum class send_verdict {
  done,
  rejected,  ///< The handler's own rejection is final, also if it has written before.
  thrown,    ///< The send has failed its instance, so its retry must run alone.
  failed,
  interrupted,  ///< The instance has ended for another reason, such as another's exception.
  parked,
  busy,
  absent,
};

/// Returns false if the send only waits, whatever its limit of attempts.
constexpr bool uses_attempt(send_verdict verdict) {
  return verdict == send_verdict::done || verdict == send_verdict::rejected ||
         verdict == send_verdict::thrown || verdict == send_verdict::failed;
}

/// `is_caf_actor` is true if the receiver is an ordinary CAF actor, whose exception has no reason.
inline send_verdict judge_send(const call_outcome& outcome, bool is_caf_actor) {
  using message::Reason;
  if (outcome.kind == outcome_kind::done) return send_verdict::done;
  if (outcome.reason == Reason::FAILED || outcome.reason == Reason::FORBIDDEN)
    return send_verdict::rejected;
  if (outcome.reason == Reason::OVERLOADED) return send_verdict::busy;
  if (outcome.is_passed_on) return send_verdict::failed;

  if (outcome.kind == outcome_kind::rejected) {
    if (outcome.reason == Reason::PARKED) return send_verdict::parked;
    const bool lacks_instance = outcome.reason == Reason::NO_LEADER ||
                                outcome.reason == Reason::UNREACHABLE ||
                                outcome.reason == Reason::STOPPING;
    return lacks_instance ? send_verdict::absent : send_verdict::failed;
  }

  if (outcome.reason == Reason::STOPPING) return send_verdict::interrupted;
  const bool has_thrown =
      outcome.reason == Reason::INTERNAL_ERROR || (is_caf_actor && outcome.reason == Reason::NONE);
  return has_thrown ? send_verdict::thrown : send_verdict::failed;
}

}  // namespace understudy::entities
