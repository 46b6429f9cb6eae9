#pragma once
/// Virtual IPs that follow the leader of a service (failover = "active-passive").
///
/// The service's nodes also form an active-passive group. A node needs the group's lease to hold
/// the addresses, so two nodes never hold the addresses at the same time. The service's leader
/// election only selects the node that may request the lease.
///
/// A node that loses the leadership releases the addresses and hands over to the new leader. If a
/// leader crashes, the new leader takes over after the lease has expired. See election_rules.hpp
/// and lease_rules.hpp for the rules.
///
/// A node that cannot hold the addresses says so in its heartbeats (address_fitness.hpp). A leader
/// then transfers its leadership to a fitter node (leader_balancer.hpp). A service with several
/// writers has no leadership to transfer, so only its addresses move.

#include "runtime/core/config/address_config.hpp"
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
