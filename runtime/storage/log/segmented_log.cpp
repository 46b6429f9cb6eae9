// A record (an entry, a vote, a truncation or a reset) passes four stages:
//
// 1. Pending. A call such as append() makes the change visible at once, and queues the record.
// 2. Grouped. write_next_group() moves the queued records into one write, the *group*, and gives
//    each its place in a segment. The write runs on the executor.
// 3. Durable. on_write_done() reports the group to the owner, and starts the next one.
// 4. Synced. Normally the write includes the sync. With a sync interval, sync_if_due() follows
//    later.
//
// All member functions run in the actor that owns the log.
#include "runtime/storage/log/segmented_log.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/storage/redo/redo_log.hpp"

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

namespace understudy {
namespace {

/// The segment that replay_segment() reads.
struct replay_source {
  log_files& files;
  const segment_name& name;
  std::uint64_t end;  ///< offset at which reading stops
};

/// Calls `visit` for the entries of [index, last] that lie in one segment. Returns the index of the
/// first entry that was not replayed.
result<log_index> replay_segment(const replay_source& segment, const entry_locations& locations,
                                 log_index index, log_index last,
                                 const std::function<void(const log_entry&)>& visit) {
  const auto path = path_in(segment.files.directory, segment.name);
  const auto seed = segment.name.seed();
  const auto start = locations.at(index).offset;
  auto bytes = read_segment(*segment.files.storage, path, start, segment.end);
  if (!bytes) return bytes.error();

  for (; index <= last && locations.at(index).segment == segment.name.number;
       index = index.next()) {
    const auto offset = locations.at(index).offset;
    if (offset - start > bytes->view().size())
      return failure{errc::io_failed, path + ": file shrank while it was being read"};
    auto record = decode_record(bytes->view().subspan(offset - start), seed, offset);
    if (!record)
      return failure{errc::corrupted, path + ": offset " + std::to_string(offset) + ": entry " +
                                          to_string(index) + " is damaged"};
    visit(to_entry(record->record));
  }
  return index;
}

constexpr std::uint64_t group_bytes_max = 4u << 20;  // bounds the latency of one group commit
// An unsynced write up to this size takes tens of microseconds, so the write may run inline.
constexpr std::uint64_t inline_write_bytes_max = 256u << 10;
// The first segment is small, so that a new log is ready quickly.
constexpr std::uint64_t first_segment_bytes = 1u << 20;
constexpr auto disk_full_retry_interval = std::chrono::milliseconds{500};

/// Removes the entries that the log has truncated while they were being read.
result<std::vector<log_entry>> drop_truncated(result<std::vector<log_entry>>&& read,
                                              const entry_epochs& epochs) {
  if (!read) return read.error();
  auto gone = std::find_if(read->begin(), read->end(), [&](const log_entry& entry) {
    return epochs.at(entry.index) != entry.epoch;
  });
  read->erase(gone, read->end());
  if (read->empty())
    return failure{errc::not_found, "the entries were removed while they were read"};
  return std::move(*read);
}

/// Returns the last index up to `last_grouped` that no pending truncation removes.
log_index last_index_surviving(const std::deque<pending_record>& pending, log_index last_grouped) {
  // Pending truncations have increasing indexes, because a new truncation drops the pending records
  // with larger indexes. The first truncation is therefore the lowest.
  auto first = std::find_if(pending.begin(), pending.end(), [](const pending_record& record) {
    return record.kind == record_kind::truncate || record.kind == record_kind::reset;
  });
  return first == pending.end() ? last_grouped : std::min(last_grouped, log_index{first->index});
}

/// Returns a number that differs between two segments with the same number. It needs no secrecy, so
/// both clocks serve as its source.
std::uint64_t make_salt(const clock& time, std::uint64_t number) {
  auto now = static_cast<std::uint64_t>(time.now().time_since_epoch().count());
  return (static_cast<std::uint64_t>(time.wall_ms()) << 20) ^ now ^ (number << 56);
}

}  // namespace

segmented_log::segmented_log(std::shared_ptr<log_files> files, std::shared_ptr<executor> items,
                             std::shared_ptr<clock> time, const log_options& options)
    : files_(std::move(files)),
      executor_(std::move(items)),
      clock_(std::move(time)),
      options_(options),
      cache_(options.cache_bytes),
      group_write_(std::make_shared<group_write>()),
      sync_work_(std::make_shared<sync_work>()),
      preallocate_work_(std::make_shared<preallocate_work>()),
      remove_work_(std::make_shared<remove_work>()) {
  group_write_->files = files_;
  sync_work_->files = files_;
  preallocate_work_->files = files_;
  preallocate_work_->mode =
      options_.sync_interval > duration{0} ? preallocation::reserved : preallocation::zeroed;
  remove_work_->files = files_;
}

segmented_log::~segmented_log() {
  if (attachment_) attachment_->log.store(nullptr, std::memory_order_release);
  if (options_.redo) options_.redo->on_log_closed(files_);
}

status segmented_log::start(recovered_log recovered) {
  epochs_ = std::move(recovered.epochs);
  locations_ = std::move(recovered.locations);
  vote_ = recovered.vote;
  commit_ = recovered.commit;

  // Recovery has made all records durable, so nothing is on its way to the disk.
  grouped_vote_ = vote_;
  grouped_commit_ = commit_;
  grouped_epoch_ = epochs_.last_epoch();
  writing_up_to_ = epochs_.last();
  durable_ = epochs_.last();
  synced_ = epochs_.last();
  for (const auto& segment : recovered.segments) {
    segments_.push_back({segment.name, segment.size, clock_->now(), /*is_recovered=*/true});
    sealed_bytes_ += segment.size;
  }
  obsolete_ = std::move(recovered.skipped_segments);

  // The watermark of a distrusted log stays as it is until the next write replaces it.
  const bool is_trusted = recovered.trust == log_trust::intact;
  group_write_->marks =
      std::make_shared<watermark_writer>(*files_->storage, watermark_path(files_->directory),
                                         is_trusted ? recovered.mark : watermark{});
  sync_work_->marks = group_write_->marks;
  if (recovered.segments.empty()) return done{};

  // Continue to append to the newest segment.
  const auto& newest = recovered.segments.back();
  auto opened =
      files_->storage->open(path_in(files_->directory, newest.name), open_mode::read_write);
  if (!opened) return opened.error();
  sealed_bytes_ -= newest.size;
  segments_.back().is_recovered = false;
  current_ = segment_file{newest.name, std::shared_ptr<file>{std::move(*opened)}, newest.size};
  current_end_ = newest.content.end;
  watch_.start_at(
      {files_, group_write_->marks, {newest.name, newest.size, newest.content.last_group_offset}});
  if (is_trusted) group_write_->marks->advance({newest.name, current_end_, newest.size});

  // Make the segment count as full, so that the next write starts a new one, in two cases:
  // - The file is a copy. Its header names the original file, so a further copy would look the same
  //   at the next start. A new segment gets a header that names its own file.
  // - The log is distrusted. The remains of its lost records should not be overwritten.
  if (!is_trusted || newest.content.header.file_id != file_id_of(*current_->handle))
    current_->capacity = current_end_;
  return done{};
}

void segmented_log::attach(caf::actor owner, callbacks handlers) {
  // Disarm the tasks and timers of the previous owner.
  if (attachment_) attachment_->log.store(nullptr, std::memory_order_release);
  attachment_ = std::make_shared<attachment>();
  attachment_->owner = std::move(owner);
  attachment_->handlers = std::move(handlers);
  attachment_->log.store(this, std::memory_order_release);
  write_done_task_ = bind_to_owner([](segmented_log& log) { log.on_write_done(); });
  pending_votes_.clear();  // these callbacks belong to the previous owner
  retry_scheduled_ = false;
  sync_timer_armed_ = false;

  watch_.attach(attachment_->owner, [this](const segment_name& name, const failure& damage) {
    if (has_segment(name)) fail(damage);
  });
  if (has_unsynced_data_) schedule_sync();

  // The executor sends the completions of running work items to the previous owner. Lanes are FIFO,
  // so an empty work item on the same lane reports each completion to the new owner.
  const auto report_after = [this](lane queue, task on_done) {
    executor_->run(
        queue, [] {}, attachment_->owner, std::move(on_done));
  };
  if (writing_) report_after(lane::log, write_done_task_);
  if (syncing_)
    report_after(lane::sync, bind_to_owner([](segmented_log& log) { log.on_sync_done(); }));
  if (preallocating_)
    report_after(lane::bulk, bind_to_owner([](segmented_log& log) { log.on_prepare_done(); }));
  if (removing_)
    report_after(lane::bulk, bind_to_owner([](segmented_log& log) { log.on_remove_done(); }));
  if (failure_)
    report_after(lane::log, bind_to_owner([](segmented_log& log) { log.notify_failure(); }));

  if (!next_segment_) preallocate_segment();
  write_next_group();
}

std::uint64_t segmented_log::disk_bytes() const {
  return sealed_bytes_ + (current_ ? segments_.back().bytes : 0) +
         (next_segment_ ? next_segment_->capacity : 0);
}

// -- changing the log

void segmented_log::append(log_entry entry, log_index commit) {
  ensure(entry.bytes && entry.index == epochs_.last().next(), entry.index.value,
         epochs_.last().value);
  ensure(entry.bytes->size() < std::numeric_limits<std::uint32_t>::max() / 2, entry.bytes->size());

  // The entry is visible at once. Until it is durable, only the cache can supply it.
  epochs_.push(entry.epoch);
  commit_ = std::max(commit_, commit);
  enqueue(record_kind::entry, entry.index.value, entry.epoch, commit, entry.bytes);
  if (!failure_) pending_.back().needs_sync = entry.needs_sync;
  cache_.push(std::move(entry));
  write_next_group();
}

void segmented_log::truncate_after(log_index last) {
  auto epoch = epochs_.at(last);
  ensure(epoch.has_value(), last.value, epochs_.first().value, epochs_.last().value);
  if (last == epochs_.last()) return;
  epochs_.truncate_after(last, *epoch);
  cache_.truncate_after(last);

  // A running write or sync must not report the new entries at these indexes as durable.
  durable_ = std::min(durable_, last);
  synced_ = std::min(synced_, last);
  writing_up_to_ = std::min(writing_up_to_, last);
  syncing_up_to_ = std::min(syncing_up_to_, last);

  // Drop truncated records that are still pending instead of writing them.
  std::erase_if(pending_, [last](const pending_record& record) {
    return record.kind != record_kind::vote && record.index > last.value;
  });
  enqueue(record_kind::truncate, last.value, *epoch);
  last_truncation_ = last_operation_;
  write_next_group();
}

void segmented_log::reset_after(log_index last, understudy::epoch epoch) {
  epochs_.reset(last, epoch);
  cache_.clear();

  // The snapshot through `last` is already durable.
  durable_ = last;
  synced_ = last;
  writing_up_to_ = last;
  syncing_up_to_ = last;
  commit_ = std::max(commit_, last);

  // Of the records that are not written yet, only the votes still matter.
  std::erase_if(pending_,
                [](const pending_record& record) { return record.kind != record_kind::vote; });
  enqueue(record_kind::reset, last.value, epoch, last);
  last_truncation_ = last_operation_;
  write_next_group();
}

void segmented_log::compact(log_index up_to, const log_retention& retention) {
  ensure(up_to <= synced_, up_to.value, synced_.value);

  // Until a truncation is durable, a crash can restore the truncated entries. The entries before
  // them must then still exist.
  if (failure_ || last_truncation_ > last_durable_operation_) return;
  auto bytes = sealed_bytes_ + current_end_;
  const auto now = clock_->now();
  auto compacted_through = epochs_.first().previous();

  // Until the header of a new segment is durable, only the previous segment holds the vote and the
  // last index.
  const std::size_t segments_min = writing_ && group_write_->offset == 0 ? 2 : 1;
  while (segments_.size() > segments_min) {
    // A segment goes only as a whole, and only if neither the caller nor the retention needs it.
    const auto& oldest = segments_.front();
    const auto end = locations_.first_after_segment(oldest.name.number).previous();
    const bool retained =
        bytes - oldest.bytes < retention.bytes && now - oldest.filled_at < retention.age;
    if (end > up_to || retained) break;
    compacted_through = std::max(compacted_through, end);
    bytes -= oldest.bytes;
    sealed_bytes_ -= oldest.bytes;
    obsolete_.push_back(oldest.name);
    segments_.pop_front();
  }

  // The entries vanish at once, and the files in the background.
  epochs_.compact_through(compacted_through);
  locations_.compact_through(compacted_through);
  cache_.compact_through(compacted_through);
  remove_obsolete_segments();
}

void segmented_log::rotate(duration age) {
  // Otherwise a node that restarts each day would never find a segment old enough.
  for (auto& each : segments_)
    if (each.is_recovered) each.filled_at = std::min(each.filled_at, clock_->now() - age);
  if (options_.redo) options_.redo->erase_copies_older_than(age);

  // The next segment must be ready, or a full disk would leave no room for votes and deletes.
  if (failure_ || !current_ || !next_segment_ || full_) return;
  const bool has_entries = locations_.first() <= locations_.last() &&
                           locations_.at(locations_.last()).segment == current_->name.number;
  // A segment that start() has closed keeps the evidence of a copy until the owner writes.
  if (!has_entries || current_->capacity == current_end_) return;

  // A segment begins only with a write, and repeating the vote changes nothing.
  current_->capacity = current_end_;
  store_vote(vote_, {});
}

void segmented_log::store_vote(understudy::vote new_vote, std::function<void()> callback) {
  // Raft's rule: the epoch never falls, and a vote within an epoch never changes.
  ensure(new_vote.epoch >= vote_.epoch, new_vote.epoch.value, vote_.epoch.value);
  ensure(new_vote.epoch > vote_.epoch || vote_.candidate.is_none() ||
             new_vote.candidate == vote_.candidate,
         new_vote.epoch.value, new_vote.candidate.value, vote_.candidate.value);
  vote_ = new_vote;
  enqueue(record_kind::vote, new_vote.candidate.value, new_vote.epoch);
  if (callback && !failure_) pending_votes_.push_back({last_operation_, std::move(callback)});
  write_next_group();
}

/// Queues a record for the next group commit, under the next operation number.
void segmented_log::enqueue(record_kind kind, std::uint64_t index, understudy::epoch epoch,
                            log_index commit, entry_bytes bytes) {
  if (failure_) return;
  ++last_operation_;
  pending_.push_back({kind, index, epoch, commit, std::move(bytes), last_operation_});
}

// -- reading

std::vector<log_entry> segmented_log::read_cached(log_index first, std::size_t bytes_max) const {
  return cache_.read(first, bytes_max);
}

void segmented_log::read(log_index first, std::size_t bytes_max,
                         std::function<void(read_result)> callback) {
  ensure(attachment_ != nullptr, first.value);

  // Even a result that is known at once passes the executor, so the callback is always deferred.
  auto item = std::make_shared<read_work>();
  item->files = files_;
  std::function<void()> work = [] {};
  if (first < epochs_.first() || first > epochs_.last()) {
    item->outcome = failure{errc::not_found, "entry " + to_string(first) + " is not in the log"};
  } else if (cache_.contains(first)) {
    item->outcome = cache_.read(first, bytes_max);
  } else {
    // An uncached entry is durable, so the entry's location is indexed.
    auto location = locations_.at(first);
    item->segment = segments_[location.segment - segments_.front().name.number].name;
    item->first = first;
    item->offsets = locations_.segment_offsets(first, bytes_max);
    // Read only durable entries: later entries may be in the group that is being written.
    const auto durable = std::max(durable_, first).value - first.value + 1;
    if (item->offsets.size() > durable) item->offsets.resize(static_cast<std::size_t>(durable));
    item->bytes_max = bytes_max;
    work = [item] { item->run(); };
  }

  executor_->run(lane::bulk, std::move(work), attachment_->owner,
                 bind_to_owner([item, callback = std::move(callback)](segmented_log& log) {
                   // A missing file is normal after a compaction, and damage otherwise.
                   if (!item->outcome && item->outcome.error().code == errc::not_found &&
                       log.has_segment(item->segment))
                     item->outcome = failure{errc::corrupted, item->outcome.error().text};
                   callback(drop_truncated(std::move(item->outcome), log.epochs_));
                 }));
}

/// Returns false for a segment that compaction has discarded, and whose file may thus be missing.
bool segmented_log::has_segment(const segment_name& name) const {
  return !segments_.empty() && name.number >= segments_.front().name.number;
}

status segmented_log::replay(log_index first, log_index last,
                             const std::function<void(const log_entry&)>& visit) const {
  ensure(is_idle());
  if (first > last) return done{};
  if (first < epochs_.first() || last > epochs_.last())
    return failure{errc::not_found, files_->directory + ": the log holds entries " +
                                        to_string(epochs_.first()) + " to " +
                                        to_string(epochs_.last()) + ", not " + to_string(first) +
                                        " to " + to_string(last)};

  // Read one segment at a time. The newest one ends before its preallocated zeros.
  for (auto index = first; index <= last;) {
    const auto number = locations_.at(index).segment;
    const auto& segment = segments_[number - segments_.front().name.number];
    const bool newest = number == segments_.back().name.number;
    auto next = replay_segment({*files_, segment.name, newest ? current_end_ : segment.bytes},
                               locations_, index, last, visit);
    if (!next) return next.error();
    index = *next;
  }
  return done{};
}

// -- group commit
//
// Each kind of background work has a flag, so that only one of its kind runs at a time:
//
// | flag             | set by                      | cleared by          |
// |------------------|-----------------------------|---------------------|
// | `writing_`       | form_group()                | on_write_done()     |
// | `syncing_`       | sync_if_due()               | on_sync_done()      |
// | `preallocating_` | preallocate_segment()       | on_prepare_done()   |
// | `removing_`      | remove_obsolete_segments()  | on_remove_done()    |
//
// With a sync interval, a write sets `has_unsynced_data_` and starts a timer. The timer sets
// `sync_due_`, and sync_if_due() clears both when it starts the sync.

/// Starts the next group commit, unless one is running or no record is queued.
void segmented_log::write_next_group() {
  if (failure_ || writing_ || !attachment_ || pending_.empty()) return;

  // A record never spans two segments. If the next segment is not ready, on_prepare_done() calls
  // this function again.
  if (!fits(pending_.front().disk_bytes())) {
    auto needed = segment_header_bytes + pending_.front().disk_bytes();
    const bool next_is_ready = next_segment_ && next_segment_->capacity >= needed;
    if (!next_is_ready && !preallocating_) preallocate_segment();
    if (!next_is_ready) return;
    roll_segment();
  }

  // A write that syncs, or is large, would block the event loop. Any other may run inline. If the
  // node has a redo log, that performs the write, and may share its sync with other logs.
  form_group();
  auto item = [item = group_write_] { item->run(); };
  const bool may_block = group_write_->sync || group_write_->previous_segment ||
                         group_write_->bytes > inline_write_bytes_max;
  if (uses_redo()) {
    options_.redo->submit(group_write_, attachment_->owner, write_done_task_);
  } else if (may_block) {
    executor_->run(lane::log, std::move(item), attachment_->owner, write_done_task_);
  } else {
    executor_->try_run_inline(lane::log, std::move(item), attachment_->owner, write_done_task_);
  }
  if (!next_segment_) preallocate_segment();
}

bool segmented_log::fits(std::uint64_t bytes) const {
  return current_ && current_end_ + bytes <= current_->capacity;
}

bool segmented_log::has_room(std::uint64_t bytes) const {
  if (!full_) return true;
  for (const auto& queued : pending_) bytes += queued.disk_bytes();
  // Space that stays reserved for votes while the disk is full.
  constexpr std::uint64_t vote_reserve_bytes = 4096;
  return fits(bytes + vote_reserve_bytes);
}

/// Switches to the preallocated segment. The next group starts with the segment's header record.
void segmented_log::roll_segment() {
  if (current_) {
    // The full segment may have records that are not synced in the file itself.
    if (has_unsynced_data_ || syncing_ || uses_redo())
      group_write_->previous_segment = current_->handle;
    sealed_bytes_ += segments_.back().bytes;
    segments_.back().filled_at = clock_->now();
  }

  segments_.push_back({next_segment_->name, next_segment_->capacity, {}});
  group_write_->header = segment_header{next_segment_->name.number, current_end_,
                                        grouped_vote_.epoch, grouped_vote_.candidate};
  current_ = std::move(*next_segment_);
  next_segment_.reset();
  current_end_ = 0;
}

/// Prepares `group_write_` with the pending records that fit, and marks the write as running.
void segmented_log::form_group() {
  group_write_->target = current_->handle;
  group_write_->segment = current_->name;
  group_write_->capacity = segments_.back().bytes;
  group_write_->seed = current_->seed;
  group_write_->offset = current_end_;
  group_write_->records.clear();
  take_pending_records();
  group_write_->bytes = current_end_ - group_write_->offset;
  group_write_->sync = must_sync();

  // The group's entries count as durable afterwards, unless a waiting truncation removes them.
  writing_up_to_ =
      std::max(last_index_surviving(pending_, locations_.last()), epochs_.first().previous());
  writing_ = true;
}

/// Moves records from `pending_` into the group, as far as the segment and the group have room.
void segmented_log::take_pending_records() {
  // The first group of a segment begins with the header.
  auto end = current_end_;
  if (end == 0 && !pending_.empty()) {
    group_write_->records.push_back({.kind = record_kind::segment,
                                     .index = locations_.last().value,
                                     .epoch = grouped_epoch_,
                                     .commit = grouped_commit_,
                                     .bytes = nullptr});
    end += segment_header_bytes;
  }

  // The limit of a group never holds back its first record, however large that is.
  while (!pending_.empty()) {
    auto& queued = pending_.front();
    auto bytes = queued.disk_bytes();
    auto group = end - current_end_;
    if (end + bytes > current_->capacity) break;
    if (group > segment_header_bytes && group + bytes > group_bytes_max) break;
    index_record(queued, end);
    end += bytes;
    operations_grouped_ = queued.operation;
    group_write_->records.push_back(std::move(queued));
    pending_.pop_front();
  }
  current_end_ = end;
}

/// Returns true if the current group must be synced at once. Even with a sync interval, only
/// entries may stay unsynced:
/// - Nobody could detect that a vote was lost, and the replica might vote twice.
/// - Callers rely on a truncation as soon as it is reported.
/// - A segment's header is the only copy of the vote once the earlier segments are deleted.
bool segmented_log::must_sync() const {
  if (options_.sync_interval == duration{0}) return true;
  return std::any_of(
      group_write_->records.begin(), group_write_->records.end(),
      [](const auto& record) { return record.kind != record_kind::entry || record.needs_sync; });
}

void segmented_log::schedule_sync() {
  if (sync_timer_armed_) return;
  sync_timer_armed_ = true;
  clock_->after(options_.sync_interval, attachment_->owner, bind_to_owner([](segmented_log& log) {
                  log.sync_timer_armed_ = false;
                  log.sync_due_ = log.has_unsynced_data_;
                  log.sync_if_due();
                }));
}

/// Starts the interval sync if one is due. Waits for a running write, because that write may have
/// to sync the previous segment first.
void segmented_log::sync_if_due() {
  const bool is_busy = syncing_ || writing_;
  if (!sync_due_ || is_busy || failure_ || !attachment_) return;

  // The sync covers only what has been written before it starts.
  sync_due_ = false;
  has_unsynced_data_ = false;
  syncing_ = true;
  syncing_up_to_ = durable_;
  sync_work_->target = current_->handle;
  sync_work_->end_mark = {current_->name, current_end_, segments_.back().bytes};
  executor_->run(
      lane::sync, [item = sync_work_] { item->run(); }, attachment_->owner,
      bind_to_owner([](segmented_log& log) { log.on_sync_done(); }));
}

void segmented_log::on_sync_done() {
  if (!syncing_) return;
  syncing_ = false;
  sync_work_->target.reset();
  if (!sync_work_->outcome) {
    fail(sync_work_->outcome.error());
    return;
  }

  synced_ = std::max(synced_, syncing_up_to_);
  sync_if_due();

  // The copy keeps the handlers alive if the callback attaches another owner.
  auto attached = attachment_;
  if (attached->handlers.on_durable) attached->handlers.on_durable(durable_);
}

/// Updates the locations and the `grouped_` members for a record that has just joined a group, at
/// `offset` in the current segment.
void segmented_log::index_record(const pending_record& record, std::uint64_t offset) {
  grouped_commit_ = std::max(grouped_commit_, record.commit);
  switch (record.kind) {
    case record_kind::entry:
      locations_.push({current_->name.number, offset});
      grouped_epoch_ = record.epoch;
      return;
    case record_kind::truncate:
      locations_.truncate_after({record.index});
      grouped_epoch_ = record.epoch;
      return;
    case record_kind::reset:
      locations_.reset({record.index});
      grouped_epoch_ = record.epoch;
      return;
    case record_kind::vote: grouped_vote_ = {record.epoch, {record.index}}; return;
    case record_kind::segment: return;
  }
}

/// Handles the completion of the running write, in the owner's context.
void segmented_log::on_write_done() {
  if (!writing_) return;
  writing_ = false;

  // Release the group's memory and files, because the work item stays for the next group.
  if (group_write_->outcome) watch_.on_written(*group_write_);
  group_write_->records.clear();
  group_write_->header.reset();
  group_write_->previous_segment.reset();
  if (failure_) return;
  if (!group_write_->outcome) {
    fail(group_write_->outcome.error());
    return;
  }

  // With a sync interval, the group counts as durable before it is synced.
  durable_ = writing_up_to_;
  has_unsynced_data_ = !group_write_->sync;
  if (has_unsynced_data_) {
    schedule_sync();
  } else {
    synced_ = durable_;
    sync_due_ = false;
  }
  sync_if_due();

  // Start the next group first, so that the disk works while the callbacks run.
  const auto operations_done = operations_grouped_;
  last_durable_operation_ = operations_done;
  write_next_group();
  cache_.trim(durable_);

  auto attached = attachment_;
  if (attached->handlers.on_durable) attached->handlers.on_durable(durable_);
  // Run the callbacks of the votes that are now durable. Check before each one that the log is
  // still attached, because any callback may attach another owner or destroy the log.
  while (attached->log.load(std::memory_order_acquire) && !pending_votes_.empty() &&
         pending_votes_.front().operation <= operations_done) {
    auto callback = std::move(pending_votes_.front().callback);
    pending_votes_.pop_front();
    callback();
  }
}

// -- segment preallocation and removal

/// Returns the configured size of a segment, or more if a waiting record would not fit into that.
std::uint64_t segmented_log::next_segment_bytes() const {
  auto bytes = options_.segment_bytes;
  if (!current_) bytes = std::min(bytes, first_segment_bytes);
  if (pending_.empty() || fits(pending_.front().disk_bytes()))
    return std::max<std::uint64_t>(bytes, 2 * segment_header_bytes);
  return std::max(bytes, segment_header_bytes + pending_.front().disk_bytes());
}

/// Preallocates the next segment, or enlarges that segment for the first pending record.
void segmented_log::preallocate_segment() {
  if (failure_ || preallocating_ || retry_scheduled_ || !attachment_) return;
  preallocating_ = true;
  preallocate_work_->bytes = next_segment_bytes();
  if (next_segment_) {
    preallocate_work_->segment = std::move(*next_segment_);
    next_segment_.reset();
  } else {
    auto number = current_ ? current_->name.number + 1 : 1;
    preallocate_work_->segment = segment_file{{number, make_salt(*clock_, number)}, nullptr, 0};
  }
  executor_->run(
      lane::bulk, [item = preallocate_work_] { item->run(); }, attachment_->owner,
      bind_to_owner([](segmented_log& log) { log.on_prepare_done(); }));
}

void segmented_log::on_prepare_done() {
  if (!preallocating_) return;
  preallocating_ = false;
  if (preallocate_work_->segment.handle) next_segment_ = std::move(preallocate_work_->segment);
  preallocate_work_->segment = {};

  // Records may have been waiting for this segment.
  if (preallocate_work_->outcome) {
    full_ = false;
    write_next_group();
    return;
  }

  // A full disk can pass, and any other error is fatal.
  if (preallocate_work_->outcome.error().code != errc::disk_full) {
    fail(preallocate_work_->outcome.error());
    return;
  }
  full_ = true;
  schedule_preallocation_retry();
}

void segmented_log::schedule_preallocation_retry() {
  retry_scheduled_ = true;
  clock_->after(disk_full_retry_interval, attachment_->owner, bind_to_owner([](segmented_log& log) {
                  log.retry_scheduled_ = false;
                  log.preallocate_segment();
                }));
}

void segmented_log::remove_obsolete_segments() {
  if (removing_ || obsolete_.empty() || !attachment_) return;
  removing_ = true;
  remove_work_->names = std::exchange(obsolete_, {});
  executor_->run(
      lane::bulk, [item = remove_work_] { item->run(); }, attachment_->owner,
      bind_to_owner([](segmented_log& log) { log.on_remove_done(); }));
}

/// Handles the completion of a removal. The next compaction retries the segments that remain.
void segmented_log::on_remove_done() {
  if (!removing_) return;
  removing_ = false;
  auto& remaining = remove_work_->names;
  obsolete_.insert(obsolete_.begin(), remaining.begin(), remaining.end());
  remaining.clear();
}

void segmented_log::fail(const failure& reason) {
  if (failure_) return;
  failure_ = reason;
  pending_.clear();
  pending_votes_.clear();
  notify_failure();
}

void segmented_log::notify_failure() {
  auto attached = attachment_;
  if (attached->handlers.on_failure) attached->handlers.on_failure(*failure_);
}

}  // namespace understudy
