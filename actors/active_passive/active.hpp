#pragma once
/// The active role of an active-passive group, which holds the virtual IPs and announces the
/// addresses on the network.
///
/// The role sends FailoverHeartbeat, Handover and, in lease mode, LeaseRequest and LeaseRelease.
/// The role receives FailoverHeartbeat, HandoverRequest and LeaseReply.
///
/// The node holds the addresses until a deadline on the local clock. In heartbeat mode, every tick
/// extends the deadline. In lease mode, every majority of lease grants extends the deadline. The
/// VIP manager enforces the deadline independently, and this actor also checks the deadline before
/// handling a message.
///
/// If two nodes are active, the node with the lower-ranked claim steps down. The remaining node
/// then announces the addresses again, because neighbors may have cached the wrong MAC address. The
/// role releases the addresses before the next role starts.

#include "actors/active_passive/lease_rules.hpp"
#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct active_state {
  time_point started_at{};
  time_point held_until{};                  ///< The hold deadline last passed to the VIP manager.
  std::optional<rules::lease_tally> tally;  ///< Set only in lease mode.
  node_id successor;                      ///< The target of the handover in progress, or a null id.
  std::string handover_reason;            ///< The reason for the handover in progress.
  std::uint64_t handover_generation = 0;  ///< Invalidates the timers of earlier handovers.
  node_id rival;  ///< A peer that is also active with a lower-ranked claim, or a null id.
  /// Invalidates the timers of earlier announcement bursts.
  std::uint64_t announce_generation = 0;
  /// True while a graceful release of the addresses is in progress. The node keeps extending the
  /// hold deadline meanwhile.
  bool draining = false;
};

using active_actor = role_actor<active_state, message::FailoverRole::ACTIVE>;
caf::behavior active(active_actor* self);

}  // namespace understudy::active_passive
