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
/// If two nodes are active, one steps down. The higher epoch wins, then the higher priority, then
/// the lower node id. The remaining node then announces the addresses again, because neighbors may
/// have cached the wrong MAC address. The role releases the addresses before the next role starts.

#include "actors/active_passive/lease_rules.hpp"
#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct active_state {
  time_point started_at{};
  /// The time until which the VIP manager was last told to hold the virtual IPs.
  time_point held_until{};
  /// Counts the lease grants of the group's nodes. Set only in lease mode.
  std::optional<rules::lease_tally> tally;
  /// The node to which this node is handing over the virtual IPs, or a null id.
  node_id successor;
  std::string handover_reason;  ///< The reason for the handover in progress.
  /// Incremented per handover, so that the timers of earlier handovers are ignored.
  std::uint64_t handover_generation = 0;
  /// A peer that is also active but must step down in favor of this node, or a null id.
  node_id rival;
  /// Incremented per burst of virtual IP announcements on the network, so that the timers of
  /// earlier bursts are ignored.
  std::uint64_t announce_generation = 0;
  /// True while this node releases the virtual IPs gracefully. Until the release ends, the node
  /// keeps extending the deadline at which the VIP manager removes the virtual IPs.
  bool draining = false;
};

using active_actor = role_actor<active_state, message::FailoverRole::ACTIVE>;
caf::behavior active(active_actor* self);

}  // namespace understudy::active_passive
