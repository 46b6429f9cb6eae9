#pragma once
/// Derives the condition of a member of an active-passive group from its state. Performs no I/O.

#include "actors/failover/active_passive/roles.hpp"
#include "actors/replication/replica/condition.hpp"

namespace understudy::active_passive {

struct member_facts {
  active_passive::role role = role::passive;
  vote_state grant = vote_state::UNKNOWN;  ///< UNKNOWN until the last grant is loaded.
  bool is_witness = false;
  bool has_obstacle = false;  ///< True if the node could not take over, or its workload fails.
  bool hears_holder = false;
};

inline replica_condition condition_of(const member_facts& member) {
  using service = service_state;
  using cause = condition_cause;
  if (member.grant == vote_state::UNKNOWN) return {service::WAITS, member.grant, cause::OPENING};
  if (member.is_witness)
    return {member.hears_holder ? service::FORWARDS : service::REFUSES, member.grant,
            cause::INELIGIBLE};
  if (member.has_obstacle || member.role == role::ineligible)
    return {service::REFUSES, member.grant, cause::INELIGIBLE};
  if (member.role == role::candidate) return {service::REFUSES, member.grant, cause::NO_LEADER};
  return {member.role == role::active ? service::SERVES : service::FORWARDS, member.grant};
}

}  // namespace understudy::active_passive
