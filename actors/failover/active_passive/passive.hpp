#pragma once
/// The passive role of an active-passive group, which waits to take over the virtual IPs.
///
/// The node becomes a candidate when the active node's heartbeats time out, when the active node
/// announces its departure, or when the active node's host reports that the process is gone. The
/// node waits longer for each peer that precedes it in the takeover order. If the local process was
/// paused, the node may have missed heartbeats and therefore restarts the timeout. After the
/// node's start, the role waits as takeover_rules.hpp describes.
///
/// The role sends FailoverHeartbeat, and receives FailoverHeartbeat and Handover. If preemption is
/// enabled and this node has had a higher priority than the active node for `preempt_delay`, the
/// role sends HandoverRequest. At the first start, the role probes the network for a host outside
/// the group that uses the virtual IPs.

#include "actors/failover/active_passive/role_actor.hpp"

namespace understudy::active_passive {

/// Spawns the actor of the passive role.
caf::actor spawn_passive(caf::actor_system& system, role_args args);

}  // namespace understudy::active_passive
