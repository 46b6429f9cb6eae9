#pragma once
/// Derives the condition of a Raft replica from its state. Performs no I/O.

#include "actors/replication/leader_follower/roles.hpp"
#include "actors/replication/replica/condition.hpp"

#include <optional>

namespace understudy::raft {

/// What a move means for the vote of a replica.
enum class membership : unsigned char {
  voter,
  /// A move adds or removes the replica, which has an empty disk and has not heard from the leader.
  /// The replica may have been a voter before it lost its disk.
  in_doubt,
  non_voter,  ///< A learner, or a replica that the group has removed.
};

struct replica_facts {
  raft::role role = role::follower;
  raft::membership membership = membership::voter;
  bool is_retiring = false;  ///< True if a move removes the replica.
  bool has_lost_data = false;
  bool is_only_copy_lost = false;
  bool is_caught_up = false;
  bool is_disk_full = false;
  condition_cause marker = condition_cause::NONE;
  /// QUORUM_LOST, CANNOT_COMMIT or NO_QUORUM, if the replica or its leader has detected that.
  condition_cause quorum_problem = condition_cause::NONE;
  std::optional<duration> leaderless_for = {};  ///< Unset while the replica hears a leader.
};

inline vote_state vote_of(const replica_facts& replica) {
  if (replica.role == role::frozen) return vote_state::LOST;
  if (replica.membership == membership::non_voter) return vote_state::NONE;
  if (replica.membership == membership::in_doubt) return vote_state::UNKNOWN;
  if (replica.has_lost_data || replica.role == role::bootstrap) return vote_state::LOST;
  return replica.is_caught_up ? vote_state::CURRENT : vote_state::BEHIND;
}

/// `grace` is the time for which a missing leader counts as an ordinary election.
inline replica_condition condition_of(const replica_facts& replica, duration grace) {
  using cause = condition_cause;
  const auto vote = vote_of(replica);
  const auto refuses = [vote](cause why) {
    return replica_condition{service_state::REFUSES, vote, why};
  };
  if (replica.role == role::frozen) return refuses(cause::RECOVERY);
  if (replica.marker != cause::NONE) return refuses(replica.marker);
  if (replica.is_only_copy_lost) return refuses(cause::ONLY_COPY_LOST);
  if (replica.quorum_problem != cause::NONE) return refuses(replica.quorum_problem);
  if (replica.role == role::leader) return {service_state::SERVES, vote};

  // A retiring replica may get no heartbeats, and finds the leader as a proxy does.
  const bool acts_as_proxy = replica.is_retiring && vote != vote_state::CURRENT;
  if (replica.leaderless_for && !acts_as_proxy) {
    const bool is_electing = *replica.leaderless_for < grace;
    return {is_electing ? service_state::WAITS : service_state::REFUSES, vote, cause::NO_LEADER};
  }

  // The replica forwards requests in any case. The cause explains why its vote is not current.
  if (vote == vote_state::CURRENT || vote == vote_state::NONE)
    return {service_state::FORWARDS, vote, cause::NONE};
  return {service_state::FORWARDS, vote,
          replica.is_disk_full ? cause::DISK_FULL : cause::CATCHING_UP};
}

}  // namespace understudy::raft
