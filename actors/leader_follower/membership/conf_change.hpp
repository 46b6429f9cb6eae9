#pragma once
/// The leader's side of Raft membership changes. This module evaluates change requests and keeps
/// the leader's list of followers consistent with the current membership. It also reports committed
/// changes in the diagnostic log. The rules for membership changes are in configuration.hpp.
///
/// A removed follower should learn of its removal. The leader therefore keeps replicating to that
/// follower until it has sent a commit index that covers the removal, or the follower is
/// unreachable.
///
/// Receives: ConfChangeRequest. Sends: ConfChangeReply.
/// Source: Raft thesis (Ongaro 2014), 4.1 and 4.2.

#include "actors/leader_follower/membership/configuration.hpp"
#include "actors/leader_follower/roles.hpp"
#include "messages/handlers.hpp"

#include <optional>

namespace understudy {

/// A decoded request for a membership change.
struct conf_change_request {
  /// The requested membership change, or nullopt if this software version does not support the
  /// requested action.
  std::optional<conf_change_spec> change;
  std::uint64_t nonce = 0;
  address from;
  /// The number of the heartbeat broadcast that the voters must acknowledge before the membership
  /// change is proposed, or 0 if the leader has not asked for this proof of liveness.
  std::uint64_t round = 0;
  /// When the leader stops waiting for the voters to acknowledge heartbeat number `round`.
  time_point deadline;
};

/// The leader's state for membership changes.
struct conf_change_state {
  /// A change of the voter set that is waiting for the voters to acknowledge a heartbeat.
  std::optional<conf_change_request> pending;
  /// The Raft log index of the newest committed membership that has been reported in the diagnostic
  /// log.
  log_index reported_index;
  bool self_removed = false;  ///< True once the leader's own removal is committed.
};

namespace conf_change {

/// Decodes a ConfChangeRequest frame.
conf_change_request read_request(const frame& msg, const sender& from);
/// Decides whether the leader can propose the requested membership change. If `request.round` is
/// set, only followers that have acknowledged the heartbeat with that number count as reachable.
conf_change_decision evaluate(leader_actor* self, const conf_change_request& request);
frame make_reply(leader_actor* self, const conf_change_request& request,
                 const conf_change_decision& decision);

/// Returns true if the membership change alters the number of voters and the voters have not yet
/// confirmed that they are alive. Recent contact is not enough: a voter may have lost its disk
/// since then. Without an available majority of the new voters, the group might never commit again.
bool needs_confirmation(leader_actor* self, const conf_change_request& request,
                        const conf_change_decision& decision);
/// Holds a membership change request until the voters have acknowledged the next heartbeat, which
/// proves that they are alive.
void await_confirmation(leader_actor* self, conf_change_request request);
/// Removes and returns the membership change request held by await_confirmation(), once all voters
/// of the new configuration have acknowledged the awaited heartbeat or the request's deadline has
/// passed. Otherwise returns nullopt.
std::optional<conf_change_request> take_confirmed(leader_actor* self);

/// Updates the leader's follower list to match the current configuration. Call after each
/// configuration change.
void apply_configuration(leader_actor* self);
/// Reports a newly committed membership in the diagnostic log. Call after the commit index
/// advances. Returns true if this leader is no longer a voter in the committed membership.
bool on_commit(leader_actor* self);
/// Stops tracking removed followers that have been sent the commit of the removal or have been
/// unreachable for `timeout`. Call on every heartbeat.
void erase_removed_followers(leader_actor* self, duration timeout);

}  // namespace conf_change
}  // namespace understudy
