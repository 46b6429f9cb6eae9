#include "actors/replication/leader_follower/log/log_appender.hpp"

#include "actors/replication/leader_follower/log/log_matching.hpp"
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "runtime/core/coverage.hpp"

#include <algorithm>

namespace understudy::raft::log_appender {

namespace {

/// Adds the replica's backlog, recovery state and lease grant to `reply`.
///
/// A replica that has lost data does not count toward quorums until the leader admits it again
/// (recovery_state.hpp). If it may have forgotten its votes, it asks for that only after two
/// election timeouts. By then, no candidate counts a vote from before the loss any longer.
void fill_replica_state(follower_actor* self, message::AppendReply::Builder reply) {
  const auto& recovery = self->store().recovery;
  const duration vote_expiry = 2 * self->node().timing.election_timeout_min;
  reply.setBacklogged(self->store().backlog->is_refusing());
  reply.setWantsSnapshotTurn(self->store().snapshots && self->store().snapshots->wants_turn());
  reply.setPrefersToFollow(self->store().feed->awaits_key_samples());

  // The leader needs these to notice a lost disk, and to decide on a readmission.
  reply.setDiskId(recovery.disk_id);
  reply.setIncarnation(self->store().incarnation);
  reply.setRecovering(!recovery.counts_for_quorum());
  reply.setVotesIntact(recovery.votes_intact);
  reply.setLastVoteIntact(self->store().last_vote_intact);
  if (!self->configuration().is_voter(self->node().id)) reply.setAddedAt(self->group().added_at);
  const bool have_votes_expired = self->now() - self->state.started_at > vote_expiry;
  reply.setRequestsAdmission(recovery.votes_intact ||
                             (!recovery.counts_for_quorum() && have_votes_expired));

  if (self->group().acknowledge.read_lease)
    reply.setLeaseGrantMicros(
        static_cast<std::uint32_t>(self->lease_grant_duration() / std::chrono::microseconds{1}));
}

/// Returns true if the entries from `first_new` onward are in the loss journal and may be
/// truncated. Otherwise starts the journal write and afterwards asks the leader to resend the
/// entries.
bool prepare_truncation(follower_actor* self, log_index first_new) {
  if (!self->state.journal_waiters.empty()) return false;
  const auto reason = "leader " + self->name_of(self->leader()) + " of epoch " +
                      to_string(self->epoch()) + " does not have it";
  return truncation_journal::ensure_journaled_after(
      self, first_new.previous(), reason, [self, first_new](bool journaled) {
        auto& s = self->state;
        if (self->leader().is_none()) return;
        // If the journal had no room, the leader is told that the disk is full.
        const auto from = std::min(first_new, self->log().last_index().next());
        send_rejection(self, self->leader(), from, s.round, /*disk_full=*/!journaled);
      });
}

void report_conf_change_reverted(follower_actor* self) {
  coverage_mark(coverage_point::conf_change_reverted);
  self->node().ports.log->write(severity::event,
                                "a membership change of " + self->group().name +
                                    " was not committed and was reverted: the members are " +
                                    to_string(self->configuration()));
}

}  // namespace

std::optional<append_request> read_request(message::AppendRequest::Reader request,
                                           const frame& from) {
  append_request parsed{.previous = {request.getPreviousIndex()},
                        .previous_epoch = {request.getPreviousEpoch()},
                        .commit = {request.getCommit()},
                        .round = request.getRound(),
                        .quiesce = request.getQuiesce(),
                        .entries = {}};

  // The entries must continue the previous entry without a gap, and their epochs must not fall.
  auto expected = parsed.previous.next();
  auto last_epoch = parsed.previous_epoch;
  for (auto bytes : request.getEntries()) {
    auto entry = decode_entry(bytes, from);
    if (!entry || entry->index != expected || entry->epoch < last_epoch) return std::nullopt;
    last_epoch = entry->epoch;
    expected = expected.next();
    parsed.entries.push_back(std::move(*entry));
  }
  return parsed;
}

std::size_t log_bytes_of(const std::vector<log_entry>& entries) {
  constexpr std::size_t record_header_bytes_max = 64;
  std::size_t sum = 0;
  for (const auto& entry : entries) sum += entry.bytes->size() + record_header_bytes_max;
  return sum;
}

std::optional<log_index> append_entries(follower_actor* self, const append_request& request) {
  auto& store = self->store();
  const auto last = log_index{request.previous.value + request.entries.size()};

  // A duplicate or delayed request has nothing new, and must not cut off the entries that follow
  // it.
  auto skip = rules::count_already_present(*store.log, request.entries);
  if (skip < request.entries.size()) {
    const auto first_new = request.entries[skip].index;

    // A committed entry must never be replaced.
    if (first_new <= store.commit) {
      truncation_journal::handle_divergence(self, first_new);
      return std::nullopt;
    }

    // The log continues with uncommitted entries of another leader. Record them as lost, and then
    // remove them.
    if (first_new <= store.log->last_index()) {
      if (!prepare_truncation(self, first_new)) return std::nullopt;
      if (store.truncate_after(first_new.previous())) report_conf_change_reverted(self);
    }
    for (; skip < request.entries.size(); ++skip) store.append(request.entries[skip]);
  }
  return last;
}

log_index durable_match(follower_actor* self) {
  const auto durable = self->log().durable_index();
  return std::min(durable, self->state.verified_index);
}

void send_ack(follower_actor* self, node_id to, log_index match, std::uint64_t round) {
  self->send_to<message::AppendReply>(to, [&](message::AppendReply::Builder body) {
    body.setMatch(match.value);
    body.setRound(round);
    body.setDiskFull(self->log().is_full());
    body.setQuiescent(self->state.quiescent);
    fill_replica_state(self, body);
  });
}

void send_rejection(follower_actor* self, node_id to, log_index hint, std::uint64_t round,
                    bool disk_full) {
  self->send_to<message::AppendReply>(to, [&](message::AppendReply::Builder body) {
    body.setRejected(true);
    body.setRejectHint(hint.value);
    body.setRound(round);
    body.setDiskFull(disk_full);
    fill_replica_state(self, body);
  });
}

}  // namespace understudy::raft::log_appender
