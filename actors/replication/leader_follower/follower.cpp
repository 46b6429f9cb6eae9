// The follower's handlers, by topic: replication, elections, client requests, and recovery.
//
// An append request takes this path:
// 1. follow() adopts the sender's epoch (Raft's term), and restarts the election timer.
// 2. admit_entries() checks that the disk and the memory have space for the entries.
// 3. append_or_reject() runs Raft's consistency check, and appends the entries.
// 4. on_log_matched() advances the commit index.
// 5. on_durable() acknowledges the entries once they are on disk.
//
// A *salvaged* vote comes from a log that was set aside because it had *diverged*, that is, had
// committed entries that the leader lacks.
#include "actors/replication/leader_follower/follower.hpp"

#include "actors/replication/leader_follower/election/election_timer.hpp"
#include "actors/replication/leader_follower/election/vote_messages.hpp"
#include "actors/replication/leader_follower/log/log_appender.hpp"
#include "actors/replication/leader_follower/log/log_matching.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/leader_follower/membership/witness.hpp"
#include "actors/replication/leader_follower/recovery/rollback_detector.hpp"
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_receiver.hpp"
#include "actors/replication/replica/leader_tracker.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"

#include "messages/leader_follower.capnp.h"
#include "messages/request.capnp.h"

namespace understudy::raft {

namespace {

using namespace std::chrono_literals;

void handle_append(follower_actor* self, const frame& f, const sender& from);
void handle_snapshot_chunk(follower_actor* self, message::SnapshotChunk::Reader chunk,
                           const sender& from);
void on_durable(follower_actor* self);
void handle_vote_request(follower_actor* self, message::VoteRequest::Reader request,
                         const sender& from);
void handle_timeout_now(follower_actor* self, message::TimeoutNow::Reader request,
                        const sender& from);
void serve_or_forward(follower_actor* self, const frame& f, const sender& from);
void forward_open_session(follower_actor* self, const frame& f, const sender& from);
void handle_read_index_reply(follower_actor* self, message::ReadIndexReply::Reader reply,
                             const sender& from);
void handle_admitted(follower_actor* self, message::Admitted::Reader admitted, const sender& from);
void restore_salvaged_vote(follower_actor* self);
void add_leader_silence(follower_actor* self, replica_facts& facts);
void watch_follower_progress(follower_actor* self);

}  // namespace

caf::behavior follower(follower_actor* self) {
  self->attach_log([self] { on_durable(self); });
  watch_follower_progress(self);
  restore_salvaged_vote(self);
  election_timer::start(self);

  dispatch_table table{{
      on_frame<message::AppendRequest>(std::bind_front(handle_append, self)),
      on<message::VoteRequest>(std::bind_front(handle_vote_request, self)),
      on<message::TimeoutNow>(std::bind_front(handle_timeout_now, self)),
      on<message::SnapshotChunk>(std::bind_front(handle_snapshot_chunk, self)),
      on<message::Admitted>(std::bind_front(handle_admitted, self)),
      on_frame<message::SubmitBatch>(std::bind_front(serve_or_forward, self)),
      on<message::ReadIndexReply>(std::bind_front(handle_read_index_reply, self)),
      on_frame<message::OpenSession>(std::bind_front(forward_open_session, self)),
  }};
  return self->serve_role(
      std::move(table),
      {.on_node_status =
           [self](const node_status_changed& m) { election_timer::on_node_status(self, m); },
       .add_facts = std::bind_front(add_leader_silence, self)});
}

void follower_state::check_invariants(const replica_store& store) const {
  if (log_matched) ensure(verified_index <= store.log->last_index(), verified_index.value);
}

namespace {

// -- Replication

bool follow(follower_actor* self, const sender& leader);
void adopt_epoch(
    follower_actor* self, const vote& new_vote, std::function<void()> on_done = [] {});
void record_leader_status(follower_actor* self, message::AppendRequest::Reader request);
void grant_lease(follower_actor* self);
bool admit_entries(follower_actor* self, const log_appender::append_request& request,
                   node_id leader);
void append_or_reject(follower_actor* self, const log_appender::append_request& request,
                      node_id leader);
void on_log_matched(follower_actor* self, const log_appender::append_request& request,
                    node_id leader, log_index verified);
void track_catch_up(follower_actor* self, log_index leader_commit);
bool can_quiesce(follower_actor* self, const log_appender::append_request& content,
                 log_index verified);

/// Handles the leader's entries, or its heartbeat (Raft thesis, 3.5).
void handle_append(follower_actor* self, const frame& f, const sender& from) {
  opened_frame opened{f};
  const auto request = opened.body<message::AppendRequest>();
  const auto content = log_appender::read_request(request, f);
  if (!content) {
    report_dropped(self->node(), f, "malformed");
    return;
  }
  if (!follow(self, from)) return;
  record_leader_status(self, request);

  // A replica whose files cannot be trusted must neither store nor acknowledge anything.
  if (self->state.diverged) return;
  if (!witness::check_directory_kind(self, request.getWitness())) return;
  if (!rollback_detector::check_local_disk(self, request.getDurablePositions())) return;

  // Every request renews the leader's time and lease, even if the entries are then rejected.
  self->store().clock.sync_to_leader(request.getTimeMillis(), self->now());
  grant_lease(self);
  election_timer::unquiesce(self);
  if (admit_entries(self, *content, from.node)) append_or_reject(self, *content, from.node);
}

/// Handles a part of the snapshot that replaces entries which the leader no longer has.
void handle_snapshot_chunk(follower_actor* self, message::SnapshotChunk::Reader chunk,
                           const sender& from) {
  if (!follow(self, from)) return;
  election_timer::unquiesce(self);

  // Decide whether the replica still counts as caught up, on which the node's readiness depends.
  // Overload alone can push a follower beyond the leader's retained log, and must not make the node
  // unready. So give up that status only if no append has matched for a whole request timeout.
  const auto matched_at = self->state.matched_at;
  const bool is_brief =
      matched_at && self->now() - *matched_at < self->node().timing.request_timeout;
  if (log_index{chunk.getIndex()} > self->log().last_index() && !is_brief)
    self->store().catch_up.restart();

  if (witness::check_directory_kind(self, chunk.getWitness()))
    snapshot_receiver::handle_chunk(self, chunk, from);
}

/// Acknowledges the entries that have just reached the disk.
void on_durable(follower_actor* self) {
  auto& s = self->state;
  self->maintain_state();
  follower_reads::serve_ready(self, s.reads);

  // Until the logs have been compared, the durable entries may be those of a former leader.
  if (!s.log_matched || self->leader().is_none()) return;
  log_appender::send_ack(self, self->leader(), log_appender::durable_match(self), s.round);
}

/// Follows the sender of an append or a snapshot chunk. Returns false if the message must be
/// ignored, because its epoch has ended, or because restore_salvaged_vote() has not finished.
bool follow(follower_actor* self, const sender& leader) {
  if (self->store().salvaged) return false;
  if (leader.epoch < self->epoch()) {
    // Reject the message with the current epoch, which makes the sender step down. Echo round 0
    // instead of the sender's round. The same node may lead the current epoch too, and would take
    // an old, high round for the confirmation of a round that it has not sent yet.
    log_appender::send_rejection(self, leader.node, self->log().last_index().next(), /*round=*/0,
                                 /*disk_full=*/false);
    return false;
  }

  // Enter the sender's epoch, and tell the local clients about a new leader.
  if (leader.epoch > self->epoch()) adopt_epoch(self, {.epoch = leader.epoch, .candidate = {}});
  if (self->leader() != leader.node) {
    self->state.log_matched = false;
    self->announce_leader(leader.node);
    follower_reads::serve_ready(self, self->state.reads);
  }
  election_timer::on_leader_contact(self);
  return true;
}

/// Enters a newer epoch and persists `new_vote`, which may name no candidate. Calls `on_done` when
/// the vote is durable.
void adopt_epoch(follower_actor* self, const vote& new_vote, std::function<void()> on_done) {
  auto& s = self->state;
  election_timer::unquiesce(self);
  self->store_vote(new_vote, std::move(on_done));

  // The log has been compared only with that of the former leader.
  s.log_matched = false;
  // The next leader numbers its heartbeat rounds from 1. Echoing a round number of the former
  // leader would confirm rounds that this follower never received.
  s.round = 0;
  self->announce_leader(node_id{});
}

/// Stores what an append request says about the leader and about this replica's place in the group.
void record_leader_status(follower_actor* self, message::AppendRequest::Reader request) {
  auto& store = self->store();
  store.leader_cannot_commit = request.getCannotCommit();
  if (store.snapshots)
    store.snapshots->set_turn(request.getSnapshotTurn() == self->node().id.value);

  // The disk is full, and the group commits entries that this replica lacks. It must no longer
  // report that it is caught up, because the group could not afford to lose another voter.
  if (store.log->is_full() && log_index{request.getCommit()} > store.log->last_index())
    store.catch_up.restart();

  // The leader may list its voters, because this replica's log may lack the latest configuration.
  if (!request.hasVoters()) return;
  store.is_named_voter = false;
  for (const auto each : request.getVoters())
    if (each == self->node().id.value) store.is_named_voter = true;
}

/// Grants the leader a read lease, if leases are enabled. The grant starts when the append request
/// arrives, not when the follower replies.
void grant_lease(follower_actor* self) {
  if (!self->group().acknowledge.read_lease) return;
  auto& until = self->store().lease_granted_until;
  until = std::max(until, self->now() + self->lease_grant_duration());
}

/// Returns true if the log can take the entries of `request` now. Otherwise sends the rejection.
bool admit_entries(follower_actor* self, const log_appender::append_request& request,
                   node_id leader) {
  if (request.entries.empty()) return true;
  auto& s = self->state;
  const auto bytes = log_appender::log_bytes_of(request.entries);
  // A snapshot installation would discard the entries without recording them in the loss journal.
  const bool is_installing = s.incoming_snapshot && s.incoming_snapshot->installing;
  const bool is_full = !is_installing && !self->log().has_room(bytes);
  if (!is_installing && !is_full && self->store().backlog->accepts_from_peer(bytes)) return true;

  // The leader resends the entries later. `is_full` tells it that the disk is the obstacle.
  log_appender::send_rejection(self, leader, self->log().last_index().next(), request.round,
                               is_full);
  return false;
}

/// Runs the log consistency check, and appends the entries if it passes (Raft thesis, 3.5).
void append_or_reject(follower_actor* self, const log_appender::append_request& request,
                      node_id leader) {
  const auto& store = self->store();
  const auto match =
      rules::match_previous(*store.log, request.previous, request.previous_epoch, store.commit);

  // The leader lacks an entry that this replica has committed, so the whole log is in doubt.
  if (match.diverged) {
    truncation_journal::handle_divergence(self, store.log->first_index());
    return;
  }

  // The logs differ at the previous entry. The hint tells the leader where to try next.
  if (!match.accepted) {
    track_catch_up(self, request.commit);
    log_appender::send_rejection(self, leader, match.hint, request.round, /*disk_full=*/false);
    return;
  }

  // The logs match up to the previous entry, so the new entries continue the local log.
  if (const auto verified = log_appender::append_entries(self, request))
    on_log_matched(self, request, leader, *verified);
}

/// Commits and acknowledges after an append has shown that the log matches up to `verified`.
void on_log_matched(follower_actor* self, const log_appender::append_request& request,
                    node_id leader, log_index verified) {
  auto& s = self->state;
  auto& store = self->store();
  // A delayed request of the same leader must not move the verified index or the round back.
  s.verified_index = s.log_matched ? std::max(s.verified_index, verified) : verified;
  s.log_matched = true;
  s.matched_at = s.last_contact;
  s.round = std::max(s.round, request.round);

  // Entries beyond `verified` may differ from the leader's, so the leader's commit index does not
  // apply to them.
  store.commit_up_to(std::min(request.commit, verified));
  self->maintain_state();
  follower_reads::serve_ready(self, s.reads);
  track_catch_up(self, request.commit);
  if (can_quiesce(self, request, verified)) s.quiescent = true;

  // New entries are acknowledged later, by on_durable(). A heartbeat is acknowledged immediately
  // with the current durable index.
  if (store.log->durable_index() >= verified || request.entries.empty())
    log_appender::send_ack(self, leader, log_appender::durable_match(self), request.round);
}

/// Updates whether the replica has caught up with `leader_commit`. It has once it has stored and
/// applied the entries up to that index, its records are consistent, and it counts toward quorums.
/// It must also have applied an entry of the current epoch, because until then, a new leader's
/// commit index may be too low.
void track_catch_up(follower_actor* self, log_index leader_commit) {
  auto& store = self->store();
  store.catch_up.update(leader_commit, self->now(), [&](log_index target) {
    return std::min(store.applied, store.log->durable_index()) >= target &&
           store.applied >= store.consistent_index &&
           store.log->epoch_at(store.applied) == self->epoch() &&
           store.feed->check_received_keys() && store.recovery.counts_for_quorum();
  });
}

/// Returns true if the follower can accept the leader's request to quiesce: the follower has made
/// durable, committed and applied the leader's whole log, and the leader's node is alive.
bool can_quiesce(follower_actor* self, const log_appender::append_request& content,
                 log_index verified) {
  const auto& store = self->store();
  const auto last = store.log->last_index();
  const bool is_requested = content.quiesce && content.entries.empty();
  const bool has_same_log = verified == last && content.commit == last;
  const bool has_no_work =
      store.commit == last && store.applied == last && store.log->durable_index() == last;
  // A quiescent follower could not tell its leader that it no longer prefers to follow.
  return is_requested && has_same_log && has_no_work && store.recovery.counts_for_quorum() &&
         !store.feed->awaits_key_samples() && election_timer::can_quiesce(self);
}

// -- Elections

void grant_vote(follower_actor* self, const rules::ballot& request);

/// Answers a request for a vote or a pre-vote (Raft thesis, 3.4 and 9.6).
void handle_vote_request(follower_actor* self, message::VoteRequest::Reader request,
                         const sender& from) {
  const auto ballot = read_ballot(request, from);
  const auto reply = [&](bool is_granted) {
    send_vote_reply(self, ballot, request.getPreVote(), is_granted);
  };

  // A replica that may have forgotten its vote or its entries could elect the wrong leader.
  const bool may_vote = !self->state.diverged && self->store().recovery.can_vote();
  if (!may_vote || !rollback_detector::check_local_disk(self, request.getDurablePositions())) {
    reply(/*is_granted=*/false);
    return;
  }

  // A read lease is a promise to elect nobody else. A transfer overrides it, because the holder of
  // the lease has asked for the election. A pre-vote changes no state.
  const bool lease_granted = self->has_granted_lease() && !request.getTransfer();
  if (request.getPreVote()) {
    const bool has_leader = election_timer::is_leader_alive(self, from.node) || lease_granted;
    reply(rules::should_grant_pre_vote(self->epoch(), self->log_end(), has_leader, ballot));
    return;
  }

  // A real vote goes to at most one candidate per epoch, whose log must be at least as new.
  election_timer::unquiesce(self);
  if (ballot.epoch < self->epoch() || lease_granted) {
    reply(/*is_granted=*/false);
  } else if (rules::should_grant_vote(self->log().vote(), self->log_end(), ballot)) {
    grant_vote(self, ballot);
  } else {
    // This refusal still enters the newer epoch, so that the former leader is rejected from now on.
    if (ballot.epoch > self->epoch()) adopt_epoch(self, {.epoch = ballot.epoch, .candidate = {}});
    reply(/*is_granted=*/false);
  }
}

/// Campaigns at once, because the leader transfers its leadership (Raft thesis, 3.10).
void handle_timeout_now(follower_actor* self, message::TimeoutNow::Reader request,
                        const sender& from) {
  if (!self->store().recovery.counts_for_quorum() || !election_timer::can_campaign(self)) return;
  // A delayed message of a former leader must not disrupt the current one.
  if (from.epoch != self->epoch() || from.node != self->leader()) return;

  // The pin keeps the balancer from moving the leadership away from an operator's choice.
  if (request.getPinned()) self->store().pinned_epoch = self->store().next_epoch();
  self->store().clock.sync_to_leader(request.getTimeMillis(), self->now());
  self->transition_to(role::candidate, self->name_of(from.node) + " transferred leadership",
                      /*pending=*/{}, /*transfer=*/true);
}

/// Stores the vote for `request`, and sends it once it is durable (Raft thesis, 3.8).
void grant_vote(follower_actor* self, const rules::ballot& request) {
  const auto on_vote_durable = [self, request] {
    // A newer epoch may have begun during the write, which makes the vote obsolete.
    if (self->epoch() != request.epoch) return;
    send_vote_reply(self, request, /*pre_vote=*/false, /*granted=*/true);
    if (!self->is_ending()) election_timer::reset(self);
  };

  // A new epoch and the vote in it take a single write.
  if (request.epoch > self->epoch())
    adopt_epoch(self, {request.epoch, request.candidate}, on_vote_durable);
  else
    self->store_vote({request.epoch, request.candidate}, on_vote_durable);

  // Give the candidate time to win before this replica campaigns itself.
  election_timer::reset(self);
}

// -- Client requests

void forward_to_leader(follower_actor* self, const frame& f, const sender& from);

/// Serves or forwards a batch of client requests.
void serve_or_forward(follower_actor* self, const frame& f, const sender& from) {
  if (try_proxy(*self, f, from)) return;
  // A witness stores no records, and thus cannot serve a read.
  const bool has_records = !self->store().recovery.witness;
  // If no leader emerges, the replica will answer such a read as a candidate.
  const bool may_serve = has_records && !self->store().feed->awaits_key_samples();
  if (!may_serve || !follower_reads::try_enqueue(self, self->state.reads, f, from))
    forward_to_leader(self, f, from);
}

void forward_open_session(follower_actor* self, const frame& f, const sender& from) {
  if (!try_proxy(*self, f, from)) forward_to_leader(self, f, from);
}

/// Advances the local commit index to the read index, but not beyond the part of the log that is
/// known to match the leader's log. Then serves the reads that were waiting for the reply.
void handle_read_index_reply(follower_actor* self, message::ReadIndexReply::Reader reply,
                             const sender& from) {
  auto& s = self->state;
  const bool is_from_leader = from.node == self->leader() && from.epoch == self->epoch();
  if (is_from_leader && s.log_matched) {
    self->store().commit_up_to(std::min(log_index{reply.getIndex()}, s.verified_index));
    self->maintain_state();
  }
  follower_reads::handle_read_index_reply(self, s.reads, reply);
}

/// Forwards a local client's frame unchanged to the leader, which replies directly to the client. A
/// frame from another node is redirected instead, so that no frame is forwarded twice.
void forward_to_leader(follower_actor* self, const frame& f, const sender& from) {
  const auto leader = self->leader();
  const bool is_local = from.node == self->node().id;
  // A live leader resumes heartbeats on receiving the forwarded frame.
  election_timer::unquiesce(self);

  // If the local client's frame cannot be sent, this replica knows of no leader that it can reach.
  if (is_local && !leader.is_none() && self->node().send(leader, f) == errc::none) return;
  redirect(*self, f, from, is_local ? node_id{} : leader);
}

// -- Recovery from a loss of data

/// Handles the leader's confirmation that this recovering replica has caught up and counts toward
/// quorums again. The replica may have voted in the current epoch before losing its disk. To rule
/// out a second vote, the replica records a vote for the current leader, which has already won.
void handle_admitted(follower_actor* self, message::Admitted::Reader admitted, const sender& from) {
  auto& s = self->state;
  auto next = self->store().recovery;

  // Only the current leader admits a replica, and only with the disk that it has seen catch up.
  const bool is_from_leader = from.epoch == self->epoch() && from.node == self->leader();
  if (!is_from_leader || admitted.getDiskId() != next.disk_id) return;
  if (next.counts_for_quorum() || s.admission_pending) return;
  s.admission_pending = true;

  // Keep an existing vote: a replica with a rolled-back disk may have voted for another candidate
  // in this epoch.
  const bool has_voted = !self->log().vote().candidate.is_none();
  if (!next.votes_intact && !has_voted) self->log().store_vote({from.epoch, from.node}, nullptr);

  // The admission takes effect once it is on disk.
  next.admit();
  next.initial_members = read_initial_members(admitted);
  persist_recovery_state(self, std::move(next), [self] {
    coverage_mark(coverage_point::admitted);
    const bool is_joining =
        rules::is_joining(self->group().assignment_or_all_nodes(), self->node().id);
    self->node().ports.log->write(
        is_joining ? severity::info : self->group().partition_event_severity(),
        self->node().name + " has caught up and counts toward the quorum again");
  });
}

/// Copies the vote from the quarantined log of a diverged replica into the new log. A replica that
/// forgets its vote may not vote again until a leader readmits the replica. If a majority forgot
/// their votes, no leader could be elected.
void restore_salvaged_vote(follower_actor* self) {
  const auto salvaged = self->store().salvaged;
  if (!salvaged) return;
  // The vote becomes durable before the recovery state.
  self->log().store_vote(salvaged->last_vote, nullptr);
  auto next = self->store().recovery;
  next.votes_intact = salvaged->votes_intact;
  next.rolled_back = salvaged->rolled_back;
  persist_recovery_state(self, std::move(next), [self] {
    self->store().salvaged.reset();
    self->store().last_vote_intact = true;
  });
}

// -- Monitoring

/// Reports the replica as leaderless if its leader is silent. A replica that cannot campaign, such
/// as a witness, stays a follower and keeps naming its last leader, so the role alone would not
/// show it.
void add_leader_silence(follower_actor* self, replica_facts& facts) {
  const auto silence = self->now() - self->state.last_contact;
  if (self->leader().is_none() || election_timer::is_leader_alive(self, node_id{})) return;
  facts.leaderless_for = silence;
}

/// Reports a stall if committed entries could be applied, but `applied` stands still
/// (progress_watch.hpp).
///
/// The follower applies entries only when it accepts an append. So a sample counts only if a new
/// heartbeat round has been accepted since the last one.
void watch_applying(follower_actor* self) {
  const auto sample = [self, round = std::uint64_t{0}]() mutable -> progress_mark {
    if (self->is_ending()) return std::nullopt;
    const bool has_new_round = self->state.round != round;
    round = self->state.round;
    if (!has_new_round) return std::nullopt;

    const auto& store = self->store();
    const bool has_work = store.applied < store.commit && !store.log->is_full() &&
                          store.state->prepare_apply(store.log->synced_index());
    return has_work ? progress_mark{store.applied.value} : std::nullopt;
  };
  watch_progress(*self, self->key(), "committed entries", sample);
}

/// Registers the work that must not stand still while this replica follows (progress_watch.hpp).
void watch_follower_progress(follower_actor* self) {
  watch_progress(*self, self->key(), "reads", [self] {
    return self->is_ending() ? std::nullopt : self->state.reads.ready.progress();
  });
  watch_applying(self);
}

}  // namespace

}  // namespace understudy::raft
