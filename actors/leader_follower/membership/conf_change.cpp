#include "actors/leader_follower/membership/conf_change.hpp"

#include "actors/leader_follower/leader.hpp"
#include "actors/leader_follower/replication/in_sync.hpp"
#include "actors/leader_follower/snapshots/snapshot_sender.hpp"
#include "runtime/coverage.hpp"

#include <algorithm>

#include "messages/members.capnp.h"

namespace understudy::conf_change {

namespace {

using outcome = message::ConfChangeReply::Outcome;

outcome outcome_of(conf_change_verdict verdict) {
  switch (verdict) {
    case conf_change_verdict::propose:
    case conf_change_verdict::already_applied: return outcome::DONE;
    case conf_change_verdict::rejected: return outcome::REJECTED;
    case conf_change_verdict::retry_later:
    case conf_change_verdict::transfer_leadership: return outcome::RETRY_LATER;
  }
  return outcome::RETRY_LATER;
}

conf_change_context make_context(leader_actor* self, const conf_change_request& request) {
  const auto& s = self->state;
  conf_change_context context;
  context.leader = self->node().id;
  context.commit = self->store().commit;
  context.own_epoch_committed = context.commit >= s.epoch_start_index;
  context.lag_max = self->group().acknowledge.in_sync_lag;
  const auto target = node_id_of(request.change->name);
  context.knows_address = !request.change->address.empty() || self->node().has_node(target);
  const auto view = self->node().view();
  if (const auto* known = view->find(target)) context.configured_address = known->address;
  for (const auto& [node, priority] : self->group().priorities())
    if (priority == 0) context.zero_priority_nodes.push_back(node);
  const duration timeout = 2 * self->node().timing.election_timeout_min;
  for (const auto& f : s.followers)
    context.followers.push_back(
        {f.node,
         self->now() - f.contact.last_reply_at() <= timeout && f.contact.round() >= request.round,
         f.disk.is_recovering(), f.sync.lag(f.contact.last_reply_at(), self->now())});
  return context;
}

void mark_coverage(conf_change_verdict verdict, conf_change_action action) {
  if (verdict == conf_change_verdict::retry_later)
    coverage_mark(coverage_point::conf_change_deferred);
  if (verdict == conf_change_verdict::rejected) coverage_mark(coverage_point::conf_change_rejected);
  if (verdict != conf_change_verdict::propose) return;
  coverage_mark(action == conf_change_action::add       ? coverage_point::member_added
                : action == conf_change_action::promote ? coverage_point::member_promoted
                                                        : coverage_point::member_removed);
}

}  // namespace

conf_change_request read_request(const frame& msg, const sender& from) {
  opened_frame opened{msg};
  const auto body = opened.body<message::ConfChangeRequest>();
  conf_change_request parsed{{}, body.getNonce(), from.reply_address(), 0, {}};
  conf_change_spec change{conf_change_action::add, body.getNode(), body.getAddress(),
                          body.getWitness()};
  if (body.getAction() == message::ConfChangeAction::PROMOTE)
    change.action = conf_change_action::promote;
  if (body.getAction() == message::ConfChangeAction::REMOVE)
    change.action = conf_change_action::remove;
  if (body.getAction() <= message::ConfChangeAction::REMOVE) parsed.change = std::move(change);
  return parsed;
}

conf_change_decision evaluate(leader_actor* self, const conf_change_request& request) {
  conf_change_decision decision;
  if (!request.change)
    decision = {conf_change_verdict::rejected,
                "the leader runs an older version that does not support this change: upgrade the "
                "leader first",
                {}};
  else if (self->state.transfer)
    decision = {conf_change_verdict::retry_later, "a leadership transfer is in progress", {}};
  else if (self->state.conf_changes.pending && request.round == 0)
    decision = {conf_change_verdict::retry_later, "another membership change is in progress", {}};
  else if (self->log().is_full())
    decision = {
        conf_change_verdict::rejected, "no space left on the leader's disk, free some space", {}};
  else
    decision = rules::check_conf_change(self->configuration(), *request.change,
                                        make_context(self, request));
  if (request.change && !needs_confirmation(self, request, decision))
    mark_coverage(decision.verdict, request.change->action);
  return decision;
}

frame make_reply(leader_actor* self, const conf_change_request& request,
                 const conf_change_decision& decision) {
  return make_frame<message::ConfChangeReply>(
      {0, {self->node().id, self->group().replica}, request.from.actor, self->epoch()},
      [&](message::ConfChangeReply::Builder reply) {
        reply.setNonce(request.nonce);
        reply.setOutcome(outcome_of(decision.verdict));
        reply.setText(decision.text);
      },
      32);
}

bool needs_confirmation(leader_actor* self, const conf_change_request& request,
                        const conf_change_decision& decision) {
  if (decision.verdict != conf_change_verdict::propose || request.round > 0) return false;
  return group_configuration{{}, decision.new_members}.voter_count() !=
         self->configuration().voter_count();
}

void await_confirmation(leader_actor* self, conf_change_request request) {
  auto& s = self->state;
  request.round = s.rounds.last_sent + 1;
  request.deadline = self->now() + 2 * self->node().timing.election_timeout_min;
  s.conf_changes.pending = std::move(request);
}

std::optional<conf_change_request> take_confirmed(leader_actor* self) {
  auto& pending = self->state.conf_changes.pending;
  if (!pending) return std::nullopt;
  const auto target = node_id_of(pending->change->name);
  const auto has_confirmed = [&](const tracked_follower& f) {
    const bool remains_voter =
        f.node == target ? pending->change->action == conf_change_action::promote : f.is_voter();
    return !remains_voter || f.contact.round() >= pending->round;
  };
  if (!std::ranges::all_of(self->state.followers, has_confirmed) && self->now() < pending->deadline)
    return std::nullopt;
  return std::exchange(pending, std::nullopt);
}

void apply_configuration(leader_actor* self) {
  auto& s = self->state;
  const auto& current = self->configuration();
  // A new leader optimistically assumes that the existing followers are caught up and pipelines
  // immediately. A member added later starts in probing mode.
  const follower_progress initial{
      s.epoch_start_index.is_none() ? progress_state::replicating : progress_state::probing,
      self->log().last_index().next()};
  for (const auto& member : current.members())
    if (member.node != self->node().id && s.find(member.node) == nullptr)
      s.followers.push_back(
          {member.node, initial, follower_contact{self->now()}, lag_tracker{s.started_at}});
  for (auto& f : s.followers) {
    f.membership = current.find(f.node) == nullptr ? follower_membership::removed
                   : current.is_voter(f.node)      ? follower_membership::voter
                                                   : follower_membership::learner;
    if (!f.is_removed()) f.witness = current.is_witness(f.node);
    if (!f.is_voter() || f.witness) f.sync.exclude();
  }
  in_sync::update_gauge(self);
  self->publish_member_addresses();
}

bool on_commit(leader_actor* self) {
  auto& s = self->state;
  const auto& current = self->configuration();
  if (current.index() > self->store().commit) return false;
  if (current.index() > s.conf_changes.reported_index) {
    s.conf_changes.reported_index = current.index();
    self->node().ports.log->write(
        self->group().partition_event_severity(),
        "the members of " + self->group().name + " are " + to_string(current));
  }
  return !current.is_voter(self->node().id);
}

void erase_removed_followers(leader_actor* self, duration timeout) {
  auto& s = self->state;
  const auto removal_index = self->configuration().index();
  if (removal_index > self->store().commit) return;
  std::erase_if(s.followers, [&](tracked_follower& f) {
    if (!f.is_removed()) return false;
    const bool is_done = f.membership == follower_membership::removal_sent ||
                         self->now() - f.contact.silent_since() > timeout;
    if (is_done)
      snapshot_sender::cancel(self, f.node);
    else if (f.progress.match() >= removal_index)
      f.membership = follower_membership::removal_sent;
    return is_done;
  });
}

}  // namespace understudy::conf_change
