#pragma once
/// The candidate role of an active-passive group, in which a node prepares to take the virtual IPs.
/// The preparation has up to two steps, depending on the configuration. If lease mode is
/// configured, the candidate needs lease grants from a majority of the nodes. If fencing is
/// configured, the candidate must fence (forcibly shut out) the previously active node.
///
/// The role sends FailoverHeartbeat to all nodes once per heartbeat interval. In lease mode, the
/// role also sends LeaseRequest at that interval, and LeaseRelease when giving up. The role
/// receives LeaseReply and FailoverHeartbeat.
///
/// The candidate gives up if a peer is active, unless that peer is handing the addresses over to
/// this node. If fencing fails or no majority grants the lease in time, the node becomes passive
/// and waits for a random backoff.

#include "actors/active_passive/lease_rules.hpp"
#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct candidate_state {
  time_point started_at{};
  /// Counts the lease grants of the group's nodes. Set only in lease mode.
  std::optional<rules::lease_tally> tally;
  bool fencing = false;
};

using candidate_actor = role_actor<candidate_state, message::FailoverRole::CANDIDATE>;
caf::behavior candidate(candidate_actor* self);

/// Starts a lease round by sending LeaseRequest to every node of the group, including the local
/// node. The active role also uses this function to renew the lease.
void request_lease(role_base* self, rules::lease_tally& tally);
rules::lease_tally make_lease_tally(role_base* self);

}  // namespace understudy::active_passive
