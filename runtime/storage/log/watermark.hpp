#pragma once
/// The watermark of a log: a small file that records how far the log has been synced.
///
/// A log that has lost its end looks like a shorter, intact log. Suppose that nodes a and b have
/// committed entry 10, which node c lacks, and that the newest segment of b is then cut after entry
/// 5. Trusting its log, b would elect c, and c would overwrite entry 10 on a. The watermark of b
/// says that the segment was longer, so b waits for a instead.
///
/// The watermark is overwritten after each sync of the log, but is itself synced only when it moves
/// to another file. It is therefore exact after a crash of the process. After a power failure, it
/// names the newest segment and that segment's size, but its offset may be outdated.
///
/// Invariant: the watermark is never ahead of the synced records, so a power failure raises no
/// false alarm. A missing or damaged watermark proves nothing, and is replaced.
///
/// A file backup of a running node may copy the watermark later than the segments. A copied
/// watermark therefore has no offset, and only makes the log count as a copy.
///
/// File layout: the fields of `watermark` and the file's id (file_id_of()) as u64, and the XXH3
/// hash of those bytes. The file fits into one sector, so a write cannot tear. All functions block.
///
/// Source: Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage" (2018), 3.3.

#include "runtime/storage/log/segment_files.hpp"

#include <mutex>

namespace understudy {

/// What is known about the completeness of a log, from the best case to the worst.
enum class log_trust : unsigned char {
  intact,
  doubted,   ///< The log may lack durable records, like a copy.
  lost_end,  ///< The log is known to lack durable records.
};

struct watermark {
  segment_name segment;        ///< The newest file with synced records. Number 0 if there is none.
  std::uint64_t end = 0;       ///< The offset up to which that file is synced, or 0.
  std::uint64_t capacity = 0;  ///< The preallocated size of that file.
  /// Stays until the log's next write, so that the owner can first store the consequences.
  log_trust trust = log_trust::intact;
  std::uint64_t boot_id = 0;  ///< Only for the redo log: the boot in which the file was written.

  /// Returns true if records may have been cut off the watermark's file, which now has `size` bytes
  /// and whose valid records end at `records_end`. `is_tail_clean` is true if only zeros follow.
  /// Unlike a comparison with `end`, this check also works with an outdated watermark.
  bool is_cut(std::uint64_t size, std::uint64_t records_end, bool is_tail_clean) const;
};

/// Returns the path of the watermark of the log in `directory`.
std::string watermark_path(const std::string& directory);

/// Returns an empty watermark if the file is missing or damaged. Fails with a disk error.
result<watermark> read_watermark(disk& storage, const std::string& path);

/// Durably lowers the trust in the log in `directory` to `trust`. The log must not be open.
status distrust_log(disk& storage, const std::string& directory, log_trust trust);

/// Writes one watermark file, which the first write creates. Thread-safe.
class watermark_writer {
 public:
  /// `stored` is the present content of the file, or is empty to force a sync of the first write.
  watermark_writer(disk& storage, std::string path, const watermark& stored = {})
      : storage_(storage), path_(std::move(path)), written_(stored) {}

  /// Overwrites the watermark. Syncs the file unless `next` differs only by a higher offset.
  status store(const watermark& next);
  /// Stores `next` unless the watermark is already further. Ignores errors, because an outdated
  /// watermark is safe, and the next call tries again.
  void advance(const watermark& next);
  /// Creates the file again if it has been deleted.
  void restore_if_missing();

 private:
  status write(const watermark& next);

  disk& storage_;
  const std::string path_;
  std::mutex mutex_;
  std::unique_ptr<file> handle_;
  std::uint32_t file_id_ = 0;  ///< Of `handle_`.
  watermark written_;
  bool needs_sync_ = false;  ///< True from a change that must be synced until the sync succeeds.
};

}  // namespace understudy
