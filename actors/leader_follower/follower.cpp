#include "actors/leader_follower/follower.hpp"

#include "actors/leader_follower/disk/disk_marks.hpp"
#include "actors/leader_follower/disk/losing.hpp"
#include "actors/leader_follower/election/listening.hpp"
#include "actors/leader_follower/election/vote_messages.hpp"
#include "actors/leader_follower/membership/witnessing.hpp"
#include "actors/leader_follower/replication/appending.hpp"
#include "actors/leader_follower/replication/log_matching.hpp"
#include "actors/leader_follower/snapshots/snapshot_receiver.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include "messages/leader_follower.capnp.h"
#include "messages/members.capnp.h"
#include "messages/request.capnp.h"

namespace us {

namespace {

using namespace std::chrono_literals;

void follow(follower_actor* self, node_id leader) {
  auto& s = self->state;
  if (self->leader() != leader) {
    s.acknowledges = false;
    self->announce(leader);
    reading::look(self, s.reads);
  }
  listening::heard(self);
}

/// Takes over a newer epoch, and the vote that is cast in it, if any is yet; `then` as for
/// store_vote().
void adopt_epoch(
    follower_actor* self, const vote& newer, std::function<void()> then = [] {}) {
  auto& s = self->state;
  listening::wake(self);
  self->store_vote(newer, std::move(then));
  s.acknowledges = false;
  // The next leader counts its rounds from one: those of the former would confirm them unheard.
  if (!mutant(bug::read_confirmed_by_former_leader)) s.round = 0;
  self->announce({});
}

bool votes(follower_actor* self) {
  return self->store().standing.votes();
}

bool counts(follower_actor* self) {
  return self->store().standing.counts();
}

/// The promise counts from when the request came, not from when it is answered.
void promise(follower_actor* self) {
  if (!self->group().acknowledge.read_lease) return;
  auto& until = self->store().promised_until;
  until = std::max(until, self->now() + self->promise());
}

/// It has all that the leader has, committed and durable, and the leader's node is heard.
bool can_quiesce(follower_actor* self, const appending::content& content, log_index verified) {
  const auto& store = self->store();
  const auto last = store.log->last_index();
  const bool committed = content.commit == last && store.commit == last && store.applied == last &&
                         store.log->durable_index() == last;
  return content.quiesce && content.entries.empty() && verified == last &&
         (committed || mutant(bug::quiesces_with_uncommitted)) && store.standing.counts() &&
         listening::can_quiesce(self);
}

/// Writes the vote of the log that was set aside into the new log. A replica that forgets its vote
/// may not vote again until a leader admits it: were a majority such replicas, no leader could be
/// elected.
void carry_vote_over(follower_actor* self) {
  const auto former = self->store().carried_over;
  if (!former) return;
  self->log().store_vote(former->newest, nullptr);  // durable before the standing is
  auto next = self->store().standing;
  next.keeps_votes = former->keeps_votes;
  next.went_back = former->went_back;
  store_standing_durably(self, std::move(next), [self] {
    self->store().carried_over.reset();
    self->store().keeps_newest_vote = true;
  });
}
bool carries_vote_over(follower_actor* self) {
  return self->store().carried_over.has_value();
}

void handle_append(follower_actor* self, const frame& f, const sender& from) {
  opened_frame opened{f};
  const auto request = opened.body<message::AppendRequest>();
  auto content = appending::read(request, f);
  if (!content || carries_vote_over(self)) return;
  const bool old = from.epoch < self->epoch() && !mutant(bug::old_epoch_append_taken);
  if (old) {  // its sender leads no more; the reply's epoch tells it
    probe(rare::append_of_old_epoch);
    // Its round is one of that epoch: told in this one, it could confirm a round not sent yet when
    // the same node leads again.
    return appending::send_rejection(self, from.node, self->log().last_index().next(), 0, false);
  }
  if (from.epoch > self->epoch()) adopt_epoch(self, {from.epoch, {}});
  follow(self, from.node);
  if (self->state.overruled || !witnessing::fits(self, request.getWitness()) ||
      !marking::fits(self, request.getHad()))
    return;
  self->store().time.told(request.getTimeMillis(), self->now());
  promise(self);
  auto& s = self->state;
  listening::wake(self);
  auto& store = self->store();
  // The snapshot that is being installed would drop new entries, which the loss journal does not
  // have.
  if (!content->entries.empty() && s.receiving && s.receiving->installing)
    return appending::send_rejection(self, from.node, store.log->last_index().next(), content->round,
                             false);
  if (!content->entries.empty() && !store.log->has_room(appending::bytes_of(content->entries)))
    return appending::send_rejection(self, from.node, store.log->last_index().next(), content->round, true);
  auto verdict =
      rules::match_previous(*store.log, content->previous, content->previous_epoch, store.commit);
  if (verdict.overrules) return losing::overruled(self, store.log->first_index());
  if (!verdict.accepted)
    return appending::send_rejection(self, from.node, verdict.hint, content->round, false);
  const auto taken = appending::take(self, *content);
  if (!taken) return;
  const auto verified = *taken;
  s.verified = s.acknowledges ? std::max(s.verified, verified) : verified;
  s.acknowledges = true;
  s.round = std::max(s.round, content->round);
  const auto known = mutant(bug::unverified_committed) ? store.log->last_index() : verified;
  if (content->commit > known) probe(rare::commit_held_back);
  store.commit_up_to(std::min(content->commit, known));
  self->maintain_state();
  reading::look(self, s.reads);
  if (can_quiesce(self, *content, verified)) s.quiescent = true;
  if (mutant(bug::acknowledged_before_durable))
    return appending::reply(self, from.node, s.verified, content->round);
  // New entries are acknowledged when they are durable; a beat at once with what is.
  if (store.log->durable_index() >= verified || content->entries.empty())
    appending::reply(self, from.node, appending::acknowledged(self), content->round);
}

void on_durable(follower_actor* self) {
  auto& s = self->state;
  self->maintain_state();
  reading::look(self, s.reads);
  if (!s.acknowledges || self->leader().none()) return;
  appending::reply(self, self->leader(), appending::acknowledged(self), s.round);
}

void handle_vote(follower_actor* self, message::VoteRequest::Reader request, const sender& from) {
  const auto asked = read_ballot(request, from);
  if (self->state.overruled || !votes(self) || !marking::fits(self, request.getHad())) {
    probe(rare::vote_rejected_recovering);
    return reply_vote(self, asked, request.getPreVote(), false);
  }
  const bool promised = self->promised() && !request.getTransfer();
  if (request.getPreVote())
    return reply_vote(
        self, asked, true,
        rules::grants_pre_vote(self->epoch(), self->log_end(),
                               listening::hears_leader(self, from.node) || promised, asked));
  listening::wake(self);
  if (promised) probe(rare::vote_rejected_by_lease);
  if (asked.epoch < self->epoch() || promised) return reply_vote(self, asked, false, false);
  const auto newer = asked.epoch > self->epoch();
  if (!rules::grants_vote(self->log().vote(), self->log_end(), asked)) {
    if (newer) adopt_epoch(self, {asked.epoch, {}});
    return reply_vote(self, asked, false, false);
  }
  const auto granted = [self, asked] {
    if (self->epoch() != asked.epoch) return;
    reply_vote(self, asked, false, true);
    if (!self->ending()) listening::wait(self);
  };
  if (newer)
    adopt_epoch(self, {asked.epoch, asked.candidate}, granted);
  else
    self->store_vote({asked.epoch, asked.candidate}, granted);
  listening::wait(self);
  if (mutant(bug::vote_told_early)) reply_vote(self, asked, false, true);
}

/// A client's frame goes to the leader as it is: the leader answers the client directly. What
/// came from another node already is not passed on twice.
void pass_to_leader(follower_actor* self, const frame& f, const sender& from) {
  const auto leader = self->leader();
  const bool own = from.node == self->node().id;
  listening::wake(self);  // a leader that lives beats when it gets this
  if (own && !leader.none() && self->node().send(leader, f) == errc::none) return;
  redirect(*self, f, from, own ? node_id{} : leader);
}

template <class Body>
typed_handler passes_to_leader(follower_actor* self) {
  return on_frame<Body>(
      [self](const frame& f, const sender& from) { pass_to_leader(self, f, from); });
}

/// One that was removed refuses also what it could pass on: it is told of no further leader.
void handle_submit(follower_actor* self, const frame& f, const sender& from) {
  if (from.node == self->node().id && self->removed())
    return reading::reject(self, f, from, message::Reason::NO_LEADER, self->removed_text());
  const bool has_records = !self->store().standing.witness;
  if (!has_records || !reading::take(self, self->state.reads, f, from))
    pass_to_leader(self, f, from);
}

/// What the leader says is committed is so here, too, as far as this log is known to equal its.
void handle_read_point(follower_actor* self, message::ReadPointReply::Reader reply,
                       const sender& from) {
  auto& s = self->state;
  if (from.node == self->leader() && from.epoch == self->epoch() && s.acknowledges) {
    self->store().commit_up_to(std::min(log_index{reply.getIndex()}, s.verified));
    self->maintain_state();
  }
  reading::learn(self, s.reads, reply);
}

void handle_snapshot(follower_actor* self, message::SnapshotChunk::Reader chunk,
                     const sender& from) {
  if (carries_vote_over(self)) return;
  if (from.epoch < self->epoch())  // its sender leads no more; the reply's epoch tells it
    return appending::send_rejection(self, from.node, self->log().last_index().next(), 0, false);
  if (from.epoch > self->epoch()) adopt_epoch(self, {from.epoch, {}});
  follow(self, from.node);
  listening::wake(self);
  if (witnessing::fits(self, chunk.getWitness())) receiving::take(self, chunk, from);
}

/// The leader has seen that this replica has caught up. Its vote in this epoch may have been given
/// before the disk was lost: now it is the leader's, who has won already. One that was kept stays.
void handle_admitted(follower_actor* self, message::Admitted::Reader admitted, const sender& from) {
  auto& s = self->state;
  auto next = self->store().standing;
  const bool mine = from.epoch == self->epoch() && from.node == self->leader() &&
                    admitted.getDisk() == next.disk && !next.counts();
  if (!mine || s.being_admitted || s.stopping) return;
  s.being_admitted = true;
  // One that went back in time may have voted for another in this epoch.
  const bool has_voted = !self->log().vote().candidate.none();
  if (!next.keeps_votes && !has_voted) self->log().store_vote({from.epoch, from.node}, nullptr);
  next.admit();
  store_standing_durably(self, std::move(next), [self] {
    probe(rare::admitted);
    self->node().ports.log->write(self->group().of_changes(),
                                  self->node().name + " has caught up and counts again");
  });
}

void handle_lead_now(follower_actor* self, message::LeadNow::Reader now, const sender& from) {
  if (!counts(self) || !listening::may_stand(self) || self->state.stopping) return;
  const bool leads = from.epoch == self->epoch() && from.node == self->leader();
  if (!leads && !mutant(bug::late_lead_now_taken)) return;
  if (now.getChosen()) self->store().chosen = self->store().next_epoch();
  self->store().time.told(now.getTimeMillis(), self->now());
  self->retire(role::candidate, self->name_of(from.node) + " handed over", {}, true);
}

}  // namespace

void follower_state::check_invariants(const replica_store& store) const {
  if (acknowledges) ensure(verified <= store.log->last_index(), verified.value);
}

caf::behavior follower(follower_actor* self) {
  self->attach_log([self] { on_durable(self); });
  carry_vote_over(self);
  listening::begin(self);
  dispatch_table table{{
      on_frame<message::AppendRequest>(std::bind_front(handle_append, self)),
      on<message::VoteRequest>(std::bind_front(handle_vote, self)),
      on<message::LeadNow>(std::bind_front(handle_lead_now, self)),
      on<message::SnapshotChunk>(std::bind_front(handle_snapshot, self)),
      on<message::Admitted>(std::bind_front(handle_admitted, self)),
      on_frame<message::SubmitBatch>(std::bind_front(handle_submit, self)),
      on<message::ReadPointReply>(std::bind_front(handle_read_point, self)),
      passes_to_leader<message::OpenSession>(self),
      passes_to_leader<message::ConfChangeRequest>(self),
  }};
  return self->serve_role(std::move(table), {.on_node_status = [self](const node_status_changed& m) {
                            listening::hear_of(self, m);
                          }});
}

}  // namespace us
