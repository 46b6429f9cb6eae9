// A membership change takes these steps:
// 1. propose() calls process(), which checks the change with evaluate().
// 2. If the number of voters changes, process() first starts a heartbeat round, and keeps the
//    request in `pending_`. resume() calls process() again once enough voters have answered.
// 3. process() appends the new configuration, and apply_configuration() updates the followers at
//    once.
// 4. on_commit() reports the change, and makes a removed leader step down.
// 5. erase_removed_followers() later drops a follower that was removed.
#include "actors/replication/leader_follower/membership/conf_change.hpp"

#include "actors/replication/leader_follower/leader.hpp"
#include "actors/replication/leader_follower/log/in_sync.hpp"
#include "actors/replication/leader_follower/log/replicator.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/leader_follower/membership/replica_mover.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_sender.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

/// Collects what the rules need to know of the leader and its followers.
conf_change_context make_conf_change_context(leader_actor* self,
                                             const conf_change_request& request) {
  const auto& s = self->state;
  conf_change_context context;
  context.leader = self->node().id;
  context.commit = self->store().commit;
  context.own_epoch_committed = context.commit >= s.epoch_start_index;
  context.lag_max = self->group().acknowledge.in_sync_lag;
  const duration timeout = 2 * self->node().timing.election_timeout_min;
  for (const auto& f : s.followers) {
    const auto replied_at = f.contact.last_reply_at();
    context.followers.push_back(
        {.node = f.node,
         .reachable = self->now() - replied_at <= timeout && f.contact.round() >= request.round,
         .recovering = f.disk.is_recovering(),
         .lag = f.sync.lag(replied_at, self->now())});
  }
  return context;
}

/// Returns true if the membership change alters the number of voters and the voters have not yet
/// confirmed that they are alive. Recent contact is not enough: a voter may have lost its disk
/// since then. Without an available majority of the new voters, the group might never commit again.
bool needs_confirmation(leader_actor* self, const conf_change_request& request,
                        const conf_change_decision& decision) {
  if (decision.outcome != conf_change_outcome::propose || request.round > 0) return false;
  return group_configuration{{}, decision.new_members}.voter_count() !=
         self->configuration().voter_count();
}

std::uint64_t assignment_version_of(leader_actor* self) {
  const auto target = self->group().current_assignment();
  return target ? target->version : 0;
}

}  // namespace

conf_changer::conf_changer(leader_actor* self) : self_(self) {
  const auto index = self->configuration().index();
  // A configuration that was committed before this epoch is no news.
  if (index <= self->store().commit) reported_index_ = index;
}

std::string conf_changer::propose(conf_change_spec change) {
  const auto decision = process({std::move(change), assignment_version_of(self_)});
  return decision.outcome == conf_change_outcome::propose ? "changing the members" : decision.text;
}

/// Decides whether the leader can propose the requested membership change. If `request.round` is
/// set, only followers that have acknowledged the heartbeat with that number count as reachable.
conf_change_decision conf_changer::evaluate(const conf_change_request& request) const {
  if (request.assignment_version != assignment_version_of(self_))
    return {conf_change_outcome::rejected, "the assignment has changed", {}};
  if (self_->state.transfer.is_active())
    return {conf_change_outcome::retry_later, "a leadership transfer is in progress", {}};
  if (pending_ && request.round == 0)
    return {conf_change_outcome::retry_later, "another membership change is in progress", {}};

  // Only a move can relieve a full disk, so a change may use the space that is left for deletes.
  constexpr std::uint64_t entry_bytes_max = 4096;
  if (!self_->log().has_room(entry_bytes_max))
    return {
        conf_change_outcome::rejected, "no space left on the leader's disk, free some space", {}};
  return rules::check_conf_change(self_->configuration(), request.change,
                                  make_conf_change_context(self_, request));
}

/// Appends the change if it is possible, or first asks the voters for a proof of liveness.
conf_change_decision conf_changer::process(conf_change_request request) {
  auto& s = self_->state;
  auto decision = evaluate(request);

  // Ask the voters to prove that they are alive. resume() calls this function again once they have
  // answered the next heartbeat round.
  if (needs_confirmation(self_, request, decision)) {
    request.round = s.rounds.last_sent() + 1;
    request.deadline = self_->now() + 2 * self_->node().timing.election_timeout_min;
    pending_ = std::move(request);
    replicator::broadcast_heartbeat(self_);
    return decision;
  }

  // Append the new configuration. The open batch of client requests has reserved the next log
  // index, so it goes first.
  if (decision.outcome == conf_change_outcome::propose) {
    s.pipeline.propose_batch();
    entry_content content;
    content.members = decision.new_members;
    content.assignment_version =
        std::max(self_->configuration().assignment_version(), assignment_version_of(self_));
    s.pipeline.propose(std::move(content));
  }
  return decision;
}

void conf_changer::resume() {
  if (!pending_) return;
  const auto target = node_id_of(pending_->change.name);
  const auto has_confirmed = [&](const tracked_follower& f) {
    const bool remains_voter =
        f.node == target ? pending_->change.action == conf_change_action::promote : f.is_voter();
    return !remains_voter || f.contact.round() >= pending_->round;
  };

  // A move continues as soon as a majority of the new voters has confirmed, and does not wait for a
  // voter that is down. While one of three voters is being replaced, the group has four voters and
  // needs three of them, so that phase should be short.
  const bool is_possible = evaluate(*pending_).outcome == conf_change_outcome::propose;
  const bool is_settled = is_possible ||
                          std::ranges::all_of(self_->state.followers, has_confirmed) ||
                          self_->now() >= pending_->deadline;
  if (!is_settled) return;

  // If the change is refused, the move proposes it again at a later heartbeat.
  auto request = std::move(*pending_);
  pending_.reset();
  (void)process(std::move(request));
}

void conf_changer::apply_configuration() {
  auto& s = self_->state;
  const auto& current = self_->configuration();

  // A new leader, which has no `epoch_start_index` yet, assumes that its followers have the whole
  // log, and pipelines at once. For a member that is added later, it first probes where the logs
  // match.
  const follower_progress initial{
      s.epoch_start_index.is_none() ? progress_state::replicating : progress_state::probing,
      self_->log().last_index().next()};
  for (const auto& member : current.members())
    if (member.node != self_->node().id && s.find(member.node) == nullptr)
      s.followers.push_back(
          {member.node, initial, follower_contact{self_->now()}, lag_tracker{s.started_at}});

  // Give each follower its place. A removed one stays until erase_removed_followers() drops it.
  const auto target = self_->group().current_assignment();
  for (auto& f : s.followers) {
    if (current.find(f.node) == nullptr)
      f.membership = follower_membership::removed;
    else if (current.is_voter(f.node))
      f.membership = follower_membership::voter;
    else
      f.membership = follower_membership::learner;

    // A learner that a move adds gets the existing data within the budget for moves. The survivors
    // of a forced recovery catch up like voters, even while the moves are paused.
    const bool is_joining = f.membership == follower_membership::learner && target &&
                            rules::is_joining(*target, f.node);
    if (!is_joining || target->surviving_disk != 0)
      f.copy.reset();
    else if (!f.copy)
      f.copy = budgeted_copy{self_->log().last_index()};

    if (!f.is_removed()) f.witness = current.is_witness(f.node);
    if (!f.is_voter() || f.witness) f.sync.exclude();
  }
  in_sync::update_gauge(self_);
}

void conf_changer::on_commit() {
  const auto& current = self_->configuration();
  if (current.index() > self_->store().commit) return;
  if (current.index() > reported_index_) {
    reported_index_ = current.index();
    self_->node().ports.log->write(
        self_->group().partition_event_severity(),
        "the members of " + self_->group().name + " are " + to_string(current));
    // The next step follows at once, to keep the time with an even number of voters short.
    if (replica_mover::is_moving(*self_)) self_->defer([this] { replica_mover::advance(self_); });
  }

  if (current.is_voter(self_->node().id) || self_removed_) return;
  self_removed_ = true;

  // Step down after the leader's own removal (Raft thesis, 4.2.2). A final heartbeat carries the
  // commit index to the remaining members, which then elect a new leader.
  replicator::broadcast_heartbeat(self_);
  self_->defer(
      [this] { self_->transition_to(role::follower, "this node was removed from the group"); });
}

void conf_changer::erase_removed_followers(duration timeout) {
  auto& s = self_->state;
  const auto removal_index = self_->configuration().index();
  if (removal_index > self_->store().commit) return;

  // This takes two heartbeats. The first finds that the follower has the removal, and carries the
  // commit index to it. The second drops the follower.
  std::erase_if(s.followers, [&](tracked_follower& f) {
    if (!f.is_removed()) return false;
    const bool is_done = f.membership == follower_membership::removal_sent ||
                         self_->now() - f.contact.silent_since() > timeout;
    if (is_done)
      snapshot_sender::cancel(self_, f.node);
    else if (f.progress.match() >= removal_index)
      f.membership = follower_membership::removal_sent;
    return is_done;
  });
}

}  // namespace understudy::raft
