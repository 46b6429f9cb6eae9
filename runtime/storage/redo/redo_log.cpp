// Each of the two files is called a *half*. The phases are:
// - needs_replay: files may remain from a crash or a failure. flush() replays them.
// - without_files: each write syncs its own segment, and the syncs that could be saved are counted.
// - creating_files: the same, while the files are being created.
// - appending: the writes of a batch share one sync of a redo file.
#include "runtime/storage/redo/redo_log.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/storage/redo/redo_replay.hpp"

#include <algorithm>
#include <new>
#include <utility>

namespace understudy {
namespace {

// Writing more bytes than this a second time costs about as much as a sync.
constexpr std::uint64_t redo_write_bytes_max = 64u << 10;
// Bounds the time and the memory of a replay.
constexpr std::uint64_t redo_bytes_max = 64u << 20;

}  // namespace

redo_log::redo_log(const ports& node_ports, const redo_options& options)
    : disk_(node_ports.disk),
      executor_(node_ports.executor),
      clock_(node_ports.clock),
      random_(node_ports.random),
      events_(node_ports.log),
      loop_(node_ports.loop),
      file_bytes_(options.bytes / 2),
      saved_syncs_min_(options.saved_syncs_min) {}

// -- Writing

void redo_log::submit(std::shared_ptr<group_write> item, caf::actor owner, task on_done) {
  const std::lock_guard lock{batch_mutex_};

  // Join the batch whose work item has not started yet, if there is one.
  if (const auto open = open_batch_.lock()) {
    open->push_back({std::move(item), std::move(owner), std::move(on_done)});
    return;
  }

  auto batch = std::make_shared<write_batch>();
  open_batch_ = batch;
  std::function<void()> run = [self = shared_from_this(), batch] { self->run_batch(*batch); };

  // One frame after another brings entries for different logs. If the first entry started the sync,
  // the others would wait for a second one.
  if (lingering_batches_ > 0 && loop_ != nullptr) {
    batch->push_back({std::move(item), std::move(owner), std::move(on_done)});
    executor_->run_after_poll(lane::log, std::move(run), *loop_);
    return;
  }

  // The write is likely to stay alone, so the executor can notify its owner.
  batch->push_back({std::move(item), {}, {}});
  executor_->run(lane::log, std::move(run), std::move(owner), std::move(on_done));
}

void redo_log::run_batch(write_batch& batch) {
  // Close the batch. Later writes open the next one.
  {
    const std::lock_guard lock{batch_mutex_};
    open_batch_.reset();
    lingering_batches_ = std::max(lingering_batches_, batch.size()) - 1;
  }
  try {
    write_together(batch);
  } catch (const std::bad_alloc&) {
    for (const auto& write : batch)
      write.item->outcome = failure{errc::io_failed, "out of memory for the redo log"};
  }

  const bool is_notified_by_executor = !batch.front().owner;
  if (is_notified_by_executor) batch.erase(batch.begin());
  if (!batch.empty()) notify_owners(std::move(batch));
}

/// Performs and syncs all writes of `batch`, with one shared sync for as many of them as possible.
void redo_log::write_together(const write_batch& batch) {
  const std::lock_guard lock{write_mutex_};
  std::vector<group_write*> shared;
  std::uint64_t batch_bytes = 0;
  const auto write_alone = [this](group_write& item) {
    item.run();
    forget_previous_segment(item);
  };

  // A write syncs its own segment if sharing would save nothing, or is not allowed.
  for (const auto& write : batch) {
    auto& item = *write.item;
    const auto bytes = redo_bytes(item.files->directory, item.bytes);
    const bool is_too_large =
        item.bytes > redo_write_bytes_max || batch_bytes + bytes > file_bytes_ / 2;
    if (batch.size() == 1 || is_too_large || item.files->is_closed) {
      write_alone(item);
    } else {
      shared.push_back(&item);
      batch_bytes += bytes;
    }
  }

  // The other writes share one sync, provided that a redo file has space for them.
  if (shared.size() > 1) {
    if (auto* target = select_half(batch_bytes)) {
      append(*target, shared);
      return;
    }
    count_saved_syncs(shared.size() - 1);
  }
  for (auto* item : shared) write_alone(*item);
}

/// Returns the file for the next batch, or null if no file has space. Starts the checkpoint of a
/// file that is full.
redo_log::half* redo_log::select_half(std::uint64_t batch_bytes) {
  if (phase_ != phase::appending) return nullptr;
  for (std::size_t tried = 0; tried < halves_.size(); ++tried) {
    auto& current = halves_[current_half_];
    if (!current.awaits_checkpoint && current.file.fits(batch_bytes)) return &current;
    if (!current.awaits_checkpoint) {
      current.awaits_checkpoint = true;
      executor_->run(lane::sync, [self = shared_from_this()] { self->checkpoint(); }, {}, {});
    }
    current_half_ = (current_half_ + 1) % halves_.size();
  }
  return nullptr;
}

/// Performs `items` without syncing their segments, and makes the writes durable in `target`.
void redo_log::append(half& target, const std::vector<group_write*>& items) {
  // Write the segments, and remember them for the checkpoint. A failed write stays out of the
  // batch.
  payload_.clear();
  for (auto* item : items) {
    const auto data = item->run_without_sync();
    if (!item->outcome) continue;
    forget_previous_segment(*item);
    target.logs[item->files->directory] = {item->files, item->target, item->marks,
                                           item->end_mark()};
    add_to_batch(payload_, {item->files->directory, item->segment, item->offset, data});
  }
  if (payload_.empty()) return;
  if (!target.used_since) target.used_since = clock_->now();

  // One sync makes all of these writes durable, or fails them all.
  const auto appended = target.file.append(payload_);
  if (!appended) fail(appended.error());
  for (auto* item : items) {
    if (!appended) item->outcome = appended;
    // A replay can restore the writes to a segment, but cannot recreate a lost segment. To detect
    // such a loss, the log's watermark must name a new segment as soon as it has durable records.
    // Later offsets in the same segment can wait for the checkpoint.
    if (item->outcome && item->header)
      (void)item->files->write_mutex.enter([item]() -> status {
        item->marks->advance(item->end_mark());
        return done{};
      });
  }
}

/// Closes the redo log's handles of a full segment that `item` has synced. The handles would keep
/// the segment's disk space in use after compaction.
void redo_log::forget_previous_segment(const group_write& item) {
  if (!item.previous_segment || !item.outcome) return;
  for (auto& each : halves_)
    if (const auto log = each.logs.find(item.files->directory); log != each.logs.end())
      log->second.unsynced_segment.reset();
}

/// Wakes the event loop once for all owners. The owners then run in the same iteration of the loop,
/// and their frames to one peer leave with one system call.
void redo_log::notify_owners(write_batch finished) const {
  for (auto& write : finished) write.item.reset();
  const bool has_one_owner = finished.size() == 1;
  auto notify = [time = clock_, writes = std::move(finished)] {
    for (const auto& write : writes) time->after(duration{0}, write.owner, write.on_done);
  };
  if (loop_ == nullptr || has_one_owner)
    notify();
  else
    call_on_loop(*loop_, std::move(notify));
}

// -- Creating the files

/// Counts the syncs that redo files would have saved, and creates the files once that pays off.
void redo_log::count_saved_syncs(std::uint64_t count) {
  if (phase_ != phase::without_files) return;
  saved_syncs_ += count;
  if (saved_syncs_ < saved_syncs_min_) return;

  phase_ = phase::creating_files;
  saved_syncs_ = 0;
  executor_->run(lane::sync, [self = shared_from_this()] { self->create_files(); }, {}, {});
}

void redo_log::create_files() {
  const std::lock_guard maintenance{maintenance_mutex_};
  if (phase_ != phase::creating_files) return;

  // The files are created without write_mutex_, so that the logs keep writing meanwhile.
  auto created = create_halves();
  // Free the space of an incomplete redo log. If the removal fails, the next start removes the
  // files.
  if (!created) (void)replay_redo_files(*disk_);

  const std::lock_guard lock{write_mutex_};
  if (phase_ != phase::creating_files) return;
  phase_ = created ? phase::appending : phase::without_files;
  if (created) {
    halves_ = std::move(*created);
    return;
  }
  // Wait twice as long before the next attempt, because each may briefly take the remaining space
  // of a full disk.
  saved_syncs_min_ *= 2;
  events_->write(severity::warning, "redo_log_not_created", {{"reason", created.error().text}});
}

result<std::vector<redo_log::half>> redo_log::create_halves() const {
  if (auto made = make_log_directory(*disk_, redo_directory); !made) return made.error();
  std::vector<half> halves;
  for (std::uint64_t number = 1; number <= redo_file_count; ++number) {
    auto created = redo_file::create(*disk_, {number, random_->next()}, file_bytes_);
    if (!created) return created.error();
    halves.push_back({std::move(*created)});
  }
  return halves;
}

// -- Checkpoints and replay

status redo_log::flush(const std::string& directory) {
  if (holds_writes_of(directory)) checkpoint_log(directory);
  return phase_ == phase::needs_replay ? replay() : done{};
}

void redo_log::on_log_closed(const std::shared_ptr<log_files>& files) {
  files->is_closed = true;
  if (phase_ != phase::appending) return;
  executor_->run(lane::sync,
                 [self = shared_from_this(), directory = files->directory] {
                   if (self->holds_writes_of(directory)) self->checkpoint_log(directory);
                 },
                 {}, {});
}

void redo_log::erase_copies_older_than(duration age) {
  if (phase_ != phase::appending) return;
  const auto item = [self = shared_from_this(), limit = clock_->now() - age] {
    {
      const std::lock_guard lock{self->write_mutex_};
      for (auto& each : self->halves_) {
        if (!each.used_since || *each.used_since > limit) continue;
        each.awaits_checkpoint = true;
        each.awaits_erasure = true;
      }
    }
    self->checkpoint();
  };
  executor_->run(lane::sync, item, {}, {});
}

bool redo_log::holds_writes_of(const std::string& directory) const {
  const std::lock_guard lock{write_mutex_};
  return std::ranges::any_of(halves_,
                             [&](const half& each) { return each.logs.contains(directory); });
}

/// Empties the files that hold writes of the log in `directory`.
void redo_log::checkpoint_log(const std::string& directory) {
  {
    const std::lock_guard lock{write_mutex_};
    for (auto& each : halves_)
      if (each.logs.contains(directory)) each.awaits_checkpoint = true;
  }
  checkpoint();
}

/// Empties the files that await a checkpoint. Batches are written concurrently to the other file.
void redo_log::checkpoint() {
  const std::lock_guard maintenance{maintenance_mutex_};
  for (auto& each : halves_) {
    std::unique_lock lock{write_mutex_};
    if (phase_ != phase::appending || !each.awaits_checkpoint) continue;
    const auto logs = each.logs;
    const bool erases = std::exchange(each.awaits_erasure, false);
    lock.unlock();

    // The copies may go only once the segments are synced. No batch enters a file that awaits its
    // checkpoint, so this needs no lock.
    status step = done{};
    for (const auto& [directory, log] : logs) {
      if (!step || !log.unsynced_segment) continue;
      step = log.files->sync_for_checkpoint(*log.unsynced_segment);
      if (step) log.marks->advance(log.end_mark);
    }
    if (step) step = erases ? each.file.erase() : each.file.clear();
    lock.lock();
    if (!step) {
      fail(step.error());
      return;
    }
    each.logs.clear();
    each.awaits_checkpoint = false;
    if (erases) each.used_since.reset();
  }
}

/// Stops using the files until a replay. The caller holds write_mutex_.
void redo_log::fail(const failure& reason) {
  phase_ = phase::needs_replay;
  events_->write(severity::warning, "redo_log_failed", {{"reason", reason.text}});
}

/// Replays and deletes the files, which the previous process or a failure has left behind.
status redo_log::replay() {
  const std::lock_guard maintenance{maintenance_mutex_};
  const std::lock_guard lock{write_mutex_};
  if (phase_ != phase::needs_replay) return done{};
  halves_.clear();
  const auto health = replay_redo_files(*disk_);
  if (!health) return health.error();
  phase_ = phase::without_files;
  if (*health == redo_health::damaged)
    events_->write(severity::event,
                   "the redo log is damaged, so the change logs may lack acknowledged writes: "
                   "each replica treats its files as a copy, and catches up from the other nodes");
  return done{};
}

std::shared_ptr<redo_log> make_redo_log(const ports& node_ports, std::uint64_t segment_bytes) {
  redo_options options{.bytes = std::min(segment_bytes, redo_bytes_max)};

  // Small files cost few syncs to create, so they pay off sooner: after one saved sync per 16 KiB.
  constexpr std::uint64_t bytes_per_saved_sync = 16u << 10;
  options.saved_syncs_min =
      std::clamp<std::uint64_t>(options.bytes / bytes_per_saved_sync, 4, options.saved_syncs_min);
  return std::make_shared<redo_log>(node_ports, options);
}

status flush_redo_log(disk& storage, redo_log* redo, const std::string& directory) {
  if (redo != nullptr) return redo->flush(directory);
  const auto health = replay_redo_files(storage);
  return health ? status{done{}} : health.error();
}

}  // namespace understudy
