#include "actors/leader_follower/leader.hpp"

#include "actors/leader_follower/disk/disk_marks.hpp"
#include "actors/leader_follower/election/balancing.hpp"
#include "actors/leader_follower/election/hand_over.hpp"
#include "actors/leader_follower/election/vote_messages.hpp"
#include "actors/leader_follower/membership/conf_change.hpp"
#include "actors/leader_follower/replication/committing.hpp"
#include "actors/leader_follower/replication/in_sync.hpp"
#include "actors/leader_follower/replication/quiescence.hpp"
#include "actors/leader_follower/replication/replication.hpp"
#include "actors/leader_follower/requests/reading.hpp"
#include "actors/leader_follower/snapshots/snapshot_sender.hpp"
#include "actors/replica/periodic_tasks.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>
#include <iterator>

#include "messages/members.capnp.h"

namespace us {

namespace {

using namespace std::chrono_literals;

/// Reads that any replica might answer: local ones by what is committed here, others linearizably,
/// which is new enough for all. One that has begun may know of less as committed than others do.
void handle_reads(leader_actor* self, message::SubmitBatch::Reader batch, const sender& from) {
  auto& s = self->state;
  const auto& store = self->store();
  const bool has_it = store.applied.value >= batch.getAfter() && store.applied >= store.complete;
  if (batch.getReads() == message::Reads::LOCAL && has_it) {
    const auto as_of = store.fresh.as_of();
    const auto age = as_of ? std::optional{self->now() - *as_of} : std::nullopt;
    return committing::gate(
        self, {{}, 0, from.where(), reading::execute_reads(self, batch, from, age, self->group_ms())});
  }
  const auto last = self->log().last_index();
  const auto index = s.batch->empty() ? last : last.next();
  committing::gate(self,
                   {index, 0, from.where(), reading::execute_reads(self, *s.ahead, batch, from, index),
                    acknowledgement::quorum});
}

/// What was acknowledged before the question is committed, or of an epoch before this one's.
void lead_read_point(leader_actor* self, message::ReadPoint::Reader ask, const sender& from) {
  const auto commit = self->store().commit;
  const auto index = std::max(commit, self->state.first_own);
  const auto reply_frame = make_frame<message::ReadPointReply>(
      {0, {self->node().id, self->group().replica}, from.actor, self->epoch(), true},
      [&](message::ReadPointReply::Builder reply) {
        reply.setNonce(ask.getNonce());
        reply.setTimeMillis(self->group_ms());
        reply.setIndex(mutant(bug::read_point_unconfirmed) ? commit.value : index.value);
      },
      8);
  if (mutant(bug::read_point_unconfirmed)) return (void)self->node().send(from.node, reply_frame);
  committing::gate(self, {index, 0, from.where(), {reply_frame}, acknowledgement::quorum});
}

void lead_requests(leader_actor* self, message::SubmitBatch::Reader batch, const sender& from) {
  if (batch.getReads() != message::Reads::LEADER) return handle_reads(self, batch, from);
  const auto end_entry = [self] {
    probe(rare::batch_in_entries);
    committing::append(self, self->state.batch->take());
    return self->log().last_index().next();
  };
  committing::gate(
      self, self->state.batch->execute(batch, from, self->epoch(), self->log().last_index().next(),
                                      committing::limits_now(self), end_entry));
}

void handle_open_session(leader_actor* self, message::OpenSession::Reader request,
                         const sender& from) {
  const auto limits = committing::limits_now(self);
  if (limits.stopping || limits.overloaded()) return;  // its client asks again
  committing::gate(self, self->state.batch->open_session(request, from, self->epoch(),
                                                        self->log().last_index().next()));
}

/// One that is in force already is answered when it is committed and this leadership confirmed,
/// too.
void handle_conf_change(leader_actor* self, asked_change asked) {
  const auto judged = conf_change::judge(self, asked);
  if (conf_change::needs_word(self, asked, judged)) {
    conf_change::wait_for_word(self, std::move(asked));
    return replication::broadcast_heartbeat(self);
  }
  const auto reply_frame = conf_change::reply(self, asked, judged);
  if (judged.verdict == change_verdict::proposes) {
    auto& batch = *self->state.batch;
    if (!batch.empty()) committing::propose(self, batch.take());  // it counts on the next index
    entry_content content;
    content.made_ms = self->group_ms();
    content.leader = self->node().id;
    content.members = judged.next;
    committing::propose(self, content);
  }
  const bool done =
      judged.verdict == change_verdict::proposes || judged.verdict == change_verdict::already;
  if (done)
    return committing::gate(self, {std::max(self->configuration().index(), self->state.first_own),
                                   0,
                                   asked.from,
                                   {reply_frame},
                                   acknowledgement::quorum});
  (void)self->node().send(asked.from.node, reply_frame);
  if (judged.verdict == change_verdict::hands_over) handing::to_anyone(self);
}

void resume_conf_change(leader_actor* self) {
  if (auto asked = conf_change::take_decided(self)) handle_conf_change(self, std::move(*asked));
}

void handle_append_reply(leader_actor* self, message::AppendReply::Reader reply,
                         const sender& from) {
  switch (replication::accept(self, reply, from)) {
    case replication::reply_effect::none: return;
    case replication::reply_effect::newer_epoch:
      probe(rare::newer_epoch_heard);
      return self->retire(role::follower, self->name_of(from.node) + " has a newer epoch");
    case replication::reply_effect::advanced: break;
  }
  quiescence::on_append_reply(self, from.node, reply.getQuiescent(), reply.getRound());
  committing::advance(self);
  replication::pump(self);
  resume_conf_change(self);
  handing::resume(self);
}

/// This node was at work, or not scheduled, for so long. What others and its disk did meanwhile it
/// has not seen yet: that is no silence of theirs.
void excuse(leader_actor* self, duration away) {
  auto& s = self->state;
  const auto now = self->now();
  for (auto& f : s.followers) f.excuse(away, now);
  s.disk.since = std::min(now, s.disk.since + away);
  if (s.handing_over) s.handing_over->until += away;
}

void schedule_heartbeat(leader_actor* self) {
  const duration interval = self->node().timing.leader_heartbeat;
  self->after(interval, [self, due = self->now() + interval] {
    if (self->ending()) return;
    excuse(self, self->now() - due);
    const duration silence = 2 * self->node().timing.election_timeout_min;
    if (!replication::hears_majority(self, silence)) {
      probe(rare::majority_lost);
      return self->retire(role::follower,
                          "a majority was not heard for " + std::to_string(silence / 1ms) + " ms");
    }
    auto& s = self->state;
    if (!handing::tick(self)) return;
    lead_balancing::tick(self);
    for (auto& f : s.followers) {
      f.full = false;  // try again whether it has space now
      if (replication::silence(self, f) > silence) f.forget_inflight();
    }
    conf_change::forget_removed(self, silence);
    surveying::tick(self);
    sending::tick(self, silence);
    resume_conf_change(self);
    if (in_sync::review(self)) committing::release_replies(self);
    marking::tick(self);
    if (quiescence::try_quiesce(self)) return;
    replication::broadcast_heartbeat(self, true);
    replication::pump(self);
    schedule_heartbeat(self);
  });
}

std::optional<periodic_task_result> run_periodic_task(leader_actor* self, const service::periodic_task& work) {
  if (self->ending()) return std::nullopt;
  const auto limits = committing::limits_now(self);
  if (limits.overloaded() || limits.disk_full || limits.stopping)
    return periodic_task_result{};  // no time for it
  auto& batch = *self->state.batch;
  auto ended = batch.run_periodic_task(work, self->log().last_index().next(), limits);
  if (!batch.empty()) {
    quiescence::wake(self);
    committing::schedule_flush(self);
  }
  return ended;
}

void handle_transfer(leader_actor* self, message::TransferRequest::Reader request,
                     const sender& from) {
  if (from.node != self->node().id) return;
  const node_id to{request.getNode()};
  const bool stays = to == self->node().id && lead_balancing::chooses(*self);
  if (stays) lead_balancing::stay(self);
  const auto reason = stays ? std::string{} : handing::to_node(self, to, true);
  send_transfer_reply(self, request.getNumber(), reason, from);
}

std::vector<typed_handler> handlers(leader_actor* self) {
  std::vector<typed_handler> all{
      on<message::SubmitBatch>(std::bind_front(lead_requests, self)),
      on<message::ReadPoint>(std::bind_front(lead_read_point, self)),
      on_frame<message::ConfChangeRequest>([self](const frame& f, const sender& from) {
        handle_conf_change(self, conf_change::read(f, from));
      }),
      on<message::AppendReply>(std::bind_front(handle_append_reply, self)),
      on<message::OpenSession>(std::bind_front(handle_open_session, self)),
      on<message::TransferRequest>(std::bind_front(handle_transfer, self)),
      on<message::SnapshotReply>(std::bind_front(sending::accept, self)),
      recovery_state_handler(self),  // whoever asks needs a leader that does not rest
  };
  std::ranges::move(rival_handlers(self), std::back_inserter(all));
  return all;
}

/// What it had forgotten and was committed would have cost it the election.
void become_sure(leader_actor* self) {
  auto next = self->store().standing;
  if (next.counts()) return;
  next.admit();
  store_standing_durably(self, std::move(next), [] {});
}

void begin_time(leader_actor* self) {
  const auto last = self->log().last_index();
  const auto newest_ms = last.none() ? 0 : self->entry_ms(last).value_or(0);
  self->store().time.lead(newest_ms, *self->node().ports.clock, *self->node().clocks);
}

void begin(leader_actor* self) {
  auto& s = self->state;
  ensure(self->log().last_index() >= self->store().complete, self->log().last_index().value,
         self->store().complete.value);
  s.began = s.disk.since = s.rounds.beaten = self->now();
  const auto& members = self->configuration();
  if (members.index() <= self->store().commit) s.conf_changes.told = members.index();
  conf_change::reconfigure(self);
  begin_time(self);
  s.ahead.emplace(self->store());
  s.batch.emplace(self->node(), self->group(), *s.ahead);
  s.first_own = self->log().last_index().next();
}

/// An entry of this epoch, so that what earlier leaders left can be committed (3.6.2). The first of
/// all writes down who founded the group.
entry_content first_entry(leader_actor* self) {
  entry_content first;
  first.made_ms = self->group_ms();
  first.leader = self->node().id;
  if (self->configuration().index().none()) first.members = self->configuration().members();
  return first;
}

}  // namespace

progress* leader_state::find(node_id node) {
  const auto at = std::ranges::find(followers, node, &progress::node);
  return at == followers.end() ? nullptr : &*at;
}

void leader_state::check_invariants(const replica_store& store) const {
  const auto last = store.log->last_index();
  for (const auto& f : followers) ensure(f.match <= last, f.match.value, last.value);
  ensure(rounds.confirmed <= rounds.newest, rounds.confirmed, rounds.newest);
  ensure(linger.released <= last, linger.released.value, last.value);
  ensure(first_own <= last.next(), first_own.value, last.value);
  // Of those that this leader has proposed after its first entry.
  const auto changes = store.configurations.after(std::max(store.commit, first_own));
  ensure(changes <= 1, changes, store.commit.value);
  ensure(changes == 0 || store.commit >= first_own, store.commit.value, first_own.value);
}

caf::behavior leader(leader_actor* self) {
  begin(self);
  self->attach_log([self] {
    committing::flush_batch(self);
    // Who never leads is told only now.
    if (!self->ending()) replication::pump(self);
  });
  self->announce(self->node().id);
  become_sure(self);
  committing::propose(self, first_entry(self));
  in_sync::publish(self);
  start_heartbeats(self);
  quiescence::watch(self);
  keep_up(*self, self->group().service, self->group().name,
          [self](const service::periodic_task& work) { return run_periodic_task(self, work); });
  return self->serve_role(
      quiescence::waking(self, handlers(self)),
      {.on_node_status = [self](const node_status_changed& change) { quiescence::hear_of(self, change); },
       .on_wind_down =
           [self] {
             quiescence::wake(self);
             handing::to_anyone(self);
           },
       .on_status = [self](auto status) { replication::fill_status(self, status); }});
}

void start_heartbeats(leader_actor* self) {
  replication::broadcast_heartbeat(self);
  schedule_heartbeat(self);
}

}  // namespace us
