#pragma once
/// The leader's side of Raft membership changes. This module proposes the steps of moves, and keeps
/// the leader's list of followers consistent with the current membership. It also reports committed
/// changes in the diagnostic log. The rules for membership changes are in configuration.hpp.
///
/// A removed follower should learn of its removal. The leader therefore keeps replicating to that
/// follower until it has sent a commit index that covers the removal, or the follower is
/// unreachable.
///
/// Source: Raft thesis (Ongaro 2014), 4.1 and 4.2.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "actors/replication/leader_follower/roles.hpp"

#include <optional>

namespace understudy::raft {

/// One step of a move.
struct conf_change_request {
  conf_change_spec change;
  std::uint64_t assignment_version = 0;  ///< The version of the assignment that the step follows.
  /// The number of the heartbeat broadcast that the voters must acknowledge before the membership
  /// change is proposed, or 0 if the leader has not asked for this proof of liveness.
  std::uint64_t round = 0;
  /// When the leader stops waiting for the voters to acknowledge heartbeat number `round`.
  time_point deadline = {};
};

class conf_changer {
 public:
  explicit conf_changer(leader_actor* self);

  /// Proposes `change`, the next step of the move in progress, if the change is possible now.
  /// Returns what the move waits for.
  std::string propose(conf_change_spec change);
  /// Continues a change that waits for a proof of liveness, once enough voters of the new
  /// configuration have acknowledged the awaited heartbeat or the request's deadline has passed.
  void resume();

  /// Updates the leader's follower list to match the current configuration and assignment. Call
  /// after each change of either.
  void apply_configuration();
  /// Reports a newly committed membership in the diagnostic log, and steps down if this leader is
  /// no longer a voter. Call after the commit index advances.
  void on_commit();
  /// Stops tracking removed followers that have been sent the commit of the removal or have been
  /// unreachable for `timeout`. Call on every heartbeat.
  void erase_removed_followers(duration timeout);

  /// Returns true if no change waits for the voters and the leader has not been removed.
  bool is_idle() const { return !pending_ && !self_removed_; }

 private:
  conf_change_decision process(conf_change_request request);
  conf_change_decision evaluate(const conf_change_request& request) const;

  leader_actor* self_;
  /// A change of the voter set that is waiting for the voters to acknowledge a heartbeat.
  std::optional<conf_change_request> pending_;
  /// The Raft log index of the newest committed membership that has been reported in the diagnostic
  /// log.
  log_index reported_index_;
  bool self_removed_ = false;  ///< True once the leader's own removal is committed.
};

}  // namespace understudy::raft
