// Two classes do the work. store_loader reads the snapshot and the log into a store.
// startup_recovery runs the loader, and decides how far the replica may trust what it has found:
//
// | found on disk | function | the replica |
// |---|---|---|
// | an empty directory | initialize() | is `fresh`, and may create its group |
// | intact files | resume() | continues as before |
// | a copy, or a lost end of the log | resume() | is marked as *rolled back* |
// | a reboot after unsynced writes | resume() | is `recovering` |
// | no recovery state beside a log | initialize() | is `recovering` |
// | damaged files | rebuild() | sets them aside, and is `recovering` |
// | a log that has *diverged* | set_last_copy_aside() | the same, but keeps its vote |
//
// The *recovery state* is the file that stores the result (recovery_state.hpp). A replica that is
// recovering or rolled back may lack entries that it has acknowledged. A log has diverged if the
// leader lacks entries that this replica has committed.
#include "actors/replication/leader_follower/open_store.hpp"

#include "actors/replication/leader_follower/recovery/truncation_journal.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_loader.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_manager.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/open_log.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/manifest.hpp"
#include "runtime/storage/redo/redo_log.hpp"

#include <algorithm>
#include <utility>

namespace understudy::raft {

namespace {

/// Returns the path of `name` in the parent directory of the log directory.
std::string sibling_path(const std::string& log_directory, const char* name) {
  const auto parent = parent_of(log_directory);
  return parent.empty() ? name : parent + "/" + name;
}

// -- Loading the files

/// Builds a store from the files of a replica: the log, the loss journal and the newest snapshot.
class store_loader {
 public:
  store_loader(const ports& node_ports, std::string directory, const replica_limits& limits,
               const state_engine& engine)
      : ports_(node_ports), directory_(std::move(directory)), limits_(limits), engine_(engine) {}

  result<std::unique_ptr<replica_store>> run() {
    auto files = acquire_directory(ports_.disk, snapshot_directory(directory_));
    // Opening the log syncs the common parent, which makes the snapshot directory durable too.
    if (auto created = ports_.disk->make_directory(files->directory); !created)
      return created.error();

    // Open the log and the loss journal. Damage in the log is fatal only if no snapshot covers it.
    auto opened = open_log_after_damage(ports_, directory_, limits_.log);
    if (!opened) return opened.error();
    store_->log = std::move(opened->log);
    auto losses =
        loss_journal::open(ports_, loss_directory(directory_), limits_.loss_journal_bytes);
    if (!losses) return losses.error();
    store_->losses = std::move(*losses);

    // Load the newest snapshot that the log continues. If there is none and the log is damaged,
    // report the log's damage, which is the likely cause.
    snapshot_loader loader{
        ports_, *files, *store_->log, engine_, {ports_.disk, record_directory(directory_)}};
    auto snapshot = loader.run();
    if (!snapshot)
      return snapshot.error().code == errc::corrupted ? opened->damage.value_or(snapshot.error())
                                                      : snapshot.error();
    if (opened->damage) ports_.log->write(severity::event, covered_damage_text(*opened->damage));

    // Replay the log, and only then delete the files that the restored state does not need.
    if (auto restored = restore(std::move(*snapshot)); !restored) return restored.error();
    if (auto cleaned = loader.clean_up(*store_->state); !cleaned) return cleaned.error();
    store_->snapshots =
        std::make_unique<snapshot_manager>(ports_, std::move(files), loader.take_usable());
    return std::move(store_);
  }

 private:
  /// Initializes the store from `snapshot`. Returns true if the log was reset to start after the
  /// snapshot, in which case there are no entries to replay.
  bool restore_snapshot(loaded_snapshot snapshot) {
    auto& store = *store_;
    auto& log = *store.log;
    store.state = std::move(snapshot.state);
    store.sessions = std::move(snapshot.sessions);
    store.history = std::move(snapshot.epochs);
    store.configurations.restore(std::move(snapshot.members));

    const auto& info = snapshot.info;
    store.applied = info.id.index;
    // Every entry that a disk-based engine has already applied was committed.
    store.consistent_index = std::max(info.consistent_index, store.state->applied().index);
    store.commit = std::max({store.commit, store.applied, store.state->applied().index});
    // The consistent index of a local snapshot was committed in this log. For a snapshot received
    // from a leader, the local entries after the snapshot index may differ from the leader's
    // entries.
    if (!info.installed) store.commit = std::max(store.commit, store.consistent_index);
    if (info.installed) resolve_covered_losses();

    // Usually the log continues the snapshot. Otherwise it restarts right after the snapshot.
    if (snapshot.use != rules::snapshot_use::resets_log) return false;
    coverage_mark(coverage_point::snapshot_without_log);
    store.commit = store.applied;
    // A log that has lost its end may have lost the snapshot's epoch too.
    if (log.vote().epoch < info.id.epoch) log.store_vote({info.id.epoch, node_id{}}, nullptr);
    log.reset_after(info.id.index, info.id.epoch);
    store.resolve_losses_from_snapshot();
    return true;
  }

  /// Re-evaluates the open losses in the loss journal against an installed snapshot. A crash may
  /// have lost the journal updates made during the installation, and log replay cannot repeat the
  /// updates, because the log does not contain the entries that the snapshot covers.
  void resolve_covered_losses() {
    auto& store = *store_;
    if (!store.losses || !store.losses->has_open_losses()) return;
    store.losses->reevaluate(
        [&](const loss_key& key, session_id session, request_sequence sequence) {
          if (key.index > store.applied) return loss_state::LOST;
          return rules::loss_state_from_snapshot(key, session, sequence, store.applied,
                                                 store.history, store.sessions);
        });
  }

  /// Starts from `snapshot`, or from empty records, and replays the log entries that follow.
  status restore(std::optional<loaded_snapshot> snapshot) {
    auto& store = *store_;
    auto& log = *store.log;
    store.commit = std::min(log.stored_commit_index(), log.last_index());
    if (snapshot) {
      if (restore_snapshot(std::move(*snapshot))) return done{};
    } else {
      const auto nonzero_random = ports_.random->next() | 1;
      auto created = engine_.create({ports_.disk, record_directory(directory_)}, nonzero_random);
      if (!created) return created.error();
      store.state = std::move(*created);
      store.applied = log.first_index().previous();
    }

    // Apply the entries that are known to be committed. The others wait until a leader commits or
    // truncates them.
    const auto last = log.last_index();
    auto restored = log.replay(store.applied.next(), last, [&](const log_entry& entry) {
      store.track_metadata(entry);
      if (entry.index > store.commit) {
        store.unapplied.push_back(entry);
        return;
      }
      (void)store.state->prepare_apply(last);  // All replayed entries are already synced.
      store.apply(entry);
    });

    // The group's time must not fall behind the last entry, even if the snapshot covers that entry.
    if (restored && last >= log.first_index())
      restored = log.replay(last, last, [&](const log_entry& entry) {
        store.clock.observe_entry(created_ms_of(entry));
      });
    return restored;
  }

  const ports& ports_;
  std::string directory_;
  const replica_limits& limits_;
  const state_engine& engine_;
  std::unique_ptr<replica_store> store_ = std::make_unique<replica_store>();
};

// -- Deciding how far to trust the files

/// Returns what happened to entries that the previous incarnation may have acknowledged without
/// syncing: none exist, the entries are still in the page cache (same boot), or a reboot lost them.
unsynced_tail unsynced_tail_of(disk& storage, const recovery_state& previous) {
  if (previous.boot_id == 0) return unsynced_tail::none;
  const auto boot_id = storage.boot_id();
  return boot_id != 0 && previous.boot_id == boot_id ? unsynced_tail::cached : unsynced_tail::lost;
}

/// Runs the loader, and turns an exception of the storage engine into an error.
result<std::unique_ptr<replica_store>> run_store_loader(const ports& node_ports,
                                                        const std::string& directory,
                                                        const replica_limits& limits,
                                                        const state_engine& engine) {
  return retry_if_corrupted([&]() -> result<std::unique_ptr<replica_store>> {
    try {
      return store_loader{node_ports, directory, limits, engine}.run();
    } catch (const state_failure& e) {
      return e.error();
    }
  });
}

/// Opens the store and determines the replica's recovery state from the files that are present,
/// missing, copied or corrupted. The recovery state decides whether the replica may vote and count
/// toward quorums.
class startup_recovery {
 public:
  startup_recovery(const ports& node_ports, const std::string& directory,
                   const replica_limits& limits, const state_engine& engine, peer_replicas peers)
      : ports_(node_ports),
        directory_(directory),
        limits_(limits),
        engine_(engine),
        peers_(peers),
        recovery_path_(recovery_state_file(directory_)) {
    // With a sync interval, the next start must be able to tell whether the machine has rebooted.
    const auto boot = ports_.disk->boot_id();
    if (limits_.log.sync_interval > duration{0}) boot_id_ = boot != 0 ? boot : unknown_boot_id;
  }

  result<std::unique_ptr<replica_store>> run() {
    if (auto finished = finish_interrupted_work(); !finished) return finished.error();

    // Read the recovery state. A missing file is normal for a new replica.
    auto recovery = load_recovery_state(*ports_.disk, recovery_path_);
    const auto load_error = recovery ? errc::none : recovery.error().code;
    if (load_error == errc::corrupted) return replace_recovery_state(recovery.error().text);
    if (load_error != errc::none && load_error != errc::not_found) return recovery.error();
    if (recovery) limits_.log.tail_state = unsynced_tail_of(*ports_.disk, *recovery);
    if (recovery && recovery->diverged) return set_last_copy_aside(*recovery);

    // Open the store. If its files are damaged, set them aside and start empty.
    auto opened = open();
    if (!opened && opened.error().code == errc::corrupted)
      return rebuild(opened.error().text, quarantine_state::unexamined);
    if (!opened) return opened;

    if (auto checked = detect_rollback(**opened, recovery ? &*recovery : nullptr); !checked)
      return checked.error();

    // Derive the new recovery state from the stored state and from the signs of a rollback.
    const bool empty = is_empty(**opened);
    if (!recovery) return initialize(std::move(*opened), empty);
    if (recovery->can_vote() && empty) return rebuild(directory_ + ": the change log is missing");
    return resume(std::move(*opened), std::move(*recovery));
  }

 private:
  /// Finishes the writes and the renames that a crash has interrupted.
  status finish_interrupted_work() {
    // Opening the log would flush the redo log too, but run() may scan the log or set it aside
    // without opening it.
    if (auto flushed = flush_redo_log(*ports_.disk, limits_.log.redo.get(), directory_); !flushed)
      return flushed.error();
    if (auto finished = finish_quarantine(*ports_.disk, parent_of(directory_)); !finished)
      return finished.error();
    return done{};
  }

  /// Looks for signs that the files are older than what the replica has acknowledged, and sets
  /// `maybe_rolled_back_` and `lost_end_`. `stored` is null if the recovery state file is missing.
  status detect_rollback(const replica_store& store, const raft::recovery_state* stored) {
    // First sign: the log's files are a copy.
    auto copied = is_log_copied(*ports_.disk, directory_);
    if (!copied) return copied.error();

    // Second sign: the log has lost its end.
    auto lost_end = describe_lost_end(*ports_.disk, directory_);
    if (!lost_end) return lost_end.error();
    lost_end_ = std::move(*lost_end);
    // A replica that may vote has written to its log, so an empty log has been lost. The loader
    // does not notice that if a snapshot from the leader is present, which loads without a log.
    if (stored != nullptr && stored->can_vote() && store.log->disk_bytes() == 0)
      lost_end_ = directory_ + ": the change log is missing";

    // Third sign: the recovery state file is out of date.
    const bool is_state_stale = stored != nullptr && is_stale(*stored, store);
    maybe_rolled_back_ = *copied || lost_end_.has_value() || is_state_stale;
    return done{};
  }

  /// Returns true if the recovery state `stored` may be older than the log.
  static bool is_stale(const raft::recovery_state& stored, const replica_store& store) {
    if (stored.is_copy) return true;
    // A `fresh` replica accepts no entries, so any entry was written after this state.
    return stored.kind == recovery_kind::fresh && !store.log->last_index().is_none();
  }

  static bool is_empty(const replica_store& store) {
    return store.log->disk_bytes() == 0 && store.applied.is_none();
  }

  /// Rebuilds a replica whose log has diverged from the leader's. After a crash, the log may be set
  /// aside already, and its vote is then unknown.
  result<std::unique_ptr<replica_store>> set_last_copy_aside(const raft::recovery_state& recovery) {
    const auto reason = directory_ + ": the leader lacked entries that this replica had committed";
    auto segments = list_segments(*ports_.disk, directory_);
    if (!segments) return segments.error();
    if (segments->empty()) return rebuild(reason);

    // Save the vote before the log is set aside, so that the replica can still take part in
    // elections.
    auto old_log = scan_log(*ports_.disk, directory_);
    auto rebuilt = rebuild(reason, quarantine_state::last_copy);
    if (rebuilt && old_log)
      (*rebuilt)->salvaged = {old_log->vote, recovery.votes_intact, recovery.rolled_back};
    return rebuilt;
  }

  /// Replaces a recovery state file that is damaged.
  ///
  /// If the store is empty too, the replica starts as `fresh`, as in an empty directory. A
  /// `recovering` replica would tell its peers that the group exists, and in a new cluster, no
  /// replica would then create the group.
  result<std::unique_ptr<replica_store>> replace_recovery_state(const std::string& damage) {
    auto rebuilt = rebuild(damage);
    if (!rebuilt || !is_empty(**rebuilt)) return rebuilt;
    return initialize(std::move(*rebuilt), /*empty=*/true);
  }

  /// Updates an existing recovery state after a possible power loss or rollback. The log on disk is
  /// synced at this point. The current boot id is persisted before the replica can acknowledge any
  /// further unsynced entry.
  result<std::unique_ptr<replica_store>> resume(std::unique_ptr<replica_store> store,
                                                raft::recovery_state recovery) {
    const bool lost_unsynced = limits_.log.tail_state == unsynced_tail::lost;
    if (!lost_unsynced && !maybe_rolled_back_ && recovery.boot_id == boot_id_)
      return with_recovery_state(std::move(store), recovery);
    recovery.boot_id = boot_id_;

    // In both cases, the replica may lack acknowledged entries, and must catch up before it counts.
    if (maybe_rolled_back_)
      recover_from_rollback(*store, recovery);
    else if (lost_unsynced && recovery.kind != recovery_kind::fresh)
      recover_from_power_loss(recovery);

    // The state must be on disk before the replica acts on it.
    if (auto stored = store_recovery_state(*ports_.disk, recovery_path_, recovery); !stored)
      return stored.error();
    return with_recovery_state(std::move(store), std::move(recovery));
  }

  /// Updates `recovery` for files that may be an older copy.
  void recover_from_rollback(const replica_store& store, raft::recovery_state& recovery) {
    const bool never_had_data =
        store.log->last_index().is_none() &&
        (recovery.kind == recovery_kind::fresh || is_copy_without_data(store, recovery));
    mark_rolled_back(recovery);

    // A replica that has never had data starts as `fresh`, for the reason given at
    // replace_recovery_state().
    if (never_had_data)
      recovery.kind = recovery_kind::fresh;
    else if (lost_end_ && is_only_voter(store, recovery))
      refuse_to_vote(recovery);
  }

  /// Updates `recovery` after a reboot has lost unsynced entries. A power loss takes no votes.
  void recover_from_power_loss(raft::recovery_state& recovery) {
    coverage_mark(coverage_point::power_lost);
    recovery.votes_intact = recovery.remembers_all_votes();
    recovery.kind = recovery_kind::recovering;
    recovery.disk_id = new_disk_id();
    ports_.log->write(severity::event,
                      directory_ +
                          ": the machine went down before everything was synced (durability = "
                          "\"interval\"): this replica rejoins the quorum after catching up");
  }

  /// Returns true if the files are a copy of a replica that has never received anything, such as
  /// one that a move has added before the group was created.
  bool is_copy_without_data(const replica_store& store,
                            const raft::recovery_state& recovery) const {
    const bool is_plain_copy = recovery.is_copy && !recovery.can_vote() && !lost_end_;
    const bool has_history = !store.applied.is_none() || !store.epoch().is_none();
    if (!is_plain_copy || has_history || peers_ == peer_replicas::none) return false;

    // Files that were set aside show that the replica once had data.
    const auto set_aside = list_quarantines(*ports_.disk, parent_of(directory_));
    return set_aside && (*set_aside).empty();
  }

  /// Marks the replica as rolled back because the files are a restored backup or a copy from
  /// another replica.
  void mark_rolled_back(raft::recovery_state& recovery) {
    coverage_mark(coverage_point::disk_rolled_back);
    recovery.mark_rolled_back(new_disk_id());
    ports_.log->write(
        severity::event,
        lost_end_.value_or(directory_ + ": these files are a copy or damaged,") +
            " and may lack writes that this replica has acknowledged" +
            (peers_ == peer_replicas::none ? ""
                                           : ": the replica rejoins the quorum after catching up"),
        {{"event", lost_end_ ? "log_damaged" : "files_copied"}});
  }

  static bool is_only_voter(const replica_store& store, const raft::recovery_state& recovery) {
    const auto& members = store.configurations.latest();
    // A log without a configuration entry still has the initial members.
    const auto voters =
        members.index().is_none() ? recovery.initial_members.size() : members.voter_count();
    return voters <= 1;
  }

  /// Keeps the only voter of a group from electing itself after its log has lost its end.
  ///
  /// A rolled-back replica may still cast an uncertain vote, and such votes win if all voters
  /// agree. The only voter would thus serve without the lost writes, which is for the operator to
  /// decide. Clearing the flag takes that vote away.
  void refuse_to_vote(raft::recovery_state& recovery) {
    recovery.rolled_back = false;
    ports_.log->write(
        severity::event,
        directory_ +
            ": no other voter is known, so the replica does not serve. Run `recover` to "
            "continue without the lost writes, or restore a backup "
            "(docs/operate/recovery.md)");
  }

  result<std::unique_ptr<replica_store>> open() {
    return run_store_loader(ports_, directory_, limits_, engine_);
  }

  result<std::unique_ptr<replica_store>> with_recovery_state(std::unique_ptr<replica_store> store,
                                                             raft::recovery_state recovery) {
    store->recovery = std::move(recovery);
    store->recovery_path = recovery_path_;
    return store;
  }

  /// Creates the recovery state file in a directory that has none. If `empty` is true, the
  /// directory is new. Otherwise the file was lost. The lost file may have recorded a data loss, so
  /// the replica must recover, as after a corruption of the file.
  result<std::unique_ptr<replica_store>> initialize(std::unique_ptr<replica_store> store,
                                                    bool empty) {
    raft::recovery_state initial{.kind = empty ? recovery_kind::fresh : recovery_kind::recovering,
                                 .disk_id = new_disk_id(),
                                 .initial_members = {},
                                 .boot_id = boot_id_};
    if (maybe_rolled_back_)
      mark_rolled_back(initial);
    else if (!empty)
      ports_.log->write(severity::event,
                        recovery_path_ + ": is missing" +
                            (peers_ == peer_replicas::none
                                 ? ", and there is no other replica to catch up with"
                                 : ": this replica rejoins the quorum after catching up"));
    if (auto stored = store_recovery_state(*ports_.disk, recovery_path_, initial); !stored)
      return stored.error();
    return with_recovery_state(std::move(store), std::move(initial));
  }

  /// Restarts the replica in the `recovering` state, to be rebuilt from the leader. With `aside`,
  /// sets the old files aside in that state. The non-voting state is persisted before any old file
  /// is touched.
  result<std::unique_ptr<replica_store>> rebuild(const std::string& reason,
                                                 std::optional<quarantine_state> aside = {}) {
    coverage_mark(coverage_point::data_corrupted);
    raft::recovery_state next{.kind = recovery_kind::recovering,
                              .disk_id = new_disk_id(),
                              .initial_members = {},
                              .boot_id = boot_id_};
    // A diverged log is intact, and would open normally if the node crashed before setting it
    // aside. So the stored state keeps the flag `diverged` until the log is gone.
    next.diverged = aside == quarantine_state::last_copy;
    if (boot_id_ != 0) limits_.log.tail_state = unsynced_tail::lost;
    if (auto stored = store_recovery_state(*ports_.disk, recovery_path_, next); !stored)
      return stored.error();

    // Set the old files aside, and tell the operator where they are.
    std::string text = peers_ == peer_replicas::some
                           ? "data is damaged and will be rebuilt from the other replicas"
                           : "data is damaged, and there is no other replica to rebuild it from";
    if (aside) {
      auto files = quarantine_replica(ports_.disk, parent_of(directory_), *aside);
      if (!files) return failure{files.error().code, reason + "; " + files.error().text};
      text += "; the old files are kept in " + files->pattern();
    }
    ports_.log->write(severity::event, text + ": " + reason, {{"event", "log_damaged"}});

    // The diverged log is gone now, so the next start must not set the new log aside.
    if (next.diverged) {
      next.diverged = false;
      if (auto stored = store_recovery_state(*ports_.disk, recovery_path_, next); !stored)
        return stored.error();
    }

    auto opened = open();
    if (!opened) return opened;
    return with_recovery_state(std::move(*opened), std::move(next));
  }

  /// Returns a random id that is never 0, which means "no id".
  std::uint64_t new_disk_id() { return ports_.random->next() | 1; }

  /// Stands in for the boot id on a machine that reports none. It matches no later boot.
  static constexpr std::uint64_t unknown_boot_id = UINT64_MAX;

  const ports& ports_;
  const std::string& directory_;
  replica_limits limits_;
  const state_engine& engine_;
  peer_replicas peers_;
  std::string recovery_path_;
  /// The boot id to store in the recovery state; 0 if every entry is synced.
  std::uint64_t boot_id_ = 0;
  bool maybe_rolled_back_ = false;       ///< True if the files may be an older copy.
  std::optional<std::string> lost_end_;  ///< Describes the loss if the log has lost its end.
};

}  // namespace

// -- Public functions

std::string recovery_state_file(const std::string& log_directory) {
  return manifest_path(parent_of(log_directory));
}

std::string snapshot_directory(const std::string& log_directory) {
  return sibling_path(log_directory, "snapshots");
}

std::string loss_directory(const std::string& log_directory) {
  return sibling_path(log_directory, "losses");
}

std::string record_directory(const std::string& log_directory) {
  return sibling_path(log_directory, "records");
}

result<std::unique_ptr<replica_store>> open_store(const ports& node_ports,
                                                  const std::string& directory,
                                                  const replica_limits& limits,
                                                  const engine_ptr& engine, peer_replicas peers) {
  auto store = startup_recovery{node_ports, directory, limits, *engine, peers}.run();
  if (!store) return store;
  auto held = load_quarantines(node_ports.disk, parent_of(directory), *engine);
  if (!held) return held.error();

  // Files that were set aside are later compared with the group's log by epoch and index. A fresh
  // replica may create the group anew, with different entries under the same epochs and indexes.
  // The comparison would then prove nothing, so keep such files for good.
  for (auto& each : *held) {
    if ((*store)->recovery.kind != recovery_kind::fresh ||
        each.files.state != quarantine_state::unexamined)
      continue;
    each.files.state = quarantine_state::kept;
    const auto kept = conclude_quarantine(*node_ports.disk, each.files, each.files.state);
    if (!kept && kept.error().code != errc::not_found) return kept.error();
  }
  (*store)->quarantines = std::move(*held);
  return store;
}

}  // namespace understudy::raft
