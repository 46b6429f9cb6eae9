#include "actors/replica/snapshots/snapshot_export.hpp"

#include "runtime/service/execute.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/state/state.hpp"

#include <utility>

namespace understudy {

namespace {

constexpr std::size_t export_chunk_bytes = 256u << 10;

/// Writes and syncs one chunk. Syncing each chunk bounds the delay for the log's own syncs.
status write_export_chunk(disk& storage, const std::string& path, std::uint64_t offset,
                          const std::string& bytes) {
  if (const auto directory = parent_of(path); offset == 0 && !directory.empty())
    if (auto created = make_log_directory(storage, directory); !created) return created;
  auto opened = storage.open(path, offset == 0 ? open_mode::create : open_mode::read_write);
  if (!opened) return opened.error();
  auto written = (*opened)->truncate(offset);
  if (written) written = (*opened)->write_at(offset, std::as_bytes(std::span{bytes}));
  return written ? (*opened)->sync() : written;
}

}  // namespace

std::string export_label(std::string_view service, const partition_id& partition) {
  return std::string{service} + " (" + std::to_string(partition.index + 1) + " of " +
         std::to_string(partition.count) + ")";
}

snapshot_export::snapshot_export(node_actor& owner, const committed_records& records,
                                 export_snapshot request)
    : owner_(owner),
      records_(records),
      request_(std::move(request)),
      id_{{}, {}, owner.node().ports.random->next()},
      partial_path_(request_.path + ".partial") {}

void snapshot_export::start(const std::string& label) {
  std::string bytes;
  encode_snapshot_header(id_, bytes);
  append_block(id_, snapshot_block_kind::exported, label, bytes, 0);
  write(std::move(bytes), /*is_last=*/false);
}

void snapshot_export::on_changed(std::string_view key) {
  if (state::slot_of(key) < next_slot_) changed_keys_.emplace(key);
}

void snapshot_export::write_next_chunk() {
  std::string bytes;
  try {
    append_changed_records(bytes);
    append_next_records(bytes);
  } catch (...) {  // The service's merge function has failed.
    return finish(failure{errc::invalid_input, rejection_from_exception().text});
  }
  const bool is_last = next_slot_ == 0;
  if (is_last) {
    std::string footer;
    encode_footer({{}, record_count_}, footer);
    append_block(id_, snapshot_block_kind::end, footer, bytes, offset_);
  }
  write(std::move(bytes), is_last);
}

void snapshot_export::append_changed_records(std::string& out) {
  std::string written;
  std::string erased;
  for (const auto& key : std::exchange(changed_keys_, {})) {
    const auto value = records_.get(key);
    encode_record(key, value ? *value : std::string_view{}, value ? written : erased);
    ++record_count_;
  }
  if (!written.empty()) append_block(id_, snapshot_block_kind::records, written, out, offset_);
  if (!erased.empty()) append_block(id_, snapshot_block_kind::erased, erased, out, offset_);
}

void snapshot_export::append_next_records(std::string& out) {
  const auto block = begin_block(out);
  scan_budget budget;
  next_slot_ = records_.scan(next_slot_, budget, [&](std::string_view key, std::string_view value) {
    encode_record(key, value, out);
    ++record_count_;
    if (out.size() - block >= export_chunk_bytes) budget.exhaust();
  });
  end_block(id_, snapshot_block_kind::records, out, block, offset_ + block);
}

void snapshot_export::write(std::string bytes, bool is_last) {
  const auto offset = std::exchange(offset_, offset_ + bytes.size());
  owner_.run_job(
      lane::bulk,
      [storage = owner_.node().ports.disk, partial = partial_path_, path = request_.path, offset,
       bytes = std::move(bytes), is_last]() -> status {
        auto written = write_export_chunk(*storage, partial, offset, bytes);
        if (!written || !is_last) return written;
        if (auto renamed = storage->rename(partial, path); !renamed) return renamed;
        return storage->sync_directory(parent_of(path));
      },
      [self = shared_from_this(), is_last](const status& written) {
        if (self->finished_) return;
        if (!written) return self->finish(written.error());
        is_last ? self->finish(self->record_count_) : self->write_next_chunk();
      });
}

void snapshot_export::finish(result<std::uint64_t> outcome) {
  if (std::exchange(finished_, true)) return;
  if (!outcome)
    owner_.run_job(
        lane::bulk,
        [storage = owner_.node().ports.disk, path = partial_path_] {
          return storage->remove(path);
        },
        [](const status&) {});
  request_.completion->finish(std::move(outcome));
}

}  // namespace understudy
