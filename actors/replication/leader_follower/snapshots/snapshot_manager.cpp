// A snapshot goes through these phases. Disk writes run on the executor, and all other steps in the
// role's actor.
// 1. `idle`: advance() decides whether a snapshot is due, and prepare() begins it.
// 2. `flushing_state`, only with a disk-based engine: await_state_flush() waits for the engine's
//    files.
// 3. `scanning`: write_chunk() and on_chunk_written() alternate until the file is complete.
// 4. `awaiting_log_sync`: advance() waits until the entries that were applied meanwhile are synced.
// 5. `renaming`: finalize() gives the file its name, and on_finalized() calls compact().
// After an error, abort() returns to `idle`.
//
// stored() is non-null with a disk-based engine. Its *regular* snapshots only refer to the engine's
// files, so a follower needs a *sendable* one, which contains the records (start_full()). The disk
// is *tight* if it is full, or is down to its reserve. A snapshot is *pinned* while it is being
// sent. A snapshot of records in memory is *fuzzy*: entries are applied during its scan, so it is
// consistent only once the log has been replayed up to its *consistent index*.
#include "actors/replication/leader_follower/snapshots/snapshot_manager.hpp"

#include "actors/replication/leader_follower/snapshots/snapshot_blocks.hpp"
#include "actors/replication/leader_follower/store.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/core/ensure.hpp"

#include <algorithm>

namespace understudy::raft {

namespace {

/// The delays after a failed snapshot.
constexpr auto retry_after = std::chrono::seconds{1};
constexpr auto retry_when_full_after = std::chrono::seconds{10};
constexpr auto flush_poll_interval = std::chrono::milliseconds{20};
/// How long a snapshot with records is kept after the last call of request_sendable().
constexpr auto request_ttl = std::chrono::seconds{30};
/// The bounds of the interval between checks for log entries past the retention age.
constexpr duration retention_check_min = std::chrono::seconds{1};
constexpr duration retention_check_max = std::chrono::minutes{10};
/// Assigning this value to bytes_since_snapshot forces a snapshot.
constexpr std::uint64_t force_snapshot_bytes = UINT64_MAX / 2;

snapshot_name name_of(const snapshot_info& info, snapshot_kind kind) {
  return {info.id.index, info.id.salt, kind};
}

/// Deletes the partial files of abandoned snapshots, except the file `except`.
status remove_abandoned(const log_files& files, const std::string& except) {
  auto names = list_snapshots(*files.storage, files.directory);
  if (!names) return names.error();
  for (const auto& name : *names) {
    const auto path = path_in(files.directory, name);
    if (name.kind != snapshot_kind::partial || path == except) continue;
    if (auto removed = files.storage->remove(path); !removed) return removed;
  }
  return done{};
}

}  // namespace

// -- Writing chunks on the executor

/// The state shared with the executor work item that writes a snapshot: the next chunk and the
/// result of the write.
struct snapshot_manager::chunk_writer {
  std::shared_ptr<log_files> files;
  std::string path;
  std::shared_ptr<file> handle;
  std::uint64_t offset = 0;
  std::string bytes;
  std::uint64_t records = 0;  ///< Number of records encoded so far.
  bool is_last = false;
  status outcome = done{};
  /// The engine cursor from which the work item reads records if `bytes` is empty, or null if the
  /// role actor fills all chunks.
  std::shared_ptr<record_cursor> cursor = {};
  snapshot_info info = {};    ///< Used only with `cursor`.
  std::size_t bytes_max = 0;  ///< The chunk size. Used only with `cursor`.

  /// Writes and syncs the next chunk. Runs on the executor.
  void run() noexcept {
    outcome = files->allocation_mutex.enter([this]() -> status {
      if (bytes.empty())
        if (auto filled = fill_chunk(); !filled) return filled;

      // The first chunk creates the file.
      if (!handle) {
        if (auto removed = remove_abandoned(*files, path); !removed) return removed;
        auto opened = files->storage->open(path, open_mode::create);
        if (!opened) return opened.error();
        handle = std::move(*opened);
        if (auto truncated = handle->truncate(0); !truncated) return truncated;
      }

      auto written = handle->write_at(offset, std::as_bytes(std::span{bytes}));
      return written ? handle->sync() : written;
    });
  }

  /// Reads the next records from `cursor`, and adds the end block after the last of them.
  status fill_chunk() {
    const auto block = begin_block(bytes);
    auto has_more = cursor->read(bytes_max, [this](std::string_view key, std::string_view value) {
      encode_record(key, value, bytes);
      ++records;
    });
    if (!has_more) return has_more.error();
    end_block(info.id, snapshot_block_kind::records, bytes, block, offset);
    if (*has_more) return done{};
    is_last = true;
    info.records = records;
    encode_snapshot_end(info, bytes, offset + bytes.size());
    return done{};
  }
};

// -- Setup and queries

snapshot_manager::snapshot_manager(const ports& node_ports, std::shared_ptr<log_files> files,
                                   std::vector<snapshot_info> found)
    : ports_(node_ports),
      files_(std::move(files)),
      retained_(std::move(found)),
      newest_data_bytes_(retained_.empty() ? 0 : retained_.front().bytes) {}

void snapshot_manager::attach(caf::actor owner, replica_store& store, const replica_limits& limits,
                              std::shared_ptr<disk_limit> space) {
  // Callbacks that are still on their way to the previous role must do nothing.
  owner_token_ = std::make_shared<snapshot_manager*>(this);
  owner_ = std::move(owner);
  store_ = &store;
  limits_ = limits;
  space_ = std::move(space);

  // The transfers and the snapshot in progress belonged to the previous role.
  pinned_.clear();
  held_bytes_max_ = 0;
  requested_until_ = {};
  phase_ = phase::idle;
  writer_.reset();
  reserved_space_.reset();
  schedule_.begin(ports_.clock->wall_ms());
  schedule_retention_check();
}

/// Schedules periodic log compaction. Entries exceed the retention age even in an idle group, and
/// the roles of a quiescent group have no other timer.
void snapshot_manager::schedule_retention_check() {
  const auto wait =
      std::clamp<duration>(limits_.retention.age / 8, retention_check_min, retention_check_max);
  ports_.clock->after(wait, owner_, owner_task([](snapshot_manager& self) {
                        self.check_retention();
                        self.schedule_retention_check();
                      }));
}

void snapshot_manager::check_retention() {
  const auto bytes = stored() == nullptr ? data_bytes() : store_->sessions.saved_key_bytes();
  const auto period = snapshot_schedule::period_of(limits_, bytes);
  if (schedule_.has_period_ended(ports_.clock->wall_ms(), period, limits_.snapshot_phase)) {
    store_->log->rotate(limits_.retention.age);
    aged_index_ = store_->applied;
  }
  compact();
  if (is_aged()) advance();
}

/// Returns true if the newest snapshot lacks an entry from a period that has ended.
bool snapshot_manager::is_aged() const {
  return aged_index_ > (newest() != nullptr ? newest()->id.index : log_index{});
}

std::string snapshot_manager::path_of(const log_files& files, const snapshot_info& info) {
  return path_in(files.directory,
                 name_of(info, info.installed ? snapshot_kind::installed : snapshot_kind::local));
}

/// Returns the state if a disk-based engine stores it, and otherwise null.
persistent_state* snapshot_manager::stored() const {
  return store_ != nullptr ? store_->state->persistence() : nullptr;
}

const snapshot_info* snapshot_manager::newest_sendable() const {
  if (stored() == nullptr) return newest();

  // A follower needs the records themselves, and a log that continues where the snapshot ends.
  const auto first = store_->log->first_index();
  const auto it = std::ranges::find_if(retained_, [&](const snapshot_info& each) {
    return each.contains_records() && each.id.index.next() >= first;
  });
  return it == retained_.end() ? nullptr : &*it;
}

bool snapshot_manager::is_requested() const {
  return ports_.clock->now() < requested_until_;
}

const snapshot_info* snapshot_manager::request_sendable() {
  if (owner_ && stored() != nullptr) {
    requested_until_ = ports_.clock->now() + request_ttl;
    advance();
  }
  return newest_sendable();
}

bool snapshot_manager::is_redundant(const snapshot_info& info) const {
  return stored() != nullptr && info.contains_records() && !pinned_.contains(info.id) &&
         !is_requested();
}

// -- Deciding when a snapshot is due

/// Returns the size of the records and the idempotency keys.
std::uint64_t snapshot_manager::data_bytes() const {
  return store_->state->bytes() + store_->sessions.saved_key_bytes();
}

bool snapshot_manager::is_disk_tight() const {
  return store_->log->is_full() || (space_ && space_->is_exhausted());
}

/// Reserves disk space for a snapshot, unless it is small. Returns false if the snapshot must wait
/// for space.
bool snapshot_manager::reserve_space(bool has_records) {
  const auto bytes = has_records ? data_bytes() : store_->sessions.saved_key_bytes();
  if (!has_records && bytes <= limits_.snapshot_chunk_bytes) return true;
  // On a full disk, the reserve is gone, and a snapshot can only help.
  if (!space_ || store_->log->is_full()) return true;
  reserved_space_ = space_->reserve_for_snapshot(bytes);
  return reserved_space_ != nullptr;
}

/// Returns false while the records are not consistent, and in the pause after a failed snapshot.
bool snapshot_manager::can_start() const {
  return store_->applied >= store_->consistent_index && ports_.clock->now() >= not_before_;
}

/// Returns true if a regular snapshot should start now.
bool snapshot_manager::is_due(bool has_turn) const {
  // Wait for pending loss journal updates. After a crash, the updates could be repeated only from
  // the entries that the snapshot would compact.
  if (store_->losses && !store_->losses->is_idle()) return false;
  return is_needed(has_turn) && can_start();
}

/// Returns true if there is a reason for a regular snapshot.
bool snapshot_manager::is_needed(bool has_turn) const {
  const auto* last = newest();

  // A regular snapshot lets compact() delete one that merely duplicates the engine's records.
  if (last != nullptr && is_redundant(*last)) return true;
  // After a failed flush, try again: a full disk may have free space by now.
  if (auto* on_disk = stored(); on_disk != nullptr && !on_disk->flushed_index()) return true;

  // Otherwise a snapshot needs new entries.
  if (store_->applied.is_none() || (last != nullptr && last->id.index >= store_->applied))
    return false;
  if (is_aged() || would_free_space()) return true;

  // Wait until the log has grown by as much as the snapshot will write. That bounds the write
  // amplification of a large state.
  std::uint64_t bytes_min = 0;
  if (last != nullptr)
    bytes_min = stored() == nullptr ? last->bytes : store_->sessions.saved_key_bytes();
  const auto bytes = std::max(limits_.snapshot_bytes, bytes_min);
  // A replica that does not have the turn waits for half as much again.
  const auto extra_bytes = has_turn ? 0 : bytes / 2;
  return store_->bytes_since_snapshot >= bytes + extra_bytes;
}

/// Returns true if the disk is tight, and a snapshot would free more space than it occupies.
/// Returns false during a snapshot transfer, which blocks compaction.
bool snapshot_manager::would_free_space() const {
  if (!is_disk_tight() || !pinned_.empty()) return false;

  // The margin covers the encoding, and keeps a tiny gain from causing a snapshot.
  const auto data = data_bytes();
  constexpr std::uint64_t margin_divisor = 32;  // About 3%.
  const auto with_margin = data + data / margin_divisor;
  const auto sealed = store_->log->sealed_bytes();

  // The snapshot of a disk-based engine holds no records. It frees the finished segments of the
  // log, and it flushes the deletes, whose space the engine then frees.
  if (stored() != nullptr)
    return !store_->log->is_full() && (sealed > 0 || with_margin < newest_data_bytes_);

  // A snapshot with records must be clearly smaller than the segments and the snapshot that it
  // replaces.
  const auto gain_min = limits_.log.segment_bytes / 4;
  return with_margin + gain_min < sealed + newest_data_bytes_;
}

void snapshot_manager::advance() {
  if (!owner_) return;
  if (stored() != nullptr) newest_data_bytes_ = std::max(newest_data_bytes_, data_bytes());
  // On a full disk, drop the entries kept only for retention.
  if (is_disk_tight()) compact();

  // A fuzzy snapshot is usable only with the entries that were applied during its scan.
  if (phase_ == phase::awaiting_log_sync) {
    if (store_->log->synced_index() >= current_.consistent_index) finalize();
    return;
  }
  if (phase_ != phase::idle) return;

  // A snapshot that a follower waits for goes before a regular one.
  const bool needs_sendable = stored() != nullptr && is_requested() && newest_sendable() == nullptr;
  if (needs_sendable && can_start() && reserve_space(/*has_records=*/true))
    start_full();
  else if (is_due(has_turn_) && reserve_space(/*has_records=*/stored() == nullptr))
    start_periodic();
}

// -- Taking a snapshot

/// Starts a snapshot of the applied state, and fills its first chunk.
void snapshot_manager::prepare(store_name records) {
  const auto epoch = store_->log->epoch_at(store_->applied);
  ensure(epoch.has_value(), store_->applied.value);
  current_ = {};
  current_.store = std::move(records);
  current_.id = {store_->applied, *epoch, ports_.random->next()};
  current_.consistent_index = current_.id.index;

  next_keys_ = store_->sessions.keys().begin_scan();
  next_slot_ = 0;
  bookmark_ = {};
  writer_ = std::make_shared<chunk_writer>();
  writer_->files = files_;
  writer_->path = path_in(files_->directory, name_of(current_, snapshot_kind::partial));
  writer_->bytes = encode_snapshot_prefix(current_, store_->sessions, store_->history,
                                          store_->configurations.at(current_.id.index));
  add_keys_to_chunk();
}

/// Appends the next idempotency keys to the chunk buffer. A snapshot without records ends after the
/// last key.
void snapshot_manager::add_keys_to_chunk() {
  auto& bytes = writer_->bytes;
  next_keys_ = encode_snapshot_keys(current_, store_->sessions, *next_keys_,
                                    limits_.snapshot_chunk_bytes, bytes, writer_->offset);
  if (next_keys_ || current_.contains_records()) return;
  writer_->is_last = true;
  encode_snapshot_end(current_, bytes, writer_->offset + bytes.size());
}

void snapshot_manager::start_periodic() {
  auto* on_disk = stored();
  prepare(on_disk != nullptr ? on_disk->name() : store_name{});
  store_->bytes_since_snapshot = 0;
  newest_data_bytes_ = data_bytes();
  if (on_disk == nullptr) {
    phase_ = phase::scanning;
    write_chunk();
    return;
  }

  // The file will refer to the engine's files, so these must contain the snapshot's index first.
  phase_ = phase::flushing_state;
  on_disk->request_flush();
  await_state_flush();
}

/// Starts a full snapshot of a disk-based state. The executor work items read the records through a
/// point-in-time cursor.
void snapshot_manager::start_full() {
  prepare(store_name{});  // No name, because the snapshot refers to none of the engine's files.
  writer_->cursor = stored()->open_cursor();
  writer_->info = current_;
  writer_->bytes_max = limits_.snapshot_chunk_bytes;
  phase_ = phase::scanning;
  write_chunk();
}

/// Polls the engine until its files contain the snapshot's index, and then writes the snapshot.
void snapshot_manager::await_state_flush() {
  (void)store_->state->prepare_apply(store_->log->synced_index());
  const auto written = stored()->flushed_index();
  if (!written) return abort(written.error());
  if (*written < current_.id.index) {
    ports_.clock->after(flush_poll_interval, owner_,
                        owner_task([](snapshot_manager& self) { self.await_state_flush(); }));
    return;
  }
  phase_ = phase::scanning;
  write_chunk();
}

/// Encodes the records of the next slots into the chunk buffer, followed by the end block if the
/// scan is complete.
void snapshot_manager::fill_chunk() {
  auto& bytes = writer_->bytes;
  const auto block = begin_block(bytes);
  scan_budget budget{scan_budget::default_steps, bookmark_};
  next_slot_ =
      store_->state->scan(next_slot_, budget, [&](std::string_view key, std::string_view value) {
        encode_record(key, value, bytes);
        ++writer_->records;
        if (bytes.size() >= limits_.snapshot_chunk_bytes) budget.exhaust();
      });
  end_block(current_.id, snapshot_block_kind::records, bytes, block, writer_->offset);

  // The scan is complete if it is back at slot 0, unless it has stopped inside that first slot.
  if (next_slot_ != 0 || bookmark_.is_inside(0)) return;

  // The scan may have seen any entry up to now, so a reader must replay the log that far.
  writer_->is_last = true;
  current_.records = writer_->records;
  current_.consistent_index = store_->applied;
  encode_snapshot_end(current_, bytes, writer_->offset + bytes.size());
}

void snapshot_manager::write_chunk() {
  chunk_started_at_ = ports_.clock->now();
  ports_.executor->run(
      lane::bulk, [item = writer_] { item->run(); }, owner_,
      owner_task([](snapshot_manager& self) { self.on_chunk_written(); }));
}

void snapshot_manager::on_chunk_written() {
  if (!writer_->outcome) return abort(writer_->outcome.error());
  writer_->offset += writer_->bytes.size();
  if (writer_->is_last) {
    current_.bytes = writer_->offset;
    current_.records = writer_->records;
    phase_ = phase::awaiting_log_sync;
    advance();
    return;
  }

  // Pause for the rest of the time that this chunk may take at the configured rate.
  const auto seconds = static_cast<double>(writer_->bytes.size()) /
                       static_cast<double>(std::max<std::uint64_t>(limits_.snapshot_rate.get(), 1));
  const auto pause = std::chrono::duration_cast<duration>(std::chrono::duration<double>{seconds}) -
                     (ports_.clock->now() - chunk_started_at_);
  ports_.clock->after(pause, owner_, owner_task([](snapshot_manager& self) {
                        self.writer_->bytes.clear();
                        // The keys precede the records. With a cursor, the executor reads the
                        // records.
                        if (self.next_keys_)
                          self.add_keys_to_chunk();
                        else if (!self.writer_->cursor)
                          self.fill_chunk();
                        self.write_chunk();
                      }));
}

/// Gives the complete file its final name, in the background.
void snapshot_manager::finalize() {
  phase_ = phase::renaming;
  auto item = [files = files_, writer = writer_,
               to = path_in(files_->directory, name_of(current_, snapshot_kind::local))] {
    writer->outcome = files->allocation_mutex.enter([&]() -> status {
      writer->handle.reset();
      writer->cursor.reset();
      if (auto renamed = files->storage->rename(writer->path, to); !renamed) return renamed;
      return files->storage->sync_directory(files->directory);
    });
  };
  ports_.executor->run(lane::bulk, std::move(item), owner_,
                       owner_task([](snapshot_manager& self) { self.on_finalized(); }));
}

void snapshot_manager::on_finalized() {
  if (!writer_->outcome) return abort(writer_->outcome.error());
  coverage_mark(coverage_point::snapshot_created);
  phase_ = phase::idle;
  writer_.reset();
  reserved_space_.reset();
  ports_.log->write(severity::info, "snapshot_taken",
                    {{"index", current_.id.index.value},
                     {"consistent_index", current_.consistent_index.value},
                     {"records", current_.records},
                     {"bytes", current_.bytes}});
  retained_.insert(retained_.begin(), current_);
  compact();
}

/// Takes a copy of `error`, which may belong to the writer that this function destroys.
void snapshot_manager::abort(failure error) {
  // Damaged engine files are no problem of the snapshot. They end the replica, which then rebuilds
  // them.
  if (stored() != nullptr && error.code == errc::corrupted) throw state_failure{error};
  ports_.log->write(severity::warning, "snapshot_failed", {{"error", error.text}});
  phase_ = phase::idle;
  writer_.reset();
  reserved_space_.reset();

  // Try again after a delay, however little the log has grown by then.
  store_->bytes_since_snapshot = force_snapshot_bytes;
  const bool is_disk_full = error.code == errc::disk_full;
  not_before_ = ports_.clock->now() + (is_disk_full ? retry_when_full_after : retry_after);
  if (!is_disk_full) return;

  // Delete the partial snapshot to free disk space.
  ports_.executor->run(
      lane::bulk,
      [files = files_] {
        (void)files->allocation_mutex.enter(
            [&] { return remove_abandoned(*files, /*except=*/{}); });
      },
      owner_, task{});
}

// -- Keeping and deleting snapshots

void snapshot_manager::add(snapshot_info installed) {
  installed.installed = true;
  // Abandon any snapshot in progress, because the installation has replaced the state.
  if (owner_token_) attach(owner_, *store_, limits_, space_);
  std::erase_if(retained_, [&](const snapshot_info& each) { return each.id == installed.id; });
  retained_.insert(retained_.begin(), installed);
  newest_data_bytes_ = installed.bytes;
  store_->bytes_since_snapshot = 0;
  compact();
}

void snapshot_manager::pin(const snapshot_id& id) {
  pinned_.insert(id);
}

void snapshot_manager::unpin(const snapshot_id& id) {
  if (auto it = pinned_.find(id); it != pinned_.end()) pinned_.erase(it);
  compact();
}

void snapshot_manager::hold_log(log_index index, std::uint64_t bytes_max) {
  held_bytes_max_ = bytes_max;
  const auto before = std::exchange(held_after_, index);

  // Compact at once if the previous hold has kept entries that the newest snapshot covers, and the
  // hold has now advanced.
  const bool was_limit = newest() != nullptr && before < newest()->id.index;
  if (was_limit && index > before) compact();
}

void snapshot_manager::discard(const snapshot_id& id) {
  const auto it = std::ranges::find(retained_, id, &snapshot_info::id);
  if (it == retained_.end()) return;
  const auto path = path_of(*files_, *it);
  ports_.log->write(severity::error, "snapshot_damaged", {{"file", path}});
  retained_.erase(it);
  ports_.executor->run(
      lane::bulk,
      [files = files_, path] {
        (void)files->allocation_mutex.enter(
            [&] { return files->storage->rename(path, path + ".damaged"); });
      },
      owner_, task{});

  store_->bytes_since_snapshot = force_snapshot_bytes;
  advance();
}

/// Compacts the log and deletes old snapshots. Keeps the newest snapshot, the second newest while
/// the log reaches back to that snapshot, and the snapshots being sent.
void snapshot_manager::compact() {
  if (retained_.empty()) return;

  // Keep the entries that follow a snapshot in use, and those that are not synced yet.
  auto up_to = retained_.front().id.index;
  if (!pinned_.empty()) up_to = std::min(up_to, pinned_.begin()->index);
  up_to = std::min(up_to, store_->log->synced_index());

  // The entries after `held_after_` are needed by a lagging follower. Compact up to there with the
  // usual retention, and beyond it with the larger allowance. A tight disk keeps nothing extra.
  auto retention = is_disk_tight() ? log_retention{.bytes = 0, .age = {}} : limits_.retention;
  if (held_after_ < up_to && held_bytes_max_ > retention.bytes && !is_disk_tight()) {
    store_->log->compact(held_after_, retention);
    retention.bytes = held_bytes_max_;
  }
  store_->log->compact(up_to, retention);

  // Pick the older snapshots that nobody needs. Go backwards, because the loop erases.
  const auto first = store_->log->first_index();
  std::vector<std::string> obsolete;
  for (std::size_t i = retained_.size() - 1; i > 0; --i) {
    // The second newest snapshot is the fallback if the newest is damaged, but only with its log.
    const bool is_fallback = i == 1 && !is_disk_tight() && retained_[i].id.index.next() >= first;
    const bool is_awaited = is_requested() && &retained_[i] == newest_sendable();
    const bool is_useful = (is_fallback || is_awaited) && !is_redundant(retained_[i]);
    if (is_useful || pinned_.contains(retained_[i].id)) continue;
    obsolete.push_back(path_of(*files_, retained_[i]));
    retained_.erase(retained_.begin() + static_cast<std::ptrdiff_t>(i));
  }
  if (obsolete.empty()) return;

  ports_.executor->run(
      lane::bulk,
      [files = files_, obsolete = std::move(obsolete)] {
        // Files that cannot be removed now are deleted at the next start.
        (void)files->allocation_mutex.enter([&]() -> status {
          for (const auto& path : obsolete) (void)files->storage->remove(path);
          return files->storage->sync_directory(files->directory);
        });
      },
      owner_, task{});
}

}  // namespace understudy::raft
