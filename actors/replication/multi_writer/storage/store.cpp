// The records change in four ways:
//
// 1. Recovery. open() checks the files, and replays the log into empty records.
// 2. Local entries. write() applies one at once, and flush_batch() later logs it.
// 3. Remote entries. apply_remote_batch() applies and logs a peer's batch.
// 4. A peer's snapshot, between begin_merge() and end_merge().
//
// Each change also updates two things. The *change feed* tells watchers and exports about it. The
// table `changed_at_` tells a reader how much of the log must be durable before it may reply.
#include "actors/replication/multi_writer/storage/store.hpp"

#include "actors/replication/losses/conflict_list.hpp"
#include "actors/replication/multi_writer/storage/log_replayer.hpp"
#include "runtime/core/ensure.hpp"
#include "runtime/storage/log/corruption.hpp"
#include "runtime/storage/log/open_log.hpp"
#include "runtime/storage/log/recovery.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/quarantine.hpp"

#include <algorithm>

namespace understudy::multi_writer {

namespace {

/// Returns the path of the empty file that shows that the replica has had a log.
std::string log_marker_path(const group& replica_group) {
  return parent_of(replica_group.directory) + "/has-log";
}

bool is_only_replica(const group& replica_group) {
  return replica_group.assignment.involved_nodes().size() == 1;
}

/// Notices a log of which every file is gone. The only replica would begin empty, and so refuses
/// it.
status check_log_exists(disk& storage, const group& replica_group) {
  const auto marker = log_marker_path(replica_group);
  if (!storage.open(marker, open_mode::read)) return done{};
  // The marker without any file in the directory means that someone has deleted the log.
  auto names = storage.list(replica_group.directory);
  if (!names) return names.error();
  if (!names->empty()) return done{};

  // The peers refill the log, unless theirs are gone too. An empty quarantine then still shows that
  // the group has existed (replica_core::open()), although the new log hides the deletion.
  if (!is_only_replica(replica_group))
    return make_log_directory(storage, quarantine{parent_of(replica_group.directory)}.path("log"));
  return failure{errc::corrupted, replica_group.directory +
                                      ": the change log is missing; "
                                      "to begin empty, delete " +
                                      marker + " and restart the node"};
}

/// Creates the marker for check_log_exists(), once the log durably has a file. After an error, the
/// next start tries again.
void create_log_marker(disk& storage, const group& replica_group) {
  const auto marker = log_marker_path(replica_group);
  const auto& log = replica_group.directory;
  auto names = storage.list(log);
  if (!names || (!names->empty() && storage.open(marker, open_mode::read))) return;

  // The file must be durable first, or a crash would leave a marker beside an empty directory.
  if (storage.open(watermark_path(log), open_mode::create) && storage.sync_directory(log))
    (void)storage.open(marker, open_mode::create);
}

/// Reports a log that has lost its end. Fails if no other replica can supply the lost entries.
status check_log_end(const ports& node_ports, const group& replica_group) {
  const auto lost = describe_lost_end(*node_ports.disk, replica_group.directory);
  if (!lost) return lost.error();
  if (!*lost) return done{};
  if (is_only_replica(replica_group))
    return failure{errc::corrupted, **lost + "; to continue without the lost writes, delete " +
                                        watermark_path(replica_group.directory) +
                                        " and restart the node"};
  node_ports.log->write(severity::event,
                        **lost + ": the replica fetches the lost entries from the other replicas",
                        {{"event", "log_damaged"}});
  return done{};
}

/// An entry's context lists at most this many origins. Beyond that, the writer declares a new base
/// vector.
constexpr std::size_t delta_origins_max = 64;

/// Returns a batch with only those entries of `batch` that are in `range`.
entry_bytes slice_batch(std::string_view batch, const entry_range& range,
                        const crdt::base_vector_set& known) {
  auto slice = std::make_shared<std::string>();
  crdt::entry_batch_writer writer{*slice};
  crdt::entry_batch_reader reader{batch, known};
  crdt::entry each;
  for (auto more = reader.next(each); more && *more; more = reader.next(each)) {
    const bool is_in_range = range.first <= each.id.number && each.id.number <= range.last;
    if (each.id.origin == range.origin && is_in_range) writer.add(each);
  }
  return slice;
}

/// Returns the size of the keys, the values and the metadata of `source`.
std::size_t payload_bytes_of(const crdt::entry& source) {
  auto bytes = source.metadata.size();
  for (const auto& each : source.changes) bytes += each.key.size() + each.value.size();
  return bytes;
}

/// Returns the capacity for a batch of about `bytes`.
std::size_t batch_capacity_for(std::size_t bytes) {
  return bytes + bytes / 8;
}

}  // namespace

result<std::unique_ptr<store>> store::open(const ports& node_ports, const std::string& node,
                                           const group& replica_group) {
  return retry_if_corrupted([&]() -> result<std::unique_ptr<store>> {
    std::unique_ptr<store> opened{new store{node_ports, node, replica_group.limits}};
    if (auto recovered = opened->recover(node_ports, replica_group); !recovered)
      return recovered.error();
    return opened;
  });
}

status store::recover(const ports& node_ports, const group& replica_group) {
  // Open the log, and check that it is the one that this replica has left behind.
  if (auto exists = check_log_exists(*node_ports.disk, replica_group); !exists) return exists;
  auto opened = open_log_after_damage(node_ports, replica_group.directory, limits_.log);
  if (!opened) return opened.error();
  if (auto whole = check_log_end(node_ports, replica_group); !whole) return whole;
  create_log_marker(*node_ports.disk, replica_group);
  const auto copied = is_log_copied(*node_ports.disk, replica_group.directory);
  if (!copied) return copied.error();

  // Open the files beside the log.
  snapshot_files_ = acquire_directory(node_ports.disk, replica_group.snapshot_directory());
  auto journal =
      loss_journal::open(node_ports, replica_group.losses_directory(), limits_.loss_journal_bytes);
  if (!journal) return journal.error();
  losses_ = std::move(*journal);
  // If the list is missing or damaged, all conflicts in the log are examined again.
  if (auto list = read_conflict_list(*node_ports.disk, replica_group.losses_directory())) {
    std::string_view bytes{list->resolved_vector};
    resolved_vector_ = crdt::version_vector::decode(bytes).value_or(crdt::version_vector{});
  }

  // Rebuild the records. If that fails after known damage, the damage is the better explanation.
  auto directory =
      log_replayer{records_, requests_, resolved_vector_, unresolved_keys_}.recover(*opened->log);
  if (!directory && directory.error().code == errc::corrupted)
    return opened->damage.value_or(directory.error());
  if (!directory) return directory.error();
  if (opened->damage) node_ports.log->write(severity::event, covered_damage_text(*opened->damage));
  log_.emplace(std::move(opened->log), std::move(*directory), records_.applied(), *copied);
  reset_after_merge();
  return done{};
}

/// Updates the derived state after recovery or a snapshot install, which change many records
/// without revealing the individual requests.
void store::reset_after_merge() {
  // New writes must be newer than all merged ones. And if the merged entries include requests that
  // this replica executed, their outcomes are unknown now, so their retries must be rejected.
  clock_.observe(records_.latest_timestamp());
  if (may_have_merged_own_entries()) requests_.mark_evicted_until(records_.latest_timestamp());

  // Any record may have changed, so every read now depends on the whole log.
  baseline_index_ = log_->last_index();
  baseline_vector_ = records_.applied();
  changed_at_.fill(baseline_index_);
}

/// Returns true if the recovery or the merge may have added entries that this node wrote. Only
/// those can belong to a request that a client will retry at this replica.
bool store::may_have_merged_own_entries() const {
  if (!merge_) return true;  // Recovery replays the entries of earlier incarnations.

  // Is each new entry explained by an origin that is known to belong to another node?
  auto explained = merge_->applied;
  for (const auto origin : foreign_origins_)
    explained.advance_to({origin, records_.applied()[origin]});
  return !explained.covers(records_.applied());
}

void store::attach(caf::actor owner, entry_log::callbacks handlers, change_feed* feed) {
  on_failure_ = handlers.on_failure;
  losses_->attach(owner, [](const loss_journal&) {});
  log_->attach(std::move(owner), std::move(handlers));
  feed_ = feed;
  if (feed_ != nullptr) feed_->resume();
}

// -- Change feed

/// Lets a running export copy the records that `next` is about to change.
void store::announce_changes(const crdt::entry& next) {
  if (feed_ == nullptr || !feed_->is_exporting()) return;
  for (const auto& each : next.changes)
    if (each.kind == crdt::change_kind::clear)
      feed_->before_clear();
    else if (each.kind != crdt::change_kind::base_vector)
      feed_->before_change(each.key);
}

/// Without a commit hook, the feed needs to know of an application's record only that it exists.
/// The newest of several versions will do. A bug in a merge function then hits only the node that
/// reads the record, and not all replicas at once. A record of cells need not be assembled at all,
/// unless it has renewals, which may be all that a delete has left.
record_bytes store::value_for_feed(std::string_view key) const {
  if (!feed_->needs_merged_values()) {
    auto found = records_.get(key);
    if (found.form == crdt::record_form::siblings) return std::move(found.value);
    if (found.form == crdt::record_form::cells &&
        !records_.open_cells(key).contains(crdt::renewal_cell_id))
      return std::string_view{};
  }
  return feed_->records().get(key);
}

/// Tells the change feed about the records that `applied` has changed. The feed gets the values
/// that a read now returns, which may be those of a concurrent write that wins.
///
/// A clear spares concurrent writes, so its effect cannot be described as a change. Suspending and
/// resuming the feed reports a reset instead.
void store::publish_changes(const crdt::entry& applied) {
  if (feed_ == nullptr || !feed_->is_observed()) return;
  std::vector<record_bytes> values;  // Owns the bytes to which `changes` point.
  std::vector<record_change> changes;
  try {
    for (const auto& each : applied.changes) {
      if (each.kind == crdt::change_kind::clear) feed_->suspend();
      if (each.kind == crdt::change_kind::clear || each.kind == crdt::change_kind::base_vector)
        continue;
      const auto& value = values.emplace_back(value_for_feed(each.key));
      changes.push_back({each.key, value ? std::optional{*value} : std::nullopt});
    }
  } catch (...) {  // The service's merge function has failed, so the new value is unknown.
    feed_->suspend();
  }
  feed_->publish(changes);
  feed_->resume();
}

// -- Dependencies of reads

crdt::version_vector store::vector_through(log_index index) const {
  if (index <= baseline_index_) return baseline_vector_;
  const auto& directory = log_->directory();
  return index < directory.last() ? directory.vector_before(index.next()) : records_.applied();
}

/// Notes that the records of `applied` were changed at the log position `index` (see changed_at()).
void store::index_changes(const crdt::entry& applied, log_index index) {
  for (const auto& each : applied.changes)
    if (each.kind == crdt::change_kind::clear) {
      changed_at_.fill(index);
      requests_.forget_keys_if_erased(applied);
    } else {
      changed_at_[bucket_of(each.key)] = index;
    }
}

// -- Local entries

crdt::dot store::write(const crdt::request_view& view, const request_metadata* metadata) {
  // Each entry carries its context as a delta. A new base vector keeps that delta short.
  if (records_.applied().delta_size() > delta_origins_max) {
    start_entry(view.now_ms());
    entry_.changes = {{crdt::change_kind::base_vector, {}, {}, {}}};
    write_entry();
  }

  start_entry(view.now_ms());
  entry_.changes = view.changes(entry_.id, std::move(entry_.changes));
  if (metadata) {
    encode(*metadata, entry_.changes, entry_.metadata);
    requests_.record_entry(entry_.id, entry_.timestamp, *metadata);
  }
  write_entry();
  if (batch_->size() >= limits_.entry_batch_bytes) flush_batch();
  return entry_.id;
}

/// Prepares `entry_` as the next local entry, except for its changes.
void store::start_entry(std::int64_t now_ms) {
  // The low bit keeps the random origin from being 0, which means none.
  if (origin_.none()) origin_ = {random_->next() | 1};
  entry_.id = {origin_, records_.applied()[origin_] + 1};
  entry_.timestamp = clock_.next(now_ms);
  entry_.node = node_;
  entry_.context = records_.applied();
  entry_.metadata.clear();
}

/// Applies `entry_`, and adds it to the pending batch.
void store::write_entry() {
  ensure(!is_merging());
  announce_changes(entry_);
  const auto applied = records_.apply_local(entry_);
  ensure(applied && *applied == crdt::apply_outcome::applied, entry_.id.number);

  if (!batch_) {
    batch_ = std::make_shared<std::string>();
    // A string that a large value has just filled would copy that value for the next byte.
    batch_->reserve(std::max(batch_reserve_bytes_, batch_capacity_for(payload_bytes_of(entry_))));
    writer_.emplace(*batch_);
    batch_range_ = {origin_, entry_.id.number, 0};
  }
  writer_->add(entry_);
  batch_range_.last = entry_.id.number;

  // The batch will be the next record of the log.
  index_changes(entry_, log_->next_index());
  publish_changes(entry_);
}

void store::flush_batch() {
  if (!batch_) return;
  writer_.reset();
  // The next batch is probably similar, so reserve a little more than this one has needed.
  batch_reserve_bytes_ = std::min(batch_capacity_for(batch_->size()), limits_.entry_batch_bytes);
  log_->append(std::exchange(batch_, nullptr), batch_range_);
}

void store::reset_origin() {
  flush_batch();
  origin_ = {};
}

// -- Remote entries and snapshots

store::apply_result store::apply_remote_batch(entry_bytes batch,
                                              std::vector<crdt::conflict>& conflicts) {
  ensure(!is_merging());
  flush_batch();
  entry_range range;  // The entries that were new.
  apply_result outcome;
  const auto index = log_->next_index();

  const auto apply = [&](const crdt::entry& next, auto all) -> result<bool> {
    const auto id = next.id;
    // The directory describes a log record by one range of entries.
    if (!range.none() && id != crdt::dot{range.origin, range.last + 1})
      return failure{errc::corrupted, "an entry batch has a gap or entries of several origins"};

    // Duplicates are skipped. The first entry that lacks a dependency ends the batch.
    if (!records_.applied().covers(id)) announce_changes(next);
    const auto applied = records_.apply(next, &conflicts);
    if (!applied) return applied.error();
    outcome.last = id;
    outcome.blocked = *applied == crdt::apply_outcome::missing_dependencies;
    if (*applied == crdt::apply_outcome::applied) {
      // If the whole batch is certain to apply, log it now, so that the disk works while the other
      // entries are applied. `all` is set only for the first entry.
      if (all.size() > 1 && records_.can_apply_rest(all))
        log_->append(batch, {id.origin, id.number, all.back().id.number});
      on_remote_entry(next, index);
      range = {id.origin, range.none() ? id.number : range.first, id.number};
    }
    return !outcome.blocked;
  };
  const auto read = decoder_.for_each(*batch, records_, apply);
  if (!read) outcome.error = read.error().text;
  outcome.applied = !range.none();

  // Log what was applied. The log must not hold a blocked entry, because a replay would fail on it.
  const bool whole = read && !outcome.blocked;
  const bool logged = index != log_->next_index();
  ensure(whole || !logged, range.first, range.last);
  if (outcome.applied && !logged)
    log_->append(whole ? batch : slice_batch(*batch, range, records_.bases()), range);
  return outcome;
}

void store::on_remote_entry(const crdt::entry& remote, log_index index) {
  clock_.observe(remote.timestamp);
  index_changes(remote, index);
  publish_changes(remote);
  if (const auto metadata = decode_metadata(remote.metadata))
    requests_.record_entry(remote.id, remote.timestamp, *metadata);

  // An entry of this node that arrives from a peer was written before a restart, and the local disk
  // has lost it. A retry of its request would look new, so such old retries must be rejected.
  if (remote.node == node_)
    requests_.mark_evicted_until(remote.timestamp);
  else
    foreign_origins_.insert(remote.id.origin);
}

std::uint32_t store::write_chunk(log_record_type type, std::uint32_t slot, std::string& out) {
  flush_batch();
  out.push_back(static_cast<char>(type));
  scan_budget budget;
  return records_.write_chunk(slot, limits_.snapshot_chunk_bytes, budget, out);
}

void store::begin_merge() {
  flush_batch();
  merge_ = {log_->next_index(), records_.applied()};
  if (feed_ != nullptr) feed_->suspend();
}

status store::merge_snapshot_record(entry_bytes record) {
  auto merged =
      log_replayer{records_, requests_, resolved_vector_, unresolved_keys_}.merge_snapshot_record(
          *record);
  if (merged) log_->append(std::move(record));
  return merged;
}

status store::end_merge(status outcome) {
  ensure(is_merging());
  if (outcome && !records_.is_consistent())
    outcome = failure{errc::corrupted, "the peer's snapshot is incomplete"};

  // A failed merge cannot be undone in memory. It is harmless only if it has changed nothing.
  if (outcome) {
    log_->append_install_marker(merge_->first_record);
    reset_after_merge();
  } else if (!records_.is_consistent() || records_.applied() != merge_->applied) {
    on_failure_(outcome.error());
    return outcome;  // The records stay unusable.
  }
  merge_.reset();
  if (feed_ != nullptr) feed_->resume();
  return outcome;
}

}  // namespace understudy::multi_writer
