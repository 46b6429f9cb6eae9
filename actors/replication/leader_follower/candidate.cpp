#include "actors/replication/leader_follower/candidate.hpp"

#include "actors/replication/leader_follower/election/vote_messages.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/leader_follower/recovery/quorum_loss_detector.hpp"
#include "actors/replication/leader_follower/recovery/rollback_detector.hpp"
#include "actors/replication/replica/reporting.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"

namespace understudy::raft {

namespace {

void campaign_after_lease(candidate_actor* self);

/// Schedules another election attempt after a randomized delay, which makes split votes unlikely.
/// The retry drops the leadership-transfer flag: the flag lets voters override a lease grant, and
/// by the time of the retry a new leader may depend on that grant.
void schedule_retry(candidate_actor* self) {
  const auto attempt = ++self->state.attempt;
  self->after(self->election_timeout() / 2, [self, attempt] {
    if (self->is_ending() || self->state.attempt != attempt) return;
    self->state.by_transfer = false;
    campaign_after_lease(self);
  });
}

void request_votes(candidate_actor* self, bool pre_vote) {
  self->state.requested_at = self->now();
  const auto end = self->log_end();
  self->broadcast<message::VoteRequest>(
      self->configuration().voters(), [&](message::VoteRequest::Builder request) {
        request.setLastIndex(end.index.value);
        request.setLastEpoch(end.epoch.value);
        request.setPreVote(pre_vote);
        request.setTransfer(self->state.by_transfer);
        request.setDiskId(self->store().recovery.disk_id);
        rollback_detector::fill_positions(rollback_detector::positions_from_log(*self), request);
      });
}

bool is_vote_certain(candidate_actor* self) {
  return !self->store().recovery.is_uncertain();
}

void become_leader(candidate_actor* self) {
  const auto& votes = self->state.tally;
  if (votes.has_certain_majority()) return self->transition_to(role::leader, self->start_reason());
  coverage_mark(coverage_point::majority_lost_power);
  self->store().lossy_election_epoch = self->epoch();
  self->transition_to(role::leader,
                      self->start_reason() +
                          "; too many replicas lost power or were restored from backups at the "
                          "same time: acknowledged writes that no replica still has are lost");
}

/// Returns true if the votes were requested at most one minimum election timeout ago. Older votes
/// must not count, even if this node was paused: a voter may have lost its disk and been readmitted
/// since voting (see recovery_state.hpp).
bool are_votes_current(candidate_actor* self) {
  const auto& requested_at = self->state.requested_at;
  return requested_at &&
         self->now() - *requested_at <= duration{self->node().timing.election_timeout_min};
}

/// Starts the vote phase: enters the next epoch and persists a vote for this node.
///
/// Normally the candidate requests votes once its own vote is durable. The write has no timeout,
/// because the vote of a retry would only queue behind the pending write. During a leadership
/// transfer, the candidate requests votes immediately, because clients are waiting. In both cases,
/// the candidate must not lead before its own vote is durable. Otherwise the node could restart and
/// win the same epoch a second time, with a different log.
void campaign(candidate_actor* self) {
  auto& s = self->state;
  s.current_phase = candidate_state::phase::vote;
  s.tally = rules::vote_tally{self->configuration().voters()};
  s.own_vote_durable = false;
  s.requested_at.reset();
  ++s.attempt;
  const auto epoch = self->store().next_epoch();
  self->store().epochs_to_skip = 0;
  self->store_vote({epoch, self->node().id}, [self, epoch] {
    if (self->is_ending() || self->epoch() != epoch) return;
    auto& current = self->state;
    schedule_retry(self);
    current.own_vote_durable = true;
    const bool in_time = are_votes_current(self);
    if (!in_time) current.tally = rules::vote_tally{self->configuration().voters()};
    if (current.tally.grant(self->node().id, is_vote_certain(self))) return become_leader(self);
    if (!in_time) request_votes(self, false);
  });
  if (s.by_transfer && !s.own_vote_durable) request_votes(self, false);
}

/// Returns the nodes that have yet to confirm this node's cluster view, by a heartbeat that names
/// no newer view. The result is empty once a majority of the metadata group has confirmed the view.
std::vector<std::string> nodes_to_confirm_view(const node_context& node) {
  const auto view = node.view();
  const auto silent = node.views->nodes_behind(1, node.id);
  const auto not_ahead = node.views->nodes_behind(view->version + 1, node.id);
  const auto voters = view->replicas_of(metadata_group_name, 0);
  std::vector<std::string> names;
  std::size_t confirming_voters = 0;
  for (const auto& each : view->nodes) {
    if (each.id == node.id) continue;
    if (std::ranges::count(silent, each.name) > 0 || std::ranges::count(not_ahead, each.name) == 0)
      names.push_back(each.name);
    else if (std::ranges::count(voters, each.id) > 0)
      ++confirming_voters;
  }
  if (confirming_voters >= rules::majority(voters.size())) names.clear();
  return names;
}

/// Returns why this node must not campaign although its rolled-back log names it as the only voter,
/// or an empty string.
///
/// Suppose that the files of a are backed up, the group grows to a, b and c, or moves to b, and the
/// files are restored. No other voter could refuse a, so a would start a second history. The
/// assignment shows the change, but a's view may be as old as its log.
std::string describe_wait_of_only_voter(candidate_actor* self) {
  const auto assigned = self->group().current_assignment();
  if (!self->store().recovery.rolled_back || self->configuration().voter_count() > 1 || !assigned ||
      assigned->surviving_disk != 0)
    return {};
  const auto& node = self->node();
  const auto files = "the files of " + node.name;
  std::vector<std::string> names;
  for (const auto each : assigned->replicas)
    if (each != node.id && !rules::is_joining(*assigned, each)) names.push_back(node.name_of(each));
  if (!names.empty())
    return waiting_for_nodes_text(names, files + " are older than the group's other replicas");
  names = nodes_to_confirm_view(node);
  if (names.empty()) return {};
  return waiting_for_nodes_text(names, files + " are a copy, and the replica may have moved since");
}

void start_pre_vote(candidate_actor* self) {
  if (const auto reason = describe_wait_of_only_voter(self); !reason.empty()) {
    self->announce_leader({}, reason);
    return schedule_retry(self);
  }
  auto& s = self->state;
  s.current_phase = candidate_state::phase::pre_vote;
  s.tally = rules::vote_tally{self->configuration().voters()};
  if (s.tally.grant(self->node().id, is_vote_certain(self))) return campaign(self);
  schedule_retry(self);
  request_votes(self, true);
  s.quorum_loss.poll_voters(*self, s.attempt);
}

/// Starts a pre-vote as soon as the read lease that this replica granted to a leader has expired.
void campaign_after_lease(candidate_actor* self) {
  if (!self->has_granted_lease()) return start_pre_vote(self);
  self->after(self->store().lease_granted_until - self->now(), [self] {
    if (!self->is_ending()) campaign_after_lease(self);
  });
}

void handle_vote_reply(candidate_actor* self, message::VoteReply::Reader reply,
                       const sender& from) {
  auto& s = self->state;
  if (from.epoch > self->epoch()) {
    // Adopt the newer epoch. Otherwise a voter with a higher epoch and a shorter log would reject
    // this candidate forever.
    self->state.current_phase = candidate_state::phase::pre_vote;
    self->store_vote({from.epoch, {}}, [] {});
    return self->transition_to(role::follower, self->name_of(from.node) + " has a newer epoch");
  }
  const bool for_previous_disk = reply.getCandidateDiskId() != 0 &&
                                 reply.getCandidateDiskId() != self->store().recovery.disk_id;
  // Ignore a vote requested before this node lost its disk. That election may have used the same
  // epoch with a different log.
  if (for_previous_disk) return;
  const bool in_pre_vote = s.current_phase == candidate_state::phase::pre_vote;
  const auto expected = in_pre_vote ? self->epoch().next() : self->epoch();
  if (!reply.getGranted() || reply.getPreVote() != in_pre_vote ||
      reply.getForEpoch() != expected.value)
    return;
  if (!are_votes_current(self) || !self->configuration().is_voter(from.node)) return;
  self->store().clock.advance_to(reply.getTimeMillis(), self->now());
  self->node().observed->clocks.record(from.node, reply.getWallMillis(), self->now());
  const bool voter_certain = !reply.getUncertain();
  if (!s.tally.grant(from.node, voter_certain)) return;
  if (in_pre_vote) return campaign(self);
  if (s.own_vote_durable) become_leader(self);
}

void handle_submit(candidate_actor* self, const frame& f, const sender& from) {
  if (try_proxy(*self, f, from)) return;
  if (!follower_reads::try_enqueue(self, self->state.reads, f, from)) redirect(*self, f, from, {});
}

}  // namespace

void candidate_state::check_invariants(const replica_store& store) const {
  // In the vote phase, the log always records a vote for the current epoch.
  if (current_phase == phase::vote) ensure(!store.log->vote().candidate.is_none());
}

caf::behavior candidate(candidate_actor* self) {
  self->attach_log();
  self->announce_leader({});
  dispatch_table table{rival_handlers(self)};
  table.add(on<message::VoteReply>(std::bind_front(handle_vote_reply, self)));
  table.add(on<message::RecoveryStateReply>([self](auto reply, const sender& from) {
    self->state.quorum_loss.handle_reply(*self, reply, from);
  }));
  table.add(on_frame<message::SubmitBatch>(std::bind_front(handle_submit, self)));
  table.add(on_frame<message::OpenSession>(
      [self](const frame& f, const sender& from) { (void)try_proxy(*self, f, from); }));
  self->state.by_transfer = self->started_by_transfer();
  if (self->started_by_transfer())
    campaign(self);
  else
    campaign_after_lease(self);
  return self->serve_role(std::move(table),
                          {.on_status =
                               [self](message::ServiceStatus::Builder status) {
                                 self->state.quorum_loss.fill_status(*self, status);
                               },
                           .add_facts =
                               [self](replica_facts& facts) {
                                 facts.quorum_problem = self->state.quorum_loss.problem(*self);
                               }});
}

}  // namespace understudy::raft
