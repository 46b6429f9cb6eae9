// A download takes these steps. File operations run on the executor, and everything else in the
// owner's actor.
// 1. The first chunk of a snapshot makes start() create the file, or keep the intact part of an
//    earlier attempt. The reply tells the sender where to continue.
// 2. write() appends each chunk that is next in order, and on_written() acknowledges it.
// 3. After the last chunk, `on_complete` lets the owner install the snapshot, and finish() replies.
//
// A *probe* is an empty chunk, which only asks for the current offset. Resetting `token_` cancels
// the pending file operations of a download.
#include "actors/replication/replica/snapshots/snapshot_download.hpp"

#include "actors/replication/replica/snapshots/transfer_window.hpp"
#include "messages/text.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <utility>

namespace understudy {

namespace {

/// No snapshot is larger. Bounds what a peer's announcement can make this node write.
constexpr std::uint64_t download_bytes_max = std::uint64_t{1} << 40;
/// A download is synced after this many chunks. Every sync delays the log syncs on the same disk,
/// but a single sync of the whole file would delay the logs for too long.
constexpr std::uint64_t chunks_per_sync = 16;

std::string incoming_path(const log_files& files, const snapshot_id& id) {
  return path_in(files.directory, {id.index, id.salt, snapshot_kind::incoming});
}

/// Deletes all ".incoming" files except the file `kept_path`.
status remove_downloads(const log_files& files, const std::string& kept_path) {
  auto names = list_snapshots(*files.storage, files.directory);
  if (!names) return names.error();
  for (const auto& name : *names) {
    const auto path = path_in(files.directory, name);
    if (name.kind != snapshot_kind::incoming || path == kept_path) continue;
    if (auto removed = files.storage->remove(path); !removed) return removed;
  }
  return done{};
}

/// Deletes the file at `path` if `outcome` is an error, so that no later attempt resumes it. After
/// a failed fsync, the data may be readable but never reach the disk. And on a full disk, the log
/// needs the space.
status remove_on_error(status outcome, disk& storage, const std::string& path) {
  if (!outcome) (void)storage.remove(path);
  return outcome;
}

/// Creates the file of snapshot `id`, or truncates the file to its verified prefix. Deletes the
/// downloads of other snapshots. Returns the size of the file.
result<std::uint64_t> prepare_download(const log_files& files, const snapshot_id& id) {
  auto& storage = *files.storage;
  const auto path = incoming_path(files, id);
  if (auto created = make_log_directory(storage, files.directory); !created) return created.error();
  if (auto removed = remove_downloads(files, path); !removed) return removed.error();
  auto opened = storage.open(path, open_mode::create);
  if (!opened) return opened.error();

  // Keep the intact blocks of an earlier attempt. They must be durable before they are
  // acknowledged.
  auto verified_bytes = verified_prefix_bytes(storage, path, id);
  if (!verified_bytes) return verified_bytes;
  if (auto truncated = (*opened)->truncate(*verified_bytes); !truncated) return truncated.error();
  if (auto synced = remove_on_error((*opened)->sync(), storage, path); !synced)
    return synced.error();
  if (auto synced = storage.sync_directory(files.directory); !synced) return synced.error();
  return verified_bytes;
}

}  // namespace

rules::chunk_result rules::check_chunk(const std::optional<download_progress>& download,
                                       const snapshot_chunk& chunk) {
  if (download && download->busy) return chunk_result::ignore;
  if (!download || download->id != chunk.id) return chunk_result::start_new;

  // The sender may not know the size yet. An empty chunk is a probe.
  const auto size_limit = chunk.total_bytes != 0 ? chunk.total_bytes : download_bytes_max;
  const bool fits = !chunk.bytes.empty() && chunk.offset + chunk.bytes.size() <= size_limit;
  const bool is_next = fits && chunk.offset == download->next_offset();
  return is_next ? chunk_result::accept : chunk_result::resend_offset;
}

rules::snapshot_chunk read_snapshot_chunk(message::SnapshotChunk::Reader chunk) {
  return {.id = {{chunk.getIndex()}, {chunk.getEntryEpoch()}, chunk.getSalt()},
          .total_bytes = chunk.getTotalBytes(),
          .offset = chunk.getOffset(),
          .bytes = text_of(chunk.getBytes()),
          .checksum = chunk.getChecksum(),
          .attempt = chunk.getAttempt()};
}

snapshot_download::snapshot_download(node_actor& owner, std::shared_ptr<log_files> files,
                                     callbacks handlers)
    : owner_(owner),
      files_(std::move(files)),
      callbacks_(std::move(handlers)),
      queued_memory_(std::make_unique<memory_claim>(&owner.node(), memory_use::links)) {}

std::string snapshot_download::path() const {
  return incoming_path(*files_, progress_->id);
}

void snapshot_download::handle_chunk(const rules::snapshot_chunk& chunk, node_id sender) {
  const auto checked = rules::check_chunk(progress_, chunk);
  if (checked == rules::chunk_result::ignore || chunk.total_bytes > download_bytes_max) return;
  sender_ = sender;
  attempt_ = chunk.attempt;
  if (checked == rules::chunk_result::start_new) return start(chunk);
  if (checked == rules::chunk_result::accept) return write(chunk);

  // The chunk is a probe or out of order. If it lies ahead, an earlier chunk was lost.
  if (chunk.offset > progress_->next_offset())
    return reply(sender_, progress_->id, progress_->written_bytes, reply_kind::gap);
  // A resumed file may already be complete when the sender first announces the size.
  if (chunk.total_bytes == progress_->written_bytes) progress_->total_bytes = chunk.total_bytes;
  on_written(progress_->written_bytes);
}

/// Begins a download, and tells the sender at which offset to continue once the file is ready.
void snapshot_download::start(const rules::snapshot_chunk& chunk) {
  progress_ = {chunk.id, chunk.total_bytes, /*written_bytes=*/0, /*busy=*/true};
  queued_memory_->set(0);
  token_ = std::make_shared<const done>();
  const auto size = std::make_shared<std::uint64_t>();
  run_on_lane(
      [size, id = chunk.id](const log_files& files) -> status {
        const auto prepared = prepare_download(files, id);
        if (!prepared) return prepared.error();
        *size = *prepared;
        return done{};
      },
      [this, size] { on_written(*size); });
}

/// Queues `chunk` for the disk, and acknowledges it once it is written.
void snapshot_download::write(const rules::snapshot_chunk& chunk) {
  // A chunk that is dropped here needs no reply. The next chunk or probe reveals the gap.
  if (!has_room_for_chunk(*queued_memory_)) return;
  if (chunk_checksum(progress_->id, chunk.offset, chunk.bytes) != chunk.checksum) return;
  progress_->queued_bytes += chunk.bytes.size();
  queued_memory_->set(progress_->queued_bytes);

  // Sync at the end of the file, and whenever the chunk crosses a multiple of `sync_bytes`.
  const auto end = chunk.offset + chunk.bytes.size();
  const auto sync_bytes = chunks_per_sync * chunk.bytes.size();
  const bool needs_sync = end == chunk.total_bytes || end / sync_bytes > chunk.offset / sync_bytes;
  run_on_lane(
      [path = path(), offset = chunk.offset, bytes = std::string{chunk.bytes},
       needs_sync](const log_files& files) -> status {
        auto opened = files.storage->open(path, open_mode::read_write);
        if (!opened) return opened.error();
        auto written = (*opened)->write_at(offset, std::as_bytes(std::span{bytes}));
        if (written && needs_sync) written = (*opened)->sync();
        return remove_on_error(written, *files.storage, path);
      },
      [this, end, total_bytes = chunk.total_bytes] {
        if (progress_->busy) return;  // The sender has sent bytes beyond the end.
        progress_->queued_bytes = progress_->next_offset() - end;
        queued_memory_->set(progress_->queued_bytes);
        progress_->total_bytes = total_bytes;
        on_written(end);
      });
}

void snapshot_download::on_written(std::uint64_t written_bytes) {
  progress_->written_bytes = written_bytes;
  progress_->busy = progress_->is_complete();

  // The last chunk gets its reply from finish(), after the installation.
  if (progress_->is_complete())
    callbacks_.on_complete();
  else
    reply(sender_, progress_->id, written_bytes, reply_kind::written);
}

void snapshot_download::decline(const rules::snapshot_chunk& chunk, node_id sender) {
  if (!is_busy()) abandon();
  reply(sender, chunk.id, chunk.total_bytes, reply_kind::finished);
}

void snapshot_download::finish(bool corrupted) {
  reply(sender_, progress_->id, corrupted ? 0 : progress_->total_bytes,
        corrupted ? reply_kind::corrupted : reply_kind::finished);
  abandon();
}

void snapshot_download::abandon() {
  progress_.reset();
  queued_memory_->set(0);
  token_.reset();
}

void snapshot_download::remove_files() {
  if (progress_) return;
  owner_.run_on_lane(
      lane::bulk,
      [files = files_] {
        return files->allocation_mutex.enter([&] { return remove_downloads(*files, {}); });
      },
      [](const status&) {});  // After an error, the next download deletes the files.
}

void snapshot_download::reply(node_id to, const snapshot_id& id, std::uint64_t offset,
                              reply_kind kind) const {
  const auto fill = [&](message::SnapshotReply::Builder out) {
    out.setIndex(id.index.value);
    out.setSalt(id.salt);
    out.setOffset(offset);
    out.setFinished(kind == reply_kind::finished);
    out.setCorrupted(kind == reply_kind::corrupted);
    out.setHasGap(kind == reply_kind::gap);
    out.setAttempt(attempt_);
  };
  (void)owner_.node().send(to,
                           make_frame<message::SnapshotReply>(callbacks_.make_header(), fill, 16));
}

void snapshot_download::run_on_lane(std::function<status(const log_files&)> item,
                                    std::function<void()> on_done) {
  const auto outcome = std::make_shared<status>(done{});
  owner_.node().ports.executor->run(
      lane::bulk,
      [outcome, files = files_, item = std::move(item), token = std::weak_ptr{token_}] {
        if (!token.expired())
          *outcome = files->allocation_mutex.enter([&] { return item(*files); });
      },
      owner_.handle(), make_completion(outcome, std::move(on_done)));
}

/// Checks the token inside the mutex, because the next download may be using the same files.
void snapshot_download::run_steps(std::function<std::optional<status>(const log_files&)> step,
                                  std::function<void()> on_done) {
  const auto outcome = std::make_shared<status>(done{});
  owner_.node().ports.executor->run_steps(
      [outcome, files = files_, step = std::move(step), token = std::weak_ptr{token_}] {
        bool has_more = false;
        *outcome = files->allocation_mutex.enter([&]() -> status {
          if (token.expired()) return done{};
          const auto stepped = step(*files);
          has_more = !stepped;
          return stepped.value_or(done{});
        });
        return has_more;
      },
      owner_.handle(), make_completion(outcome, std::move(on_done)));
}

/// Returns the task that continues in the owner after background work, unless the download has
/// ended.
task snapshot_download::make_completion(std::shared_ptr<status> outcome,
                                        std::function<void()> on_done) {
  return task{[this, outcome, on_done = std::move(on_done), token = std::weak_ptr{token_}] {
    if (token.expired()) return;
    if (*outcome) return on_done();
    abandon();
    callbacks_.on_failure(outcome->error());
  }};
}

}  // namespace understudy
