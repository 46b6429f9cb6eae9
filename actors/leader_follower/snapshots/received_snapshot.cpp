#include "actors/leader_follower/snapshots/received_snapshot.hpp"

#include "actors/leader_follower/snapshots/snapshot_blocks.hpp"

#include <span>
#include <string>

namespace us {

std::optional<status> received_snapshot::step(const log_files& files, loaded_snapshot& found) {
  const auto loaded = load_more(files, found);
  if (!loaded) return std::nullopt;
  if (*loaded) return name_it(files, found);
  if (loaded->error().code == errc::corrupted)
    (void)files.where->remove(path(files, snapshot_kind::incoming));
  return loaded;
}

std::string received_snapshot::path(const log_files& files, snapshot_kind kind) const {
  return path_in(files.directory, {id_.index, id_.salt, kind});
}

std::optional<status> received_snapshot::load_more(const log_files& files,
                                                   loaded_snapshot& found) try {
  if (!reading_) return begin(files, found);
  const auto read = reading_->step();
  if (!read) return std::nullopt;
  if (!*read) return read->error();
  auto info = **read;
  if (!info.whole())
    return failure{errc::corrupted, path(files, snapshot_kind::incoming) +
                                        ": the leader sent a snapshot without records"};
  found.state->apply({}, {info.id.index, info.id.epoch});
  found.info = std::move(info);
  return done{};
} catch (const state_failure& e) {
  return e.error();
}

std::optional<status> received_snapshot::begin(const log_files& files, loaded_snapshot& found) {
  // What an earlier attempt left.
  if (auto removed = remove_states_but(to_.records, to_.present); !removed) return removed;
  auto made = to_.engine->make(to_.records, to_.number);
  if (!made) return made.error();
  found.state = std::move(*made);
  const auto put = [&found](std::span<const state_change> records) {
    (void)found.state->ready({UINT64_MAX});  // nothing names these yet
    found.state->apply(records, {});
  };
  reading_ = std::make_unique<snapshot_reading>(*files.where, path(files, snapshot_kind::incoming),
                                                visitor_into(found, put));
  return std::nullopt;
}

/// The records are durable by themselves: what names them takes the place of what was sent.
status received_snapshot::keep_without_records(const log_files& files, stored_records& records,
                                               loaded_snapshot& found) const {
  if (auto settled = records.settle(); !settled) return settled;
  found.info.store = records.name();
  const auto bytes =
      encode_snapshot_without_records(found.info, found.sessions, found.epochs, found.members);
  auto& disk = *files.where;
  const auto unfinished = path(files, snapshot_kind::partial);
  auto opened = disk.open(unfinished, open_mode::create);
  if (!opened) return opened.error();
  if (auto cut = (*opened)->truncate(0); !cut) return cut;
  if (auto put = (*opened)->write_at(0, std::as_bytes(std::span{bytes})); !put) return put;
  if (auto synced = (*opened)->sync(); !synced) return synced;
  found.info.bytes = bytes.size();
  return disk.rename(unfinished, path(files, snapshot_kind::installed));
}

status received_snapshot::name_it(const log_files& files, loaded_snapshot& found) const {
  found.info.installed = true;
  auto& disk = *files.where;
  const auto sent = path(files, snapshot_kind::incoming);
  auto* stored = found.state->stored();
  auto named = stored != nullptr ? keep_without_records(files, *stored, found)
                                 : disk.rename(sent, path(files, snapshot_kind::installed));
  if (!named) return named;
  if (auto synced = disk.sync_directory(files.directory); !synced) return synced;
  if (stored != nullptr) (void)disk.remove(sent);  // what stays goes with the next one
  return done{};
}

}  // namespace us
