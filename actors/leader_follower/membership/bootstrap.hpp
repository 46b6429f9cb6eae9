#pragma once
/// The bootstrap role of a Raft replica that starts with an empty data directory. The replica
/// cannot know whether the group is new or the local disk was lost, so the role polls the other
/// nodes. Meanwhile the replica neither votes nor accepts entries, and client requests are
/// redirected.
///
/// The replica becomes a follower with one of these results:
/// - All configured nodes have empty directories. The nodes bootstrap a new group as full members.
///   The first start of a cluster therefore waits until every node is reachable.
/// - Another node lists this data directory among the initial members. The replica joins as a full
///   member.
/// - Otherwise the group already exists, and the replica starts as `recovering`
///   (recovery_state.hpp).
///
/// Sends: RecoveryStateRequest, repeatedly. Receives: RecoveryStateReply.

#include "actors/leader_follower/role_actor.hpp"

namespace understudy {

struct bootstrap_state {
  static constexpr role role_kind = role::bootstrap;
  void check_invariants(const replica_store& store) const;

  std::map<node_id, recovery_state> peer_states;
  bool decided = false;
  time_point last_warning_at;
  std::string wait_reason;  ///< Why bootstrap is waiting, as last reported to the supervisor.
};

using bootstrap_actor = role_actor<bootstrap_state>;
caf::behavior bootstrap(bootstrap_actor* self);

}  // namespace understudy
