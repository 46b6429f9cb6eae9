#pragma once
/// Files of one node's data directory. Every call blocks, so it is made at start or from
/// a job of the executor, never from an actor's handler. Live: POSIX. Simulation: memory
/// that loses unsynced writes at a crash, tears, corrupts, fills and stalls.
///
/// Paths are relative to the data directory, with '/' between parts.
/// Errors: io_failed, disk_full, not_found. A failed sync() is final: what it covered may
/// be lost even though a later sync() succeeds; the caller must not go on with this file.

#include <understudy/error.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace understudy {

/// The directory that `path` is in; "": the root of the disk.
inline std::string parent_of(const std::string& path) {
  const auto slash = path.rfind('/');
  return slash == std::string::npos ? std::string{} : path.substr(0, slash);
}

class file {
 public:
  virtual ~file() = default;
  /// Reads up to into.size() bytes; fewer only at the end of the file.
  virtual result<std::size_t> read_at(std::uint64_t offset, std::span<std::byte> out) = 0;
  /// Writes all of it, extending the file when needed, or fails.
  virtual status write_at(std::uint64_t offset, std::span<const std::byte> bytes) = 0;
  /// Makes written data durable (and the size, when it changed).
  virtual status sync() = 0;
  virtual result<std::uint64_t> size() = 0;
  virtual status truncate(std::uint64_t size) = 0;
  /// Makes the file at least this long and takes the space for all of it, so that writing there
  /// cannot fill the disk. What is beyond its present end reads as zeros. Not durable before
  /// sync().
  virtual status reserve(std::uint64_t size) = 0;
  /// When the file was made, as a number that no copy of the file shares, whatever times the copy
  /// was given. It stays when the file is renamed. 0: the file system does not tell.
  virtual std::uint64_t birth_time() const { return 0; }
};

enum class open_mode { read, read_write, create };  ///< create: read_write, made when missing

class disk {
 public:
  virtual ~disk() = default;
  virtual result<std::unique_ptr<file>> open(const std::string& path, open_mode mode) = 0;
  /// Names in a directory, sorted; empty when it does not exist.
  virtual result<std::vector<std::string>> list(const std::string& directory) = 0;
  virtual status make_directory(const std::string& directory) = 0;
  /// Atomic replacement; durable after sync_directory.
  virtual status rename(const std::string& from, const std::string& to) = 0;
  virtual status remove(const std::string& path) = 0;
  virtual status sync_directory(const std::string& directory) = 0;
  /// Identifies the present run of the machine's kernel; 0: not known. While it stays the same,
  /// everything that was written is there, synced or not.
  virtual std::uint64_t boot_id() = 0;
  /// False: the directory that this disk was opened on is no longer at its place. Somebody deleted
  /// it, or put another one there.
  virtual bool is_in_place() { return true; }
  /// Goes on with the directory that is at the place now, made when missing, as that node's.
  virtual status claim(const std::string& cluster, const std::string& node) {
    (void)cluster, (void)node;
    return done{};
  }
  /// Where a library that opens files by itself finds this path; empty: nowhere (simulation).
  virtual std::string real_path(const std::string& path) const {
    (void)path;
    return {};
  }
};

}  // namespace understudy
