#pragma once
/// Crash recovery for the change log: scans the segment files, rebuilds the index, and removes torn
/// writes. All functions block.
///
/// scan_log() only reads. repair_log() then makes the disk match the result of the scan:
/// - The newest group commit (the last batch of records written together) is rewritten and synced.
///   A process that was killed before a sync, or whose sync failed, leaves data that is readable
///   from the page cache but may never reach the disk.
/// - The remains of a torn write are overwritten with zeros.
/// - Segments without records are deleted.
///
/// An invalid record that is followed by a later group commit is damage, as is a missing segment.
/// The scan continues behind the damage, and treats the earlier entries as compacted. Any other
/// invalid record ends the log. After a power loss in a log that syncs only periodically, the log
/// may also end at any invalid record beyond the watermark (watermark.hpp).
///
/// A log that ends before its watermark has lost durable records. The repair notes that in the
/// watermark, and keeps the remains of those records.
///
/// A transient read error destroys no data. The end of the log is read twice before truncation (see
/// open_log.cpp), and records are verified before they are rewritten.
///
/// The functions fail with `corrupted` (naming a file and an offset) if valid records contradict
/// each other, with `newer_format`, or with a disk error.

#include "runtime/storage/log/change_log.hpp"
#include "runtime/storage/log/entry_index.hpp"
#include "runtime/storage/log/record_format.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/log/watermark.hpp"

#include <functional>
#include <memory>

namespace understudy {

/// The result of scanning one segment file.
struct scanned_segment {
  segment_header header;
  std::uint64_t end = 0;                ///< Offset just past the last valid record.
  std::uint64_t last_group_offset = 0;  ///< Offset of the last valid group commit.
  std::uint64_t intact_from = 0;        ///< Offset of the first record after the last damage, or 0.
  /// Offset after which the segment file holds only zeros. A value greater than `end` means that a
  /// torn write left bytes after the last valid record.
  std::uint64_t dirty_end = 0;
};

struct segment_visitor {
  /// Receives each valid record with the record's file offset, starting with the segment header.
  std::function<status(const log_record&, std::uint64_t offset)> on_record;
  /// Called for each damaged range, before the records that follow it.
  std::function<void(const failure&)> on_damage;
};

/// Scans one segment file. From the offset `holes_from` on, a power loss may have kept a later
/// write and lost an earlier one, so an invalid record there always ends the segment.
result<scanned_segment> scan_segment(std::span<const std::byte> bytes, const segment_name& name,
                                     const std::string& path, const segment_visitor& visit,
                                     std::uint64_t holes_from);

struct recovered_segment {
  segment_name name;
  std::uint64_t size = 0;
  scanned_segment content;
};

struct recovered_log {
  entry_epochs epochs;
  entry_locations locations;
  understudy::vote vote{};
  log_index commit;
  std::vector<recovered_segment> segments;  ///< Sorted by segment number, without gaps.
  std::vector<segment_name> unused_segments;
  bool has_torn_tail = false;     ///< True if invalid bytes follow the last record of any segment.
  std::optional<failure> damage;  ///< The first damage. The log begins after the last damage.
  std::vector<segment_name> skipped_segments;  ///< The files before `segments`, oldest first.
  watermark mark;                              ///< As found on the disk.
  log_trust trust = log_trust::intact;
};

result<recovered_log> scan_log(disk& storage, const std::string& directory,
                               unsynced_tail tail_state = unsynced_tail::none);
/// Makes the recovered log records durable, erases the remains of a torn write, and deletes segment
/// files without records. Normally rewrites and syncs only the last group commit. If `tail_state`
/// is `cached` (unsynced records may exist only in the page cache), rewrites and syncs the whole
/// newest segment.
status repair_log(disk& storage, const std::string& directory, const recovered_log& log,
                  unsynced_tail tail_state = unsynced_tail::none);

/// A buffer with bytes that were read from a file.
class file_bytes {
 public:
  explicit file_bytes(std::size_t size)
      : data_(std::make_unique_for_overwrite<std::byte[]>(size)), size_(size) {}
  std::span<std::byte> mutable_view() { return {data_.get(), size_}; }
  std::span<const std::byte> view() const { return {data_.get(), size_}; }
  void truncate(std::size_t size) { size_ = size; }

 private:
  std::unique_ptr<std::byte[]> data_;
  std::size_t size_;
};

constexpr std::uint64_t end_of_file = UINT64_MAX;
/// Reads the byte range [from, to) of a file. The result is shorter if the file ends before `to`.
result<file_bytes> read_segment(disk& storage, const std::string& path, std::uint64_t from = 0,
                                std::uint64_t to = end_of_file);

}  // namespace understudy
