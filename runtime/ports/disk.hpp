#pragma once
/// The interface to the files in one node's data directory. A live node uses POSIX files. The
/// simulator uses an in-memory disk that loses unsynced writes in a crash and injects torn writes,
/// corruption, full disks and stalls.
///
/// Every call blocks. Call the disk during startup or from an executor work item, never from an
/// actor's message handler. Paths are relative to the data directory and use '/' as the separator.
///
/// Errors are disk_full if no space is left, not_found if a path does not exist, and io_failed
/// otherwise.

#include <understudy/error.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy {

/// Returns the directory that contains `path`. The empty string denotes the data directory itself.
inline std::string parent_of(const std::string& path) {
  const auto slash = path.rfind('/');
  return slash == std::string::npos ? std::string{} : path.substr(0, slash);
}

/// An open file with positional reads and writes. The destructor closes the file without syncing.
class file {
 public:
  virtual ~file() = default;
  /// Reads up to out.size() bytes at byte position `offset`. Returns the number of bytes read,
  /// which is smaller than requested only at the end of the file.
  virtual result<std::size_t> read_at(std::uint64_t offset, std::span<std::byte> out) = 0;
  /// Writes all of `bytes` at byte position `offset`, and extends the file if necessary. The data
  /// is not durable before sync(). After an error, such as disk_full, a part of the data may have
  /// been written.
  virtual status write_at(std::uint64_t offset, std::span<const std::byte> bytes) = 0;
  /// Like write_at(), for a file that was preallocated with `capacity` bytes and is filled from its
  /// start. May overwrite the space behind `bytes` with zeros, if that makes the write cheaper.
  virtual status write_tail(std::uint64_t offset, std::span<const std::byte> bytes,
                            std::uint64_t /*capacity*/) {
    return write_at(offset, bytes);
  }
  /// Makes the written data and the file size durable. After a failed sync, the caller must stop
  /// using the file, because the data may be lost even if a later sync succeeds.
  virtual status sync() = 0;
  /// Returns the size of the file in bytes.
  virtual result<std::uint64_t> size() = 0;
  /// Sets the size of the file to `size` bytes. The new size is not durable before sync().
  virtual status truncate(std::uint64_t size) = 0;
  /// Extends the file to at least `size` bytes and preallocates the space, so that writes in this
  /// range cannot fail with disk_full. The added bytes read as zeros. The change is not durable
  /// before sync(). Returns disk_full if the space is not available.
  virtual status reserve(std::uint64_t size) = 0;
  /// Returns the file's creation time as an opaque number, or 0 if the file system does not record
  /// creation times. A rename preserves the number. A copy of the file always has a different
  /// number, even if the copy preserves timestamps, so callers can detect restored backups.
  virtual std::uint64_t birth_time() const { return 0; }
};

/// Selects how disk::open() opens a file.
enum class open_mode {
  read,        ///< Opens an existing file for reading.
  read_write,  ///< Opens an existing file for reading and writing.
  create,      ///< Like read_write, but creates a missing file. Keeps existing contents.
};

/// The size of a file system in bytes. As in `df`, the blocks that are reserved for root do not
/// count.
struct disk_space {
  std::uint64_t total = 0;  ///< 0 if the size is unknown or unlimited.
  std::uint64_t available = 0;
};

/// The work that the files of a disk have completed since the process started.
struct disk_activity {
  std::uint64_t written_bytes = 0;
  std::uint64_t syncs = 0;
  std::chrono::nanoseconds sync_time{};  ///< The sum over all `syncs`.
};

/// The data directory of one node.
class disk {
 public:
  virtual ~disk() = default;
  /// Opens the file at `path`. Returns not_found if the file is missing and `mode` is not `create`.
  virtual result<std::unique_ptr<file>> open(const std::string& path, open_mode mode) = 0;
  /// Returns the sorted names of the entries in `directory`, or an empty list if the directory does
  /// not exist.
  virtual result<std::vector<std::string>> list(const std::string& directory) = 0;
  /// Creates `directory` and any missing parent directories. Succeeds if the directory already
  /// exists.
  virtual status make_directory(const std::string& directory) = 0;
  /// Renames `from` to `to`, atomically replacing an existing file. The rename is durable after
  /// sync_directory(). Returns not_found if `from` does not exist.
  virtual status rename(const std::string& from, const std::string& to) = 0;
  /// Deletes a file or an empty directory. The deletion is durable after sync_directory(). Returns
  /// not_found if `path` does not exist.
  virtual status remove(const std::string& path) = 0;
  /// Returns true if `path` is a symbolic link. list() follows a link, but remove() does not.
  virtual bool is_link(const std::string& /*path*/) const { return false; }
  /// Makes the creations, renames and deletions of entries in `directory` durable.
  virtual status sync_directory(const std::string& directory) = 0;
  /// Returns an id for the current boot of the machine, or 0 if the id is unknown. An unchanged id
  /// shows that the machine has not rebooted, so data that was written but not synced is still
  /// readable from the page cache.
  virtual std::uint64_t boot_id() = 0;
  /// Returns the space of the directory's file system. Unlike the other functions, this function
  /// only reads the kernel's counters, and may be called on the event loop.
  virtual disk_space space() const { return {}; }
  /// Returns the disk's counters. May be called on the event loop.
  virtual disk_activity activity() const { return {}; }
  /// Returns false if the data directory has been deleted or replaced since the disk was opened.
  virtual bool is_in_place() { return true; }
  /// Returns the operating system's path for `path`, for libraries that open files directly.
  /// Returns an empty string if the disk has no real files, as in a simulation.
  virtual std::string real_path(const std::string& /*path*/) const { return {}; }
};

}  // namespace understudy
