// A *loss* is one record of the loss journal, and losses_of() derives the losses of a log entry.
// The follower journals them in two cases:
// - ensure_journaled_after() handles the ordinary truncation of uncommitted entries. It writes
//   their losses, and the caller truncates afterwards.
// - handle_divergence() handles a leader that lacks committed entries. journal_from() and
//   journal_entries() call each other to journal the log chunk by chunk.
//   mark_diverged_and_restart() then ends the role, and the next start sets the files aside.
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"

#include "actors/replication/leader_follower/follower.hpp"
#include "actors/replication/leader_follower/log/entry.hpp"
#include "messages/text.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/storage/state/keyed_hash.hpp"
#include "runtime/storage/state/records_digest.hpp"

#include <algorithm>
#include <optional>
#include <stdexcept>
#include <unordered_map>

namespace understudy::raft {

// -- Deriving the losses of an entry

namespace {

/// Returns the distinct keys of the selected changes, in order of first occurrence.
std::vector<std::string> keys_of(capnp::List<message::Change>::Reader changes,
                                 const std::vector<bool>& selected) {
  std::vector<std::string> keys;
  for (unsigned i = 0; i < changes.size(); ++i) {
    if (!selected[i]) continue;
    std::string key{text_of(changes[i].getKey())};
    if (std::find(keys.begin(), keys.end(), key) == keys.end()) keys.push_back(std::move(key));
  }
  return keys;
}

}  // namespace

std::vector<loss> losses_of(const log_entry& entry, const std::string& service,
                            const partition_id& partition, const node_context& node,
                            const std::string& reason) {
  loss base;
  base.service = service;
  base.partition = partition;
  base.origin_node = node.name_of({entry_reader{entry}.get().getLeader()});
  base.node = node.name;
  base.reason = reason;
  base.lost_at_ms = node.ports.clock->wall_ms();
  return losses_of(entry, std::move(base));
}

std::vector<loss> losses_of(const log_entry& entry, loss base) {
  entry_reader opened{entry};
  auto content = opened.get();
  const auto changes = content.getChanges();
  const auto outcomes = content.getOutcomes();
  base.key = {entry.epoch, entry.index, rest_of_entry};
  base.kind = loss_kind::UNACKNOWLEDGED;
  base.executed_at_ms = content.getCreatedMillis();

  // Each asynchronous request is a loss of its own, and claims its changes. The changes of a
  // malformed request stay unclaimed.
  std::vector<loss> losses;
  std::vector<bool> unclaimed(changes.size(), true);
  for (auto request : content.getAsyncRequests()) {
    const bool is_in_range = request.getOutcomeIndex() < outcomes.size() &&
                             request.getChangesBegin() <= request.getChangesEnd() &&
                             request.getChangesEnd() <= changes.size();
    if (!is_in_range) continue;
    auto body = body_of(request, changes);
    if (!body) continue;

    auto lost = base;
    lost.key.position = request.getOutcomeIndex();
    lost.kind = loss_kind::ACKNOWLEDGED;
    lost.session = {outcomes[request.getOutcomeIndex()].getSession()};
    lost.sequence = {outcomes[request.getOutcomeIndex()].getSequence()};
    std::vector<bool> claimed(changes.size(), false);
    for (auto i = request.getChangesBegin(); i < request.getChangesEnd(); ++i) {
      claimed[i] = true;
      unclaimed[i] = false;
    }
    lost.keys = keys_of(changes, claimed);
    lost.type = request.getType();
    lost.body = std::move(*body);
    losses.push_back(std::move(lost));
  }

  // If every request of the entry has a loss of its own, the remaining changes come from periodic
  // tasks. The next leader repeats those, so they are no loss. The outcomes that only store an
  // idempotency key are no requests.
  std::size_t requests = 0;
  for (auto outcome : outcomes)
    if (!is_idempotency_session({outcome.getSession()})) ++requests;
  if (requests == losses.size()) return losses;

  // The unclaimed changes share one loss, because no client was told of their success.
  base.keys = keys_of(changes, unclaimed);
  if (!base.keys.empty()) losses.push_back(std::move(base));
  return losses;
}

void count_journaled_losses(metrics& registry, const std::string& service,
                            const partition_id& partition, loss_kind kind, std::size_t count) {
  registry
      .make_counter("understudy_lost_writes_journaled_total",
                    "Lost writes recorded in the loss journal",
                    group_labels(service, partition, {{"kind", understudy::to_string(kind)}}))
      .add(static_cast<double>(count));
}

namespace rules {

loss_state loss_state_from_snapshot(const loss_key& key, session_id session,
                                    request_sequence sequence, log_index snapshot_index,
                                    const epoch_history& history, const client_sessions& sessions) {
  // The write has survived if the group has committed the same epoch at its index.
  const bool covered = key.index <= snapshot_index;
  const auto committed = covered ? history.epoch_at(key.index) : std::nullopt;
  if (committed == key.epoch) return loss_state::SURVIVED;

  // Without a session, the write has no retry that could have been executed.
  const bool epoch_unknown = covered && !committed;
  if (session.is_none()) return epoch_unknown ? loss_state::UNCERTAIN : loss_state::LOST;

  // The session table shows whether a retry was executed, unless it has forgotten the request.
  const bool executed = sessions.find(session, sequence) != nullptr;
  const bool evicted = !sessions.contains(session) || sessions.first_open(session) > sequence;
  return epoch_unknown || executed || evicted ? loss_state::UNCERTAIN : loss_state::LOST;
}

}  // namespace rules
}  // namespace understudy::raft

namespace understudy::raft::truncation_journal {

// -- Truncating uncommitted entries

namespace {

/// A view of the records that remain after a truncation: the applied state plus the unapplied
/// entries up to `last`.
class surviving_records {
 public:
  surviving_records(const replica_store& store, log_index last) : store_(store) {
    for (const auto& entry : store.unapplied) {
      if (entry.index > last) break;
      auto effects = effects_of(entry);
      for (auto& each : effects.changes) apply(std::move(each));
    }
  }
  /// Returns the digest of the given records for loss::etag, or `unknown_digest`.
  std::uint64_t digest_of(const std::vector<std::string>& keys) const {
    // Until the log is applied up to the consistent index, the records mix several points in time.
    if (store_.applied < store_.consistent_index) return unknown_digest;
    records_digest sum;
    for (const auto& key : keys) {
      // An empty key may denote a change that clears all records.
      if (key.empty()) return unknown_digest;
      sum.add(key, get(key));
    }
    return sum.value();
  }

 private:
  static constexpr std::uint64_t unknown_digest = 0;

  void apply(change&& next) {
    if (next.kind == change_kind::cleared) {
      cleared_ = true;
      overlay_.clear();
      return;
    }
    const bool is_put = next.kind == change_kind::put;
    overlay_.insert_or_assign(std::move(next.key),
                              is_put ? std::optional{std::move(next.value)} : std::nullopt);
  }
  record_bytes get(const std::string& key) const {
    const auto it = overlay_.find(key);
    if (it == overlay_.end()) return cleared_ ? record_bytes{std::nullopt} : store_.state->get(key);
    return it->second ? record_bytes{std::string_view{*it->second}} : record_bytes{std::nullopt};
  }

  const replica_store& store_;
  /// The records that the unapplied entries change. nullopt stands for an erased record.
  std::unordered_map<std::string, std::optional<std::string>, keyed_hash> overlay_;
  bool cleared_ = false;  ///< True if an unapplied entry has erased all applied records.
};

/// Returns the losses of the entries after `last` that the journal does not have yet.
std::vector<loss> unjournaled_losses_after(follower_actor* self, log_index last,
                                           const std::string& reason) {
  const auto& store = self->store();
  std::vector<loss> found;
  for (const auto& entry : store.unapplied) {
    if (entry.index <= last) continue;
    for (auto& lost : losses_of(entry, self->group().service.name(), self->group().partition,
                                self->node(), reason))
      if (!store.losses->contains(lost.key)) found.push_back(std::move(lost));
  }
  if (found.empty()) return found;

  // The digest shows later whether the records have changed since the write was lost.
  const surviving_records surviving{store, last};
  for (auto& lost : found)
    if (!lost.body.empty()) lost.etag = surviving.digest_of(lost.keys);
  return found;
}

void report_losses(follower_actor* self, const std::vector<loss>& journaled) {
  const auto& node = self->node();
  const auto acknowledged = std::count_if(journaled.begin(), journaled.end(), [](const loss& lost) {
    return lost.kind == loss_kind::ACKNOWLEDGED;
  });
  const auto unacknowledged = static_cast<std::ptrdiff_t>(journaled.size()) - acknowledged;
  const auto& group = self->group();
  if (node.metrics)
    for (const auto& [kind, count] : {std::pair{loss_kind::ACKNOWLEDGED, acknowledged},
                                      std::pair{loss_kind::UNACKNOWLEDGED, unacknowledged}})
      count_journaled_losses(*node.metrics, group.service.name(), group.partition, kind,
                             static_cast<std::size_t>(count));

  // Only a write whose client was told of success concerns the operator.
  if (acknowledged > 0)
    node.ports.log->write(severity::event,
                          node.name + " discards " + std::to_string(acknowledged) +
                              " acknowledged writes of " + group.name +
                              " that the leader does not have: `losses` lists them",
                          {{"event", "lost_writes"}});
  else if (unacknowledged > 0)
    node.ports.log->write(severity::info, "unacknowledged_tail_truncated",
                          {{"service", group.name}, {"losses", unacknowledged}});
}

}  // namespace

bool ensure_journaled_after(follower_actor* self, log_index last, const std::string& reason,
                            std::function<void(bool journaled)> on_done) {
  auto& s = self->state;
  if (!self->store().losses) return true;
  auto found = unjournaled_losses_after(self, last, reason);
  if (found.empty()) return true;

  // One copy runs at a time, and all callers wait for it.
  s.journal_waiters.push_back(std::move(on_done));
  if (s.journal_waiters.size() > 1) return false;

  self->store().losses->add(std::move(found), [self](result<std::vector<loss>> journaled) {
    if (self->is_ending()) return;
    auto waiters = std::exchange(self->state.journal_waiters, {});

    // A full disk only postpones the truncation. Any other error ends the role.
    const bool is_disk_full = !journaled && journaled.error().code == errc::disk_full;
    if (!journaled && !is_disk_full) throw std::runtime_error{journaled.error().text};
    if (journaled) report_losses(self, *journaled);
    for (auto& each : waiters) each(/*journaled=*/!is_disk_full);
  });
  return false;
}

// -- Setting a diverged log aside

namespace {

/// Persists the `diverged` flag and terminates the role with an exception. The next start reads the
/// flag and quarantines the files.
void mark_diverged_and_restart(follower_actor* self) {
  auto next = self->store().recovery;
  // The replica gives up its entries, but the next start copies its vote into the new log. It may
  // therefore keep voting, unless it had lost votes before. Ask that before `kind` changes.
  next.votes_intact = next.remembers_all_votes();
  next.kind = recovery_kind::recovering;
  next.diverged = true;
  persist_recovery_state(self, std::move(next), [] { throw std::runtime_error{diverged_text}; });
}

void journal_from(follower_actor* self, log_index first, const std::string& reason);

/// Journals one chunk of the log, and then continues with the next.
void journal_entries(follower_actor* self, const std::vector<log_entry>& entries,
                     const std::string& reason) {
  const auto& store = self->store();
  const auto& spec = self->group();
  std::vector<loss> found;
  for (const auto& entry : entries) {
    for (auto& lost : losses_of(entry, spec.service.name(), spec.partition, self->node(), reason)) {
      // The clients of a committed entry were told of success, whatever their mode was.
      if (entry.index <= store.commit) lost.kind = loss_kind::ACKNOWLEDGED;
      if (!store.losses->contains(lost.key)) found.push_back(std::move(lost));
    }
  }

  const auto next = entries.back().index.next();
  if (found.empty()) return journal_from(self, next, reason);
  store.losses->add(std::move(found), [self, next, reason](result<std::vector<loss>> journaled) {
    if (self->is_ending()) return;
    if (journaled) report_losses(self, *journaled);
    journal_from(self, next, reason);
  });
}

/// Journals the log from index `first` in chunks, then restarts the replica. Entries that cannot be
/// read or journaled remain available in the quarantined files.
void journal_from(follower_actor* self, log_index first, const std::string& reason) {
  if (first > self->log().last_index()) return mark_diverged_and_restart(self);
  self->log().read(first, self->group().limits.snapshot_chunk_bytes,
                   [self, reason](result<std::vector<log_entry>> entries) {
                     if (self->is_ending()) return;
                     if (!entries || entries->empty()) return mark_diverged_and_restart(self);
                     journal_entries(self, *entries, reason);
                   });
}

}  // namespace

void handle_divergence(follower_actor* self, log_index first) {
  // From now on, the follower accepts no entries and grants no votes.
  if (self->state.diverged) return;
  self->state.diverged = true;

  coverage_mark(coverage_point::committed_log_diverged);
  const auto& store = self->store();
  const auto from = std::max(first, store.log->first_index());
  const auto leader =
      "leader " + self->name_of(self->leader()) + " of epoch " + to_string(self->epoch());
  self->node().ports.log->write(
      severity::event,
      self->node().name + " has entries " + to_string(from) + " to " + to_string(store.commit) +
          " of " + self->group().name + ", which were committed, and " + leader +
          " does not: too many disks were lost or restored from older copies. The affected keys "
          "are recorded in this node's loss journal, the files are kept under names ending in "
          ".damaged, and this replica is rebuilt");
  if (!store.losses) return mark_diverged_and_restart(self);
  journal_from(self, from, "committed here; " + leader + " does not have it");
}

}  // namespace understudy::raft::truncation_journal
