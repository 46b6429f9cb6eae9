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

namespace understudy::raft {

class quorum_loss_detector {
 public:
  /// Replaces the set of voters that have lost their data and not yet caught up, and checks whether
  /// the set is a majority. The leader calls this function on every heartbeat.
  void set_recovering(const role_base& self, std::set<node_id> voters);

  /// Requests the recovery state of all voters, from the third election `attempt` onward. The
  /// candidate calls this function on every attempt.
  void poll_voters(role_base& self, std::uint64_t attempt);
  void handle_reply(const role_base& self, message::RecoveryStateReply::Reader reply,
                    const sender& from);

  /// Returns the reason why the group has no quorum, or an empty string if the reason is unknown.
  std::string reason(const role_base& self) const;

 private:
  void evaluate(const role_base& self);

  bool polled_ = false;          ///< True once the candidate has asked the voters for their state.
  std::set<node_id> responded_;  ///< Voters that replied to the candidate's latest poll.
  std::set<node_id> unreachable_;  ///< Voters that did not reply to the candidate's previous poll.
  std::set<node_id> recovering_;   ///< Voters that lost data and do not count toward quorums.
  std::optional<time_point> lost_since_;  ///< When the voters that lost data became a majority.
  /// The text that reported the quorum loss to the operator, or empty if none was reported.
  std::string reason_;
};

}  // namespace understudy::raft
