// Each work item has a run() function, which a background thread calls, and a member `outcome`,
// which the log reads afterwards. The work items are, in the order of this file:
//
// - group_write encodes a *group*, the records of one group commit, and writes it to a segment.
// - sync_work syncs the groups that were written without a sync.
// - check_work verifies that a segment has not been deleted, cut or overwritten.
// - preallocate_work and remove_work create and delete segments.
// - read_work reads entries that are no longer in the cache.
#include "runtime/storage/log/log_work.hpp"

#include "runtime/core/ensure.hpp"
#include "runtime/storage/log/corruption.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <new>
#include <utility>

namespace understudy {
namespace {

/// A write buffer above this size is freed after use, because each partition has one.
constexpr std::size_t retained_buffer_bytes_max = 64u << 10;
/// See is_large().
constexpr std::size_t large_payload_bytes = 256u << 10;

failure out_of_memory(const std::string& directory) {
  return {errc::io_failed, directory + ": out of memory for the log's buffers"};
}

log_record to_record(const pending_record& pending) {
  log_record record{pending.kind, pending.index, pending.epoch, pending.commit, {}};
  if (pending.bytes) record.payload = std::as_bytes(std::span{*pending.bytes});
  return record;
}

/// Returns true if the record's payload should be written directly from its own memory, because
/// copying the payload would cost more than an extra write call.
bool is_large(const pending_record& record) {
  return record.bytes && record.bytes->size() >= large_payload_bytes &&
         record.bytes->size() % record_alignment == 0;  // No padding is needed.
}

/// Opens a segment by its name. Fails with `corrupted` if the file is gone or has shrunk.
result<std::unique_ptr<file>> open_whole_segment(const log_files& files, const segment_name& name,
                                                 std::uint64_t capacity) {
  const auto path = path_in(files.directory, name);
  auto opened = files.storage->open(path, open_mode::read);
  if (!opened && opened.error().code == errc::not_found)
    return failure{errc::corrupted, path + ": was deleted while the log was open"};
  if (!opened) return opened;
  const auto size = (*opened)->size();
  if (!size) return size.error();
  if (*size < capacity)
    return failure{errc::corrupted, path + ": was cut short while the log was open"};
  return opened;
}

}  // namespace

log_entry to_entry(const log_record& record) {
  const auto* bytes = reinterpret_cast<const char*>(record.payload.data());
  return {{record.index},
          record.epoch,
          std::make_shared<const std::string>(bytes, record.payload.size())};
}

std::shared_ptr<log_files> acquire_directory(std::shared_ptr<disk> storage, std::string directory) {
  // The map has one element per log directory in use in this process. In a simulation, that
  // includes the logs of all nodes. A disk lives as long as the log_files that refer to the disk,
  // so the disk's address is a unique key.
  static std::mutex mutex;
  static auto& owned =
      *new std::map<std::pair<const disk*, std::string>, std::weak_ptr<log_files>>{};
  std::lock_guard lock{mutex};
  std::erase_if(owned, [](const auto& entry) { return entry.second.expired(); });

  // Closing a mutex waits for the running work item, and makes the later ones fail.
  auto& slot = owned[{storage.get(), directory}];
  if (auto previous = slot.lock()) {
    previous->write_mutex.close();
    previous->sync_mutex.close();
    previous->allocation_mutex.close();
  }

  auto files = std::make_shared<log_files>();
  files->storage = std::move(storage);
  files->directory = std::move(directory);
  slot = files;
  return files;
}

void group_write::run() noexcept {
  encode_and_write(sync);
  if (buffer_.size() > retained_buffer_bytes_max) std::vector<std::byte>{}.swap(buffer_);
}

std::span<const std::byte> group_write::run_without_sync() noexcept {
  ensure(bytes < large_payload_bytes, bytes);
  encode_and_write(/*syncs_target=*/false);
  return outcome ? slices_.front() : std::span<const std::byte>{};
}

void group_write::encode_and_write(bool syncs_target) noexcept {
  try {
    encode();
    outcome = files->write_mutex.enter([&] { return write(syncs_target); });
  } catch (const std::bad_alloc&) {
    outcome = out_of_memory(files->directory);
  }
}

status group_write::write(bool syncs_target) {
  // The synced records must be a prefix of the log, so the previous segment is synced first.
  if (previous_segment)
    if (auto synced = files->sync(*previous_segment); !synced) return synced;

  // Before the first write to a segment, check that its file still exists. A write to a deleted
  // file would succeed, and the records would be lost unnoticed.
  if (header)
    if (auto opened = open_whole_segment(*files, segment, capacity); !opened) return opened.error();

  auto position = offset;
  for (const auto slice : slices_) {
    auto written = target->write_tail(position, slice, capacity);
    if (!written) return written;
    position += slice.size();
  }

  // The watermark advances only after the sync, so that it is never ahead of the durable records.
  if (!syncs_target) return done{};
  auto synced = files->sync(*target);
  if (synced) marks->advance(end_mark());
  return synced;
}

void sync_work::run() noexcept {
  outcome = files->sync(*target);
  if (!outcome) return;

  // If the log has been reopened meanwhile, the mutex is closed, and this old instance leaves the
  // watermark of the new one alone.
  (void)files->sync_mutex.enter([this]() -> status {
    marks->advance(end_mark);
    return done{};
  });
}

void check_work::run() noexcept {
  try {
    outcome = files->allocation_mutex.enter([this]() -> status {
      auto checked = check();
      if (checked) marks->restore_if_missing();

      // If the whole data directory is gone, report no damage. The node is about to exit, and a
      // restarted replica must not recreate the directory.
      if (!checked && !files->storage->is_in_place()) return done{};
      return checked;
    });
  } catch (const std::bad_alloc&) {
    outcome = out_of_memory(files->directory);
  }
}

/// Returns `corrupted` unless the segment's file is whole, and still has a valid record header at
/// the position of an earlier write.
status check_work::check() const {
  const auto opened = open_whole_segment(*files, segment.name, segment.capacity);
  if (!opened) return opened.error();

  // Two reads must agree, because a bit that flips on its way from the disk is no damage.
  std::array<std::array<std::byte, record_header_bytes>, 2> reads{};
  for (auto& bytes : reads) {
    if (auto count = read_fully(**opened, segment.record_offset, bytes); !count)
      return count.error();
    if (decode_header(bytes, segment.name.seed(), segment.record_offset)) return done{};
  }
  const auto location =
      path_in(files->directory, segment.name) + ": offset " + std::to_string(segment.record_offset);
  if (reads[0] != reads[1]) return inconsistent_reads_error(location);
  return failure{errc::corrupted, location + ": was overwritten while the log was open"};
}

/// Encodes the records into `slices_`: ranges of the buffer, with the large payloads between them.
void group_write::encode() {
  slices_.clear();

  // The buffer gets its final size first, because the slices point into it.
  auto copied = static_cast<std::size_t>(bytes);
  for (const auto& queued : records)
    if (is_large(queued)) copied -= queued.bytes->size();
  if (buffer_.size() < copied) buffer_.resize(copied);

  auto* out = buffer_.data();
  auto* slice_start = out;
  auto record_offset = offset;
  for (const auto& queued : records) {
    // The segment's header is made only here, because it needs the id of the file.
    auto record = to_record(queued);
    std::byte header_payload[segment_header_payload_bytes];
    if (queued.kind == record_kind::segment) {
      header->file_id = file_id_of(*target);
      encode_segment_header(*header, header_payload);
      record.payload = header_payload;
    }

    const log_record_location location{seed, record_offset, offset};
    record_offset += log_record_bytes(record.payload.size());
    if (is_large(queued)) {
      // The current slice ends with the record's header, and the payload is a slice of its own.
      encode_header(record, location, out);
      out += record_header_bytes;
      slices_.push_back({slice_start, out});
      slices_.push_back(record.payload);
      slice_start = out;
    } else {
      encode_record(record, location, out);
      out += log_record_bytes(record.payload.size());
    }
  }
  if (slice_start != out) slices_.push_back({slice_start, out});
}

void preallocate_work::run() noexcept {
  try {
    outcome = files->allocation_mutex.enter([this]() -> status {
      if (segment.handle) return extend_segment(segment, bytes, mode);
      auto created = create_segment(*files->storage, files->directory, segment.name, bytes, mode);
      if (!created) return created.error();
      segment = std::move(*created);
      return done{};
    });
  } catch (const std::bad_alloc&) {
    outcome = out_of_memory(files->directory);
  }
}

void remove_work::run() noexcept {
  (void)files->allocation_mutex.enter([this]() -> status {
    while (!names.empty()) {
      auto removed = files->storage->remove(path_in(files->directory, names.front()));
      if (!removed && removed.error().code != errc::not_found) return removed;
      names.erase(names.begin());
      if (auto synced = files->storage->sync_directory(files->directory); !synced) return synced;
    }
    return done{};
  });
}

void read_work::run() noexcept {
  try {
    outcome = read();
  } catch (const std::bad_alloc&) {
    outcome = out_of_memory(files->directory);
  }
}

result<std::vector<log_entry>> read_work::read() const {
  auto opened = files->storage->open(path_in(files->directory, segment), open_mode::read);
  if (!opened) return opened.error();

  // Read all entries in one call, except for the last entry's payload, whose length is known only
  // after the entry's header is decoded.
  auto start = offsets.front();
  std::vector<std::byte> window(static_cast<std::size_t>(offsets.back() - start) +
                                record_header_bytes);
  auto count = read_fully(**opened, start, window);
  if (!count) return count.error();
  window.resize(*count);

  std::vector<log_entry> entries;
  std::uint64_t total = 0;
  for (auto offset : offsets) {
    // A file that has shrunk leaves no bytes for the header, which then counts as damaged.
    auto rest = std::span<const std::byte>{window};
    rest = rest.subspan(static_cast<std::size_t>(std::min<std::uint64_t>(offset - start, *count)));
    auto header = decode_header(rest, segment.seed(), offset);
    if (!header) return corruption_error(offset);

    // The first entry is returned even if it is too large.
    total += header->length;
    if (total > bytes_max && !entries.empty()) break;
    auto entry = read_entry(**opened, rest, *header, offset);
    if (!entry) return entry.error();
    if (entry->index.value != first.value + entries.size()) return corruption_error(offset);
    entries.push_back(std::move(*entry));
  }
  return entries;
}

/// Decodes the entry at the start of `bytes`, and reads it again if `bytes` holds only a part.
result<log_entry> read_work::read_entry(file& segment_handle, std::span<const std::byte> bytes,
                                        const record_header& header, std::uint64_t offset) const {
  std::vector<std::byte> buffer;
  if (header.total_bytes() > bytes.size()) {
    buffer.resize(static_cast<std::size_t>(header.total_bytes()));
    auto count = read_fully(segment_handle, offset, buffer);
    if (!count) return count.error();
    bytes = std::span<const std::byte>{buffer}.first(*count);
  }
  auto record = decode_record(bytes, segment.seed(), offset);
  if (!record || record->record.kind != record_kind::entry) return corruption_error(offset);
  return to_entry(record->record);
}

failure read_work::corruption_error(std::uint64_t offset) const {
  return {errc::corrupted, path_in(files->directory, segment) + ": offset " +
                               std::to_string(offset) + ": an entry is damaged"};
}

}  // namespace understudy
