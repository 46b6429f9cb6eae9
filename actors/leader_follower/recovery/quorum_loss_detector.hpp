#pragma once
/// Finds out that a majority of a group's disks is lost. Then nothing is committed and nobody is
/// elected, whoever comes back, and only a person can help.
///
/// A leader sees which of its followers do not count. A candidate that nobody elects asks the
/// voters for their standing: sends StandingQuery, takes StandingReply. Either tells people once.
/// So the candidate also knows who does not answer, which its status tells.

#include "actors/leader_follower/role_actor.hpp"

#include <optional>
#include <set>
#include <string>

#include "messages/leader_follower.capnp.h"

namespace understudy {

struct candidate_state;
struct leader_state;

/// What a role knows of it.
struct quorum_loss_state {
  bool polled = false;                   ///< candidate: at least once
  std::set<node_id> responded;           ///< candidate: voters, since the last time that it asked
  std::set<node_id> unreachable;         ///< candidate: those that did not the time before
  std::set<node_id> recovering;          ///< voters that do not count
  std::optional<time_point> lost_since;  ///< they are a majority
  std::string reason;                    ///< why the group does not go on; empty: it may
};

namespace quorum_loss_detector {

/// With each beat.
void tick(role_actor<leader_state>* self);

/// With each attempt.
void poll_voters(role_actor<candidate_state>* self);
void handle_reply(role_actor<candidate_state>* self, message::RecoveryStateReply::Reader reply,
                  const sender& from);
/// Why nobody elects it; empty: it is not known.
std::string no_leader_reason(const role_actor<candidate_state>& self);

}  // namespace quorum_loss_detector
}  // namespace understudy
