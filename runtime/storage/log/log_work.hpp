#pragma once
/// The blocking I/O work items of the write-ahead log, which run on the executor (the node's
/// background threads). The work items write a batch of records, sync, read, and preallocate, check
/// or delete segment files.
///
/// A work item shares ownership of all objects that the work item uses, so the work item may
/// outlive the log and the actor that uses the log. A work item that modifies files holds a mutex
/// that can be closed permanently (see log_files.hpp). Reopening the directory closes the mutexes,
/// which waits for running work items and makes queued work items fail. Work items never throw. The
/// log reads a work item's outcome after the executor has reported completion.

#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/log/log_files.hpp"
#include "runtime/storage/log/record_format.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/log/watermark.hpp"

#include <optional>
#include <span>
#include <vector>

namespace understudy {

/// Converts an entry record to a log_entry that owns a copy of the payload.
log_entry to_entry(const log_record& record);

/// A log record that is queued for writing.
struct pending_record {
  record_kind kind = record_kind::entry;
  std::uint64_t index = 0;
  understudy::epoch epoch;
  log_index commit;
  entry_bytes bytes;  ///< Set only for entry records.
  /// Sequence number of this record among all appends, votes, truncations and resets that were
  /// requested from the log.
  std::uint64_t operation = 0;
  bool needs_sync = false;  ///< See log_entry.

  std::uint64_t disk_bytes() const { return log_record_bytes(bytes ? bytes->size() : 0); }
};

/// Performs one group commit: writes a group of records, and syncs the segment if `sync` is true.
/// The log reuses the work item and the work item's buffers for every group.
struct group_write {
  std::shared_ptr<log_files> files;
  std::shared_ptr<watermark_writer> marks;
  /// The preceding segment file, if that file is full and must be synced before this write.
  /// Otherwise null.
  std::shared_ptr<file> previous_segment;
  std::shared_ptr<file> target;
  segment_name segment;        ///< The name of `target`.
  std::uint64_t capacity = 0;  ///< The preallocated size of `target`.
  bool sync = true;
  std::uint64_t seed = 0;
  std::uint64_t offset = 0;
  std::uint64_t bytes = 0;
  /// The header of the segment file. Set only if this work item is the first write to that file.
  std::optional<segment_header> header;
  /// The log records to write. If `header` is set, the first record is a placeholder for the
  /// segment header.
  std::vector<pending_record> records;
  status outcome = done{};

  void run() noexcept;
  /// Runs the work item without syncing `target`, and returns the written bytes, which stay valid
  /// until the work item runs again. Requires `bytes` to be below 256 KiB.
  std::span<const std::byte> run_without_sync() noexcept;
  /// Returns the log's watermark for the time when this group is durable.
  watermark end_mark() const { return {segment, offset + bytes, capacity}; }

 private:
  void encode_and_write(bool syncs_target) noexcept;
  void encode();
  status write(bool syncs_target);

  /// The encoded log records of this write. Large payloads are not copied into this buffer.
  std::vector<std::byte> buffer_;
  std::vector<std::span<const std::byte>> slices_;  ///< The byte ranges to write, in file order.
};

/// Syncs earlier writes to a log segment file. Later group commits may write to the file
/// concurrently.
struct sync_work {
  std::shared_ptr<log_files> files;
  std::shared_ptr<watermark_writer> marks;
  std::shared_ptr<file> target;
  watermark end_mark;  ///< The end of the writes that the sync covers.
  status outcome = done{};

  void run() noexcept;
};

/// Checks that a segment to which the log has lately appended is still in place. A write to a
/// file that was deleted, cut or zeroed succeeds, so the log would not notice otherwise.
struct check_work {
  struct appended_segment {
    segment_name name;
    std::uint64_t capacity = 0;
    /// The offset of the record behind which the log has appended, or 0 for the segment's header.
    std::uint64_t record_offset = 0;
  };
  std::shared_ptr<log_files> files;
  std::shared_ptr<watermark_writer> marks;
  appended_segment segment;
  status outcome = done{};  ///< `corrupted` if the segment is damaged, or a disk error.

  void run() noexcept;

 private:
  status check() const;
};

/// Creates and preallocates a segment, or enlarges an empty segment that is too small for the next
/// record.
struct preallocate_work {
  std::shared_ptr<log_files> files;
  /// The log segment to preallocate. If the segment has no file handle, the work item creates the
  /// file.
  segment_file segment;
  std::uint64_t bytes = 0;
  preallocation mode = preallocation::zeroed;
  status outcome = done{};

  void run() noexcept;
};

/// Deletes segments, oldest first. Each deletion is made durable before the next, so a crash never
/// leaves a gap in the log. After the work item, `names` holds the segments that could not be
/// deleted.
struct remove_work {
  std::shared_ptr<log_files> files;
  std::vector<segment_name> names;

  void run() noexcept;
};

/// Reads consecutive entries from one segment.
struct read_work {
  std::shared_ptr<log_files> files;
  segment_name segment;
  log_index first;
  std::vector<std::uint64_t> offsets;
  std::uint64_t bytes_max = 0;
  result<std::vector<log_entry>> outcome = std::vector<log_entry>{};

  void run() noexcept;

 private:
  result<std::vector<log_entry>> read() const;
  result<log_entry> read_entry(file& segment_handle, std::span<const std::byte> bytes,
                               const record_header& header, std::uint64_t offset) const;
  failure corruption_error(std::uint64_t offset) const;
};

}  // namespace understudy
