// With leader-follower replication, the search only reads: first the end of the log, which
// overrides the snapshot, and then the snapshot or its database. With several writers, only a merge
// of all entries tells which records exist, so the search replays the log as the replica will.
#include "actors/node/stored_keys.hpp"

#include "actors/node/components.hpp"
#include "actors/replication/leader_follower/log/entry.hpp"
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/multi_writer/storage/log_replayer.hpp"
#include "actors/replication/replica/partition_files.hpp"
#include "actors/replication/replica/replica_limits.hpp"
#include "runtime/storage/log/open_log.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "runtime/storage/redo/redo_log.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace understudy {

namespace {

using found_key = std::optional<std::string>;

/// What the entries of a Raft log after its snapshot do to the matching keys.
class log_tail {
 public:
  log_tail(log_index snapshot, const key_predicate& matches)
      : snapshot_(snapshot), matches_(matches) {}

  status read(disk& storage, const std::string& directory) {
    const auto names = list_segments(storage, directory);
    if (!names) return names.error();
    const segment_visitor visit{[this](const log_record& record, std::uint64_t) {
                                  add_record(record);
                                  return status{done{}};
                                },
                                [](const failure&) {}};  // The replica reports any damage.
    for (const auto& name : *names) {
      const auto path = path_in(directory, name);
      auto bytes = read_segment(storage, path);
      if (!bytes) return bytes.error();
      if (const auto scanned = scan_segment(bytes->view(), name, path, visit, end_of_file);
          !scanned)
        return scanned.error();
    }
    for (auto& each : changes_) apply(each);
    return done{};
  }

  /// Returns a matching key whose last change has stored a record.
  found_key stored_key() const {
    for (const auto& [key, kind] : last_changes_)
      if (kind == change_kind::put) return key;
    return std::nullopt;
  }
  /// Returns true if `key`, which the snapshot has, matches and has not been erased since.
  bool is_remaining_match(std::string_view key) const {
    return !has_cleared_ && matches_(key) && !last_changes_.contains(key);
  }

 private:
  struct logged_change {
    std::uint64_t index;
    change_kind kind;
    std::string key;
  };

  void add_record(const log_record& record) {
    if (record.kind == record_kind::truncate || record.kind == record_kind::reset)
      std::erase_if(changes_, [&](const auto& each) { return each.index > record.index; });
    if (record.kind != record_kind::entry || record.index <= snapshot_.value) return;

    const std::string_view payload{reinterpret_cast<const char*>(record.payload.data()),
                                   record.payload.size()};
    raft::entry_reader entry{{log_index{record.index}, record.epoch, {payload, nullptr}}};
    for (const auto each : entry.get().getChanges()) {
      const auto change = raft::view_of(each);
      if (change.kind == change_kind::cleared || matches_(change.key))
        changes_.push_back({record.index, change.kind, std::string{change.key}});
    }
  }

  void apply(logged_change& change) {
    if (change.kind == change_kind::cleared) {
      has_cleared_ = true;
      last_changes_.clear();
    } else {
      last_changes_[std::move(change.key)] = change.kind;
    }
  }

  const log_index snapshot_;
  const key_predicate& matches_;
  std::vector<logged_change> changes_;
  std::map<std::string, change_kind, std::less<>> last_changes_;
  bool has_cleared_ = false;
};

status visit_database(const state_location& location, const store_name& name, std::size_t bytes_max,
                      const record_callback& visit) try {
  if (linked_rocks() == nullptr) return engine_mismatch_error(location, name, "memory");
  const auto engine = linked_rocks()->make_engine({.cache_bytes = 8u << 20, .open_files = 20});
  const auto opened = engine->open(location, name);
  if (!opened) return opened.error();
  const auto read = (*opened)->persistence()->open_cursor()->read(bytes_max, visit);
  return read ? status{done{}} : read.error();
} catch (const state_failure& e) {
  return e.error();
}

result<found_key> find_in_raft_files(const ports& node_ports, const std::string& directory,
                                     std::size_t database_bytes_max, const key_predicate& matches) {
  auto& storage = *node_ports.disk;
  const auto snapshot_directory = raft::snapshot_directory(directory);
  auto snapshots = list_snapshots(storage, snapshot_directory);
  if (!snapshots) return snapshots.error();
  const auto newest = std::ranges::find_if(*snapshots, [](const snapshot_name& each) {
    return each.kind == snapshot_kind::local || each.kind == snapshot_kind::installed;
  });
  const bool has_snapshot = newest != snapshots->end();

  log_tail tail{has_snapshot ? newest->index : log_index{}, matches};
  if (const auto read = tail.read(storage, directory); !read) return read.error();
  auto found = tail.stored_key();
  if (found || !has_snapshot) return found;

  const auto visit = [&](std::string_view key, std::string_view) {
    if (!found && tail.is_remaining_match(key)) found = key;
  };
  const auto visit_block = [&visit](std::span<const state_change> records) {
    for (const auto& each : records) visit(each.key, each.value);
  };
  auto snapshot = read_snapshot(storage, path_in(snapshot_directory, *newest),
                                {visit_block, [](auto, auto) { return true; }});
  status read = snapshot ? status{done{}} : snapshot.error();
  if (snapshot && !snapshot->contains_records())
    read = visit_database({node_ports.disk, raft::record_directory(directory)}, snapshot->store,
                          database_bytes_max, visit);
  if (!found && !read) return read.error();
  return found;
}

result<found_key> find_in_multi_writer_log(const ports& node_ports, const std::string& directory,
                                           const log_options& options,
                                           const key_predicate& matches) {
  auto segments = list_segments(*node_ports.disk, directory);
  if (!segments) return segments.error();
  if (segments->empty()) return found_key{};
  auto opened = open_log_after_damage(node_ports, directory, options);
  if (!opened) return opened.error();

  crdt::record_store records;
  multi_writer::executed_requests requests{multi_writer::executed_requests::bounds{}};
  const crdt::version_vector resolved;
  std::set<std::string> conflicts;
  const auto replayed =
      multi_writer::log_replayer{records, requests, resolved, conflicts}.recover(*opened->log);
  if (!replayed) return replayed.error();

  found_key found;
  std::uint32_t slot = 0;
  do {
    scan_budget budget;
    slot = records.scan(slot, budget, [&](std::string_view key, const auto&) {
      if (!found && matches(key)) found = key;
    });
  } while (slot != 0 && !found);
  return found;
}

}  // namespace

result<found_key> find_stored_key(const ports& node_ports, const cluster_config& config,
                                  const service_config& settings, partition_id partition,
                                  const key_predicate& matches) {
  const auto& pattern = traits_of(settings.replication);
  const auto directory = log_directory_of(pattern.directory(settings.name), partition);

  // After a power loss, the newest writes may be only in the redo log.
  const auto redo = make_redo_log(node_ports, config.log.segment_bytes);
  if (const auto flushed = flush_redo_log(*node_ports.disk, redo.get(), directory); !flushed)
    return flushed.error();

  if (pattern.has_total_order)
    return find_in_raft_files(node_ports, directory, rocks_bytes_max / partition.count, matches);
  const auto limits = partition_limits(limits_of(config, settings), partition.count);
  return find_in_multi_writer_log(node_ports, directory, limits.log, matches);
}

}  // namespace understudy
