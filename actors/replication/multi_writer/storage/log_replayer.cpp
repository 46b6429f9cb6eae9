// recover() reads the log in two passes:
//
// 1. first_pass() merges the replica's own snapshot chunks, and applies each entry whose
//    dependencies are present. The records of a peer's snapshot count only if their *marker*
//    follows, which shows that the snapshot was complete. At the marker, the pass goes back and
//    merges their chunks.
// 2. second_pass() applies the entries that had to wait, and those inside the peers' snapshots.
//    Entries that are already applied are duplicates, and change nothing.
//
// Every log record but a local entry batch begins with one byte that names its type. substr(1)
// skips that byte.
#include "actors/replication/multi_writer/storage/log_replayer.hpp"

#include "actors/replication/multi_writer/crdt/varint.hpp"

#include <algorithm>

namespace understudy::multi_writer {

namespace {

/// Calls `visit` for the log records from `first` to `last`, until a call returns an error.
status for_each_record(const change_log& log, log_index first, log_index last,
                       const std::function<status(const log_entry&)>& visit) {
  status outcome = done{};
  const auto read = log.replay(first, last, [&](const log_entry& each) {
    if (outcome) outcome = visit(each);
  });
  return read ? outcome : read;
}

}  // namespace

result<log_directory> log_replayer::recover(const change_log& log) {
  log_directory directory;
  directory.start_at(log.first_index());

  // The first pass also builds the index. The second one starts at the first postponed entry.
  const auto replay_and_index = [&](const log_entry& each) -> status {
    const auto range = first_pass(log, each);
    if (!range) return range.error();
    directory.push(*range, each.bytes->size());
    return done{};
  };
  auto read = for_each_record(log, log.first_index(), log.last_index(), replay_and_index);
  if (read && !second_pass_from_.is_none())
    read = for_each_record(log, second_pass_from_, log.last_index(),
                           [this](const log_entry& each) { return second_pass(each); });
  if (!read) return read.error();

  // A log may begin late only because it was compacted, which needs a whole snapshot. Without one,
  // its first segments were lost. The replay alone would not notice that, because the later entries
  // need not depend on the lost ones.
  if (log.first_index() > log_index{1} && own_snapshot_ != snapshot_extent::whole)
    return failure{errc::corrupted, "the change log begins at entry " +
                                        to_string(log.first_index()) +
                                        ", and holds no complete snapshot"};
  if (!records_.is_consistent())
    return failure{errc::corrupted, "the snapshot in the log is incomplete"};

  directory.set_last_installed(last_installed_);
  directory.set_abandoned_bytes(uninstalled_bytes_);
  return directory;
}

/// Returns the entries of the record `logged`, or none if the record is not an entry batch.
result<entry_range> log_replayer::first_pass(const change_log& log, const log_entry& logged) {
  const std::string_view record{*logged.bytes};
  status merged = done{};
  switch (record_type_of(record)) {
    case log_record_type::entry_batch: {
      auto replayed = replay_batch(record);
      if (!replayed) return replayed.error();
      if (replayed->blocked) plan_second_pass(logged.index);
      return replayed->range;
    }
    case log_record_type::snapshot_chunk:
      merged = merge_chunk(record);
      if (merged) track_own_snapshot(record);
      break;
    case log_record_type::received_horizon:
    case log_record_type::received_chunk:
    case log_record_type::received_batch:
      // These wait for their marker, which never comes if a crash has interrupted the merge.
      uninstalled_bytes_ += record.size();
      break;
    case log_record_type::snapshot_installed:
      merged = install_received_snapshot(log, logged);
      break;
    default:
      return failure{errc::newer_format,
                     "the log contains a record type that this version does not support"};
  }
  if (!merged) return merged.error();
  return entry_range{};
}

/// Goes back from `marker`, and merges the chunks of the peer's snapshot that the marker ends.
status log_replayer::install_received_snapshot(const change_log& log, const log_entry& marker) {
  last_installed_ = marker.index;
  uninstalled_bytes_ = 0;
  auto count = std::string_view{*marker.bytes}.substr(1);
  const log_index begin{marker.index.value - crdt::varint_reader{count}.fixed64()};
  if (begin < log.first_index()) return done{};  // A later local snapshot covers this snapshot.

  // The snapshot's entries may depend on any of its chunks, so they are left to the second pass.
  installed_ranges_.emplace_back(begin, marker.index);
  plan_second_pass(begin);
  return for_each_record(log, begin, marker.index.previous(), [this](const log_entry& each) {
    return merge_received_chunk(*each.bytes);
  });
}

/// Notes whether the log holds a whole local snapshot. The chunks are written in the order of their
/// slots, and an interrupted snapshot starts again at slot 0. It is therefore enough to see a chunk
/// with the first slot, and later one with the last.
void log_replayer::track_own_snapshot(std::string_view record) {
  const auto [begin, end] = crdt::slots_of_chunk(record.substr(1));
  if (own_snapshot_ == snapshot_extent::none && begin == 0) own_snapshot_ = snapshot_extent::begun;
  if (own_snapshot_ == snapshot_extent::begun && end == state::slot_count)
    own_snapshot_ = snapshot_extent::whole;
}

void log_replayer::plan_second_pass(log_index from) {
  second_pass_from_ = second_pass_from_.is_none() ? from : std::min(second_pass_from_, from);
}

status log_replayer::second_pass(const log_entry& logged) {
  // Replay the log's own batches, and those of the snapshots that were installed completely.
  const auto type = record_type_of(*logged.bytes);
  const bool installed = type == log_record_type::received_batch &&
                         std::ranges::any_of(installed_ranges_, [&](const auto& range) {
                           return range.first <= logged.index && logged.index < range.second;
                         });
  if (type != log_record_type::entry_batch && !installed) return done{};

  // All chunks are merged by now, so nothing may be missing any more.
  auto replayed = replay_batch(std::string_view{*logged.bytes}.substr(installed ? 1 : 0));
  if (!replayed) return replayed.error();
  if (!replayed->blocked) return done{};
  return failure{errc::corrupted,
                 "the log lacks the causal dependencies of entry " + to_string(logged.index)};
}

status log_replayer::merge_snapshot_record(std::string_view record) {
  switch (record_type_of(record)) {
    case log_record_type::received_horizon: return done{};
    case log_record_type::received_chunk: return merge_chunk(record);
    case log_record_type::received_batch: {
      auto replayed = replay_batch(record.substr(1));
      if (!replayed) return replayed.error();
      if (!replayed->blocked) return done{};
      return failure{errc::corrupted, "an entry in the peer's snapshot lacks its dependencies"};
    }
    default:
      return failure{
          errc::newer_format,
          "the peer's snapshot contains a record type that this version does not support"};
  }
}

/// Merges `record` if the record is a chunk of a peer's snapshot, and ignores other records.
status log_replayer::merge_received_chunk(std::string_view record) {
  return record_type_of(record) == log_record_type::received_chunk ? merge_chunk(record) : done{};
}

status log_replayer::merge_chunk(std::string_view record) {
  std::vector<crdt::conflict> conflicts;
  if (auto merged = records_.merge_chunk(record.substr(1), &conflicts); !merged) return merged;
  record_conflicts(std::move(conflicts));
  return done{};
}

/// Applies the entries of `batch` whose dependencies are present, and skips the others.
result<log_replayer::replayed_batch> log_replayer::replay_batch(std::string_view batch) {
  replayed_batch found;
  std::vector<crdt::conflict> conflicts;
  const auto read =
      decoder_.for_each(batch, records_, [&](const crdt::entry& next, auto) -> result<bool> {
        const auto applied = records_.apply(next, &conflicts);
        if (!applied) return applied.error();
        if (found.range.none()) found.range = {next.id.origin, next.id.number, 0};
        found.range.last = next.id.number;
        found.blocked = found.blocked || *applied == crdt::apply_outcome::missing_dependencies;

        // The table of idempotency keys is not stored, but rebuilt from the entries.
        requests_.forget_keys_if_erased(next);
        if (const auto metadata = decode_metadata(next.metadata))
          requests_.record_entry(next.id, next.timestamp, *metadata);
        return true;
      });
  if (!read) return read.error();
  record_conflicts(std::move(conflicts));
  return found;
}

void log_replayer::record_conflicts(std::vector<crdt::conflict> conflicts) {
  for (auto& each : conflicts)
    if (!resolved_.covers(each.incoming) || !resolved_.covers(each.existing))
      unresolved_keys_.insert(std::move(each.key));
}

}  // namespace understudy::multi_writer
