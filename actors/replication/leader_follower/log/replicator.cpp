#include "actors/replication/leader_follower/log/replicator.hpp"

#include "actors/replication/leader_follower/log/commit_rules.hpp"
#include "actors/replication/leader_follower/log/in_sync.hpp"
#include "actors/replication/leader_follower/recovery/rollback_detector.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_sender.hpp"
#include "messages/text.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>
#include <array>
#include <stdexcept>

namespace understudy::raft::replicator {

using namespace std::chrono_literals;

namespace {

// -- Sending

/// An encoded append request, reused for all followers at the same log position.
struct encoded_append {
  log_index previous;     ///< The index before the first entry.
  log_index last;         ///< The last entry, or `previous` for a heartbeat.
  std::size_t bytes = 0;  ///< The size of the entries, which counts against the follower's window.
  frame request;          ///< Empty until a request has been encoded.
};

/// Returns the bytes that `entries` take in an append request.
std::size_t encoded_size(const std::vector<log_entry>& entries) {
  constexpr std::size_t overhead_bytes = 16;  // An entry's pointer and padding.
  std::size_t sum = 0;
  for (const auto& entry : entries) sum += entry.bytes->size() + overhead_bytes;
  return sum;
}

bool is_large(const log_entry& entry) {
  return entry.bytes->size() >= zero_copy_bytes_min;
}

/// Adds the entries to the request. Large entries are referenced instead of copied, so the frame
/// must keep the entries' buffers alive.
void set_entries(message::AppendRequest::Builder to, const std::vector<log_entry>& entries) {
  const auto orphanage = capnp::Orphanage::getForMessageContaining(to);
  auto list = to.initEntries(static_cast<unsigned>(entries.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto bytes = data_of(*entries[i].bytes);
    if (is_large(entries[i]))
      list.adopt(i, orphanage.referenceExternalData(bytes));
    else
      list.set(i, bytes);
  }
}

/// Returns the highest index that may be sent to a witness: the highest index that is durable on a
/// voter with records. Otherwise, after a crash, the witness could have a longer log than every
/// possible candidate and would reject all vote requests.
log_index witness_send_limit(leader_actor* self) {
  log_index limit;
  if (self->configuration().is_voter(self->node().id)) limit = self->log().durable_index();
  for (const auto& f : self->state.followers)
    if (f.is_voter() && !f.witness) limit = std::max(limit, f.progress.match());
  return limit;
}

/// Adds what only a request without entries carries: the durable positions of the replicas, and
/// during a move the voters.
void fill_heartbeat(leader_actor* self, message::AppendRequest::Builder body) {
  rollback_detector::fill_positions(rollback_detector::positions_from_progress(*self), body);
  if (!self->state.is_moving) return;
  // During a move, tell the followers who votes. Keep listing a removed voter until its removal is
  // committed, because the next leader may lack that entry, and would then count on the voter.
  const auto& latest = self->configuration();
  const auto& committed = self->store().configurations.at(self->store().commit);
  const auto& members = committed.voter_count() > latest.voter_count() ? committed : latest;
  auto voters = body.initVoters(static_cast<unsigned>(members.voter_count()));
  for (unsigned i = 0; i < voters.size(); ++i) voters.set(i, members.nodes()[i].value);
}

/// Encodes a request with the `entries` that follow `previous`. Without entries, it is a heartbeat.
encoded_append encode_append(leader_actor* self, log_index previous, std::vector<log_entry> entries,
                             const tracked_follower& follower, bool overtakes = false) {
  // A witness gets only entries that a full replica has stored, and those without their records.
  if (!entries.empty() && follower.witness) {
    const auto limit = witness_send_limit(self);
    std::erase_if(entries, [limit](const log_entry& entry) { return entry.index > limit; });
  }
  if (follower.witness)
    for (auto& entry : entries) entry = strip_for_witness(entry);

  // The callers send a snapshot instead if the previous entry has been compacted.
  auto previous_epoch = self->log().epoch_at(previous);
  ensure(previous_epoch.has_value(), previous.value);
  const auto bytes = encoded_size(entries);

  // Size the first segment to fit the whole message. A message with several segments needs an extra
  // copy and is slower to read.
  constexpr std::size_t head_words = 12;
  constexpr std::size_t mark_words = 3;
  const auto words = head_words + (entries.empty() ? mark_words * self->state.followers.size() : 0);
  auto copied = bytes;
  std::vector<std::shared_ptr<const void>> owners;
  for (const auto& entry : entries) {
    if (!is_large(entry)) continue;
    owners.push_back(entry.bytes.owner());
    copied -= entry.bytes->size();
    copied += zero_copy_overhead_words * sizeof(capnp::word);
  }

  auto request = make_frame<message::AppendRequest>(
      self->replica_envelope(overtakes),
      [&](message::AppendRequest::Builder body) {
        body.setPreviousIndex(previous.value);
        body.setPreviousEpoch(previous_epoch->value);
        body.setCommit(self->store().commit.value);
        body.setRound(self->state.rounds.last_sent());
        body.setQuiesce(self->state.quiescence.is_requested() && entries.empty());
        body.setWitness(follower.witness);
        body.setTimeMillis(self->group_time_ms());
        body.setCannotCommit(self->state.quorum_loss.cannot_commit());
        body.setSnapshotTurn(self->state.snapshot_turn.value);
        if (entries.empty())
          fill_heartbeat(self, body);
        else
          set_entries(body, entries);
      },
      copied / sizeof(capnp::word) + words, std::move(owners));
  const auto last = entries.empty() ? previous : entries.back().index;
  return {.previous = previous, .last = last, .bytes = bytes, .request = std::move(request)};
}

/// Returns the node's budget for moves if the next entries for `peer` count against the budget.
transfer_budget* budget_for(leader_actor* self, const tracked_follower& peer) {
  const bool is_copying = peer.copy && peer.progress.next() <= peer.copy->last;
  return is_copying ? self->group().move_budget.get() : nullptr;
}

/// Returns true if `peer` must wait for the budget beyond the next heartbeat, which tries again.
bool waits_for_budget(leader_actor* self, tracked_follower& peer) {
  const auto* budget = budget_for(self, peer);
  if (budget == nullptr) return false;
  if (self->node().view()->are_moves_paused) return true;

  // Fix the follower's send time at the first wait. Other partitions keep using the budget, so
  // asking anew each time could put the follower off forever.
  if (!peer.copy->next_send_at) peer.copy->next_send_at = budget->available_at();
  return *peer.copy->next_send_at > self->now() + self->node().timing.leader_heartbeat;
}

void send_entries(leader_actor* self, tracked_follower& peer, const encoded_append& batch) {
  if (auto* budget = budget_for(self, peer)) {
    budget->consume(batch.bytes, self->now());
    peer.copy->next_send_at.reset();
  }
  (void)self->node().send(peer.node, batch.request);
  peer.progress.on_sent(batch.last, batch.bytes);
}

/// Sends the entries from index `first` that were read from disk for the follower on `node`, unless
/// the follower's position has changed during the read.
void on_entries_read(leader_actor* self, node_id node, log_index first,
                     result<std::vector<log_entry>> entries) {
  if (self->is_ending()) return;
  auto* follower = self->state.find(node);
  if (follower == nullptr) return;  // The follower was removed during the read.
  follower->progress.end_log_read();

  // If the entries were compacted meanwhile, send_missing_entries() sends a snapshot. Any other
  // error is a failure of the disk, which ends the role.
  const bool compacted = !entries && entries.error().code == errc::not_found;
  if (!entries && !compacted) throw std::runtime_error{entries.error().text};

  const bool has_entries = entries && !entries->empty();
  const bool useful =
      has_entries && follower->progress.next() == first && self->log().epoch_at(first.previous());
  if (useful)
    send_entries(self, *follower,
                 encode_append(self, first.previous(), std::move(*entries), *follower));
  send_missing_entries(self);
}

/// Reads entries that are no longer cached from the disk on a background thread, then sends the
/// entries to `peer`.
void read_entries_from_disk(leader_actor* self, tracked_follower& peer) {
  peer.progress.begin_log_read();
  const auto first = peer.progress.next();
  // Read at most one snapshot chunk's worth of bytes, because processing the result blocks the
  // actor's thread.
  const auto& limits = self->group().limits;
  self->log().read(first, std::min(limits.append_bytes, limits.snapshot_chunk_bytes),
                   std::bind_front(on_entries_read, self, peer.node, first));
}

/// Sends the follower's missing entries up to `last`. Reuses the encoded request `shared` if that
/// request starts at the same index, and otherwise replaces `shared`.
void send_up_to(leader_actor* self, tracked_follower& follower, log_index last,
                encoded_append& shared) {
  const auto& limits = self->group().limits;
  const auto& progress = follower.progress;
  while (progress.next() <= last && progress.can_send(limits.window_bytes)) {
    if (waits_for_budget(self, follower)) return;
    const auto previous = progress.next().previous();
    if (shared.request.empty() || shared.previous != previous) {
      // A copy for a move takes its budget in the same portions as a snapshot.
      const auto bytes_max = follower.copy
                                 ? std::min(limits.append_bytes, limits.snapshot_chunk_bytes)
                                 : limits.append_bytes;
      auto entries = self->log().read_cached(progress.next(), bytes_max);
      if (entries.empty()) {
        read_entries_from_disk(self, follower);
        return;
      }
      shared = encode_append(self, previous, std::move(entries), follower);
    }
    send_entries(self, follower, shared);
  }
}

}  // namespace

void send_missing_entries(leader_actor* self) {
  const auto released = self->state.pipeline.released_index();

  // Followers that keep up are at the same position, so one encoding serves them all.
  encoded_append for_replicas;
  encoded_append for_witnesses;
  for (auto& follower : self->state.followers) {
    if (follower.progress.next() < self->log().first_index())
      snapshot_sender::maybe_start(self, follower);
    else if (follower.witness)
      send_up_to(self, follower, std::min(released, witness_send_limit(self)), for_witnesses);
    else
      send_up_to(self, follower, released, for_replicas);
  }
}

progress_mark send_progress(leader_actor* self) {
  if (self->state.quiescence.is_quiescent()) return std::nullopt;
  for (const auto& each : self->state.followers) {
    const auto& progress = each.progress;
    const auto last = each.witness ? witness_send_limit(self) : self->log().last_index();
    const bool lacks_entries =
        progress.next() >= self->log().first_index() && progress.next() <= last;
    const bool has_window =
        progress.is_reading_log() || progress.can_send(self->group().limits.window_bytes);
    const bool is_held_back = each.disk.is_full() || budget_for(self, each) != nullptr;
    // The progress watch reports a stall if the returned number stays the same. It changes with
    // each send, and when another follower becomes the first one that waits.
    if (lacks_entries && has_window && !is_held_back)
      return each.node.value + progress.sent_count();
  }
  return std::nullopt;
}

void broadcast_heartbeat(leader_actor* self, bool probe_inflight, std::uint64_t round_min) {
  auto& s = self->state;
  s.rounds.start_round(self->now());

  // Encode separate heartbeats for witnesses and full replicas. A full replica that received the
  // witness flag would permanently turn into a witness.
  // Each array is indexed by `follower.witness`.
  std::array<encoded_append, 2> in_order;
  std::array<encoded_append, 2> overtaking;
  const auto send = [self](const tracked_follower& to, log_index previous, bool overtakes,
                           encoded_append& shared) {
    if (shared.request.empty() || shared.previous != previous)
      shared = encode_append(self, previous, /*entries=*/{}, to, overtakes);
    (void)self->node().send(to.node, shared.request);
  };

  const auto first = self->log().first_index();
  for (const auto& follower : s.followers) {
    if (follower.contact.round() < round_min) continue;
    const auto& progress = follower.progress;

    // Let the heartbeat overtake large in-flight entries, because reads are waiting for this round.
    // Use the match index as the previous index: a rejection would make the leader resend the large
    // entries.
    const bool blocked = progress.inflight_bytes() > self->group().limits.append_bytes &&
                         progress.match() >= std::max(log_index{1}, first.previous());
    if (blocked) send(follower, progress.match(), /*overtakes=*/true, overtaking[follower.witness]);
    if (blocked && !probe_inflight) continue;

    // A follower that needs compacted entries rejects this heartbeat. The rejection still counts as
    // contact.
    const auto previous =
        progress.next() < first ? self->log().last_index() : progress.next().previous();
    send(follower, previous, /*overtakes=*/false, in_order[follower.witness]);
  }
}

// -- Replies

namespace {

/// Records the state of the follower's disk from `reply`. Returns false if the reply was sent from
/// a data directory that the follower has since lost.
///
/// An unexpected disk id has two explanations. Either the follower has another directory now, which
/// may be a restored image of an earlier one. Or the reply is a delayed one from the former
/// directory. A delayed reply answers a round that was sent before the current directory's last
/// reply.
bool record_disk(leader_actor* self, tracked_follower& follower,
                 message::AppendReply::Reader reply) {
  follower_disk::report disk{.id = reply.getDiskId(),
                             .incarnation = reply.getIncarnation(),
                             .full = reply.getDiskFull(),
                             .recovering = reply.getRecovering(),
                             .added_at = reply.getAddedAt(),
                             .votes_intact = reply.getVotesIntact()};
  const bool is_disk_known = follower.disk.id() != 0;
  const bool is_other_disk = is_disk_known && disk.id != follower.disk.id();
  const bool has_restarted = is_disk_known && disk.incarnation != follower.disk.incarnation();
  if (is_other_disk) {
    const bool is_late = !reply.getRecovering() && self->state.rounds.sent_at(reply.getRound()) <=
                                                       follower.contact.last_reply_at();
    if (is_late) {
      coverage_mark(coverage_point::reply_from_lost_disk);
      return false;
    }

    // Nothing that the former disk has acknowledged counts any longer.
    follower.disk.on_replaced(!reply.getLastVoteIntact());
    follower.progress.on_log_lost();
    follower.contact.forget_round();
  } else if (disk.recovering && has_restarted) {
    // A recovering follower has restarted. It does not check its disk for a rollback, so it may
    // have lost entries without getting a new disk id.
    follower.progress.on_log_lost();
  }
  follower.disk.on_report(disk);
  return true;
}

/// Records the heartbeat round and the lease grant in `reply`. The reply may have been delayed, so
/// times are measured from when the leader sent the round.
void record_round(leader_actor* self, tracked_follower& follower,
                  message::AppendReply::Reader reply) {
  // Ignore a round that the leader has not sent yet.
  if (reply.getRound() > self->state.rounds.last_sent()) return;

  const auto sent_at = self->state.rounds.sent_at(reply.getRound());
  follower.contact.on_round_acknowledged(reply.getRound(), sent_at);
  if (!sent_at || reply.getLeaseGrantMicros() == 0) return;
  const duration grant = std::chrono::microseconds{reply.getLeaseGrantMicros()};
  const auto lease = lease_duration(grant, self->group().acknowledge.clock_drift_ppm);
  follower.contact.extend_lease(*sent_at + lease);
}

/// Returns true if an admission quorum of the voters in `members`, counting the leader, has
/// acknowledged `round`.
bool is_round_confirmed_by(leader_actor* self, const group_configuration& members,
                           std::uint64_t round) {
  std::size_t confirmed = members.is_voter(self->node().id) ? 1 : 0;
  for (const auto& f : self->state.followers)
    if (members.is_voter(f.node) && !f.disk.is_recovering() && f.contact.round() >= round)
      ++confirmed;
  return confirmed >= rules::admission_quorum(members.voter_count());
}

/// Readmits a recovering follower to the quorum by sending Admitted, once two conditions hold:
/// 1. The follower has all entries that existed when the follower requested admission.
/// 2. An admission quorum has confirmed the leadership since that request, which proves that no
///    vote forgotten by the follower has elected a newer leader.
///
/// Condition 2 is waived for a follower with intact votes, because such a follower never accepts a
/// leader older than the epochs in which the follower acknowledged entries. The condition is also
/// waived if this leader was elected unanimously after too many disks were rolled back.
void maybe_admit(leader_actor* self, tracked_follower& follower,
                 message::AppendReply::Reader reply) {
  if (!follower.disk.is_recovering() || !reply.getRequestsAdmission()) return;
  const auto commit = self->store().commit;
  const bool elected_unanimously =
      self->store().lossy_election_epoch == self->epoch() && !follower.disk.has_lost_votes();
  const bool skips_confirmation = reply.getVotesIntact() || elected_unanimously;

  // Wait until an entry of this epoch is committed. Only then does the leader know which
  // configurations a newer leader could have used: the committed configuration or the latest
  // configuration. Followers with intact votes skip the wait, because a majority of such followers
  // would otherwise block every commit.
  if (commit < self->state.epoch_start_index && !skips_confirmation) return;

  // The first request fixes the round and the index that the two conditions refer to.
  const auto& barrier = follower.disk.admission();
  if (!barrier) {
    const auto next_round = self->state.rounds.last_sent() + 1;
    follower.disk.on_admission_requested({next_round, self->log().last_index()});
    return;
  }

  const bool confirmed =
      skips_confirmation ||
      (is_round_confirmed_by(self, self->configuration(), barrier->round) &&
       is_round_confirmed_by(self, self->store().configurations.at(commit), barrier->round));
  if (!confirmed || follower.progress.match() < barrier->index) return;
  self->send_to<message::Admitted>(follower.node, [&](message::Admitted::Builder admitted) {
    admitted.setDiskId(follower.disk.id());
    write_initial_members(admitted, self->store().recovery.initial_members);
  });
}

}  // namespace

reply_effect handle_append_reply(leader_actor* self, message::AppendReply::Reader reply,
                                 const sender& from) {
  // Ignore non-members, even with a newer epoch. A removed replica must not depose the leader.
  auto* follower = self->state.find(from.node);
  if (follower == nullptr) return reply_effect::none;
  if (from.epoch > self->epoch())
    return follower->is_removed() ? reply_effect::none : reply_effect::newer_epoch;

  // A reply to a former leader, or from a former disk, says nothing about the follower's log.
  if (from.epoch < self->epoch()) return reply_effect::none;
  if (!record_disk(self, *follower, reply)) return reply_effect::none;

  // Even a rejection proves that the follower is alive and accepts this leader.
  const std::uint64_t quiesced_round = reply.getQuiescent() ? reply.getRound() : 0;  // 0 for none.
  follower->contact.on_reply(self->now(), quiesced_round);
  record_round(self, *follower, reply);

  // Move the follower's position. No valid follower reports a match beyond the leader's log.
  const log_index match{reply.getMatch()};
  follower->progress.set_backlogged(reply.getBacklogged());
  follower->wants_snapshot_turn = reply.getWantsSnapshotTurn();
  follower->prefers_to_follow = reply.getPrefersToFollow();
  if (reply.getRejected()) {
    follower->progress.on_rejected({reply.getRejectHint()}, reply.getDiskFull());
  } else if (match <= self->log().last_index()) {
    follower->progress.on_acknowledged(match);
  }

  in_sync::update(self, *follower);
  maybe_admit(self, *follower, reply);
  return reply_effect::advanced;
}

// -- Quorums, and the status

namespace {

/// Returns the highest value that a majority of the voters has reached. A recovering follower
/// counts as 0.
template <class Value>
log_index quorum_value(leader_actor* self, log_index local_value, Value&& value) {
  auto& values = self->state.quorum_values;
  values.clear();
  if (self->configuration().is_voter(self->node().id)) values.push_back(local_value);
  for (const auto& f : self->state.followers)
    if (f.is_voter()) values.push_back(f.disk.is_recovering() ? log_index{} : value(f));
  return rules::majority_match(values);
}

}  // namespace

std::optional<log_index> committable_index(leader_actor* self) {
  if (self->store().commit == self->log().last_index()) return std::nullopt;

  // The leader writes in parallel with the followers, so it counts only with what is on its disk.
  const auto local_match = self->log().durable_index();
  const auto index =
      quorum_value(self, local_match, [](const tracked_follower& f) { return f.progress.match(); });
  if (!rules::can_commit(index, self->store().commit, self->log().epoch_at(index), self->epoch()))
    return std::nullopt;
  return index;
}

std::uint64_t confirmed_round(leader_actor* self) {
  // quorum_value() works on indexes, which can stand for any ordered number.
  const auto round = [](const tracked_follower& f) { return log_index{f.contact.round()}; };
  return quorum_value(self, {self->state.rounds.last_sent()}, round).value;
}

bool holds_lease(leader_actor* self) {
  const auto& s = self->state;
  if (!self->group().acknowledge.read_lease) return false;
  if (s.transfer.has_revoked_lease()) return false;

  // The lease lasts until the latest time that a majority has granted. The leader's grant to itself
  // never ends.
  const auto as_index = [](time_point time) {
    return log_index{static_cast<std::uint64_t>(time.time_since_epoch().count())};
  };
  const auto lease_end = quorum_value(
      self, as_index(time_point::max()),
      [&](const tracked_follower& f) { return as_index(f.contact.lease_granted_until()); });
  return as_index(self->now()) < lease_end;
}

bool has_quorum_contact(leader_actor* self, duration timeout) {
  const auto now = self->now();
  std::size_t reachable = self->configuration().is_voter(self->node().id) ? 1 : 0;
  for (const auto& f : self->state.followers) {
    const auto busy_at = self->node().ports.busy_heartbeat->last_busy_at(f.node);
    // A delayed reply proves contact only at the time at which its round was sent.
    const auto contact_at = std::max(f.contact.round_sent_at(), busy_at);
    if (f.is_voter() && now - contact_at <= timeout) ++reachable;
  }
  return reachable >= rules::majority(self->configuration().voter_count());
}

duration time_since_contact(leader_actor* self, const tracked_follower& follower) {
  return self->now() - std::max(follower.contact.last_reply_at(),
                                self->node().ports.busy_heartbeat->last_busy_at(follower.node));
}

bool is_silent(leader_actor* self, const tracked_follower& follower) {
  const duration timeout = 2 * self->node().timing.election_timeout_min;
  return self->now() - follower.contact.silent_since() > timeout &&
         time_since_contact(self, follower) > timeout;
}

void fill_status(leader_actor* self, message::ServiceStatus::Builder status) {
  self->state.quorum_loss.fill_status(*self, status);
  const auto last = self->log().last_index().value;
  auto list = status.initReplicas(static_cast<unsigned>(self->state.followers.size()));
  for (unsigned i = 0; i < list.size(); ++i) {
    const auto& f = self->state.followers[i];
    list[i].setNode(self->name_of(f.node));
    list[i].setMatchIndex(f.progress.match().value);
    list[i].setLagEntries(last - f.progress.match().value);
    list[i].setSnapshotPercent(snapshot_sender::percent_sent(*self, f.node));
    list[i].setInSync(f.sync.is_in_sync());
    list[i].setRecovering(f.disk.is_recovering());
    // The followers of a quiescent group are silent by agreement, and do not lag.
    const auto lag =
        f.sync.lag(std::max(f.contact.last_reply_at(), self->state.started_at), self->now());
    list[i].setLagMillis(
        self->state.quiescence.is_quiescent() ? 0 : static_cast<std::uint64_t>(lag / 1ms));
  }
}

}  // namespace understudy::raft::replicator
