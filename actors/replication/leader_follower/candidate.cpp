// An election runs through these functions:
// 1. campaign_after_lease() waits until this replica's promise not to vote (lease.hpp) has expired.
// 2. start_pre_vote() asks the voters whether they would elect this node.
// 3. campaign() enters the next epoch, stores this node's own vote, and requests the real votes.
// 4. become_leader() ends the role.
// handle_vote_reply() counts the replies, and leads from step 2 to 3, and from 3 to 4. If they do
// not suffice, schedule_retry() returns to step 1.
//
// A vote is *uncertain* if the voter may have lost entries that it had acknowledged
// (voting_rules.hpp). Files are *rolled back* if they are older than what the replica has
// acknowledged, as after the restore of a backup.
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

void handle_vote_reply(candidate_actor* self, message::VoteReply::Reader reply, const sender& from);
void handle_submit(candidate_actor* self, const frame& f, const sender& from);
void proxy_open_session(candidate_actor* self, const frame& f, const sender& from);
void handle_voter_state(candidate_actor* self, message::RecoveryStateReply::Reader reply,
                        const sender& from);
void add_candidate_status(candidate_actor* self, message::ServiceStatus::Builder status);
void add_candidate_facts(candidate_actor* self, replica_facts& facts);
void campaign_after_lease(candidate_actor* self);
void campaign(candidate_actor* self);

}  // namespace

caf::behavior candidate(candidate_actor* self) {
  self->attach_log();
  self->announce_leader(node_id{});

  // The rival handlers make the candidate step down for a leader or a newer epoch.
  dispatch_table table{rival_handlers(self)};
  table.add(on<message::VoteReply>(std::bind_front(handle_vote_reply, self)));
  table.add(on<message::RecoveryStateReply>(std::bind_front(handle_voter_state, self)));
  table.add(on_frame<message::SubmitBatch>(std::bind_front(handle_submit, self)));
  table.add(on_frame<message::OpenSession>(std::bind_front(proxy_open_session, self)));

  // In a transfer, the leader has asked for this election, so neither its lease nor a pre-vote
  // needs to protect it.
  self->state.by_transfer = self->started_by_transfer();
  if (self->started_by_transfer())
    campaign(self);
  else
    campaign_after_lease(self);

  return self->serve_role(std::move(table),
                          {.on_status = std::bind_front(add_candidate_status, self),
                           .add_facts = std::bind_front(add_candidate_facts, self)});
}

void candidate_state::check_invariants(const replica_store& store) const {
  // In the vote phase, the log always records a vote for the current epoch.
  if (current_phase == phase::vote) ensure(!store.log->vote().candidate.is_none());
}

namespace {

// -- Handlers

void become_leader(candidate_actor* self);
bool are_votes_current(candidate_actor* self);

void handle_vote_reply(candidate_actor* self, message::VoteReply::Reader reply,
                       const sender& from) {
  auto& s = self->state;
  if (from.epoch > self->epoch()) {
    // Adopt the newer epoch. Otherwise a voter with a higher epoch and a shorter log would reject
    // this candidate forever.
    self->state.current_phase = candidate_state::phase::pre_vote;
    self->store_vote({.epoch = from.epoch, .candidate = {}}, [] {});
    self->transition_to(role::follower, self->name_of(from.node) + " has a newer epoch");
    return;
  }

  // Ignore a vote requested before this node lost its disk. That election may have used the same
  // epoch with a different log.
  const bool for_previous_disk = reply.getCandidateDiskId() != 0 &&
                                 reply.getCandidateDiskId() != self->store().recovery.disk_id;
  if (for_previous_disk) return;

  // Count only a recent grant by a voter that answers the current phase. A pre-vote is for the
  // epoch that the candidate has not entered yet.
  const bool in_pre_vote = s.current_phase == candidate_state::phase::pre_vote;
  const auto expected = in_pre_vote ? self->epoch().next() : self->epoch();
  const bool answers_current_phase =
      reply.getPreVote() == in_pre_vote && reply.getForEpoch() == expected.value;
  if (!reply.getGranted() || !answers_current_phase) return;
  if (!are_votes_current(self) || !self->configuration().is_voter(from.node)) return;

  // The group's time must not go back when this node leads, so take over the voter's time.
  self->store().clock.advance_to(reply.getTimeMillis(), self->now());
  self->node().observed->clocks.record(from.node, reply.getWallMillis(), self->now());

  // Once enough voters agree, a pre-vote leads to the vote, and a vote to the leadership.
  const bool voter_certain = !reply.getUncertain();
  if (!s.tally.grant(from.node, voter_certain)) return;
  if (in_pre_vote)
    campaign(self);
  else if (s.own_vote_durable)
    become_leader(self);
}

/// Serves the reads that need no leader, and tells the client of any other batch to look elsewhere.
void handle_submit(candidate_actor* self, const frame& f, const sender& from) {
  if (try_proxy(*self, f, from)) return;
  if (!follower_reads::try_enqueue(self, self->state.reads, f, from))
    redirect(*self, f, from, /*leader=*/node_id{});
}

void proxy_open_session(candidate_actor* self, const frame& f, const sender& from) {
  // There is no leader to forward to. Unless a proxy takes the request, the client retries.
  (void)try_proxy(*self, f, from);
}

void handle_voter_state(candidate_actor* self, message::RecoveryStateReply::Reader reply,
                        const sender& from) {
  self->state.quorum_loss.handle_reply(*self, reply, from);
}

void add_candidate_status(candidate_actor* self, message::ServiceStatus::Builder status) {
  self->state.quorum_loss.fill_status(*self, status);
}

void add_candidate_facts(candidate_actor* self, replica_facts& facts) {
  facts.quorum_problem = self->state.quorum_loss.problem(*self);
}

// -- The election: wait for the lease, pre-vote, vote, lead

void start_pre_vote(candidate_actor* self);
void request_votes(candidate_actor* self, bool pre_vote);
void schedule_retry(candidate_actor* self);
bool is_vote_certain(candidate_actor* self);
std::string describe_wait_of_only_voter(candidate_actor* self);

/// Starts a pre-vote as soon as the read lease that this replica granted to a leader has expired.
void campaign_after_lease(candidate_actor* self) {
  if (!self->has_granted_lease()) {
    start_pre_vote(self);
    return;
  }
  self->after(self->store().lease_granted_until - self->now(), [self] {
    if (!self->is_ending()) campaign_after_lease(self);
  });
}

/// Starts the pre-vote phase: asks whether the voters would elect this node in the next epoch.
void start_pre_vote(candidate_actor* self) {
  if (const auto reason = describe_wait_of_only_voter(self); !reason.empty()) {
    self->announce_leader(node_id{}, reason);
    schedule_retry(self);
    return;
  }

  // The only voter of a group needs nobody else's pre-vote.
  auto& s = self->state;
  s.current_phase = candidate_state::phase::pre_vote;
  s.tally = rules::vote_tally{self->configuration().voters()};
  if (s.tally.grant(self->node().id, is_vote_certain(self))) {
    campaign(self);
    return;
  }

  // Ask the voters. Also ask for their recovery states, to explain why an election cannot succeed.
  schedule_retry(self);
  request_votes(self, /*pre_vote=*/true);
  s.quorum_loss.poll_voters(*self, s.attempt);
}

/// Starts the vote phase: enters the next epoch and persists a vote for this node.
///
/// Normally the candidate requests votes once its own vote is durable. The write has no timeout,
/// because the vote of a retry would only queue behind the pending write. During a leadership
/// transfer, the candidate requests votes immediately, because clients are waiting. In both cases,
/// the candidate must not lead before its own vote is durable. Otherwise the node could restart and
/// win the same epoch a second time, with a different log.
void campaign(candidate_actor* self) {
  // Forget the votes of the previous attempt, and cancel its retry timer.
  auto& s = self->state;
  s.current_phase = candidate_state::phase::vote;
  s.tally = rules::vote_tally{self->configuration().voters()};
  s.own_vote_durable = false;
  s.requested_at.reset();
  ++s.attempt;
  s.retry_timer.cancel();

  // Enter the next epoch, and vote for this node.
  const auto epoch = self->store().next_epoch();
  self->store().epochs_to_skip = 0;
  self->store_vote({epoch, self->node().id}, [self, epoch] {
    // The role may have ended or seen a newer epoch during the write.
    if (self->is_ending() || self->epoch() != epoch) return;
    auto& current = self->state;
    schedule_retry(self);
    current.own_vote_durable = true;

    // Votes that were requested before the write count only if the write was short. If there was no
    // such request, or if it is too old, request the votes now.
    const bool in_time = are_votes_current(self);
    if (!in_time) current.tally = rules::vote_tally{self->configuration().voters()};
    if (current.tally.grant(self->node().id, is_vote_certain(self)))
      become_leader(self);
    else if (!in_time)
      request_votes(self, /*pre_vote=*/false);
  });

  // In a transfer, the voters write their votes in parallel with this node.
  if (s.by_transfer && !s.own_vote_durable) request_votes(self, /*pre_vote=*/false);
}

/// Ends the role as the winner of the election, and records if the election may have lost writes.
void become_leader(candidate_actor* self) {
  ensure(self->state.own_vote_durable);
  const auto& votes = self->state.tally;
  if (votes.has_certain_majority()) {
    self->transition_to(role::leader, self->start_reason());
    return;
  }

  // Without a majority of certain votes, the log may lack committed entries. The operator reads the
  // warning in the event that announces the new leader.
  coverage_mark(coverage_point::majority_lost_power);
  self->store().lossy_election_epoch = self->epoch();
  self->transition_to(role::leader,
                      self->start_reason() +
                          "; too many replicas lost power or were restored from backups at the "
                          "same time: acknowledged writes that no replica still has are lost");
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

/// Schedules another election attempt after a randomized delay, which makes split votes unlikely.
/// The retry drops the leadership-transfer flag: the flag lets voters override a lease grant, and
/// by the time of the retry a new leader may depend on that grant.
void schedule_retry(candidate_actor* self) {
  ++self->state.attempt;
  self->state.retry_timer.restart(*self, self->election_timeout() / 2, [self] {
    if (self->is_ending()) return;
    self->state.by_transfer = false;
    campaign_after_lease(self);
  });
}

/// Returns true unless this replica may have lost entries that it has acknowledged.
bool is_vote_certain(candidate_actor* self) {
  return !self->store().recovery.is_uncertain();
}

/// Returns true if the votes were requested at most one minimum election timeout ago. Older votes
/// must not count, even if this node was paused: a voter may have lost its disk and been readmitted
/// since voting (see recovery_state.hpp).
bool are_votes_current(candidate_actor* self) {
  const auto& requested_at = self->state.requested_at;
  return requested_at &&
         self->now() - *requested_at <= duration{self->node().timing.election_timeout_min};
}

// -- An only voter whose files were restored from a backup

std::vector<std::string> nodes_to_confirm_view(const node_context& node);

/// Returns why this node must not campaign although its rolled-back log names it as the only voter,
/// or an empty string if it may campaign.
///
/// Suppose that node a is the only voter, and its files are backed up. The group then grows to a, b
/// and c, and later the files are restored. Node a would elect itself without asking anybody, and
/// start a second history. The assignment would reveal the growth, but the cluster view of node a
/// may be as old as its log, so other nodes must confirm that view first.
std::string describe_wait_of_only_voter(candidate_actor* self) {
  const auto assigned = self->group().current_assignment();
  const bool is_only_voter = self->configuration().voter_count() <= 1;
  if (!self->store().recovery.rolled_back || !is_only_voter) return {};

  // A forced recovery has chosen the surviving replica, so the operator has decided already.
  if (!assigned || assigned->surviving_disk != 0) return {};

  // If the assignment names other full replicas, the group has grown since the backup.
  const auto& node = self->node();
  const auto files = "the files of " + node.name;
  std::vector<std::string> names;
  for (const auto each : assigned->replicas)
    if (each != node.id && !rules::is_joining(*assigned, each)) names.push_back(node.name_of(each));
  if (!names.empty())
    return waiting_for_nodes_text(names, files + " are older than the group's other replicas");

  // The assignment agrees with the log, which proves something only if the view is current.
  names = nodes_to_confirm_view(node);
  if (names.empty()) return {};
  return waiting_for_nodes_text(names, files + " are a copy, and the replica may have moved since");
}

/// Returns the nodes that have yet to confirm this node's cluster view, by a heartbeat that names
/// no newer view. The result is empty once a majority of the metadata group has confirmed the view.
std::vector<std::string> nodes_to_confirm_view(const node_context& node) {
  const auto view = node.view();
  // A node has confirmed the view if it has reported some version, and no higher one than this
  // node's.
  constexpr std::uint64_t first_version = 1;
  const auto silent = node.views->nodes_behind(first_version, node.id);
  const auto not_ahead = node.views->nodes_behind(view->version + 1, node.id);
  const auto voters = view->replicas_of(metadata_group_name, /*partition=*/0);
  std::vector<std::string> names;
  std::size_t confirming_voters = 0;
  for (const auto& each : view->nodes) {
    if (each.id == node.id) continue;
    const bool has_confirmed =
        std::ranges::count(silent, each.name) == 0 && std::ranges::count(not_ahead, each.name) > 0;
    if (!has_confirmed)
      names.push_back(each.name);
    else if (std::ranges::count(voters, each.id) > 0)
      ++confirming_voters;
  }
  if (confirming_voters >= rules::majority(voters.size())) names.clear();
  return names;
}

}  // namespace

}  // namespace understudy::raft
