#include "runtime/log/segmented_log.hpp"

#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

namespace us {
namespace {

/// The segment that replay_segment() reads.
struct replay_source {
  log_files& files;
  const segment_name& name;
  std::uint64_t end;  ///< offset at which reading stops
};

/// Calls `each` for the entries of [at, last] that lie in one segment. Returns the index of the
/// first entry that was not replayed.
result<log_index> replay_segment(const replay_source& from, const entry_places& places,
                                 log_index at, log_index last,
                                 const std::function<void(const log_entry&)>& each) {
  const auto path = path_in(from.files.directory, from.name);
  const auto seed = from.name.seed();
  const auto start = places.at(at).offset;
  auto bytes = read_segment(*from.files.where, path, start, from.end);
  if (!bytes) return bytes.error();
  for (; at <= last && places.at(at).segment == from.name.number; at = at.next()) {
    const auto offset = places.at(at).offset;
    if (offset - start > bytes->view().size())
      return failure{errc::io_failed, path + ": became shorter while it was read"};
    auto found = decode_record(bytes->view().subspan(offset - start), seed, offset);
    if (!found)
      return failure{errc::corrupted, path + ": offset " + std::to_string(offset) + ": entry " +
                                          to_string(at) + " is damaged"};
    each(to_entry(found->values));
  }
  return at;
}

constexpr std::uint64_t group_bytes_max = 4u << 20;  // bounds the latency of one group commit
constexpr std::uint64_t brief_bytes_max = 256u
                                          << 10;  // an unsynced write this small takes tens of us
constexpr std::uint64_t first_segment_bytes = 1u
                                              << 20;  // small, so that a new log is ready quickly
constexpr auto full_retry = std::chrono::milliseconds{500};

std::uint64_t salt_of(const clock& time, std::uint64_t number) {
  auto now = static_cast<std::uint64_t>(time.now().time_since_epoch().count());
  return (static_cast<std::uint64_t>(time.wall_ms()) << 20) ^ now ^ (number << 56);
}

}  // namespace

segmented_log::segmented_log(std::shared_ptr<log_files> files, std::shared_ptr<executor> jobs,
                             std::shared_ptr<clock> time, const log_options& options)
    : files_(std::move(files)),
      jobs_(std::move(jobs)),
      time_(std::move(time)),
      options_(options),
      cache_(options.cache_bytes),
      write_(std::make_shared<write_job>()),
      sync_(std::make_shared<sync_job>()),
      prepare_(std::make_shared<prepare_job>()),
      remove_(std::make_shared<remove_job>()) {
  write_->files = files_;
  sync_->files = files_;
  prepare_->files = files_;
  prepare_->how = options_.sync_interval > duration{0} ? reservation::taken : reservation::zeroed;
  remove_->files = files_;
}

segmented_log::~segmented_log() {
  if (attachment_) attachment_->log.store(nullptr, std::memory_order_release);
}

status segmented_log::start(recovered_log found) {
  epochs_ = std::move(found.epochs);
  places_ = std::move(found.places);
  vote_ = grouped_vote_ = found.vote;
  commit_ = grouped_commit_ = found.commit;
  durable_ = synced_ = writing_durable_ = epochs_.last();
  grouped_epoch_ = epochs_.last_epoch();
  for (const auto& segment : found.segments) {
    segments_.push_back({segment.name, segment.size, time_->now()});
    older_bytes_ += segment.size;
  }
  if (found.segments.empty()) return done{};
  const auto& newest = found.segments.back();
  auto opened = files_->where->open(path_in(files_->directory, newest.name), open_mode::read_write);
  if (!opened) return opened.error();
  older_bytes_ -= newest.size;
  current_ = segment_file{newest.name, std::shared_ptr<file>{std::move(*opened)}, newest.size};
  current_end_ = newest.content.end;
  // A segment's header identifies the file that the header was written to. If this file is a copy,
  // continue in a new segment, so that a later restart can detect the next copy.
  if (newest.content.header.made != made_of(*current_->handle)) current_->capacity = current_end_;
  return done{};
}

void segmented_log::attach(caf::actor owner, callbacks calls) {
  if (attachment_) attachment_->log.store(nullptr, std::memory_order_release);
  attachment_ = std::make_shared<ownership>();
  attachment_->owner = std::move(owner);
  attachment_->calls = std::move(calls);
  attachment_->log.store(this, std::memory_order_release);
  on_written_ = bind_to_owner([](segmented_log& log) { log.on_write_done(); });
  votes_.clear();  // these callbacks belong to the previous owner
  retrying_ = sync_timer_armed_ = false;
  if (unsynced_) sync_later();
  // The executor sends the completions of running jobs to the previous owner. Lanes are FIFO, so an
  // empty job on the same lane reports each completion to the new owner.
  if (writing_) {
    probe(rare::owner_changed_during_write);
    jobs_->run(
        lane::log, [] {}, attachment_->owner, on_written_);
  }
  if (syncing_)
    jobs_->run(
        lane::sync, [] {}, attachment_->owner,
        bind_to_owner([](segmented_log& log) { log.on_sync_done(); }));
  if (preparing_)
    jobs_->run(
        lane::bulk, [] {}, attachment_->owner,
        bind_to_owner([](segmented_log& log) { log.on_prepare_done(); }));
  if (removing_)
    jobs_->run(
        lane::bulk, [] {}, attachment_->owner,
        bind_to_owner([](segmented_log& log) { log.on_remove_done(); }));
  if (failed_)
    jobs_->run(
        lane::log, [] {}, attachment_->owner,
        bind_to_owner([](segmented_log& log) { log.notify_failure(); }));
  if (!next_) prepare_next();
  write_next();
}

std::uint64_t segmented_log::disk_bytes() const {
  return older_bytes_ + (current_ ? segments_.back().bytes : 0) + (next_ ? next_->capacity : 0);
}

void segmented_log::append(log_entry entry, log_index commit) {
  ensure(entry.bytes && entry.index == epochs_.last().next(), entry.index.value,
         epochs_.last().value);
  ensure(entry.bytes->size() < std::numeric_limits<std::uint32_t>::max() / 2, entry.bytes->size());
  epochs_.push(entry.epoch);
  commit_ = std::max(commit_, commit);
  push(record_kind::entry, entry.index.value, entry.epoch, commit, entry.bytes);
  cache_.push(std::move(entry));
  write_next();
}

void segmented_log::truncate_after(log_index last) {
  auto epoch = epochs_.at(last);
  ensure(epoch.has_value(), last.value, epochs_.first().value, epochs_.last().value);
  if (last == epochs_.last()) return;
  if (writing_) probe(rare::truncation_waited);
  epochs_.truncate_after(last, *epoch);
  cache_.truncate_after(last);
  if (!mutant(bug::durable_not_cut)) {
    durable_ = std::min(durable_, last);
    synced_ = std::min(synced_, last);
    writing_durable_ = std::min(writing_durable_, last);
    syncing_up_to_ = std::min(syncing_up_to_, last);
  }
  // Drop truncated records that are still pending instead of writing them.
  std::erase_if(pending_, [last](const pending_record& r) {
    return r.kind != record_kind::vote && r.index > last.value;
  });
  if (!mutant(bug::truncation_not_written)) push(record_kind::truncate, last.value, *epoch);
  last_truncation_ = operations_;
  write_next();
}

void segmented_log::begin_after(log_index last, us::epoch epoch) {
  epochs_.reset(last, epoch);
  cache_.clear();
  durable_ = synced_ = writing_durable_ = syncing_up_to_ = last;  // as durable as the snapshot is
  commit_ = std::max(commit_, last);
  std::erase_if(pending_, [](const pending_record& r) { return r.kind != record_kind::vote; });
  push(record_kind::begin, last.value, epoch, last);
  last_truncation_ = operations_;
  write_next();
}

void segmented_log::compact(log_index up_to, const log_retention& keep) {
  ensure(up_to <= synced_, up_to.value, synced_.value);
  // Until a truncation is durable, a crash can restore the truncated entries. The entries before
  // them must then still exist.
  if (failed_ || last_truncation_ > operations_done_) return;
  auto bytes = older_bytes_ + current_end_;
  const auto now = time_->now();
  auto before = epochs_.first().previous();
  while (segments_.size() > 1) {
    const auto& oldest = segments_.front();
    const auto end = places_.first_after(oldest.name.number).previous();
    const bool retained = bytes - oldest.bytes < keep.bytes && now - oldest.filled < keep.age;
    if (end > up_to || retained) break;
    before = std::max(before, end);
    bytes -= oldest.bytes;
    older_bytes_ -= oldest.bytes;
    obsolete_.push_back(oldest.name);
    segments_.pop_front();
  }
  epochs_.forget_until(before);
  places_.forget_until(before);
  cache_.forget_until(before);
  remove_oldest();
}

void segmented_log::store_vote(us::vote v, std::function<void()> then) {
  ensure(v.epoch >= vote_.epoch, v.epoch.value, vote_.epoch.value);
  ensure(v.epoch > vote_.epoch || vote_.candidate.none() || v.candidate == vote_.candidate,
         v.epoch.value, v.candidate.value, vote_.candidate.value);
  vote_ = v;
  if (mutant(bug::vote_not_durable)) return then ? then() : void();
  push(record_kind::vote, v.candidate.value, v.epoch);
  if (then && !failed_) votes_.push_back({operations_, std::move(then)});
  write_next();
}

void segmented_log::push(record_kind kind, std::uint64_t index, us::epoch epoch, log_index commit,
                         entry_bytes bytes) {
  if (failed_) return;
  pending_.push_back({kind, index, epoch, commit, std::move(bytes), ++operations_});
}

std::vector<log_entry> segmented_log::cached(log_index first, std::size_t bytes_max) const {
  return cache_.from(first, bytes_max);
}

void segmented_log::read(log_index first, std::size_t bytes_max,
                         std::function<void(read_result)> then) {
  ensure(attachment_ != nullptr, first.value);
  auto job = std::make_shared<read_job>();
  job->files = files_;
  std::function<void()> work = [] {};
  if (first < epochs_.first() || first > epochs_.last()) {
    job->outcome = failure{errc::not_found, "entry " + to_string(first) + " is not in the log"};
  } else if (cache_.has(first)) {
    job->outcome = cache_.from(first, bytes_max);
  } else {
    auto place = places_.at(first);  // an uncached entry is durable, so its place is known
    job->segment = segments_[place.segment - segments_.front().name.number].name;
    job->first = first;
    job->offsets = places_.neighbours(first, bytes_max);
    // Read only durable entries: later entries may be in the group that is being written.
    const auto durable = std::max(durable_, first).value - first.value + 1;
    if (job->offsets.size() > durable) job->offsets.resize(static_cast<std::size_t>(durable));
    job->bytes_max = bytes_max;
    work = [job] { job->run(); };
  }
  jobs_->run(lane::bulk, std::move(work), attachment_->owner,
             bind_to_owner([job, then = std::move(then)](segmented_log& log) {
               then(log.drop_truncated(std::move(job->outcome)));
             }));
}

segmented_log::read_result segmented_log::drop_truncated(read_result read) const {
  if (!read) return read;
  auto gone = std::find_if(read->begin(), read->end(), [this](const log_entry& entry) {
    return epochs_.at(entry.index) != entry.epoch;
  });
  read->erase(gone, read->end());
  if (read->empty())
    return failure{errc::not_found, "the entries were removed while they were read"};
  return read;
}

status segmented_log::replay(log_index first, log_index last,
                             const std::function<void(const log_entry&)>& each) const {
  ensure(idle());
  if (first > last) return done{};
  if (first < epochs_.first() || last > epochs_.last())
    return failure{errc::not_found, files_->directory + ": holds entries " +
                                        to_string(epochs_.first()) + " to " +
                                        to_string(epochs_.last()) + ", not " + to_string(first) +
                                        " to " + to_string(last)};
  for (auto at = first; at <= last;) {
    const auto number = places_.at(at).segment;
    const auto& segment = segments_[number - segments_.front().name.number];
    const bool newest = number == segments_.back().name.number;
    auto next = replay_segment({*files_, segment.name, newest ? current_end_ : segment.bytes},
                               places_, at, last, each);
    if (!next) return next.error();
    at = *next;
  }
  return done{};
}

// -- group commit

void segmented_log::write_next() {
  if (failed_ || writing_ || !attachment_ || pending_.empty()) return;
  if (!fits(pending_.front().disk_bytes())) {
    auto needed = segment_header_bytes + pending_.front().disk_bytes();
    const bool next_is_ready = next_ && next_->capacity >= needed;
    if (!next_is_ready && !preparing_) prepare_next();
    if (!next_is_ready) return;
    begin_segment();
  }
  form_group();
  auto job = [job = write_] { job->run(); };
  if (write_->sync || write_->former || write_->bytes > brief_bytes_max) {
    jobs_->run(lane::log, std::move(job), attachment_->owner, on_written_);
  } else {
    jobs_->run_brief(lane::log, std::move(job), attachment_->owner, on_written_);
  }
  if (!next_) prepare_next();
}

bool segmented_log::fits(std::uint64_t bytes) const {
  return current_ && current_end_ + bytes <= current_->capacity;
}

bool segmented_log::has_room(std::uint64_t bytes) const {
  if (!full_) return true;
  for (const auto& waiting : pending_) bytes += waiting.disk_bytes();
  constexpr std::uint64_t votes = 4096;  // bytes reserved for votes while the disk is full
  return fits(bytes + votes);
}

/// Switches to the preallocated segment. The next group starts with the segment's header record.
void segmented_log::begin_segment() {
  if (current_) {
    if (unsynced_ || syncing_) write_->former = current_->handle;
    older_bytes_ += segments_.back().bytes;
    segments_.back().filled = time_->now();
  }
  segments_.push_back({next_->name, next_->capacity, {}});
  write_->header = segment_header{next_->name.number, current_end_, grouped_vote_.epoch,
                                  grouped_vote_.candidate};
  current_ = std::move(*next_);
  next_.reset();
  current_end_ = 0;
}

void segmented_log::form_group() {
  write_->target = current_->handle;
  write_->seed = current_->seed;
  write_->offset = current_end_;
  write_->records.clear();
  take_pending_records();
  write_->bytes = current_end_ - write_->offset;
  write_->sync = must_sync();
  writing_durable_ = std::max(std::min(places_.last(), last_index_surviving_truncation()),
                              epochs_.first().previous());
  writing_ = true;
}

void segmented_log::take_pending_records() {
  auto end = current_end_;
  if (end == 0 && !pending_.empty()) {
    write_->records.push_back(
        {record_kind::segment, places_.last().value, grouped_epoch_, grouped_commit_, nullptr, 0});
    end += segment_header_bytes;
  }
  while (!pending_.empty()) {
    auto& waiting = pending_.front();
    auto bytes = waiting.disk_bytes();
    auto group = end - current_end_;
    if (end + bytes > current_->capacity) break;
    if (group > segment_header_bytes && group + bytes > group_bytes_max) break;
    place(waiting, end);
    end += bytes;
    operations_grouped_ = waiting.operation;
    write_->records.push_back(std::move(waiting));
    pending_.pop_front();
  }
  current_end_ = end;
}

/// Returns true if the current group must be synced at once. Even with a sync interval, only
/// entries may stay unsynced: a lost vote is undetectable, callers rely on a truncation
/// immediately, and a segment header preserves the vote after the earlier segments are deleted.
bool segmented_log::must_sync() const {
  if (options_.sync_interval == duration{0}) return true;
  return std::any_of(write_->records.begin(), write_->records.end(),
                     [](const auto& r) { return r.kind != record_kind::entry; });
}

void segmented_log::sync_later() {
  if (std::exchange(sync_timer_armed_, true)) return;
  time_->after(options_.sync_interval, attachment_->owner, bind_to_owner([](segmented_log& log) {
                 log.sync_timer_armed_ = false;
                 log.sync_due_ = log.unsynced_;
                 log.sync_if_due();
               }));
}

/// Starts the interval sync if one is due. Waits for a running write, because that write may have
/// to sync the previous segment first.
void segmented_log::sync_if_due() {
  if (!sync_due_ || syncing_ || writing_ || failed_ || !attachment_) return;
  sync_due_ = unsynced_ = false;
  syncing_ = true;
  syncing_up_to_ = durable_;
  sync_->target = current_->handle;
  jobs_->run(
      lane::sync, [job = sync_] { job->run(); }, attachment_->owner,
      bind_to_owner([](segmented_log& log) { log.on_sync_done(); }));
}

void segmented_log::on_sync_done() {
  if (!std::exchange(syncing_, false)) return;
  sync_->target.reset();
  if (!sync_->outcome) return fail(sync_->outcome.error());
  synced_ = std::max(synced_, syncing_up_to_);
  sync_if_due();
  auto attached = attachment_;
  if (attached->calls.durable) attached->calls.durable(durable_);
}

/// Returns the last grouped index that no pending truncation removes.
log_index segmented_log::last_index_surviving_truncation() const {
  // Pending truncations have increasing indexes, because a new truncation drops the pending records
  // with larger indexes. The first truncation is therefore the lowest.
  auto first = std::find_if(pending_.begin(), pending_.end(), [](const pending_record& r) {
    return r.kind == record_kind::truncate || r.kind == record_kind::begin;
  });
  return first == pending_.end() ? places_.last() : log_index{first->index};
}

void segmented_log::place(const pending_record& record, std::uint64_t offset) {
  grouped_commit_ = std::max(grouped_commit_, record.commit);
  switch (record.kind) {
    case record_kind::entry:
      places_.push({current_->name.number, offset});
      grouped_epoch_ = record.epoch;
      return;
    case record_kind::truncate:
      places_.truncate_after({record.index});
      grouped_epoch_ = record.epoch;
      return;
    case record_kind::begin:
      places_.reset({record.index});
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
  write_->records.clear();
  write_->header.reset();
  write_->former.reset();
  if (failed_) return;
  if (!write_->outcome) return fail(write_->outcome.error());
  durable_ = writing_durable_;
  unsynced_ = !write_->sync;
  if (unsynced_) {
    sync_later();
  } else {
    synced_ = durable_;
    sync_due_ = false;
  }
  sync_if_due();
  const auto operations_done = operations_done_ = operations_grouped_;
  write_next();  // keep the disk busy while the callbacks run
  cache_.trim(durable_);
  auto attached = attachment_;
  if (attached->calls.durable) attached->calls.durable(durable_);
  // A callback may have attached another owner or destroyed the log.
  while (attached->log.load(std::memory_order_acquire) && !votes_.empty() &&
         votes_.front().operation <= operations_done) {
    auto then = std::move(votes_.front().then);
    votes_.pop_front();
    then();
  }
}

// -- segment preallocation and removal

std::uint64_t segmented_log::next_segment_bytes() const {
  auto bytes = options_.segment_bytes;
  if (!current_) bytes = std::min(bytes, first_segment_bytes);
  if (pending_.empty() || fits(pending_.front().disk_bytes()))
    return std::max<std::uint64_t>(bytes, 2 * segment_header_bytes);
  return std::max(bytes, segment_header_bytes + pending_.front().disk_bytes());
}

/// Preallocates the next segment, or enlarges that segment for the first pending record.
void segmented_log::prepare_next() {
  if (failed_ || preparing_ || retrying_ || !attachment_) return;
  preparing_ = true;
  prepare_->bytes = next_segment_bytes();
  if (next_) {
    prepare_->segment = std::move(*next_);
    next_.reset();
  } else {
    auto number = current_ ? current_->name.number + 1 : 1;
    prepare_->segment = segment_file{{number, salt_of(*time_, number)}, nullptr, 0};
  }
  jobs_->run(
      lane::bulk, [job = prepare_] { job->run(); }, attachment_->owner,
      bind_to_owner([](segmented_log& log) { log.on_prepare_done(); }));
}

void segmented_log::on_prepare_done() {
  if (!preparing_) return;
  preparing_ = false;
  if (prepare_->segment.handle) next_ = std::move(prepare_->segment);
  prepare_->segment = {};
  if (prepare_->outcome) {
    full_ = false;
    return write_next();
  }
  if (prepare_->outcome.error().code != errc::disk_full) return fail(prepare_->outcome.error());
  full_ = true;
  retry_later();
}

void segmented_log::retry_later() {
  retrying_ = true;
  time_->after(full_retry, attachment_->owner, bind_to_owner([](segmented_log& log) {
                 log.retrying_ = false;
                 log.prepare_next();
               }));
}

void segmented_log::remove_oldest() {
  if (removing_ || obsolete_.empty() || !attachment_) return;
  removing_ = true;
  remove_->names = std::exchange(obsolete_, {});
  jobs_->run(
      lane::bulk, [job = remove_] { job->run(); }, attachment_->owner,
      bind_to_owner([](segmented_log& log) { log.on_remove_done(); }));
}

/// Handles the completion of a removal. The next compaction retries the segments that remain.
void segmented_log::on_remove_done() {
  if (!std::exchange(removing_, false)) return;
  auto& left = remove_->names;
  obsolete_.insert(obsolete_.begin(), left.begin(), left.end());
  left.clear();
}

void segmented_log::fail(const failure& reason) {
  if (failed_) return;
  probe(rare::disk_failed);
  failed_ = reason;
  pending_.clear();
  votes_.clear();
  notify_failure();
}

void segmented_log::notify_failure() {
  auto attached = attachment_;
  if (attached->calls.failed) attached->calls.failed(*failed_);
}

}  // namespace us
