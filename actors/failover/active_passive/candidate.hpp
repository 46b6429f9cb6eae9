#pragma once
/// The candidate role of an active-passive group, in which a node prepares to take the virtual IPs.
/// The preparation has up to two steps, depending on the configuration. If lease mode is
/// configured, the candidate needs lease grants from a majority of the nodes. If fencing is
/// configured, the candidate then fences (forcibly shuts out) each peer that may be active and does
/// not consent (takeover_rules.hpp).
///
/// The role sends FailoverHeartbeat to all nodes once per heartbeat interval. In lease mode, the
/// role also sends LeaseRequest at that interval, and LeaseRelease when giving up. The role
/// receives LeaseReply, TakeoverConsent and FailoverHeartbeat.
///
/// The candidate gives up if a peer is active, unless that peer is handing the addresses over to
/// this node. If fencing fails or no majority grants the lease in time, the node becomes passive
/// and waits for a random backoff. A lease that has nearly expired during a slow write or a fence
/// is renewed first, in the same epoch.

#include "actors/failover/active_passive/role_actor.hpp"

namespace understudy::active_passive {

/// Spawns the actor of the candidate role.
caf::actor spawn_candidate(caf::actor_system& system, role_args args);

}  // namespace understudy::active_passive
