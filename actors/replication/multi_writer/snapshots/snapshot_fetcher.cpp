// The sections follow the three steps in the header. All member functions run in the replica's
// actor. Only block_source::read_block() and check_space_for_copy() run on the executor.
//
// The merge is a loop of callbacks: merge_next_block() starts a read, and on_block_read() merges
// the block and calls merge_next_block() again. While the log's disk is behind, the loop rests
// until on_durable(). It ends in end_merge().
#include "actors/replication/multi_writer/snapshots/snapshot_fetcher.hpp"

#include "messages/text.hpp"

#include <utility>
#include <vector>

namespace understudy::multi_writer {

namespace {

constexpr duration snapshot_request_interval = std::chrono::milliseconds{500};
constexpr duration snapshot_source_timeout = std::chrono::seconds{5};
/// How long the file of an interrupted transfer is kept, so that the transfer can resume.
constexpr duration download_retention = std::chrono::minutes{1};

/// Fails with `disk_full` unless the disk can hold a second copy of the file at `path`, which has
/// `bytes` bytes, and `spare_bytes` in addition.
status check_space_for_copy(disk& storage, const std::string& path, std::uint64_t bytes,
                            std::uint64_t spare_bytes) {
  auto opened = storage.open(path, open_mode::read_write);
  if (!opened) return opened.error();

  // Try to grow the file, and give the space back whatever the result.
  const auto reserved = (*opened)->reserve(2 * bytes + spare_bytes);
  const auto truncated = (*opened)->truncate(bytes);
  return reserved ? truncated : reserved;
}

}  // namespace

/// Reads the log records of a snapshot file, one block at a time. Used by one work item at a time.
struct snapshot_fetcher::block_source {
  block_source(std::shared_ptr<disk> files, const std::string& path)
      : storage(std::move(files)),
        reader(*storage, path,
               {[](auto) {},
                [this](snapshot_block_kind kind, std::string_view payload) {
                  crdt::varint_reader in{payload};
                  while (in.ok() && !in.at_end())
                    records.emplace_back(std::make_shared<const std::string>(in.text()));
                  return kind == snapshot_block_kind::log_records && in.ok();
                }}) {}

  /// Replaces `records` with those of the next block. Sets `outcome` at the end or after an error.
  void read_block() {
    records.clear();
    const auto info = reader.read_block();
    if (!info) return;  // More blocks follow.
    outcome = *info ? status{done{}} : info->error();
  }

  std::shared_ptr<disk> storage;
  snapshot_reader reader;
  std::vector<entry_bytes> records;
  std::optional<status> outcome;
};

snapshot_fetcher::snapshot_fetcher(node_actor& self, const group& replica_group, store& local_store,
                                   const log_backlog& backlog,
                                   std::function<void(bool)> on_merge_ended)
    : self_(self),
      group_(replica_group),
      store_(local_store),
      backlog_(backlog),
      on_merge_ended_(std::move(on_merge_ended)),
      download_(
          self, local_store.snapshot_files(),
          {[&self] {
             return envelope{.from = {self.node().id, self.key()}, .to = self.key(), .epoch = {}};
           },
           [this] { verify(); },
           [this](const failure& error) {
             report_failure(error.code == errc::disk_full ? "the disk has no space for the snapshot"
                                                          : error.text);
             end_transfer();
             download_.remove_files();
           }}),
      cleanup_at_(self.now() + download_retention) {}

// -- 1. Download

void snapshot_fetcher::tick(std::optional<node_id> offered_by) {
  const auto now = self_.now();
  on_durable();

  // Give up on a silent source.
  if (download_.is_busy()) last_chunk_at_ = now;  // The source waits for the local disk.
  if (!source_.is_none() && now - last_chunk_at_ >= snapshot_source_timeout) {
    report_failure("no chunk has arrived for 5 s");
    end_transfer();
  }

  // Accept an offer. The interval keeps a transfer that fails at once from spinning.
  if (source_.is_none() && offered_by && now - requested_at_ >= snapshot_request_interval) {
    source_ = *offered_by;
    last_chunk_at_ = now;
  }
  if (!source_.is_none()) {
    send_request();
    return;
  }

  // No transfer is running, and none has resumed in time.
  if (cleanup_at_ && now >= *cleanup_at_) {
    cleanup_at_.reset();
    download_.remove_files();
  }
}

void snapshot_fetcher::pause() {
  on_durable();
  if (!source_.is_none() && !download_.is_busy()) end_transfer();
}

/// Repeats the request until the snapshot is merged, so that the source keeps the later entries.
void snapshot_fetcher::send_request() {
  if (self_.now() - requested_at_ < snapshot_request_interval) return;
  requested_at_ = self_.now();
  std::string applied;
  store_.records().applied().encode(applied);
  (void)self_.send_frame<message::SnapshotRequest>({source_, self_.key()}, {},
                                                   [&](message::SnapshotRequest::Builder request) {
                                                     request.setAppliedVector(data_of(applied));
                                                   });
}

/// The source also sends probes, which are chunks without bytes. They can pass a link that drops
/// the large chunks, so they keep the transfer alive only if they say that the source is waiting.
void snapshot_fetcher::handle_chunk(message::SnapshotChunk::Reader chunk, node_id from) {
  if (source_.is_none() || from != source_) return;
  if (chunk.getIsWaiting() || (chunk.getBytes().size() > 0 && chunk.getOffset() > 0))
    last_chunk_at_ = self_.now();
  received_bytes_ = chunk.getOffset();
  download_.handle_chunk(read_snapshot_chunk(chunk), from);
}

void snapshot_fetcher::end_transfer() {
  download_.abandon();
  source_ = {};
  cleanup_at_ = self_.now() + download_retention;
}

void snapshot_fetcher::report_failure(const std::string& reason) {
  if (reason == reported_failure_) return;
  reported_failure_ = reason;
  const auto& node = self_.node();
  node.ports.log->write(severity::event, node.name + " cannot fetch the snapshot of " +
                                             group_.name() + " from " + node.name_of(source_) +
                                             ": " + reason + ". The transfer will be retried");
}

// -- 2. Verify

/// Reads the whole file once before the merge, because a merge that fails halfway fails the store.
void snapshot_fetcher::verify() {
  const auto& storage = self_.node().ports.disk;
  const auto path = download_.path();
  download_.run_steps(
      [blocks = std::make_shared<block_source>(storage, path), path,
       bytes = download_.total_bytes(), spare_bytes = 2 * group_.limits.log.segment_bytes](
          const log_files& files) -> std::optional<status> {
        // Each step checks one block, and nullopt asks for the next step.
        blocks->read_block();
        if (!blocks->outcome || !*blocks->outcome) return blocks->outcome;
        return check_space_for_copy(*files.storage, path, bytes, spare_bytes);
      },
      [this, storage, path] {
        // The file is intact. The merge reads it again from the start.
        blocks_ = std::make_shared<block_source>(storage, path);
        store_.begin_merge();
        merge_next_block();
      });
}

// -- 3. Merge

void snapshot_fetcher::merge_next_block() {
  if (!store_.has_room(group_.limits.snapshot_chunk_bytes)) {
    end_merge(failure{errc::disk_full, "the disk has no space for the snapshot"});
    return;
  }

  // Each block goes into the log. Wait for the disk, or the snapshot would pile up in memory.
  waits_for_log_ = !backlog_.is_short();
  if (waits_for_log_) return;
  download_.run_on_lane(
      [blocks = blocks_](const log_files&) -> status {
        blocks->read_block();
        return done{};
      },
      [this] { on_block_read(); });
}

void snapshot_fetcher::on_durable() {
  if (!waits_for_log_) return;
  waits_for_log_ = false;
  merge_next_block();
}

void snapshot_fetcher::on_block_read() {
  // The reader has reached the end of the file, or an error.
  if (blocks_->outcome) {
    end_merge(status{*blocks_->outcome});
    return;
  }

  for (const auto& each : blocks_->records) {
    const auto merged = store_.merge_snapshot_record(each);
    if (!merged) {
      end_merge(merged);
      return;
    }
  }
  merge_next_block();
}

void snapshot_fetcher::end_merge(const status& outcome) {
  const auto installed = store_.end_merge(outcome);
  const auto& node = self_.node();
  if (installed) {
    reported_failure_.clear();
    node.ports.log->write(severity::event,
                          node.name + " installed a snapshot of " + group_.name() + " from " +
                              node.name_of(source_) + ", " +
                              std::to_string(download_.total_bytes()) +
                              " bytes: the missing entries were already compacted");
  } else {
    report_failure(installed.error().text);
  }

  // The file is of no further use, whatever the outcome.
  blocks_.reset();
  download_.finish(/*corrupted=*/!installed);
  end_transfer();
  download_.remove_files();
  on_merge_ended_(static_cast<bool>(installed));
}

}  // namespace understudy::multi_writer
