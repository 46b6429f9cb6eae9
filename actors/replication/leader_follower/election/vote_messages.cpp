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
    // A replica that has not learned the group's time must not influence the next leader's.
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

  // A leader is alive, and so refuses every pre-vote. A candidate knows no leader to protect.
  if (request.getPreVote()) {
    const bool is_granted =
        !self->is_leader() && rules::should_grant_pre_vote(self->epoch(), self->log_end(),
                                                           /*leader_alive=*/false, ballot);
    return send_vote_reply(self, ballot, /*pre_vote=*/true, is_granted);
  }

  // Only a follower votes for others, so the next role gets the request.
  if (ballot.epoch > self->epoch())
    return self->transition_to(role::follower,
                               self->name_of(from.node) + " campaigns in a newer epoch", f);

  // The request is for a past epoch, or for one in which this node has voted for itself.
  send_vote_reply(self, ballot, /*pre_vote=*/false, /*granted=*/false);
}

/// Handles an append request or snapshot chunk that a candidate or leader receives from another
/// leader.
void handle_rival_leader(role_base* self, const frame& f, const sender& from) {
  // Elections rule this out. Neither leader knows better than the other, so only report it.
  if (from.epoch == self->epoch() && self->is_leader())
    return self->node().ports.log->write(
        severity::error, "second_leader_in_epoch",
        {{"epoch", from.epoch.value}, {"other", self->name_of(from.node)}});

  // The sender has won an epoch that is at least as new. The next role handles its message.
  if (from.epoch >= self->epoch())
    return self->transition_to(role::follower, self->name_of(from.node) + " is the leader", f);

  // The epoch in the rejection makes the outdated leader step down.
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
