// run() visits each snapshot file, in the order of preference:
// 1. visit_file() skips partial files, and those beyond the two that are kept.
// 2. load() verifies the file, and checks that it fits the log.
// 3. adopt() takes the first usable snapshot as the replica's state, and lists the next as a spare.
// Finally, check_unused_states() makes sure that clean_up() will delete no last copy of an entry.
//
// A *state* is a set of records. With a disk-based engine, it is a database in a numbered
// directory. A snapshot is *installed* if it was received from a leader. Its *consistent index* is
// the last entry that was applied while the snapshot was being written.
#include "actors/replication/leader_follower/snapshots/snapshot_loader.hpp"

#include "runtime/core/coverage.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/open_log.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

/// The replica keeps the newest snapshot, and one more in case that is damaged.
constexpr std::size_t usable_max = 2;
/// Passed as the synced index for records that no snapshot references yet.
constexpr log_index all_synced{UINT64_MAX};

/// Returns true if the loader may skip a snapshot that failed with `code` and try the next
/// snapshot.
bool is_skippable(errc code) {
  return code == errc::corrupted || code == errc::not_found || code == errc::invalid_config;
}

}  // namespace

snapshot_visitor loading_visitor(loaded_snapshot& target,
                                 std::function<void(std::span<const state_change>)> put,
                                 bool load_metadata) {
  return {std::move(put), [&target, load_metadata](snapshot_block_kind kind, auto payload) {
            if (!load_metadata) return true;
            switch (kind) {
              case snapshot_block_kind::sessions: return target.sessions.load(payload);
              case snapshot_block_kind::epochs: return target.epochs.load(payload);
              case snapshot_block_kind::members: return target.members.load(payload);
              default: return false;
            }
          }};
}

namespace rules {

snapshot_use classify_snapshot(const snapshot_info& snapshot, log_index first_index,
                               log_index last_index,
                               std::optional<understudy::epoch> epoch_at_index) {
  const auto index = snapshot.id.index;
  if (index.next() < first_index) return snapshot_use::none;
  const bool log_matches = epoch_at_index == snapshot.id.epoch;

  // A received snapshot was meant to replace the log, which a crash may have prevented.
  if (snapshot.installed) return log_matches ? snapshot_use::extends_log : snapshot_use::resets_log;

  // The replica's own snapshot needs the entries that were applied while it was written.
  const bool has_entries = log_matches && snapshot.consistent_index <= last_index;
  return has_entries ? snapshot_use::extends_log : snapshot_use::conflicts_with_log;
}

}  // namespace rules

result<std::optional<loaded_snapshot>> snapshot_loader::run() {
  auto names = list_snapshots(*ports_.disk, files_.directory);
  if (!names) return names.error();

  // Try the snapshots that refer to engine files first, because they need no loading.
  std::stable_partition(names->begin(), names->end(), [this](const snapshot_name& name) {
    return references_store(*ports_.disk, path_in(files_.directory, name));
  });
  for (const auto& name : *names)
    if (auto visited = visit_file(name); !visited) return visited.error();
  if (unusable_reason_)
    ports_.log->write(severity::error, "records_not_used", {{"error", unusable_reason_->text}});

  // Without a snapshot, the log must have all entries from the first on.
  if (!newest_ && log_.first_index() > log_index{1}) {
    if (unusable_reason_) return *unusable_reason_;
    return failure{errc::corrupted, files_.directory + ": the change log begins at entry " +
                                        to_string(log_.first_index()) +
                                        " and no snapshot reaches up to it"};
  }
  if (auto covered = check_unused_states(); !covered) return covered.error();
  return std::move(newest_);
}

/// Fails if the files that clean_up() would delete have entries that the replica lacks.
///
/// A database holds only entries that the log had synced. If one is ahead of the log, the log has
/// therefore lost its end. The exception is the database of an interrupted installation, whose
/// entries came from the leader.
status snapshot_loader::check_unused_states() const {
  const auto last = std::max(log_.last_index(), newest_ ? newest_->info.id.index : log_index{});
  if (skipped_index_ > last) return *unusable_reason_;

  // The replica's own database is in use, so any other is left over from an installation.
  if (newest_ && !newest_->info.contains_records()) return done{};
  const auto numbers = list_states(records_);
  if (!numbers) return numbers.error();
  for (const auto number : *numbers) {
    auto applied = engine_.read_applied(records_, number);
    if (applied && applied->index > std::max(last, incoming_index_))
      return failure{errc::corrupted,
                     state_directory(records_, number) + ": the records are those of entry " +
                         to_string(applied->index) + ", but the change log ends with entry " +
                         to_string(last)};
  }
  return done{};
}

std::vector<snapshot_info> snapshot_loader::take_usable() {
  std::ranges::stable_sort(usable_, std::greater{},
                           [](const snapshot_info& each) { return each.id.index; });
  return std::move(usable_);
}

status snapshot_loader::clean_up(understudy::state& live_state) {
  for (const auto& path : obsolete_)
    if (auto removed = ports_.disk->remove(path); !removed) return removed;
  auto* stored = live_state.persistence();
  return remove_states_except(records_, stored != nullptr ? stored->name().number : 0);
}

status snapshot_loader::visit_file(const snapshot_name& name) {
  // Keep a partial download, which can be resumed.
  if (name.kind == snapshot_kind::incoming) {
    incoming_index_ = std::max(incoming_index_, name.index);
    return done{};
  }

  // Anything else is obsolete, unless it is complete, usable and among the newest.
  const bool finished = name.kind != snapshot_kind::partial;
  if (finished && usable_.size() < usable_max) {
    auto loaded = load(name);
    if (!loaded) return loaded.error();
    if (*loaded) return done{};
  }
  obsolete_.push_back(path_in(files_.directory, name));
  return done{};
}

/// Reads one snapshot file. Returns false if the snapshot is unusable and can be deleted.
result<bool> snapshot_loader::load(const snapshot_name& name) {
  const auto path = path_in(files_.directory, name);
  const bool is_first = !newest_;

  // Only the first usable snapshot is loaded. An older one is merely verified.
  loaded_snapshot found;
  status created = done{};
  const auto put = [&](std::span<const state_change> records) {
    if (!is_first || !created) return;
    if (!found.state) {
      auto fresh = engine_.create(records_, ports_.random->next() | 1);
      if (!fresh) {
        created = fresh.error();
        return;
      }
      found.state = std::move(*fresh);
    }
    (void)found.state->prepare_apply(all_synced);
    found.state->apply(records, {});
  };
  auto info = read_snapshot(*ports_.disk, path, loading_visitor(found, put, is_first));
  if (!created) return created.error();

  // Set a damaged file aside. It counts as handled, so that clean_up() does not try to delete it.
  if (!info && info.error().code == errc::corrupted) {
    if (auto confirmed = confirm_corruption(info.error(), path, is_first); !confirmed)
      return confirmed.error();
    coverage_mark(coverage_point::snapshot_corrupted);
    ports_.log->write(severity::error, "snapshot_damaged", {{"error", info.error().text}});
    if (auto moved = quarantine(path); !moved) return moved.error();
    return true;
  }
  if (!info) return info.error();

  // The file is intact. Check that it fits the log.
  info->installed = name.kind == snapshot_kind::installed;
  found.use = rules::classify_snapshot(*info, log_.first_index(), log_.last_index(),
                                       log_.epoch_at(info->id.index));
  if (found.use == rules::snapshot_use::none) return false;

  // The snapshot is ahead of the log, which normally means corruption. But if the log is known to
  // have lost its end, the replica will recover anyway, and may as well start from the snapshot.
  // That works only if the snapshot is consistent without later entries.
  if (found.use == rules::snapshot_use::conflicts_with_log && info->id.index > log_.last_index()) {
    if (newest_ && newest_->use == rules::snapshot_use::resets_log) return false;
    const auto lost = describe_lost_end(*ports_.disk, parent_of(files_.directory) + "/log");
    if (!lost) return lost.error();
    if (*lost && info->consistent_index <= info->id.index)
      found.use = rules::snapshot_use::resets_log;
  }
  if (found.use == rules::snapshot_use::conflicts_with_log)
    return failure{errc::corrupted, path +
                                        ": the change log lacks entries that existed when this "
                                        "snapshot was taken"};
  found.info = std::move(*info);
  return adopt(std::move(found));
}

/// Adds `found` to the usable snapshots. The first one also provides the replica's state. Returns
/// false if its engine files are unusable.
result<bool> snapshot_loader::adopt(loaded_snapshot&& found) {
  if (newest_) {
    usable_.push_back(std::move(found.info));
    return true;
  }

  // load() has built a state only if the file had records.
  if (!found.info.contains_records() || !found.state) {
    auto created = state_of(found.info);
    if (!created && is_skippable(created.error().code)) {
      if (!unusable_reason_) unusable_reason_ = created.error();
      skipped_index_ = std::max(skipped_index_, found.info.id.index);
      return false;
    }
    if (!created) return created.error();
    found.state = std::move(*created);
  }

  // An empty batch tells the state which entry its records belong to.
  if (found.info.contains_records())
    found.state->apply({}, {found.info.id.index, found.info.id.epoch});
  usable_.push_back(found.info);
  newest_ = std::move(found);
  return true;
}

/// Opens the engine files that the snapshot references. For a snapshot with embedded records, which
/// reaches this function only if empty, creates an empty state.
result<std::unique_ptr<understudy::state>> snapshot_loader::state_of(const snapshot_info& info) {
  if (info.contains_records()) return engine_.create(records_, ports_.random->next() | 1);
  // Check the database before opening it. RocksDB takes a truncated MANIFEST for an older version
  // of the database, and opening that version would delete the newer table files.
  if (info.store.engine == engine_.name())
    if (auto consistent = check_consistency(info); !consistent) return consistent.error();
  return engine_.open(records_, info.store);
}

/// Checks that a disk-based engine's applied position is either the snapshot's last entry or a
/// later entry in the log.
status snapshot_loader::check_consistency(const snapshot_info& info) const {
  const auto path = state_directory(records_, info.store.number);
  auto applied = engine_.read_applied(records_, info.store.number);
  if (!applied && applied.error().code == errc::not_found)
    return failure{errc::corrupted, path + ": the records that the snapshot of entry " +
                                        to_string(info.id.index) + " references are missing"};
  if (!applied) return applied.error();

  const auto snapshot_entry = entry_id{info.id.index, info.id.epoch};
  const bool extends_snapshot = applied->index > info.id.index &&
                                log_.epoch_at(applied->index) == applied->epoch &&
                                log_.epoch_at(info.id.index) == info.id.epoch;
  if (*applied == snapshot_entry || extends_snapshot) return done{};
  return failure{errc::corrupted, path + ": the records are those of entry " +
                                      to_string(applied->index) + " of epoch " +
                                      to_string(applied->epoch) +
                                      ", which do not match the snapshot of entry " +
                                      to_string(info.id.index) + " and the change log"};
}

/// Rereads the snapshot and succeeds only if the same corruption is found again. The snapshot may
/// be the only copy of the compacted entries, so a single transient read error must not trigger a
/// rebuild of the replica.
status snapshot_loader::confirm_corruption(const failure& corruption, const std::string& path,
                                           bool load_metadata) const {
  loaded_snapshot unused;
  const auto ignore_records = [](auto) {};
  auto reread =
      read_snapshot(*ports_.disk, path, loading_visitor(unused, ignore_records, load_metadata));
  if (!reread && reread.error().text == corruption.text) return done{};
  return inconsistent_reads_error(corruption.text + "; " +
                                  (reread ? path + ": is intact" : reread.error().text));
}

status snapshot_loader::quarantine(const std::string& path) {
  if (auto moved = ports_.disk->rename(path, path + ".damaged"); !moved) return moved.error();
  return ports_.disk->sync_directory(files_.directory);
}

}  // namespace understudy::raft
