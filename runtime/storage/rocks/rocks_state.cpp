// RocksDB's own write-ahead log is off, so an applied entry is only in the *memtable*, in memory,
// until a *flush* writes it to a file:
//
// 1. prepare_apply() starts a flush when the memtable is full or request_flush() was called. It
//    first waits until the change log has synced all applied entries.
// 2. RocksDB's threads write the file, and tell the flush_listener.
// 3. poll_flushes() notices that, and advances `durable_`.
//
// A *slot* is one of the fixed buckets to which keys are hashed (database.hpp).
#include "runtime/storage/rocks/rocks_state.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/ports/disk_wait.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <kj/common.h>
#include <rocksdb/perf_context.h>

#include <algorithm>
#include <cstring>
#include <functional>
#include <limits>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

namespace understudy::rocks {

namespace {

constexpr std::uint32_t format_version = 1;
// The offsets in the metadata, which begins with the format version. See encode_metadata().
constexpr std::size_t metadata_number_offset = 4;
constexpr std::size_t metadata_index_offset = 12;
constexpr std::size_t metadata_epoch_offset = 20;
constexpr std::size_t metadata_count_offset = 28;
constexpr std::size_t metadata_size_offset = 36;
constexpr std::size_t metadata_bytes = 44;
/// RocksDB's size limit for keys and values, minus room for the key prefix.
constexpr std::size_t length_max = std::numeric_limits<std::uint32_t>::max() - 64;

/// The slot of the ordered index, which no scan of the records reaches.
constexpr std::uint32_t index_slot = state::slot_count;

// The costs of a scan, in scan_budget steps.
constexpr std::size_t seek_steps = 50;
constexpr std::size_t steps_per_key = 5;
constexpr std::size_t bytes_per_step = 256;
/// If one seek skips more keys, the next seek covers fewer slots.
constexpr std::uint64_t skipped_keys_threshold = 400;
/// Maximum number of slots that one seek covers.
constexpr std::uint32_t slots_per_seek_max = 256;

/// Skipping an empty range costs a new iterator and a seek, or as much as passing this many keys.
constexpr std::uint64_t empty_range_weight_min = 2 * seek_steps / steps_per_key;
/// The caches of a state may each take this fraction of the size of its memtable.
constexpr std::size_t memtable_bytes_per_cache_byte = 8;

/// Returns the cumulative number of internal keys that this thread's RocksDB iterators have stepped
/// over, including visited, overwritten and deleted keys.
std::uint64_t skipped_key_count() {
  const auto& counts = *rocksdb::get_perf_context();
  return counts.internal_delete_skipped_count + counts.internal_key_skipped_count;
}

std::uint32_t slot_of_key(const rocksdb::Slice& key) {
  return static_cast<std::uint32_t>(static_cast<unsigned char>(key[0])) << 8 |
         static_cast<unsigned char>(key[1]);
}

/// Visits records until the iterator ends or the budget is spent. Stops only between slots, unless
/// the budget has a bookmark. Returns the slot at which to resume, or nullopt if the iterator
/// ended.
std::optional<std::uint32_t> visit_within_budget(rocksdb::Iterator& it, scan_budget& budget,
                                                 const record_callback& visit) {
  std::vector<std::uint64_t> aligned;
  std::optional<std::uint32_t> slot;
  for (; it.Valid(); it.Next()) {
    const auto next = slot_of_key(it.key());
    if (slot && next != *slot && budget.is_exhausted()) return next;
    slot = next;

    // Handlers need 8-byte aligned values, which RocksDB does not provide.
    const auto value = it.value();
    aligned.resize(value.size() / sizeof(std::uint64_t) + 1);
    std::memcpy(aligned.data(), value.data(), value.size());

    // The time in the handler is no wait for the disk.
    const disk_wait_scope visiting{/*is_waiting=*/false};
    const auto key = it.key().ToStringView().substr(slot_bytes);
    visit(key, {reinterpret_cast<const char*>(aligned.data()), value.size()});
    budget.spend(steps_per_key + value.size() / bytes_per_step);
    if (budget.try_stop_after(next, key)) return next;
  }
  return std::nullopt;
}

/// Returns a copy of `value`, which is aligned, and stays valid when RocksDB evicts the block.
record_bytes copy_of(const rocksdb::Slice& value) {
  auto copy = std::make_unique_for_overwrite<char[]>(std::max<std::size_t>(value.size(), 1));
  std::memcpy(copy.get(), value.data(), value.size());
  return {std::move(copy), value.size()};
}

rocksdb::WriteOptions no_wal_options() {
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  return options;
}

}  // namespace

rocks_state::rocks_state(std::shared_ptr<database> db, store_name name, std::size_t memtable_bytes)
    : db_(std::move(db)),
      name_(std::move(name)),
      memtable_bytes_(memtable_bytes),
      empty_ranges_(empty_range_weight_min, memtable_bytes / memtable_bytes_per_cache_byte),
      prefixes_(std::bind_front(&rocks_state::scan_slots, this),
                memtable_bytes / memtable_bytes_per_cache_byte) {}

rocks_state::~rocks_state() {
  db_->close();
}

/// Encodes the metadata: format version (u32), store number (u64), applied index (u64), applied
/// epoch (u64), record count (u64) and record bytes (u64).
std::string rocks_state::encode_metadata() const {
  std::string bytes;
  put_u32(bytes, format_version);
  put_u64(bytes, name_.number);
  put_u64(bytes, applied_.index.value);
  put_u64(bytes, applied_.epoch.value);
  put_u64(bytes, size_);
  put_u64(bytes, bytes_);
  return bytes;
}

status rocks_state::load() {
  std::string bytes;
  const auto outcome = db_->db().Get({}, rocksdb::Slice{metadata_key}, &bytes);
  if (!outcome.ok() && !outcome.IsNotFound()) return to_failure(outcome, db_->path());

  // See encode_metadata() for the layout. A database without metadata was never completed.
  const auto version = bytes.size() < 4 ? 0 : get_u32(bytes.data());
  if (version > format_version)
    return newer_format_error(db_->path(), "records in format", version, format_version);
  if (bytes.size() != metadata_bytes ||
      get_u64(bytes.data() + metadata_number_offset) != name_.number)
    return failure{errc::corrupted,
                   db_->path() + ": the database does not match the snapshot that references it"};

  applied_ = {.index = {get_u64(bytes.data() + metadata_index_offset)},
              .epoch = {get_u64(bytes.data() + metadata_epoch_offset)}};
  size_ = get_u64(bytes.data() + metadata_count_offset);
  bytes_ = get_u64(bytes.data() + metadata_size_offset);
  durable_ = applied_.index;
  return done{};
}

void rocks_state::throw_if_failed(const rocksdb::Status& outcome) const {
  if (outcome.ok()) return;
  auto error = to_failure(outcome, db_->path());
  if (error.code == errc::corrupted) db_->report_corruption(error);
  throw state_failure{std::move(error)};
}

record_bytes rocks_state::get(std::string_view key) const {
  const disk_wait_scope reading;
  encode_key(key_buffer_, slot_of(key), key);

  // A scan has already found the record that it is visiting, and its visitor changes nothing.
  if (scanning_ != nullptr && scanning_->key().ToStringView() == key_buffer_)
    return copy_of(scanning_->value());

  rocksdb::PinnableSlice value;
  const auto outcome = db_->db().Get({}, db_->db().DefaultColumnFamily(), key_buffer_, &value);
  if (outcome.IsNotFound()) return std::nullopt;
  throw_if_failed(outcome);
  return copy_of(value);
}

// -- Applying entries

/// Returns the size of the record `key`, or nullopt if the record does not exist.
std::optional<std::size_t> rocks_state::stored_bytes(std::string_view key) const {
  // The earlier changes of this entry are only in the batch so far.
  if (auto it = batch_keys_.find(key); it != batch_keys_.end()) return it->second;
  if (batch_cleared_ || size_ == 0) return std::nullopt;
  encode_key(key_buffer_, slot_of(key), key);
  rocksdb::PinnableSlice value;
  const auto outcome = db_->db().Get({}, db_->db().DefaultColumnFamily(), key_buffer_, &value);
  if (outcome.IsNotFound()) return std::nullopt;
  throw_if_failed(outcome);
  return key.size() + value.size();
}

/// Adds the deletion of all records and of the ordered index to the batch.
void rocks_state::clear() {
  throw_if_failed(batch_.DeleteRange(slot_start_key(0), slot_start_key(index_slot + 1)));
  batch_keys_.clear();
  batch_cleared_ = true;
  prefixes_.drop();
  size_ = 0;
  bytes_ = 0;
}

/// Adds `change` to the batch, and updates the count and the size of the records.
void rocks_state::add_to_batch(const state_change& change) {
  if (change.kind == change_kind::cleared) {
    clear();
    return;
  }
  ensure(change.key.size() <= length_max && change.value.size() <= length_max, change.key.size(),
         change.value.size());

  // RocksDB has no exact counts, so each write first looks up what it replaces.
  const auto before = stored_bytes(change.key);
  const bool is_put = change.kind == change_kind::put;
  if (!before && !is_put) return;
  encode_key(key_buffer_, slot_of(change.key), change.key);
  throw_if_failed(is_put ? batch_.Put(key_buffer_, rocksdb::Slice{change.value})
                         : batch_.Delete(key_buffer_));

  // The ordered index changes only when a record appears or disappears.
  if (is_put != before.has_value() && is_ordered_key(change.key)) {
    const auto is_heavy = [this](const key_range& side) { return has_many_tombstones(side); };
    if (is_put) empty_ranges_.on_insert(change.key, is_heavy);
    encode_key(key_buffer_, index_slot, change.key);
    throw_if_failed(is_put ? batch_.Put(key_buffer_, rocksdb::Slice{})
                           : batch_.Delete(key_buffer_));
  }

  if (is_put && !before) {
    prefixes_.on_insert(change.key);
    ++size_;
  }
  if (!is_put) --size_;
  auto& after = batch_keys_[change.key];
  after = is_put ? std::optional{change.key.size() + change.value.size()} : std::nullopt;
  bytes_ += after.value_or(0) - before.value_or(0);
}

void rocks_state::apply(std::span<const state_change> changes, const entry_id& entry) {
  batch_.Clear();
  batch_keys_.clear();
  batch_cleared_ = false;

  // The changes and the metadata form one atomic batch.
  const auto before = std::tuple{applied_, size_, bytes_};
  for (const auto& change : changes) add_to_batch(change);
  applied_ = entry;
  throw_if_failed(batch_.Put(rocksdb::Slice{metadata_key}, encode_metadata()));

  // After a full disk, the same entry is applied again, so the counts must be as before.
  const auto written = db_->db().Write(no_wal_options(), &batch_);
  if (!written.ok()) std::tie(applied_, size_, bytes_) = before;
  throw_if_failed(written);
  unflushed_bytes_ += batch_.GetDataSize();
  batch_keys_.clear();  // The keys point into the caller's memory.
}

// -- Scanning

/// One RocksDB iterator call skips all tombstones before the next record, however many there are.
/// To bound the time per call, each seek covers a limited range of slots, and the range shrinks
/// where there are many tombstones.
std::uint32_t rocks_state::scan_slots(std::uint32_t first_slot, std::uint32_t end_slot,
                                      scan_budget& budget, const record_callback& visit) const {
  const disk_wait_scope reading;

  // Appending a zero byte gives the smallest key after the bookmark.
  auto bookmark = budget.take_bookmark(first_slot);
  if (!bookmark.empty()) bookmark += '\0';

  std::string begin;
  std::string end;
  rocksdb::Slice bound;
  rocksdb::ReadOptions options;
  options.iterate_upper_bound = &bound;  // RocksDB re-reads the bound on every seek.
  std::unique_ptr<rocksdb::Iterator> it;
  for (std::uint32_t span = 1; first_slot < end_slot;) {
    // Visit the next `span` slots. Only the first seek starts at the bookmark.
    const auto to = std::min(first_slot + span, end_slot);
    encode_key(end, to, {});
    bound = end;
    if (!it) it.reset(db_->db().NewIterator(options));
    const auto before = skipped_key_count();
    encode_key(begin, first_slot, std::exchange(bookmark, {}));
    it->Seek(begin);
    const auto restore =
        kj::defer([this, outer = std::exchange(scanning_, it.get())] { scanning_ = outer; });
    if (const auto next = visit_within_budget(*it, budget, visit)) return *next;
    throw_if_failed(it->status());

    // Tombstones cost time too, although they yield no record.
    const auto skipped = skipped_key_count() - before;
    budget.spend(seek_steps + skipped * steps_per_key);
    if (budget.is_exhausted()) return to;
    span = skipped > skipped_keys_threshold ? std::max(span / 2, 1u)
                                            : std::min(span * 2, slots_per_seek_max);
    first_slot = to;
  }
  return end_slot;
}

void rocks_state::read_range(const key_range& range, const range_visitor& visit) const {
  const disk_wait_scope reading;
  for (auto rest = range; rest.from < rest.to;) {
    const auto part = empty_ranges_.first_unknown_part(rest);
    if (part.to <= part.from || !read_index(part, visit)) return;
    if (rest.is_reverse)
      rest.to = part.from;
    else
      rest.from = part.to;
  }
}

/// Returns true if skipping the range `empty` of the ordered index would pay. Stops counting then.
bool rocks_state::has_many_tombstones(const key_range& empty) const {
  std::string from;
  std::string to;
  encode_key(from, index_slot, empty.from);
  encode_key(to, index_slot, empty.to);
  const rocksdb::Slice upper{to};
  rocksdb::ReadOptions options;
  options.iterate_upper_bound = &upper;
  options.max_skippable_internal_keys = empty_range_weight_min;
  const std::unique_ptr<rocksdb::Iterator> it{db_->db().NewIterator(options)};
  it->Seek(from);
  return it->status().IsIncomplete();
}

/// Visits `part` of the ordered index, and tells `empty_ranges_` about the space between its keys.
/// Returns false if `visit` has ended the read.
bool rocks_state::read_index(key_range part, const range_visitor& visit) const {
  // The iterator is bounded on both sides, so that it does not step over the tombstones outside.
  std::string from;
  std::string to;
  encode_key(from, index_slot, part.from);
  encode_key(to, index_slot, part.to);
  const rocksdb::Slice lower{from};
  const rocksdb::Slice upper{to};
  rocksdb::ReadOptions options;
  options.iterate_lower_bound = &lower;
  options.iterate_upper_bound = &upper;
  const std::unique_ptr<rocksdb::Iterator> it{db_->db().NewIterator(options)};

  auto before = skipped_key_count();
  if (part.is_reverse)
    it->SeekToLast();
  else
    it->SeekToFirst();

  // `part` shrinks to what has not been visited. Appending a zero byte gives the next possible key.
  std::string after_key;
  while (it->Valid()) {
    const auto key = it->key().ToStringView().substr(slot_bytes);
    const auto skipped = skipped_key_count() - before;
    after_key.assign(key).push_back('\0');
    if (part.is_reverse) {
      empty_ranges_.add(after_key, part.to, skipped);
      part.to = key;
    } else {
      empty_ranges_.add(part.from, key, skipped);
      part.from = after_key;
    }
    if (!visit(key, [&] { return get(key); })) return false;

    before = skipped_key_count();
    if (part.is_reverse)
      it->Prev();
    else
      it->Next();
  }
  throw_if_failed(it->status());
  empty_ranges_.add(part.from, part.to, skipped_key_count() - before);
  return true;
}

// -- Flushing

bool rocks_state::poll_flushes() {
  const auto flushed = db_->listener().flushed_sequence();
  while (!pending_flushes_.empty() && pending_flushes_.front().sequence <= flushed) {
    durable_ = pending_flushes_.front().index;
    pending_flushes_.pop_front();
  }
  return !pending_flushes_.empty();
}

bool rocks_state::prepare_apply(log_index synced) {
  if (db_->listener().background_error()) return try_resume(synced);

  // Flush on request, or when the memtable is full and the previous flush has ended.
  const bool is_full = unflushed_bytes_ >= memtable_bytes_;
  const bool needs_flush = flush_requested_ || (is_full && !poll_flushes());
  if (!needs_flush) return true;

  // The database must never be ahead of the log. Applying pauses until the log has caught up.
  if (synced < applied_.index) return false;

  const auto sequence = db_->db().GetLatestSequenceNumber();
  rocksdb::FlushOptions options;
  options.wait = false;
  options.allow_write_stall = true;  // The database options rule out write stalls.
  const auto flush_status = db_->db().Flush(options);
  if (flush_status.IsNoSpace()) return false;  // The previous flush has just hit a full disk.
  throw_if_failed(flush_status);
  pending_flushes_.push_back({sequence, applied_.index});
  flush_requested_ = false;
  unflushed_bytes_ = 0;
  return true;
}

/// Tries to resume RocksDB after a background error, and returns true on success. A full disk only
/// blocks writes until space is available, and a resume is attempted after each request_flush().
/// Any other error is fatal and throws state_failure.
bool rocks_state::try_resume(log_index synced) {
  const auto background_error = db_->listener().background_error();
  if (!background_error->IsNoSpace()) throw_if_failed(*background_error);

  // Resuming flushes the memtable, so it too must wait for the log.
  if (!flush_requested_ || synced < applied_.index) return false;
  flush_requested_ = false;
  if (const auto resumed = db_->db().Resume(); !resumed.ok()) {
    if (!resumed.IsNoSpace() && !resumed.IsBusy()) throw_if_failed(resumed);
    return false;
  }
  db_->listener().clear_error();
  mark_all_flushed();
  return true;
}

void rocks_state::mark_all_flushed() {
  unflushed_bytes_ = 0;
  pending_flushes_.clear();
  flush_requested_ = false;
  durable_ = applied_.index;
}

void rocks_state::request_flush() {
  flush_requested_ = unflushed_bytes_ > 0 || db_->listener().background_error();
}

result<log_index> rocks_state::flushed_index() {
  if (const auto background_error = db_->listener().background_error()) {
    auto error = to_failure(*background_error, db_->path());
    if (error.code == errc::corrupted) db_->report_corruption(error);
    return error;
  }

  // With nothing left in memory, the disk has every applied entry.
  const bool all_flushed = !poll_flushes() && unflushed_bytes_ == 0;
  return all_flushed ? applied_.index : durable_;
}

status rocks_state::flush_and_wait() {
  const bool pending = poll_flushes() || unflushed_bytes_ > 0;
  auto outcome = db_->db().Flush({});
  if (outcome.ok() && pending)
    outcome = db_->listener().wait_for_flush(db_->db().GetLatestSequenceNumber());
  if (!outcome.ok()) return to_failure(outcome, db_->path());
  mark_all_flushed();
  return done{};
}

}  // namespace understudy::rocks
