#pragma once
/// Naming, creation and preallocation of the change log's segment files.
///
/// A new segment is normally filled with zeros and synced. Later writes then find their space
/// reserved and change no file system metadata, which yields a third more synced writes per second
/// than appending. The I/O functions block, so call them only on background threads (executor work
/// items) or while opening the log. Errors of the disk interface are passed on to the caller. After
/// `disk_full`, no partly created file remains.

#include "runtime/ports/disk.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The name of a segment file: "<number>-<salt>.log", with 16 hexadecimal digits for each part. The
/// salt distinguishes files that had the same number at different times.
struct segment_name {
  std::uint64_t number = 0;
  std::uint64_t salt = 0;

  std::string text() const;
  /// Returns the seed for the checksums of the segment's records.
  std::uint64_t seed() const;
  static std::optional<segment_name> parse(std::string_view text);
};

std::string path_in(const std::string& directory, const segment_name& name);

/// A segment that is open for writing. `capacity` is the preallocated size in bytes.
struct segment_file {
  segment_name name;
  std::shared_ptr<understudy::file> handle;
  std::uint64_t capacity = 0;
  std::uint64_t seed = name.seed();  ///< Seed for the checksums of the segment's records.
};

/// Returns the segments in a directory, sorted by number. Ignores files with other names.
result<std::vector<segment_name>> list_segments(disk& storage, const std::string& directory);

/// Creates a directory and any missing parent directories, and makes the directories durable. A
/// parent that holds a manifest counts as durable, because the manifest was written afterwards.
status make_log_directory(disk& storage, const std::string& directory);

/// Selects how a segment's space is preallocated. `zeroed` writes zeros, which makes later syncs
/// cheaper because no file system metadata changes. `reserved` only allocates the space, which
/// avoids writing the zeros.
enum class preallocation : unsigned char { zeroed, reserved };

/// Creates a segment and preallocates `bytes` bytes. The directory entry is durable on return.
result<segment_file> create_segment(disk& storage, const std::string& directory,
                                    const segment_name& name, std::uint64_t bytes,
                                    preallocation mode);
/// Grows an empty segment to a capacity of at least `bytes` bytes.
status extend_segment(segment_file& segment, std::uint64_t bytes, preallocation mode);

/// Returns a hash of the file's birth time, or 0 if the birth time is unknown. File headers store
/// this id, so that a copy of the file can be detected.
std::uint32_t file_id_of(const file& handle);
/// Returns true if the file is a copy, that is, if the file's id differs from `recorded_id` in the
/// file's header. Returns false if either id is unknown.
bool is_copy(const file& handle, std::uint32_t recorded_id);

/// Writes zeros over the byte range [from, to). Does not sync.
status write_zeros(file& target, std::uint64_t from, std::uint64_t to);

/// Reads until `buffer` is full or the file ends, retrying after short reads. Returns the number of
/// bytes read.
result<std::size_t> read_fully(file& source, std::uint64_t offset, std::span<std::byte> buffer);

}  // namespace understudy
