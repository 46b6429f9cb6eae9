#pragma once
/// The file format and file I/O of the loss journal, which records discarded writes. All functions
/// block, so call them only from executor work items, during startup or from CLI commands.
///
/// The replica writes files named "<number>.losses". A separate process that replays (re-executes)
/// lost writes creates files named "<number>.replays". Each writer instance starts a new file, so
/// records are never appended after a torn write. All numbers are little endian. A file starts with
/// a 48-byte header:
///
///   u64  magic
///   u32  format version
///   u32  file id (see file_id_of())
///   u64  file number
///   u64  first retained file number; files with lower numbers are dropped
///   u64  number of losses in the dropped files
///   u64  XXH3 of the preceding header bytes
///
/// Each record then has a length (u32), a zero (u32), a checksum (u64, the XXH3 of the payload
/// seeded by file number and offset) and the payload, which is a message::LossEntry.
///
/// Invariants: records survive a crash once append() has succeeded. All readable records in the
/// files before the newest file are durable. loss_writer::open() makes the records in the newest
/// file durable too. The files exceed `bytes_max` by at most one append. Beyond that size, the
/// oldest files are deleted and their losses are counted as dropped.
///
/// The functions fail with `newer_format` or a disk error. Bytes that fail their checksum are
/// counted and skipped.

#include "actors/replication/losses/loss.hpp"
#include "runtime/ports/disk.hpp"

#include <memory>
#include <span>

namespace understudy {

enum class loss_file_kind : unsigned char { losses, replays };

/// Statistics about the files of one loss journal.
struct loss_files_summary {
  /// Number of discarded writes whose records were deleted to keep the loss journal within its size
  /// limit.
  std::uint64_t dropped = 0;
  std::uint64_t unreadable_bytes = 0;  ///< Number of bytes that failed verification.
  /// True if a file is a copy, for example from a backup. Losses that were journaled after the copy
  /// was made may be missing.
  bool has_copied_file = false;
};

/// Visits every record of a loss journal. The replica's own records come first, in the order of
/// writing. The state updates from the process that replays lost writes follow. A missing directory
/// counts as an empty journal.
result<loss_files_summary> read_loss_files(disk& storage, const std::string& directory,
                                           const loss_visitor& visit);

/// Visits only the state updates from the process that replays (re-executes) lost writes. That
/// process may be appending updates concurrently.
status read_replays(disk& storage, const std::string& directory,
                    const std::function<void(const loss_update&)>& visit);

/// Appends records to a loss journal. Not thread-safe: only one work item at a time may use the
/// writer.
class loss_writer {
 public:
  loss_writer(std::shared_ptr<disk> storage, std::string directory, loss_file_kind kind,
              std::uint64_t bytes_max)
      : disk_(std::move(storage)),
        directory_(std::move(directory)),
        kind_(kind),
        bytes_max_(bytes_max) {}

  /// Makes the journal's existing records durable by rewriting and syncing the newest file. Call
  /// this function before relying on records that were read, because the last records of a crashed
  /// writer may exist only in the page cache.
  status open();

  /// Appends encoded records, which are durable on success. After a failure, some of the records
  /// may have been written.
  status append(std::span<const std::string> entries);

  /// Returns the number of discarded writes whose records were deleted to keep the loss journal
  /// within its size limit, as far as this object knows.
  std::uint64_t dropped() const { return dropped_; }

 private:
  struct sealed_file {
    std::uint64_t number;
    std::uint64_t bytes;
  };

  status resync_file(std::uint64_t number);
  status scan_directory();
  status roll_file();
  status drop_oldest();
  status write(std::span<const std::string> entries);

  std::shared_ptr<disk> disk_;
  std::string directory_;
  loss_file_kind kind_;
  std::uint64_t bytes_max_;
  bool scanned_ = false;
  bool needs_resync_ = false;  ///< True if the newest file may hold records that are not durable.
  std::vector<sealed_file> sealed_files_;
  std::uint64_t sealed_bytes_ = 0;
  std::uint64_t first_number_ = 1;
  std::uint64_t dropped_ = 0;
  std::uint64_t current_number_ = 0;
  std::unique_ptr<file> current_;
  std::uint64_t end_offset_ = 0;
};

}  // namespace understudy
