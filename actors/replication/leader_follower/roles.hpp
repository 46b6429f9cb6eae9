#pragma once
/// The roles of a Raft replica and the transitions between the roles.
///
/// Each role is a separate actor. To change roles, the actor sends `role_ended` to the role
/// supervisor and exits. The supervisor validates the transition and starts the next role on the
/// same store.
///
///   bootstrap
///       | the group is bootstrapped, or already exists
///       v        election timeout                 majority of votes
///   follower ----------------------> candidate --------------------> leader
///       ^                                |                              |
///       +--------------------------------+------------------------------+
///        another leader or newer epoch seen, quorum lost, leadership transferred
///
/// A forced recovery interrupts any role with the role `frozen` (recovery/frozen.hpp).
///
/// Source: Raft thesis (Ongaro 2014), figure 3.3.

#include "actors/replication/replica/reporting.hpp"
#include "messages/frame.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace understudy::raft {

enum class role : unsigned char {
  bootstrap = static_cast<unsigned char>(message::Role::BOOTSTRAP),
  follower = static_cast<unsigned char>(message::Role::FOLLOWER),
  candidate = static_cast<unsigned char>(message::Role::CANDIDATE),
  leader = static_cast<unsigned char>(message::Role::LEADER),
  frozen = static_cast<unsigned char>(message::Role::FROZEN)
};
inline std::string to_string(role r) {
  return std::string{role_name(static_cast<message::Role>(r))};
}

/// Returns true if the role `to` may follow the role `from`. Independently of these transitions,
/// any role may crash, after which the replica is reopened from disk.
constexpr bool is_valid_transition(role from, role to) {
  if (to == role::frozen) return true;
  switch (from) {
    case role::frozen: return to == role::follower || to == role::bootstrap;
    case role::bootstrap: return to == role::follower;
    // A follower follows itself when the replica is reopened from a received snapshot.
    case role::follower: return to == role::candidate || to == role::follower;
    case role::candidate: return to == role::leader || to == role::follower;
    case role::leader: return to == role::follower;
  }
  return false;
}

struct replica_store;
class role_base;
template <class State>
class role_actor;
using follower_actor = role_actor<struct follower_state>;
using candidate_actor = role_actor<struct candidate_state>;
using leader_actor = role_actor<struct leader_state>;

/// The final message from a Raft role actor to the role supervisor. The message hands back the
/// replica's store and names the role to start next.
struct role_ended {
  role next;
  std::string reason;  ///< Human-readable cause of the transition.
  /// If true, the next role is a candidate in a leadership transfer and skips the pre-vote.
  bool transfer = false;
  /// Messages that the next role must handle: the message that caused the role change, and read
  /// requests that are still waiting.
  std::vector<frame> pending;
  std::shared_ptr<std::unique_ptr<replica_store>> store;
};

/// Message by which a role reports the current leader to the supervisor, for the clients on this
/// node.
struct leader_update {
  node_id leader;  ///< The leader, or 0 if no leader is known.
  understudy::epoch epoch;
  std::string reason = {};  ///< Human-readable explanation of why there is no leader.
};

/// Message by which the supervisor asks the role to shut down gracefully. A leader first transfers
/// leadership.
struct stop_request {};

}  // namespace understudy::raft
