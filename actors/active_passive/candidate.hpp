#pragma once
/// Gathers what a node needs before it may take the address: the grants of a majority with safety
/// "lease", and with a fence its confirmation that the former active is off.
///
/// Sends Beat, LeaseRequest to every node each heartbeat, LeaseRelease when it gives up. Receives
/// LeaseAnswer, Beat. Gives way to an active that is heard, unless that one hands over.
/// Errors: a fence that fails, or no majority in time: passive again, after a random while.

#include "actors/active_passive/lease_rules.hpp"
#include "actors/active_passive/role_actor.hpp"

namespace understudy::active_passive {

struct candidate_state {
  time_point started_at{};
  std::optional<rules::lease_tally> tally;  ///< safety "lease"
  bool fencing = false;
};

using candidate_actor = role_actor<candidate_state, message::FailoverRole::CANDIDATE>;
caf::behavior candidate(candidate_actor* self);

/// One round: asks every node of the group, this one too. Also for the active, which renews.
void request_lease(role_base* self, rules::lease_tally& tally);
rules::lease_tally make_lease_tally(role_base* self);

}  // namespace understudy::active_passive
