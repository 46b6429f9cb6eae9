#pragma once
/// The ineligible role of an active-passive group. A node has this role while a failed health
/// check, a link failure, maintenance mode or an address conflict prevents the node from being
/// active. A witness (a node that only grants leases) has this role permanently.
///
/// The role sends and receives FailoverHeartbeat. During an address conflict (a host outside the
/// group uses the virtual IP), the role probes the network every two seconds.

#include "actors/failover/active_passive/role_actor.hpp"

namespace understudy::active_passive {

/// Spawns the actor of the ineligible role.
caf::actor spawn_ineligible(caf::actor_system& system, role_args args);

}  // namespace understudy::active_passive
