#pragma once
/// The passive role of an active-passive group, which waits to take over the virtual IPs.
///
/// The node becomes a candidate when the active node's heartbeats time out, when the active node
/// announces its departure, or when the active node's host reports that the process is gone. The
/// node waits longer for each peer that precedes it in the takeover order. If the local process was
/// paused, the node may have missed heartbeats and therefore restarts the timeout.
///
/// The role sends FailoverHeartbeat, and receives FailoverHeartbeat and Handover. If preemption is
/// enabled and this node has had a higher priority than the active node for `preempt_delay`, the
/// role sends HandoverRequest. At the first start, the role probes the network for a host outside
/// the group that uses the virtual IPs.

#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct passive_state {
  time_point started_at{};
  time_point handover_requested_at{};  ///< The time of the last HandoverRequest.
  /// Incremented per takeover timer, so that earlier takeover timers are ignored.
  std::uint64_t timer_generation = 0;
  bool probing = false;
};

using passive_actor = role_actor<passive_state, message::FailoverRole::PASSIVE>;
caf::behavior passive(passive_actor* self);

}  // namespace understudy::active_passive
