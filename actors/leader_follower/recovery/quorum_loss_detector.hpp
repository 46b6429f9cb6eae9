#pragma once
/// Detects that a majority of a Raft group's voters have lost their data. Such a group can neither
/// commit entries nor elect a leader, even with all nodes running, until an operator intervenes.
///
/// A leader learns from append replies which followers have lost data. A candidate that repeatedly
/// fails to win asks the voters directly, with RecoveryStateRequest and RecoveryStateReply. Either
/// role reports the quorum loss once in the diagnostic log. The candidate also reports unreachable
/// voters in the service status.

#include "actors/leader_follower/role_actor.hpp"

#include <optional>
#include <set>
#include <string>

#include "messages/leader_follower.capnp.h"

namespace understudy {

struct candidate_state;
struct leader_state;

/// What a leader or candidate tracks to detect that a majority of the voters have lost their data.
struct quorum_loss_state {
  /// True once the candidate has asked the voters whether they have lost data.
  bool polled = false;
  std::set<node_id> responded;    ///< Voters that replied to the candidate's latest poll.
  std::set<node_id> unreachable;  ///< Voters that did not reply to the candidate's previous poll.
  std::set<node_id> recovering;   ///< Voters that lost data and do not count toward quorums.
  std::optional<time_point> lost_since;  ///< When the voters that lost data became a majority.
  /// The text that reported the quorum loss to the operator, or empty if none was reported.
  std::string reason;
};

namespace quorum_loss_detector {

/// Checks whether a majority of the voters have lost their data and not yet caught up. The leader
/// calls this function on every heartbeat.
void tick(role_actor<leader_state>* self);

/// Requests the recovery state of all voters, from the third election attempt onward. The candidate
/// calls this function on every attempt.
void poll_voters(role_actor<candidate_state>* self);
void handle_reply(role_actor<candidate_state>* self, message::RecoveryStateReply::Reader reply,
                  const sender& from);
/// Returns the reason why the candidate cannot win an election, or an empty string if the reason is
/// unknown.
std::string no_leader_reason(const role_actor<candidate_state>& self);

}  // namespace quorum_loss_detector
}  // namespace understudy
