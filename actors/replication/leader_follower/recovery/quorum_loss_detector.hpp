#pragma once
/// Explains why a Raft group cannot commit although its nodes run, and detects that so many voters
/// have lost their data that the group needs an operator.
///
/// A leader learns from append replies which followers have lost data or have a full disk. A
/// candidate that repeatedly fails to win asks the voters directly, with RecoveryStateRequest and
/// RecoveryStateReply. Either role reports a quorum loss once as an event.

#include "actors/replication/leader_follower/role_actor.hpp"

#include <optional>
#include <set>
#include <string>

#include "messages/leader_follower.capnp.h"

namespace understudy::raft {

class quorum_loss_detector {
 public:
  /// Checks whether enough followers acknowledge entries. The leader calls this function on every
  /// heartbeat.
  void check_followers(leader_actor* self);
  /// Returns true if the leader lacks a majority of voters that count, or has been unable to commit
  /// for several seconds.
  bool cannot_commit() const { return !commit_obstacle_.empty(); }

  /// Requests the recovery state of all voters, from the third election `attempt` onward. The
  /// candidate calls this function on every attempt.
  void poll_voters(role_base& self, std::uint64_t attempt);
  void handle_reply(const role_base& self, message::RecoveryStateReply::Reader reply,
                    const sender& from);

  /// Returns why the group has no quorum, or NONE if it has one or the cause is not known yet.
  condition_cause problem(const role_base& self) const;
  /// Adds the reason why the group has no quorum, if the reason is known.
  void fill_status(const role_base& self, message::ServiceStatus::Builder status) const;

 private:
  /// `needed` is the number of voters with intact data from which the group can heal by itself.
  void evaluate(const role_base& self, std::size_t needed);
  /// Returns true if entries have been waiting for several seconds without any commit.
  bool track_commits(const role_base& self);

  log_index commit_;                        ///< The leader's commit index at `committed_at_`.
  std::optional<time_point> committed_at_;  ///< Unset while no entry waits for its commit.
  std::string commit_obstacle_;
  bool polled_ = false;          ///< True once the candidate has asked the voters for their state.
  std::set<node_id> responded_;  ///< Voters that replied to the candidate's latest poll.
  std::set<node_id> unreachable_;  ///< Voters that did not reply to the candidate's previous poll.
  std::set<node_id> recovering_;   ///< Voters that lost data and do not count toward quorums.
  std::optional<time_point> lost_since_;  ///< Since when too many voters have lost data.
  /// The text that reported the quorum loss to the operator, or empty if none was reported.
  std::string reason_;
};

}  // namespace understudy::raft
