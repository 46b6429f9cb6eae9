#pragma once
/// The format of a backup file. This module does no I/O of its own.
///
/// A file starts with the 8 bytes "UNDSBKUP" and the format version (u64). Blocks follow. Each
/// block has a length (u64), a checksum (u64) and a message::BackupBlock. The checksum is the XXH3
/// of the message, seeded with the checksum of the previous block, so a missing, repeated or moved
/// block is detected. The first block is the manifest, and the last block is the summary, whose
/// absence reveals a truncation. Numbers are little endian.
///
/// The record blocks of different partitions may alternate. Each record appears once.

#include <understudy/error.hpp>

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "actors/cluster/backup/backup.capnp.h"

namespace understudy::backup {

struct manifest {
  std::uint64_t backup_id = 0;
  std::string cluster = {};
  std::int64_t created_ms = 0;                           ///< Milliseconds since the Unix epoch.
  std::map<std::string, std::uint32_t> partitions = {};  ///< The partition count of each service.
  std::vector<std::string> warnings = {};  ///< Why the backup may lack writes or messages.
  bool is_frozen = false;                  ///< See backup_options::freezes.
  /// The encoded schema catalog of the services. Empty if the backup is older than that feature.
  std::string schemas = {};
  std::int64_t held_since_ms = 0;  ///< The cluster's work_hold::since_ms.
  std::uint64_t epoch_min = 0;     ///< Is above the epochs of all its singletons, or 0.
};

/// The amount of data that a command has processed.
struct totals {
  std::uint64_t records = 0;
  std::uint64_t bytes = 0;  ///< The position in the file.
};

/// Appends bytes to the file.
using byte_sink = std::function<status(std::string_view)>;

/// A file, or a stream that can be read only once.
struct byte_source {
  std::string name;
  std::optional<std::uint64_t> size = {};  ///< nullopt for a stream.
  /// Returns `count` bytes from the position `offset`, or fewer at the end.
  std::function<result<std::string>(std::uint64_t offset, std::size_t count)> read;
};

/// Writes the blocks of a file. The functions return the errors of the sink.
class file_writer {
 public:
  explicit file_writer(byte_sink sink) : sink_(std::move(sink)) {}

  status write_manifest(const manifest& content);
  /// Writes records in the encoding of encode_record(). Also fails with invalid_input if the
  /// records are malformed or contain a restore marker.
  status write_records(const std::string& service, std::uint32_t partition,
                       std::string_view encoded);
  /// Writes a serialized message::SavedKeys, unless it is empty.
  status write_keys(const std::string& service, std::uint32_t partition, std::string_view keys);
  status write_summary();
  const totals& written() const { return written_; }

 private:
  status write_block(capnp::MessageBuilder& block);
  status write(std::string_view bytes);

  byte_sink sink_;
  std::uint64_t checksum_ = 0;
  totals written_;
};

/// Receives the content of a file. An error from a callback ends the reading.
struct file_visitor {
  std::function<status(const manifest&)> on_manifest;
  /// Receives a verified block of a partition that the manifest names. `progress` includes the
  /// block.
  std::function<status(message::BackupRecords::Reader, const totals& progress)> on_records;
};

/// Reads and verifies a whole file, and keeps one block in memory. Errors: corrupted, newer_format,
/// and the errors of the source and of the visitor.
result<totals> read_file(const byte_source& source, const file_visitor& visit);

}  // namespace understudy::backup
