#pragma once
/// The handling of Raft election messages that follower, candidate and leader share. This module
/// decodes vote requests and sends vote replies. It also defines how a candidate or leader reacts
/// to a competing candidate or leader. The rules for granting a vote are in voting_rules.hpp.

#include "actors/replication/leader_follower/role_actor.hpp"

#include "messages/leader_follower.capnp.h"

namespace understudy::raft {

/// Decodes a vote or pre-vote request. A pre-vote request carries the candidate's current epoch
/// (Raft term), so for a pre-vote the result names the following epoch.
rules::ballot read_ballot(message::VoteRequest::Reader request, const sender& from);

void send_vote_reply(role_base* self, const rules::ballot& ballot, bool pre_vote, bool granted);

/// Returns the handlers with which a candidate or leader processes a rival's VoteRequest,
/// AppendRequest and SnapshotChunk. A newer epoch makes the role step down to follower. A message
/// from an older epoch is rejected with the current epoch.
std::vector<typed_handler> rival_handlers(role_base* self);

}  // namespace understudy::raft
