#pragma once
/// A replica on an empty directory that does not know yet whether its group exists: asks the other
/// members, votes for nobody and takes nothing.
///
/// Ends as follower: as a member when all members were found fresh (they found the group together;
/// a first start waits until each of them has been reached) or when another counted this very
/// directory among the founders; else recovering. Receives StandingReply; sends StandingQuery until
/// it knows. Clients' requests are answered as redirected.

#include "actors/leader_follower/role_actor.hpp"

namespace understudy {

struct bootstrap_state {
  static constexpr role role_kind = role::bootstrap;
  void check_invariants(const replica_store& store) const;

  std::map<node_id, recovery_state> peer_states;
  bool decided = false;
  time_point last_warning_at;
  std::string wait_reason;  ///< for whom or what, as the seat was told
};

using bootstrap_actor = role_actor<bootstrap_state>;
caf::behavior bootstrap(bootstrap_actor* self);

}  // namespace understudy
