// An entry passes through the store in three steps: append() adds it to the log and to `unapplied`,
// commit_up_to() (in the header) advances the commit index, and apply() writes its changes to the
// records and the client sessions.
//
// The *feed* passes committed changes to their observers, and to exports such as a backup.
#include "actors/replication/leader_follower/store.hpp"

#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_loader.hpp"
#include "messages/text.hpp"
#include "runtime/core/ensure.hpp"

#include <string_view>

namespace understudy::raft {

namespace {

/// Updates the loss journal for a committed entry. A write that this replica truncated may have
/// survived on another replica, or the client may have retried the write.
void resolve_losses(loss_journal& losses, const log_entry& entry,
                    message::LogEntry::Reader content) {
  losses.on_entry_survived(entry.epoch, entry.index);
  const auto outcomes = content.getOutcomes();
  // Find the requests that have changed records. The entry lists them only for the acknowledgement
  // `async`. That suffices here, because a retry has the same mode as the lost request.
  std::vector<bool> changed(outcomes.size(), false);
  for (auto request : content.getAsyncRequests())
    if (request.getOutcomeIndex() < changed.size()) changed[request.getOutcomeIndex()] = true;
  for (unsigned i = 0; i < outcomes.size(); ++i)
    losses.on_request_executed({outcomes[i].getSession()}, {outcomes[i].getSequence()}, changed[i]);
}

/// Lets the change feed read the records. Refers to the store, because a snapshot replaces `state`.
class store_records final : public committed_records {
 public:
  explicit store_records(const replica_store& store) : store_(store) {}

  record_bytes get(std::string_view key) const override { return store_.state->get(key); }
  std::uint32_t scan(std::uint32_t cursor, scan_budget& budget,
                     const record_callback& visit) const override {
    return store_.state->scan(cursor, budget, visit);
  }

 private:
  const replica_store& store_;
};

}  // namespace

void replica_store::open_feed(const node_ptr& node, const group& spec) {
  if (feed) return;
  feed.emplace(node, spec.service.name(), spec.partition, spec.on_commit,
               std::make_unique<store_records>(*this),
               exported_keys{.table = &sessions.keys(), .lacks_top_bit = true});
  resume_feed();
}

/// Lets the feed publish again, once the records are exact. A snapshot is written while the records
/// change, so records that were loaded from one are exact only from `consistent_index` on. A
/// witness has no records at all.
void replica_store::resume_feed() {
  if (feed && applied >= consistent_index && !recovery.witness) feed->resume();
}

/// Lets a running export save the old values before `changes_` overwrites them.
void replica_store::announce_changes() {
  if (!feed || !feed->is_exporting()) return;
  for (const auto& each : changes_) {
    if (each.kind == change_kind::cleared)
      feed->before_clear();
    else
      feed->before_change(each.key);
  }
}

/// Passes `changes_` to the observers of committed changes.
void replica_store::publish_changes() {
  if (!feed || !feed->is_observed()) return;
  std::vector<record_change> published;
  for (const auto& each : changes_) {
    // A clear lists no keys, so the feed must start over.
    if (each.kind == change_kind::cleared) return feed->suspend();
    published.push_back(
        {each.key, each.kind == change_kind::put ? std::optional{each.value} : std::nullopt});
  }
  feed->publish(published);
}

/// A membership change is always synced. Suppose that a and c commit the removal of b, and b
/// deletes its replica. If a power failure then took the entry, a and c would wait for b's vote
/// forever.
void replica_store::append(const log_entry& entry) {
  track_metadata(entry);
  const bool changes_members = configurations.latest().index() == entry.index;
  if (backlog) backlog->add(entry.index, entry.bytes->size());
  log->append({entry.index, entry.epoch, entry.bytes, changes_members}, commit);
  unapplied.push_back(entry);
}

bool replica_store::truncate_after(log_index last) {
  ensure(last >= commit, last.value, commit.value);
  log->truncate_after(last);
  while (!unapplied.empty() && unapplied.back().index > last) unapplied.pop_back();
  return configurations.truncate_after(last);
}

void replica_store::track_metadata(const log_entry& entry) {
  entry_reader reader{entry};
  const auto content = reader.get();
  if (content.hasDurableMarks())
    for (const auto& mark : durable_marks_of(entry)) marks.update(mark);

  // A configuration takes effect as soon as it is in the log, committed or not (Raft thesis, 4.1).
  if (!content.hasMembers()) return;
  if (auto found = configuration_of(entry)) configurations.append(std::move(*found));
}

void replica_store::apply(const log_entry& entry) {
  ensure(entry.index == applied.next(), entry.index.value, applied.value);
  entry_reader reader{entry};
  const auto content = reader.get();

  changes_.clear();
  // A disk-based engine may already contain entries beyond the snapshot from which the store was
  // opened.
  if (entry.index > state->applied().index) {
    for (auto change : content.getChanges()) changes_.push_back(view_of(change));
    announce_changes();
    state->apply(changes_, {entry.index, entry.epoch});
  }

  // Update the sessions and the idempotency keys, by which a retry gets the same reply. Their time
  // is that of the entry, so that all replicas agree.
  sessions.keys().expire(content.getCreatedMillis());
  for (auto mark : content.getSessions()) {
    // The special session `all_keys_session` marks the restore of a backup. The known keys do
    // not apply to its records. The backup's own keys follow in later entries.
    if (mark.getSession() == all_keys_session.value)
      sessions.keys().forget_all(content.getCreatedMillis());
    else
      sessions.open_or_advance({mark.getSession()}, {mark.getFirstOpen()}, entry.index);
  }
  for (auto outcome : content.getOutcomes())
    sessions.record({outcome.getSession()}, {outcome.getSequence()},
                    std::string{text_of(outcome.getReply())}, entry.index,
                    content.getCreatedMillis(), content.getIdempotencySeconds());

  // The entry may decide the fate of a write that this replica has discarded.
  history.record(entry.epoch, entry.index);
  if (losses && losses->has_open_losses()) resolve_losses(*losses, entry, content);

  // Observers run last, so that they see the store with the entry applied.
  applied = entry.index;
  configurations.compact(applied);
  bytes_since_snapshot += entry.bytes->size();
  publish_changes();
  resume_feed();
}

bool replica_store::try_apply(const log_entry& entry) try {
  apply(entry);
  return true;
} catch (const state_failure& e) {
  if (e.error().code != errc::disk_full) throw;
  return false;
}

void replica_store::check_invariants() const {
  ensure(applied <= commit, applied.value, commit.value);
  ensure(commit <= log->last_index(), commit.value, log->last_index().value);
  ensure(unapplied.size() == log->last_index().value - applied.value, unapplied.size(),
         log->last_index().value, applied.value);
}

void replica_store::install(loaded_snapshot& snapshot) {
  // The feed cannot express the jump to the snapshot as a series of changes.
  if (feed) feed->suspend();
  state = std::move(snapshot.state);
  sessions = std::move(snapshot.sessions);
  if (memory) sessions.keys().charge_to(memory);
  history = std::move(snapshot.epochs);
  configurations.restore(std::move(snapshot.members));

  // The log restarts after the snapshot, all of whose entries are committed.
  unapplied.clear();
  const auto& info = snapshot.info;
  applied = info.id.index;
  commit = info.id.index;
  consistent_index = info.consistent_index;
  log->reset_after(info.id.index, info.id.epoch);

  resolve_losses_from_snapshot();
  if (snapshots) snapshots->add(info);
  resume_feed();
}

void replica_store::resolve_losses_from_snapshot() {
  if (!losses || !losses->has_open_losses()) return;
  losses->reevaluate([this](const loss_key& key, session_id session, request_sequence sequence) {
    return rules::loss_state_from_snapshot(key, session, sequence, applied, history, sessions);
  });
}

}  // namespace understudy::raft
