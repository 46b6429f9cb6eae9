#pragma once
/// Waits, and takes over when the active's beats stop, when the active says goodbye, or when its
/// machine reports that the process is gone. Each preferred peer makes it wait longer.
///
/// Sends Beat; with preempt, and preferred for preempt_delay, HandOverRequest. Receives Beat,
/// HandOver. At the first start it asks the network whether a stranger has the addresses. A node
/// that was itself not scheduled for a while listens again before it declares anybody dead.

#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct passive_state {
  time_point started_at{};
  time_point handover_requested_at{};  ///< the active to hand over
  std::uint64_t timer_generation = 0;  ///< tells the present timer from former ones
  bool probing = false;
};

using passive_actor = role_actor<passive_state, message::FailoverRole::PASSIVE>;
caf::behavior passive(passive_actor* self);

}  // namespace understudy::active_passive
