#include "runtime/storage/redo/redo_log.hpp"

#include "runtime/caf/call_on_loop.hpp"
#include "runtime/mutants.hpp"
#include "runtime/storage/redo/redo_replay.hpp"

#include <algorithm>
#include <new>
#include <utility>

namespace understudy {
namespace {

// Writing more bytes than this a second time costs about as much as a sync.
constexpr std::uint64_t journaled_write_bytes_max = 64u << 10;
// Bounds the time and the memory of a replay.
constexpr std::uint64_t journal_bytes_max = 64u << 20;

}  // namespace

sync_journal::sync_journal(const ports& node_ports, actor_loop* loop,
                           const journal_options& options)
    : disk_(node_ports.disk),
      executor_(node_ports.executor),
      clock_(node_ports.clock),
      random_(node_ports.random),
      events_(node_ports.log),
      loop_(loop),
      file_bytes_(options.bytes / 2),
      saved_syncs_min_(options.saved_syncs_min) {}

// -- Writing

void sync_journal::submit(std::shared_ptr<write_job> job, caf::actor owner, task on_done) {
  const std::lock_guard lock{batch_mutex_};
  if (const auto open = open_batch_.lock())
    return open->push_back({std::move(job), std::move(owner), std::move(on_done)});
  // The executor notifies the owner of the first write, and run_batch() notifies the other owners.
  auto batch = std::make_shared<write_batch>();
  batch->push_back({std::move(job), {}, {}});
  open_batch_ = batch;
  executor_->run(
      lane::log, [self = shared_from_this(), batch = std::move(batch)] { self->run_batch(*batch); },
      std::move(owner), std::move(on_done));
}

void sync_journal::run_batch(write_batch& batch) {
  {
    const std::lock_guard lock{batch_mutex_};
    open_batch_.reset();
  }
  try {
    write_together(batch);
  } catch (const std::bad_alloc&) {
    for (const auto& write : batch)
      write.job->outcome = failure{errc::io_failed, "out of memory for the sync journal"};
  }
  batch.erase(batch.begin());
  if (!batch.empty()) notify_owners(std::move(batch));
}

void sync_journal::write_together(const write_batch& batch) {
  const std::lock_guard lock{write_mutex_};
  std::vector<write_job*> shared;
  std::uint64_t batch_bytes = 0;
  const auto write_alone = [this](write_job& job) {
    job.run();
    forget_previous_segment(job);
  };
  for (const auto& write : batch) {
    auto& job = *write.job;
    const auto bytes = journaled_bytes(job.files->directory, job.bytes);
    if (batch.size() == 1 || job.bytes > journaled_write_bytes_max ||
        batch_bytes + bytes > file_bytes_ / 2 || job.files->is_closed) {
      write_alone(job);
    } else {
      shared.push_back(&job);
      batch_bytes += bytes;
    }
  }
  if (shared.size() > 1) {
    if (auto* target = select_half(batch_bytes)) return append(*target, shared);
    count_saved_syncs(shared.size() - 1);
  }
  for (auto* job : shared) write_alone(*job);
}

/// Returns the file for the next batch, or null if no file has space. Starts the checkpoint of a
/// file that is full.
sync_journal::half* sync_journal::select_half(std::uint64_t batch_bytes) {
  if (phase_ != phase::appending) return nullptr;
  for (std::size_t tried = 0; tried < halves_.size(); ++tried) {
    auto& current = halves_[current_half_];
    if (!current.awaits_checkpoint && current.file.fits(batch_bytes)) return &current;
    if (!std::exchange(current.awaits_checkpoint, true))
      executor_->run(lane::sync, [self = shared_from_this()] { self->checkpoint(); }, {}, {});
    current_half_ = (current_half_ + 1) % halves_.size();
  }
  return nullptr;
}

/// Performs `jobs` without syncing their segments, and makes the writes durable in `target`.
void sync_journal::append(half& target, const std::vector<write_job*>& jobs) {
  payload_.clear();
  for (auto* job : jobs) {
    const auto data = job->run_without_sync();
    if (!job->outcome) continue;
    forget_previous_segment(*job);
    target.logs[job->files->directory] = {job->files, job->target};
    add_to_batch(payload_, {job->files->directory, job->segment, job->offset, data});
  }
  if (payload_.empty()) return;
  const auto appended = target.file.append(payload_);
  if (appended) return;
  fail(appended.error());
  for (auto* job : jobs) job->outcome = appended;
}

/// Closes the journal's handles of a full segment that `job` has synced. The handles would keep
/// the segment's disk space in use after compaction.
void sync_journal::forget_previous_segment(const write_job& job) {
  if (!job.previous_segment || !job.outcome) return;
  for (auto& each : halves_)
    if (const auto log = each.logs.find(job.files->directory); log != each.logs.end())
      log->second.unsynced_segment.reset();
}

/// Wakes the event loop once for all owners. The owners then run in the same iteration of the loop,
/// and their frames to one peer leave with one system call.
void sync_journal::notify_owners(write_batch finished) const {
  for (auto& write : finished) write.job.reset();
  auto notify = [time = clock_, writes = std::move(finished)] {
    for (const auto& write : writes) time->after(duration{0}, write.owner, write.on_done);
  };
  if (loop_ == nullptr) return notify();
  call_on_loop(*loop_, std::move(notify));
}

// -- Creating the files

void sync_journal::count_saved_syncs(std::uint64_t count) {
  if (phase_ != phase::without_files || (saved_syncs_ += count) < saved_syncs_min_) return;
  phase_ = phase::creating_files;
  saved_syncs_ = 0;
  executor_->run(lane::sync, [self = shared_from_this()] { self->create_files(); }, {}, {});
}

void sync_journal::create_files() {
  const std::lock_guard maintenance{maintenance_mutex_};
  if (phase_ != phase::creating_files) return;
  auto created = create_halves();
  // Free the space of an incomplete journal. If the removal fails, the next start removes the
  // files.
  if (!created) (void)replay_journal_files(*disk_);
  const std::lock_guard lock{write_mutex_};
  if (phase_ != phase::creating_files) return;
  phase_ = created ? phase::appending : phase::without_files;
  if (created) {
    halves_ = std::move(*created);
    return;
  }
  saved_syncs_min_ *= 2;  // Each attempt may briefly take the remaining space of a full disk.
  events_->write(severity::warning, "sync_journal_not_created", {{"reason", created.error().text}});
}

result<std::vector<sync_journal::half>> sync_journal::create_halves() const {
  if (auto made = make_log_directory(*disk_, journal_directory); !made) return made.error();
  std::vector<half> halves;
  for (std::uint64_t number = 1; number <= 2; ++number) {
    auto created = journal_file::create(*disk_, {number, random_->next()}, file_bytes_);
    if (!created) return created.error();
    halves.push_back({std::move(*created)});
  }
  return halves;
}

// -- Checkpoints and replay

status sync_journal::flush(const std::string& directory) {
  if (holds_writes_of(directory) && !mutant(bug::log_cut_without_checkpoint))
    checkpoint_log(directory);
  return phase_ == phase::needs_replay ? replay() : done{};
}

void sync_journal::on_log_closed(const std::shared_ptr<log_files>& files) {
  files->is_closed = true;
  if (phase_ != phase::appending) return;
  executor_->run(lane::sync,
                 [self = shared_from_this(), directory = files->directory] {
                   if (self->holds_writes_of(directory)) self->checkpoint_log(directory);
                 },
                 {}, {});
}

void sync_journal::abandon_files() {
  const std::lock_guard lock{write_mutex_};
  phase_ = phase::needs_replay;
}

bool sync_journal::holds_writes_of(const std::string& directory) const {
  const std::lock_guard lock{write_mutex_};
  return std::ranges::any_of(halves_,
                             [&](const half& each) { return each.logs.contains(directory); });
}

/// Empties the files that hold writes of the log in `directory`.
void sync_journal::checkpoint_log(const std::string& directory) {
  {
    const std::lock_guard lock{write_mutex_};
    for (auto& each : halves_)
      if (each.logs.contains(directory)) each.awaits_checkpoint = true;
  }
  checkpoint();
}

/// Empties the files that await a checkpoint. Batches are written concurrently to the other file.
void sync_journal::checkpoint() {
  const std::lock_guard maintenance{maintenance_mutex_};
  for (auto& each : halves_) {
    std::unique_lock lock{write_mutex_};
    if (phase_ != phase::appending || !each.awaits_checkpoint) continue;
    const auto logs = each.logs;
    lock.unlock();
    status step = done{};
    for (const auto& [directory, log] : logs)
      if (step && log.unsynced_segment && !mutant(bug::journal_freed_before_checkpoint))
        step = log.files->sync_for_checkpoint(*log.unsynced_segment);
    if (step) step = each.file.clear();
    lock.lock();
    if (!step) return fail(step.error());
    each.logs.clear();
    each.awaits_checkpoint = false;
  }
}

/// Stops using the files until a replay. The caller holds write_mutex_.
void sync_journal::fail(const failure& reason) {
  phase_ = phase::needs_replay;
  events_->write(severity::warning, "sync_journal_failed", {{"reason", reason.text}});
}

status sync_journal::replay() {
  const std::lock_guard maintenance{maintenance_mutex_};
  const std::lock_guard lock{write_mutex_};
  if (phase_ != phase::needs_replay) return done{};
  halves_.clear();
  const auto health = replay_journal_files(*disk_);
  if (!health) return health.error();
  phase_ = phase::without_files;
  if (*health == journal_health::damaged)
    events_->write(severity::event,
                   "the sync journal is damaged, so the change logs may lack acknowledged writes: "
                   "each replica treats its files as a copy, and catches up from the other nodes");
  return done{};
}

std::shared_ptr<sync_journal> make_sync_journal(const node_context& node,
                                                std::uint64_t segment_bytes) {
  const journal_options options{.bytes = std::min(segment_bytes, journal_bytes_max)};
  return std::make_shared<sync_journal>(node.ports, node.loop, options);
}

status flush_journal(disk& storage, sync_journal* journal, const std::string& directory) {
  if (journal != nullptr) return journal->flush(directory);
  const auto health = replay_journal_files(storage);
  return health ? status{done{}} : health.error();
}

}  // namespace understudy
