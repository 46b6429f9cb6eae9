#include "actors/replication/leader_follower/snapshots/snapshot_installer.hpp"

#include "actors/replication/leader_follower/group.hpp"
#include "actors/replication/leader_follower/snapshots/snapshot_blocks.hpp"

#include <span>
#include <string>

namespace understudy::raft {

std::optional<status> snapshot_installer::step(const log_files& files, loaded_snapshot& snapshot) {
  const auto loaded = load_next_block(files, snapshot);
  if (!loaded) return std::nullopt;
  if (*loaded) return finalize(files, snapshot);

  // A damaged file must go, or the next transfer would resume it.
  if (loaded->error().code == errc::corrupted)
    (void)files.storage->remove(path(files, snapshot_kind::incoming));
  return loaded;
}

std::string snapshot_installer::path(const log_files& files, snapshot_kind kind) const {
  return path_in(files.directory, {id_.index, id_.salt, kind});
}

/// Returns nullopt while blocks remain, and otherwise whether the whole file has been loaded.
std::optional<status> snapshot_installer::load_next_block(const log_files& files,
                                                          loaded_snapshot& snapshot) try {
  if (!reader_) return start_loading(files, snapshot);
  const auto read = reader_->read_block();
  if (!read) return std::nullopt;
  if (!*read) return read->error();

  // The file has ended. A reference to the leader's engine files would be useless here.
  auto info = **read;
  if (!info.contains_records())
    return failure{errc::corrupted, path(files, snapshot_kind::incoming) +
                                        ": the leader sent a snapshot without records"};

  // An empty batch tells the state which entry its records belong to.
  snapshot.state->apply({}, {info.id.index, info.id.epoch});
  snapshot.info = std::move(info);
  return done{};
} catch (const state_failure& e) {
  return e.error();
}

/// Creates the new state, and the reader that fills it.
std::optional<status> snapshot_installer::start_loading(const log_files& files,
                                                        loaded_snapshot& snapshot) {
  // Remove the states left by earlier installation attempts.
  if (auto removed = remove_states_except(destination_.records, destination_.current_number);
      !removed)
    return removed;
  auto created = destination_.engine->create(destination_.records, destination_.number);
  if (!created) return created.error();
  snapshot.state = std::move(*created);

  const auto put = [this, &snapshot](std::span<const state_change> records) {
    if (destination_.skips_records) return;
    (void)snapshot.state->prepare_apply({UINT64_MAX});  // No snapshot references these records yet.
    snapshot.state->apply(records, {});
  };
  reader_ = std::make_unique<snapshot_reader>(*files.storage, path(files, snapshot_kind::incoming),
                                              loading_visitor(snapshot, put));
  return std::nullopt;
}

/// Flushes a disk-based engine and writes a snapshot file that references the engine's files. This
/// file replaces the received snapshot.
status snapshot_installer::write_metadata_snapshot(const log_files& files,
                                                   persistent_state& records,
                                                   loaded_snapshot& snapshot) const {
  if (auto settled = records.flush_and_wait(); !settled) return settled;
  snapshot.info.store = records.name();

  // Write under a temporary name, so that a crash leaves no incomplete snapshot.
  auto& disk = *files.storage;
  const auto partial_path = path(files, snapshot_kind::partial);
  auto opened = disk.open(partial_path, open_mode::create);
  if (!opened) return opened.error();
  if (auto truncated = (*opened)->truncate(0); !truncated) return truncated;

  // The first chunk begins with the prefix. Each chunk adds keys, and the last one the end block.
  auto& info = snapshot.info;
  auto bytes = encode_snapshot_prefix(info, snapshot.sessions, snapshot.epochs, snapshot.members);
  info.bytes = 0;
  std::optional keys = snapshot.sessions.keys().begin_scan();
  while (keys) {
    keys = encode_snapshot_keys(info, snapshot.sessions, *keys,
                                replica_limits{}.snapshot_chunk_bytes, bytes, info.bytes);
    if (!keys) encode_snapshot_end(info, bytes, info.bytes + bytes.size());
    if (auto written = (*opened)->write_at(info.bytes, std::as_bytes(std::span{bytes})); !written)
      return written;
    info.bytes += bytes.size();
    bytes.clear();
  }

  if (auto synced = (*opened)->sync(); !synced) return synced;
  return disk.rename(partial_path, path(files, snapshot_kind::installed));
}

/// Gives the snapshot its final name, under which the next start of the replica loads it.
status snapshot_installer::finalize(const log_files& files, loaded_snapshot& snapshot) const {
  snapshot.info.installed = true;
  auto& disk = *files.storage;
  const auto incoming_path = path(files, snapshot_kind::incoming);
  auto* stored = snapshot.state->persistence();
  auto renamed = stored != nullptr
                     ? write_metadata_snapshot(files, *stored, snapshot)
                     : disk.rename(incoming_path, path(files, snapshot_kind::installed));
  if (!renamed) return renamed;
  if (auto synced = disk.sync_directory(files.directory); !synced) return synced;

  // If the removal fails, the next download deletes the file.
  if (stored != nullptr) (void)disk.remove(incoming_path);
  return done{};
}

}  // namespace understudy::raft
