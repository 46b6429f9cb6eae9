#pragma once
/// The active role of an active-passive group, which holds the virtual IPs and announces the
/// addresses on the network.
///
/// The role sends FailoverHeartbeat, Handover and, in lease mode, LeaseRequest and LeaseRelease.
/// The role receives FailoverHeartbeat, HandoverRequest and LeaseReply.
///
/// The node may hold the addresses only until a deadline on the local clock. In heartbeat mode, the
/// node extends the deadline once per heartbeat interval. In lease mode, the node extends the
/// deadline whenever a majority of the group grants the lease. The VIP manager, which adds and
/// removes the addresses, enforces the deadline independently. This actor also checks the deadline
/// before handling a message.
///
/// If the node's workload keeps failing (workload_changed), the role hands over as soon as a peer
/// could take over and is not reluctant. Until then, the node stays active.
///
/// If two nodes are active, one steps down. The higher epoch wins, then the higher priority, then
/// the lower node id. The remaining node then announces the addresses again, because neighbors may
/// have cached the wrong MAC address. The role releases the addresses before the next role starts.

#include "actors/failover/active_passive/role_actor.hpp"

namespace understudy::active_passive {

/// Spawns the actor of the active role.
caf::actor spawn_active(caf::actor_system& system, role_args args);

}  // namespace understudy::active_passive
