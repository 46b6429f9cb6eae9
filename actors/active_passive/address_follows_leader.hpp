#pragma once
/// Virtual IPs that follow the leader of a service (failover = "active-passive" with replication =
/// "leader-follower").
///
/// An active-passive group of the service's nodes decides which node holds the addresses, so the
/// group's lease prevents two holders. The service's leader election only selects the node that may
/// campaign. A deposed leader releases the addresses and hands over to the new leader. If a leader
/// crashes, the new leader takes over after the lease has expired. See election_rules.hpp and
/// lease_rules.hpp for the rules.

#include "runtime/config/address_config.hpp"
#include "runtime/node/context.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <caf/actor.hpp>
#include <caf/fwd.hpp>

#include <memory>
#include <string>

namespace understudy {

/// Returns the name of the service's virtual IP group in status output, events and metrics, for
/// example "kv-address".
std::string leader_address_name(const std::string& service);

/// Spawns the local actors of the service's virtual IP group. Start these actors after the
/// service's replica, so that a shutdown releases the addresses gracefully before the replica
/// stops.
caf::actor spawn_leader_address(caf::actor_system& system, const node_ptr& node,
                                const std::string& service, const address_config& config,
                                const std::shared_ptr<vip_manager>& vip);

}  // namespace understudy
