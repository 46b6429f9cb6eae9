// A snapshot is received in these steps:
// 1. handle_chunk() passes each chunk to the download, if the follower needs the snapshot.
// 2. on_download_complete() copies the uncommitted entries, which the snapshot will replace, to the
//    loss journal (truncation_journal.hpp).
// 3. load() verifies the file and builds the new records, off the event loop.
// 4. install() switches to the new records. If the memory cannot hold both sets, reopen_from() ends
//    the role instead, and the replica restarts from the file.
//
// The logs have *diverged* if the leader lacks an entry that this replica has committed.
#include "actors/replication/leader_follower/snapshots/snapshot_receiver.hpp"

#include "actors/replication/leader_follower/follower.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_installer.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/node/limits/memory_limit.hpp"

namespace understudy::raft::rules {

bool needs_snapshot(const change_log& log, log_index commit, const snapshot_id& offered) {
  return offered.index > commit && log.epoch_at(offered.index) != offered.epoch;
}

}  // namespace understudy::raft::rules

namespace understudy::raft::snapshot_receiver {

namespace {

/// Returns the directory number of a disk-based state, or 0 for an in-memory state.
std::uint64_t store_number_of(state& records) {
  auto* stored = records.persistence();
  return stored != nullptr ? stored->name().number : 0;
}

/// Returns a new place, with a random number, for the state that a received snapshot builds.
state_destination destination_of(follower_actor* self) {
  const auto& node = self->node();
  return {self->group().engine,
          {node.ports.disk, record_directory(self->group().directory)},
          node.ports.random->next() | 1,
          store_number_of(*self->store().state)};
}

/// Returns the first locally committed index whose epoch differs from the epoch in the snapshot's
/// history `group_epochs`, or nullopt if no divergence is found.
std::optional<log_index> first_diverged_index(const replica_store& store,
                                              const epoch_history& group_epochs) {
  const auto differs = [&](log_index index) {
    const auto local_epoch = store.log->epoch_at(index);
    const auto group_epoch = group_epochs.epoch_at(index);
    return local_epoch && group_epoch && *local_epoch != *group_epoch;
  };

  // By the log matching property, the logs agree up to any entry on which they agree.
  auto index = store.commit;
  if (index.is_none() || !differs(index)) return std::nullopt;
  while (index > store.log->first_index() && differs(index.previous())) index = index.previous();
  return index;
}

void end_download(follower_actor* self, bool corrupted) {
  self->state.incoming_snapshot->installing = false;
  self->state.incoming_snapshot->download.finish(corrupted);
}

/// Replaces the follower's state with a snapshot that is durable and fully loaded. The follower has
/// accepted no entries since loading began.
void install(follower_actor* self, loaded_snapshot& snapshot) {
  auto& s = self->state;
  auto& store = self->store();
  // The snapshot must not silently replace entries that this replica has committed.
  if (const auto first = first_diverged_index(store, snapshot.epochs))
    return truncation_journal::handle_divergence(self, *first);
  const auto id = snapshot.info.id;
  ensure(rules::needs_snapshot(*store.log, store.commit, id), id.index.value);
  coverage_mark(coverage_point::snapshot_installed);
  if (snapshot.members.index() > self->configuration().index())
    coverage_mark(coverage_point::configuration_from_snapshot);

  // Switch to the new state. The next append must compare the logs again.
  const auto old_number = store_number_of(*store.state);
  auto old_state = std::make_shared<std::unique_ptr<state>>(std::move(store.state));
  store.install(snapshot);
  s.verified_index = id.index;
  s.log_matched = false;
  self->node().ports.log->write(severity::event,
                                self->node().name + " caught up by a snapshot of " +
                                    std::to_string(snapshot.info.records) + " records");

  // Free the old state on a background thread, because freeing a large state is slow.
  self->node().ports.executor->run(
      lane::idle,
      [old_state, old_number, records = destination_of(self).records] {
        old_state->reset();
        // On failure, the next start removes the files.
        if (old_number != 0) (void)remove_state(records, old_number);
      },
      self->handle(), task{});
  end_download(self, /*corrupted=*/false);
}

/// Ends the follower, so that the role supervisor frees the records and opens the replica from the
/// verified snapshot. The disk is in the same state as after a crash just before install().
void reopen_from(follower_actor* self, const loaded_snapshot& snapshot) {
  if (const auto first = first_diverged_index(self->store(), snapshot.epochs))
    return truncation_journal::handle_divergence(self, *first);
  self->node().ports.log->write(
      severity::event, self->node().name + " reopens " + self->group().name +
                           " from a snapshot of " + std::to_string(snapshot.info.records) +
                           " records, because its memory cannot hold two copies of the records");
  self->store().is_superseded = true;
  self->transition_to(role::follower, "a snapshot replaces the records");
}

/// Returns true if the follower can build the new state next to the state in use.
bool fits_second_state(follower_actor* self, std::uint64_t snapshot_bytes) {
  auto& records = *self->store().state;
  return records.persistence() != nullptr || records.empty() ||
         self->node().memory->fits_second_copy(snapshot_bytes);
}

/// Loads the complete file in the background, and then installs the snapshot.
void load(follower_actor* self) {
  auto& download = self->state.incoming_snapshot->download;
  self->state.incoming_snapshot->installing = true;
  auto destination = destination_of(self);
  const bool reopens = !fits_second_state(self, download.total_bytes());
  destination.skips_records = reopens;

  // A corrupted file is no failure of this node. It empties `snapshot`, and the leader is told.
  const auto installer = std::make_shared<snapshot_installer>(download.id(), destination);
  const auto snapshot = std::make_shared<std::optional<loaded_snapshot>>(std::in_place);
  download.run_steps(
      [installer, snapshot](const log_files& files) -> std::optional<status> {
        const auto outcome = installer->step(files, **snapshot);
        const bool is_corrupted = outcome && !*outcome && outcome->error().code == errc::corrupted;
        if (!is_corrupted) return outcome;
        snapshot->reset();
        return understudy::done{};
      },
      [self, snapshot, reopens] {
        if (!*snapshot)
          end_download(self, /*corrupted=*/true);
        else if (reopens)
          reopen_from(self, **snapshot);
        else
          install(self, **snapshot);
      });
}

/// Records all uncommitted entries in the loss journal, because the snapshot will replace the
/// entries, and then loads the snapshot.
void on_download_complete(follower_actor* self) {
  const auto& download = self->state.incoming_snapshot->download;
  if (!rules::needs_snapshot(*self->store().log, self->store().commit, download.id())) {
    // The log has caught up through entries from another leader.
    coverage_mark(coverage_point::snapshot_obsolete);
    return end_download(self, /*corrupted=*/false);
  }

  // After a write to the journal, start over, because the log may have changed meanwhile.
  const auto reason =
      "a snapshot of leader " + self->name_of(download.sender()) + " replaced the entry";
  const bool journaled = truncation_journal::ensure_journaled_after(
      self, self->store().commit, reason, [self](bool succeeded) {
        auto& reception = self->state.incoming_snapshot;
        if (!reception) return;  // The role is ending.
        if (succeeded)
          on_download_complete(self);
        else
          reception->download.abandon();
      });
  if (journaled) load(self);
}

/// Returns the follower's download, which the first chunk creates.
snapshot_download& download_of(follower_actor* self) {
  auto& reception = self->state.incoming_snapshot;
  if (reception) return reception->download;
  const auto on_failure = [self](const failure& error) {
    self->state.incoming_snapshot->installing = false;
    self->node().ports.log->write(severity::warning, "snapshot_not_received",
                                  {{"error", error.text}});
  };
  reception.emplace(
      snapshot_reception{{*self,
                          self->store().snapshots->files(),
                          {[self] { return self->replica_envelope(/*overtakes=*/true); },
                           [self] { on_download_complete(self); }, on_failure}}});
  return reception->download;
}

}  // namespace

void handle_chunk(follower_actor* self, message::SnapshotChunk::Reader body, const sender& from) {
  auto& store = self->store();
  const auto chunk = read_snapshot_chunk(body);
  if (!store.snapshots || self->state.diverged) return;

  // The snapshot ends with an entry that differs from the one that this replica has committed
  // there.
  const auto local_epoch = store.log->epoch_at(chunk.id.index);
  const bool has_other_entry = local_epoch && *local_epoch != chunk.id.epoch;
  if (has_other_entry && chunk.id.index <= store.commit)
    return truncation_journal::handle_divergence(self, store.log->first_index());

  if (rules::needs_snapshot(*store.log, store.commit, chunk.id))
    download_of(self).handle_chunk(chunk, from.node);
  else
    download_of(self).decline(chunk, from.node);
}

}  // namespace understudy::raft::snapshot_receiver
