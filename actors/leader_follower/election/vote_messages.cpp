#include "actors/leader_follower/election/vote_messages.hpp"

namespace us {

rules::ballot read_ballot(message::VoteRequest::Reader request, const sender& from) {
  return {request.getPreVote() ? from.epoch.next() : from.epoch,
          from.node,
          {{request.getLastEpoch()}, {request.getLastIndex()}},
          request.getDisk()};
}

void reply_vote(role_base* self, const rules::ballot& asked, bool pre_vote, bool granted) {
  self->send_to<message::VoteReply>(asked.candidate, [&](message::VoteReply::Builder reply) {
    reply.setGranted(granted);
    reply.setPreVote(pre_vote);
    reply.setForEpoch(asked.epoch.value);
    reply.setAsker(asked.disk);
    reply.setUnsure(self->store().standing.unsure());
    if (self->store().time.known()) reply.setTimeMillis(self->group_ms());
    reply.setWallMillis(self->node().ports.clock->wall_ms());
  });
}

namespace {

/// Another one asks for votes.
void another_stands(role_base* self, const frame& f, const sender& from) {
  opened_frame opened{f};
  auto request = opened.body<message::VoteRequest>();
  const auto asked = read_ballot(request, from);
  if (request.getPreVote())
    return reply_vote(
        self, asked, true,
        !self->is_leader() && rules::grants_pre_vote(self->epoch(), self->log_end(), false, asked));
  if (asked.epoch > self->epoch())
    return self->retire(role::follower, self->name_of(from.node) + " stands in a newer epoch", f);
  reply_vote(self, asked, false, false);
}

/// Another one acts as leader.
void another_leads(role_base* self, const frame& f, const sender& from) {
  if (from.epoch == self->epoch() && self->is_leader())
    return self->node().ports.log->write(
        severity::error, "second_leader_in_epoch",
        {{"epoch", from.epoch.value}, {"other", self->name_of(from.node)}});
  if (from.epoch >= self->epoch())
    return self->retire(role::follower, self->name_of(from.node) + " leads", f);
  self->send_to<message::AppendReply>(from.node, [&](message::AppendReply::Builder reply) {
    reply.setRejected(true);
    reply.setHint(self->log().last_index().next().value);
  });
}

}  // namespace

std::vector<typed_handler> rival_handlers(role_base* self) {
  const auto leads = [self](const frame& f, const sender& from) { another_leads(self, f, from); };
  return {on_frame<message::VoteRequest>(std::bind_front(another_stands, self)),
          on_frame<message::AppendRequest>(leads), on_frame<message::SnapshotChunk>(leads)};
}

}  // namespace us
