#pragma once
/// The format of a file of the redo log (redo_log.hpp). All functions block.
///
/// A redo file is named, preallocated and encoded like a log segment (record_format.hpp). Each
/// record starts at a multiple of 512 bytes, so an append never rewrites a sector of an earlier
/// record. The record at offset 0 holds the format version. Every further record is a *batch* of
/// writes to log segments. The payload of a batch repeats these fields:
///
///    u64 segment number, u64 segment salt, u64 offset in the segment,
///    u32 length of the log's directory, u32 length of the data, the directory, the data
///
/// A file is reused. The `epoch` field of each record holds the file's *generation*, and only the
/// records of the highest generation count. Rewriting the record at offset 0 with the next
/// generation therefore empties the file.
///
/// A batch is appended only after the previous batch was synced. An invalid batch at the end is
/// therefore a torn write, and an invalid batch before a valid batch is corruption. A
/// watermark (watermark.hpp) tells a torn write from a lost end. The watermark lies outside the
/// directory of the redo files, so it also reveals the loss of that directory. Its offset is 0
/// while the file is empty.

#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/log/watermark.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace understudy {

/// The directory of the redo log's files in a data directory.
inline constexpr const char* redo_directory = "_redo";
/// The files are numbered from 1 to this number.
inline constexpr std::uint64_t redo_file_count = 2;

/// Returns the path of the watermark of the redo file with the given number.
std::string redo_watermark_path(std::uint64_t number);

/// One write to a log segment. The views refer to memory of the creator.
struct redo_write {
  std::string_view directory;  ///< The directory of the log.
  segment_name segment;
  std::uint64_t offset = 0;
  std::span<const std::byte> data;
};

/// Returns the bytes that a write of `data_bytes` to the log in `directory` adds to a batch.
std::uint64_t redo_bytes(std::string_view directory, std::uint64_t data_bytes);
/// Appends `write` to the payload of a batch.
void add_to_batch(std::string& batch, const redo_write& write);

/// Appends batches to one redo file. After any error, the file must not be used again.
class redo_file {
 public:
  /// Creates an empty file with a capacity of `bytes` in redo_directory, which must exist.
  static result<redo_file> create(disk& storage, const segment_name& name, std::uint64_t bytes);

  /// Returns true if the remaining space can hold a batch with `batch_bytes` of payload.
  bool fits(std::uint64_t batch_bytes) const;
  /// Appends a batch that fits(). The batch is durable on return.
  status append(std::string_view batch);
  /// Discards all batches. The file is durably empty on return.
  status clear();
  /// Like clear(), and also overwrites the bytes of all earlier batches.
  status erase();

 private:
  redo_file(disk& storage, segment_file file);
  watermark mark_at(std::uint64_t end) const;

  segment_file file_;
  std::unique_ptr<watermark_writer> marks_;
  std::uint64_t boot_id_;
  std::uint64_t generation_ = 0;
  std::uint64_t end_ = 0;
  std::vector<std::byte> buffer_;
};

/// The batches that a redo file holds.
struct redo_content {
  std::vector<redo_write> writes;  ///< In file order. The writes point into the file's bytes.
  bool is_damaged = false;         ///< True if a batch before the last batch is unreadable.
  std::uint64_t end = 0;  ///< The offset after the last readable batch, or 0 if there is none.
};

/// Decodes the bytes of the redo file `name`. Fails only with `newer_format`.
result<redo_content> decode_redo_file(std::span<const std::byte> bytes, const segment_name& name);

}  // namespace understudy
