#pragma once
/// The files of a loss journal. Blocking: for jobs of the executor, for opening, for commands.
///
/// A directory holds files "<number>.losses", written by the replica, and "<number>.replays",
/// written by who submits losses again. Each run of either begins a file of its own, so that
/// nothing is ever added behind what a crash left torn. A file begins with a head of 48 bytes:
/// magic u64, version u32, made u32 (see made_of), number u64, first u64 (files of smaller numbers
/// are dropped), dropped u64 (losses in those), check u64 (XXH3 of what is before). Then records:
/// length u32, zero u32, check u64 (XXH3 of the payload, seeded by number and offset), payload (a
/// message::LossEntry). Numbers are little endian.
///
/// Invariants: what append() succeeded with is there after a crash; what is read in any file but
/// the newest, too, and in that one once it was opened. Bounded: beyond `bytes_max` (and one
/// append) the oldest files go, and the losses in them are counted as dropped. Errors:
/// newer_format, what the disk reports. Bytes whose checksum is wrong are counted and skipped.

#include "runtime/ports/disk.hpp"
#include "runtime/storage/loss_journal/loss.hpp"

#include <memory>
#include <span>

namespace understudy {

enum class loss_file_kind : unsigned char { losses, replays };

/// What all files of a directory say beside their entries.
struct loss_files_summary {
  std::uint64_t dropped = 0;           ///< losses, by the bound
  std::uint64_t unreadable_bytes = 0;  ///< bytes that do not verify
  bool has_copied_file = false;        ///< a file is a copy: what was noted later may be missing
};

/// Visits every entry of a journal's directory: losses in the order they were noted, then replays.
/// An empty or missing directory has none.
result<loss_files_summary> read_loss_files(disk& storage, const std::string& directory,
                                           const loss_visitor& visit);

/// Visits only the marks of replays, which another process may be writing.
status read_replays(disk& storage, const std::string& directory,
                    const std::function<void(const loss_update&)>& visit);

/// Adds to a journal. Used by one job at a time.
class loss_writer {
 public:
  loss_writer(std::shared_ptr<disk> storage, std::string directory, loss_file_kind kind,
              std::uint64_t bytes_max)
      : disk_(std::move(storage)),
        directory_(std::move(directory)),
        kind_(kind),
        bytes_max_(bytes_max) {}

  /// Syncs all files. Call it before relying on what was read: the end of a writer that failed may
  /// be in the kernel's cache only.
  status open();

  /// Durable on success. After a failure nothing, or a part, may be there.
  status append(std::span<const std::string> entries);

  /// Losses dropped by the bound, as far as this writer knows.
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
  bool needs_resync_ = false;  ///< the newest file holds what may not be durable
  std::vector<sealed_file> sealed_files_;
  std::uint64_t sealed_bytes_ = 0;
  std::uint64_t first_number_ = 1;
  std::uint64_t dropped_ = 0;
  std::uint64_t current_number_ = 0;
  std::unique_ptr<file> current_;
  std::uint64_t end_offset_ = 0;
};

}  // namespace understudy
