#include "actors/leader_follower/snapshots/snapshot_receiver.hpp"

#include "actors/leader_follower/follower.hpp"
#include "actors/leader_follower/open_store.hpp"
#include "actors/leader_follower/recovery/truncation_journal.hpp"
#include "actors/leader_follower/snapshots/snapshot_installer.hpp"
#include "runtime/coverage.hpp"
#include "runtime/ensure.hpp"
#include "runtime/mutants.hpp"

namespace understudy::rules {

bool needs_snapshot(const change_log& log, log_index commit, const snapshot_id& offered) {
  if (mutant(bug::older_snapshot_installed)) return true;
  return offered.index > commit && log.epoch_at(offered.index) != offered.epoch;
}

chunk_verdict check_chunk(const std::optional<snapshot_download>& download,
                          const snapshot_chunk& chunk) {
  const bool same =
      download && (download->id == chunk.id || mutant(bug::foreign_snapshot_chunk_accepted));
  if (download && download->busy) return chunk_verdict::ignore;
  if (!same) {
    if (download) coverage_mark(coverage_point::chunk_of_another_snapshot);
    return chunk_verdict::start_new;
  }
  const bool is_next = chunk.offset == download->written_bytes && !chunk.bytes.empty() &&
                       chunk.bytes.size() <= download->total_bytes - download->written_bytes &&
                       chunk.total_bytes == download->total_bytes;
  if (!is_next && !chunk.bytes.empty()) coverage_mark(coverage_point::chunk_out_of_order);
  return is_next ? chunk_verdict::accept : chunk_verdict::resend_offset;
}

}  // namespace understudy::rules

namespace understudy::snapshot_receiver {

namespace {

using rules::chunk_verdict;
using rules::snapshot_chunk;

// The largest snapshot size accepted from a leader.
constexpr std::uint64_t snapshot_bytes_max = std::uint64_t{1} << 40;

/// The download is synced after this many chunks. Every sync delays the log syncs on the same disk,
/// but a single sync of the whole file would delay the logs for too long.
constexpr std::uint64_t chunks_per_sync = 16;

/// The result of a disk job for a snapshot download.
struct job_result {
  status outcome = understudy::done{};
  std::uint64_t written_bytes = 0;
  loaded_snapshot snapshot;
};

std::string path_of(const log_files& files, const snapshot_id& id, snapshot_kind kind) {
  return path_in(files.directory, {id.index, id.salt, kind});
}

snapshot_chunk read_chunk(message::SnapshotChunk::Reader from) {
  const auto bytes = from.getBytes();
  return {{{from.getIndex()}, {from.getEntryEpoch()}, from.getSalt()},
          from.getTotalBytes(),
          from.getOffset(),
          {reinterpret_cast<const char*>(bytes.begin()), bytes.size()},
          from.getChecksum()};
}

void send_reply(follower_actor* self, node_id to, const snapshot_id& id, std::uint64_t offset,
                bool finished, bool corrupted = false) {
  self->send_to<message::SnapshotReply>(to, [&](message::SnapshotReply::Builder reply) {
    reply.setIndex(id.index.value);
    reply.setSalt(id.salt);
    reply.setOffset(offset);
    reply.setFinished(finished);
    reply.setCorrupted(corrupted);
  });
}

/// Marks the download as busy and returns the completion task for `job`. The task calls
/// on_done(*job) if the job succeeded and the role is still receiving the same snapshot.
template <class Then>
task after_job(follower_actor* self, const std::shared_ptr<job_result>& job, Then on_done) {
  self->state.incoming_snapshot->busy = true;
  return task{[self, job, id = self->state.incoming_snapshot->id, on_done = std::move(on_done)] {
    auto& download = self->state.incoming_snapshot;
    if (self->is_ending() || !download || download->id != id) return;
    download->busy = false;
    if (job->outcome) return on_done(*job);
    self->node().ports.log->write(severity::warning, "snapshot_not_received",
                                  {{"error", job->outcome.error().text}});
    download.reset();  // The leader will query the offset again.
  }};
}

/// Runs work(files, job) on the executor, then on_done(job) in the follower actor.
template <class Work, class Then>
void run_disk_job(follower_actor* self, Work work, Then on_done) {
  auto job = std::make_shared<job_result>();
  self->node().ports.executor->run(
      lane::bulk,
      [job, files = self->store().snapshots->files(), work = std::move(work)] {
        job->outcome = files->allocation_gate.enter([&] { return work(*files, *job); });
      },
      self->handle(), after_job(self, job, std::move(on_done)));
}

/// Like run_disk_job(), but calls `work` repeatedly until `work` returns a status. Stops early if
/// the download is abandoned, because the next role may be using the same files.
template <class Work, class Then>
void run_stepped_job(follower_actor* self, Work work, Then on_done) {
  auto job = std::make_shared<job_result>();
  const auto keep_alive = std::make_shared<const done>();
  self->state.incoming_snapshot->keep_alive = keep_alive;
  self->node().ports.executor->run_steps(
      [job, files = self->store().snapshots->files(), work = std::move(work),
       keep_alive = std::weak_ptr{keep_alive}] {
        bool has_more = false;
        job->outcome = files->allocation_gate.enter([&]() -> status {
          if (keep_alive.expired())
            return failure{errc::wrong_owner, "the snapshot installation was cancelled"};
          const auto outcome = work(*files, *job);
          has_more = !outcome;
          return outcome.value_or(done{});
        });
        return has_more;
      },
      self->handle(), after_job(self, job, std::move(on_done)));
}

/// Syncs the file, and deletes the file if the sync fails. After a failed fsync, the data may be
/// readable but never reach the disk, and a later fsync would not report the error. The transfer
/// must therefore restart.
status sync_or_remove(disk& storage, const std::string& path, file& written) {
  auto synced = written.sync();
  if (!synced) (void)storage.remove(path);
  return synced;
}

/// Opens the download file of snapshot `id` and truncates the file to the verified prefix. Deletes
/// partial downloads of other snapshots.
status prepare_file(const log_files& files, const snapshot_id& id, job_result& job) {
  auto& disk = *files.storage;
  auto names = list_snapshots(disk, files.directory);
  if (!names) return names.error();
  for (const auto& name : *names)
    if (name.kind == snapshot_kind::incoming && (name.index != id.index || name.salt != id.salt))
      if (auto removed = disk.remove(path_in(files.directory, name)); !removed) return removed;
  const auto path = path_of(files, id, snapshot_kind::incoming);
  auto opened = disk.open(path, open_mode::create);
  if (!opened) return opened.error();
  auto verified_bytes = verified_prefix_bytes(disk, path, id);
  if (!verified_bytes) return verified_bytes.error();
  job.written_bytes = *verified_bytes;
  if (auto truncated = (*opened)->truncate(*verified_bytes); !truncated) return truncated;
  if (auto synced = sync_or_remove(disk, path, **opened); !synced) return synced;
  return disk.sync_directory(files.directory);
}

struct received_chunk {
  std::uint64_t offset = 0;
  std::string bytes;
  std::uint64_t checksum = 0;
  bool needs_sync = false;  ///< If true, sync the file after writing this chunk.

  std::uint64_t end() const { return offset + bytes.size(); }
};

status write_chunk(const log_files& files, const snapshot_id& id, const received_chunk& received) {
  if (chunk_checksum(id, received.offset, received.bytes) != received.checksum)
    return failure{errc::corrupted, "a snapshot chunk was corrupted in transit"};
  const auto path = path_of(files, id, snapshot_kind::incoming);
  auto opened = files.storage->open(path, open_mode::read_write);
  if (!opened) return opened.error();
  auto written = (*opened)->write_at(received.offset, std::as_bytes(std::span{received.bytes}));
  return written && received.needs_sync ? sync_or_remove(*files.storage, path, **opened) : written;
}

/// Returns the directory number of a disk-based state, or 0 for an in-memory state.
std::uint64_t store_number_of(state& records) {
  auto* stored = records.persistence();
  return stored != nullptr ? stored->name().number : 0;
}

state_destination destination_of(follower_actor* self) {
  const auto& node = self->node();
  return {self->group().engine,
          {node.ports.disk, record_directory(self->group().directory)},
          node.ports.random->next() | 1,
          store_number_of(*self->store().state)};
}

/// Returns the first locally committed index whose epoch differs from the epoch in the snapshot's
/// history `group_epochs`, or nullopt if no divergence is found.
std::optional<log_index> first_diverged_index(const replica_store& store,
                                              const epoch_history& group_epochs) {
  const auto differs = [&](log_index index) {
    const auto local_epoch = store.log->epoch_at(index);
    const auto group_epoch = group_epochs.epoch_at(index);
    return local_epoch && group_epoch && *local_epoch != *group_epoch;
  };
  auto index = store.commit;
  if (index.is_none() || !differs(index)) return std::nullopt;
  while (index > store.log->first_index() && differs(index.previous())) index = index.previous();
  return index;
}

/// Replaces the follower's state with a snapshot that is durable and fully loaded. The follower has
/// accepted no entries since loading began.
void install(follower_actor* self, node_id leader, loaded_snapshot& snapshot) {
  auto& s = self->state;
  auto& store = self->store();
  if (const auto first = first_diverged_index(store, snapshot.epochs))
    return truncation_journal::handle_divergence(self, *first);
  const auto id = snapshot.info.id;
  const auto total_bytes = s.incoming_snapshot->total_bytes;
  ensure(rules::needs_snapshot(*store.log, store.commit, id), id.index.value);
  coverage_mark(coverage_point::snapshot_installed);
  s.incoming_snapshot.reset();
  if (snapshot.members.index() > self->configuration().index())
    coverage_mark(coverage_point::configuration_from_snapshot);
  const auto old_number = store_number_of(*store.state);
  auto old_state = std::make_shared<std::unique_ptr<state>>(std::move(store.state));
  store.install(snapshot);
  self->publish_member_addresses();
  s.verified_index = id.index;
  s.log_matched = false;
  self->node().ports.log->write(severity::event,
                                self->node().name + " caught up by a snapshot of " +
                                    std::to_string(snapshot.info.records) + " records");
  // Free the old state on a background thread, because freeing a large state is slow.
  self->node().ports.executor->run(
      lane::idle,
      [old_state, old_number, records = destination_of(self).records] {
        old_state->reset();
        // On failure, the next start removes the files.
        if (old_number != 0) (void)remove_state(records, old_number);
      },
      self->handle(), task{});
  send_reply(self, leader, id, total_bytes, true);
}

void resume(follower_actor* self, node_id leader);

/// Records all uncommitted entries in the loss journal, because the snapshot will replace the
/// entries. Returns true if the installation can start now. Otherwise resume() runs after the
/// journal write.
bool prepare_install(follower_actor* self, node_id leader) {
  auto& download = *self->state.incoming_snapshot;
  download.busy = true;
  const auto reason = "a snapshot of leader " + self->name_of(leader) + " replaced the entry";
  const bool journaled = truncation_journal::ensure_journaled_after(
      self, self->store().commit, reason, [self, leader, id = download.id](bool succeeded) {
        auto& current = self->state.incoming_snapshot;
        if (!current || current->id != id) return;
        current->busy = false;
        if (succeeded) return resume(self, leader);
        current.reset();  // The leader will query the offset again.
      });
  if (journaled) download.busy = false;
  return journaled;
}

void resume(follower_actor* self, node_id leader) {
  auto& download = *self->state.incoming_snapshot;
  if (download.written_bytes < download.total_bytes || download.total_bytes == 0)
    return send_reply(self, leader, download.id, download.written_bytes, false);
  if (!rules::needs_snapshot(*self->store().log, self->store().commit, download.id)) {
    // The log has caught up through entries from another leader.
    coverage_mark(coverage_point::snapshot_obsolete);
    send_reply(self, leader, download.id, download.total_bytes, true);
    self->state.incoming_snapshot.reset();
    return;
  }
  if (!prepare_install(self, leader)) return;
  download.installing = true;
  const auto installer = std::make_shared<snapshot_installer>(download.id, destination_of(self));
  run_stepped_job(
      self,
      [installer](const log_files& files, job_result& job) -> std::optional<status> {
        const auto outcome = installer->step(files, job.snapshot);
        if (!outcome || *outcome || outcome->error().code != errc::corrupted) return outcome;
        job.snapshot.info = {};
        return understudy::done{};
      },
      [self, leader](job_result& job) {
        if (!job.snapshot.info.id.index.is_none()) return install(self, leader, job.snapshot);
        auto& current = *self->state.incoming_snapshot;
        current.written_bytes = 0;
        send_reply(self, leader, current.id, 0, false, true);
        self->state.incoming_snapshot.reset();
      });
}

void start_download(follower_actor* self, node_id leader, const snapshot_chunk& chunk) {
  auto& s = self->state;
  s.incoming_snapshot = rules::snapshot_download{chunk.id, chunk.total_bytes, 0, false};
  run_disk_job(
      self,
      [id = chunk.id](const log_files& files, job_result& job) {
        return prepare_file(files, id, job);
      },
      [self, leader](job_result& job) {
        if (job.written_bytes > 0) coverage_mark(coverage_point::snapshot_transfer_resumed);
        self->state.incoming_snapshot->written_bytes = job.written_bytes;
        resume(self, leader);
      });
}

}  // namespace

void handle_chunk(follower_actor* self, message::SnapshotChunk::Reader body, const sender& from) {
  auto& s = self->state;
  auto& store = self->store();
  const auto chunk = read_chunk(body);
  if (!store.snapshots || chunk.total_bytes > snapshot_bytes_max) return;
  if (s.diverged) return;
  const auto local_epoch = store.log->epoch_at(chunk.id.index);
  if (chunk.id.index <= store.commit && local_epoch && *local_epoch != chunk.id.epoch)
    return truncation_journal::handle_divergence(self, store.log->first_index());
  if (!rules::needs_snapshot(*store.log, store.commit, chunk.id)) {
    if (!s.incoming_snapshot || !s.incoming_snapshot->busy) s.incoming_snapshot.reset();
    return send_reply(self, from.node, chunk.id, chunk.total_bytes, true);
  }
  switch (rules::check_chunk(s.incoming_snapshot, chunk)) {
    case chunk_verdict::ignore: return;
    case chunk_verdict::resend_offset:
      return send_reply(self, from.node, s.incoming_snapshot->id,
                        s.incoming_snapshot->written_bytes, false);
    case chunk_verdict::start_new: return start_download(self, from.node, chunk);
    case chunk_verdict::accept: break;
  }
  received_chunk received{chunk.offset, std::string{chunk.bytes}, chunk.checksum};
  const auto sync_bytes = chunks_per_sync * self->group().limits.snapshot_chunk_bytes;
  const auto end = received.end();
  received.needs_sync = end == chunk.total_bytes || end / sync_bytes > received.offset / sync_bytes;
  run_disk_job(
      self,
      [id = s.incoming_snapshot->id, received = std::move(received)](
          const log_files& files, job_result&) { return write_chunk(files, id, received); },
      [self, leader = from.node, end](job_result&) {
        self->state.incoming_snapshot->written_bytes = end;
        resume(self, leader);
      });
}

}  // namespace understudy::snapshot_receiver
