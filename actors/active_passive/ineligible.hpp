#pragma once
/// The ineligible role of an active-passive group. A node has this role while a failed health
/// check, a link failure, maintenance mode or an address conflict prevents the node from being
/// active. A witness (a node that only grants leases) has this role permanently.
///
/// The role sends and receives FailoverHeartbeat. During an address conflict (a host outside the
/// group uses the virtual IP), the role probes the network every two seconds.

#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct ineligible_state {};

using ineligible_actor = role_actor<ineligible_state, message::FailoverRole::INELIGIBLE>;
caf::behavior ineligible(ineligible_actor* self);

}  // namespace understudy::active_passive
