#pragma once
/// The bootstrap role of a Raft replica that starts with an empty data directory. The replica
/// cannot know whether the group is new or the local disk was lost, so the role polls the other
/// nodes. Meanwhile the replica neither votes nor accepts entries, and client requests are
/// redirected.
///
/// The replica becomes a follower once the poll has a result; bootstrap_poll.hpp has the rules.
/// A directory that is newer than the group (directory_origin) waits instead of creating it.
///
/// Sends: RecoveryStateRequest, repeatedly. Receives: RecoveryStateReply.

#include "actors/replication/leader_follower/membership/bootstrap_poll.hpp"
#include "actors/replication/leader_follower/role_actor.hpp"

namespace understudy::raft {

struct bootstrap_state {
  static constexpr role role_kind = role::bootstrap;
  void check_invariants(const replica_store& store) const;

  bootstrap_poll poll;
  bool decided = false;
  time_point last_warning_at;
  std::string wait_reason;  ///< Why bootstrap is waiting, as last reported to the supervisor.
};

using bootstrap_actor = role_actor<bootstrap_state>;
caf::behavior bootstrap(bootstrap_actor* self);

}  // namespace understudy::raft
