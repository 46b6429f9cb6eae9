#include "actors/replication/leader_follower/election/vote_messages.hpp"

#include "messages/snapshot.capnp.h"

namespace understudy::raft {

rules::ballot read_ballot(message::VoteRequest::Reader request, const sender& from) {
  return {request.getPreVote() ? from.epoch.next() : from.epoch,
          from.node,
          {{request.getLastEpoch()}, {request.getLastIndex()}},
          request.getDiskId()};
}

void send_vote_reply(role_base* self, const rules::ballot& ballot, bool pre_vote, bool granted) {
  self->send_to<message::VoteReply>(ballot.candidate, [&](message::VoteReply::Builder reply) {
    reply.setGranted(granted);
    reply.setPreVote(pre_vote);
    reply.setForEpoch(ballot.epoch.value);
    reply.setCandidateDiskId(ballot.disk_id);
    reply.setUncertain(self->store().recovery.is_uncertain());
    if (self->store().clock.is_synced()) reply.setTimeMillis(self->group_time_ms());
    reply.setWallMillis(self->node().ports.clock->wall_ms());
  });
}

namespace {

/// Handles a vote or pre-vote request that a candidate or leader receives from another candidate.
void handle_rival_candidate(role_base* self, const frame& f, const sender& from) {
  opened_frame opened{f};
  auto request = opened.body<message::VoteRequest>();
  const auto ballot = read_ballot(request, from);
  if (request.getPreVote())
    return send_vote_reply(
        self, ballot, true,
        !self->is_leader() &&
            rules::should_grant_pre_vote(self->epoch(), self->log_end(), false, ballot));
  if (ballot.epoch > self->epoch())
    return self->transition_to(role::follower,
                               self->name_of(from.node) + " campaigns in a newer epoch", f);
  send_vote_reply(self, ballot, false, false);
}

/// Handles an append request or snapshot chunk that a candidate or leader receives from another
/// leader.
void handle_rival_leader(role_base* self, const frame& f, const sender& from) {
  if (from.epoch == self->epoch() && self->is_leader())
    return self->node().ports.log->write(
        severity::error, "second_leader_in_epoch",
        {{"epoch", from.epoch.value}, {"other", self->name_of(from.node)}});
  if (from.epoch >= self->epoch())
    return self->transition_to(role::follower, self->name_of(from.node) + " is the leader", f);
  self->send_to<message::AppendReply>(from.node, [&](message::AppendReply::Builder reply) {
    reply.setRejected(true);
    reply.setRejectHint(self->log().last_index().next().value);
  });
}

}  // namespace

std::vector<typed_handler> rival_handlers(role_base* self) {
  const auto on_rival_leader = [self](const frame& f, const sender& from) {
    handle_rival_leader(self, f, from);
  };
  return {on_frame<message::VoteRequest>(std::bind_front(handle_rival_candidate, self)),
          on_frame<message::AppendRequest>(on_rival_leader),
          on_frame<message::SnapshotChunk>(on_rival_leader)};
}

}  // namespace understudy::raft
