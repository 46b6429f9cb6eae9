#pragma once
/// Votes as messages: what a replica is asked, what it answers, and what a candidate or a leader
/// does when another one stands or leads beside it. Who gets a vote: rules::grants_vote().

#include "actors/leader_follower/role_actor.hpp"

#include "messages/leader_follower.capnp.h"

namespace understudy {

/// A pre-vote is asked in the candidate's present epoch for the one after it.
rules::ballot read_ballot(message::VoteRequest::Reader request, const sender& from);

void send_vote_reply(role_base* self, const rules::ballot& ballot, bool pre_vote, bool granted);

/// What a candidate and a leader do with another one's VoteRequest, AppendRequest and
/// SnapshotChunk: they give way to a newer epoch, and tell the sender of an older one that there is
/// a newer one.
std::vector<typed_handler> rival_handlers(role_base* self);

}  // namespace understudy
