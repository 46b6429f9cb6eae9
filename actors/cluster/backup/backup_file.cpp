#include "actors/cluster/backup/backup_file.hpp"

#include "actors/cluster/schemas/schema_catalog.hpp"
#include "messages/text.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/service/import_records.hpp"
#include "runtime/storage/snapshot/snapshot_format.hpp"

#include <capnp/serialize.h>
#include <fmt/format.h>
#include <xxhash.h>

#include <optional>

namespace understudy::backup {

namespace {

using message::BackupBlock;

constexpr std::string_view file_magic = "UNDSBKUP";
constexpr std::uint64_t file_format_version = 1;
/// The size of the file's header, and also of each block's header.
constexpr std::size_t file_header_bytes = 16;
/// Bounds the memory that a damaged length field can claim.
constexpr std::uint64_t file_block_bytes_max = 512u << 20;

manifest manifest_of(BackupBlock::Manifest::Reader block) {
  manifest content{block.getBackupId(), block.getCluster(), block.getCreatedMillis()};
  for (const auto each : block.getServices())
    content.partitions[each.getName()] = each.getPartitions();
  for (const auto each : block.getWarnings()) content.warnings.emplace_back(each.cStr());
  content.is_frozen = block.getIsFrozen();
  content.schemas = text_of(block.getSchemas());
  content.held_since_ms = block.getHeldSinceMillis();
  content.epoch_min = block.getEpochMin();
  return content;
}

/// Returns true if `value` is a Cap'n Proto struct whose pointers are all valid.
bool is_readable_record(std::string_view value) try {
  // A list of empty elements counts one word per element, but takes no space.
  constexpr std::uint64_t empty_elements_max = 1u << 29;
  const std::string aligned{value};

  // totalSize() follows every pointer, and throws at an invalid one.
  capnp::FlatArrayMessageReader reader{
      as_words(aligned),
      {.traversalLimitInWords = value.size() + empty_elements_max, .nestingLimit = 1024}};
  (void)reader.getRoot<capnp::AnyStruct>().totalSize();
  return true;
} catch (const kj::Exception&) {
  return false;
}

/// The state of one read_file().
class file_reader {
 public:
  file_reader(const byte_source& source, const file_visitor& visit)
      : source_(source), visit_(visit) {}

  result<totals> read_all() {
    if (auto valid = read_header(); !valid) return valid.error();
    while (!has_summary_)
      if (auto valid = read_block(); !valid) return valid.error();

    // The summary must be the last block.
    const auto rest = source_.read(progress_.bytes, 1);
    if (!rest) return rest.error();
    if (!(*rest).empty()) return damaged("data follows the end of the backup");
    return progress_;
  }

 private:
  status read_header() {
    const auto header = source_.read(0, file_header_bytes);
    if (!header) return header.error();
    progress_.bytes = file_header_bytes;
    if ((*header).size() < file_header_bytes || !(*header).starts_with(file_magic))
      return failure{errc::corrupted, source_.name +
                                          " is not a backup file; if the file is "
                                          "compressed or encrypted, unpack it first"};

    const auto version = get_u64((*header).data() + file_magic.size());
    if (version == file_format_version) return done{};
    if (version == 0) return damaged("the format version is invalid");
    return newer_format_error(source_.name, "written in backup format", version,
                              file_format_version);
  }

  status read_block() {
    block_offset_ = progress_.bytes;
    const auto header = take(file_header_bytes);
    if (!header) return header.error();
    const auto length = get_u64((*header).data());
    if (length > file_block_bytes_max) return damaged("the length of a block is invalid");
    const auto payload = take(length);
    if (!payload) return payload.error();

    // Each checksum is seeded with the previous one, so a missing or moved block fails too.
    checksum_ = XXH3_64bits_withSeed((*payload).data(), (*payload).size(), checksum_);
    if (checksum_ != get_u64((*header).data() + 8)) return damaged("a checksum does not match");

    try {
      capnp::FlatArrayMessageReader reader{as_words(*payload), {.traversalLimitInWords = length}};
      return handle_block(reader.getRoot<BackupBlock>());
    } catch (const kj::Exception&) {
      return damaged("a block is malformed");
    }
  }

  status handle_block(BackupBlock::Reader block) {
    // The manifest must be the first block, and must not come again.
    const bool is_first_block = !manifest_.has_value();
    if (block.isManifest() != is_first_block) return damaged("the blocks are out of order");
    if (block.isManifest()) return handle_manifest(block.getManifest());
    if (block.isRecords()) return handle_records(block.getRecords());

    // The count reveals records that are missing.
    has_summary_ = block.isSummary() && block.getSummary().getRecordCount() == progress_.records;
    if (!has_summary_) return damaged("the summary does not match the records");
    return done{};
  }

  status handle_manifest(BackupBlock::Manifest::Reader block) {
    const auto& content = manifest_.emplace(manifest_of(block));
    if (!decode_catalog(content.schemas)) return damaged("the schema catalog is malformed");
    return visit_.on_manifest(content);
  }

  status handle_records(message::BackupRecords::Reader records) {
    const auto service = manifest_->partitions.find(records.getService());
    const bool is_known_partition =
        service != manifest_->partitions.end() && records.getPartition() < service->second;

    // Check each value now, because a restore stores the bytes without reading them.
    std::string unreadable;
    const auto check = [&](std::string_view key, std::string_view value) {
      ++progress_.records;
      if (unreadable.empty() && !is_readable_record(value)) unreadable = quote_key(key);
    };
    if (!is_known_partition || !decode_records(text_of(records.getEncoded()), check))
      return damaged("a block has invalid records");
    if (!unreadable.empty()) return damaged("the record " + unreadable + " is malformed");
    if (records.hasKeys() && !is_readable_record(text_of(records.getKeys())))
      return damaged("the idempotency keys are malformed");
    return visit_.on_records(records, progress_);
  }

  /// Reads the next `count` bytes of the file.
  result<std::string> take(std::uint64_t count) {
    const auto offset = progress_.bytes;
    progress_.bytes += count;
    auto bytes = source_.read(offset, count);
    if (bytes && bytes->size() < count) return damaged("the file is truncated");
    return bytes;
  }

  failure damaged(std::string_view cause) const {
    return {errc::corrupted, fmt::format("{} is damaged at offset {}: {}; use another backup",
                                         source_.name, block_offset_, cause)};
  }

  const byte_source& source_;
  const file_visitor& visit_;
  std::optional<manifest> manifest_;
  totals progress_;
  std::uint64_t block_offset_ = 0;  ///< The start of the current block, for error messages.
  std::uint64_t checksum_ = 0;      ///< Of the previous block, and the seed for the next one.
  bool has_summary_ = false;
};

}  // namespace

status file_writer::write_manifest(const manifest& content) {
  // The manifest is the first block, so the file's header precedes it.
  std::string header{file_magic};
  put_u64(header, file_format_version);
  if (auto written = write(header); !written) return written;

  capnp::MallocMessageBuilder arena;
  auto block = arena.initRoot<BackupBlock>().initManifest();
  block.setBackupId(content.backup_id);
  block.setIsFrozen(content.is_frozen);
  block.setHeldSinceMillis(content.held_since_ms);
  block.setEpochMin(content.epoch_min);
  block.setSchemas(data_of(content.schemas));
  block.setCluster(content.cluster);
  block.setCreatedMillis(content.created_ms);
  auto services = block.initServices(static_cast<unsigned>(content.partitions.size()));
  unsigned position = 0;
  for (const auto& [name, count] : content.partitions) {
    services[position].setName(name);
    services[position].setPartitions(count);
    ++position;
  }
  auto warnings = block.initWarnings(static_cast<unsigned>(content.warnings.size()));
  for (unsigned i = 0; i < warnings.size(); ++i) warnings.set(i, content.warnings[i]);
  return write_block(arena);
}

status file_writer::write_records(const std::string& service, std::uint32_t partition,
                                  std::string_view encoded) {
  if (encoded.empty()) return done{};

  // Count the records for the summary. A restore marker means that the partition has only a part of
  // its data.
  bool has_marker = false;
  const bool is_valid = decode_records(encoded, [&](auto key, auto) {
    has_marker |= key == restore_marker_key;
    ++written_.records;
  });
  if (!is_valid) return failure{errc::invalid_input, "a node has sent malformed records"};
  if (has_marker)
    return failure{errc::invalid_input,
                   fmt::format("{} has the reserved key {}: finish the interrupted restore",
                               service, quote_key(restore_marker_key))};

  capnp::MallocMessageBuilder arena{
      static_cast<unsigned>(encoded.size() / sizeof(capnp::word) + 32)};
  auto block = arena.initRoot<BackupBlock>().initRecords();
  block.setService(service);
  block.setPartition(partition);
  block.setEncoded(data_of(encoded));
  return write_block(arena);
}

status file_writer::write_keys(const std::string& service, std::uint32_t partition,
                               std::string_view keys) {
  if (keys.empty()) return done{};
  capnp::MallocMessageBuilder arena;
  auto block = arena.initRoot<BackupBlock>().initRecords();
  block.setService(service);
  block.setPartition(partition);
  block.setKeys(data_of(keys));
  return write_block(arena);
}

status file_writer::write_summary() {
  capnp::MallocMessageBuilder arena;
  arena.initRoot<BackupBlock>().initSummary().setRecordCount(written_.records);
  return write_block(arena);
}

status file_writer::write_block(capnp::MessageBuilder& block) {
  auto bytes = to_bytes(block);
  if (bytes.size() > file_block_bytes_max)
    return failure{errc::invalid_input, "a record exceeds 512 MiB"};

  // The previous checksum is the seed, which chains the blocks.
  checksum_ = XXH3_64bits_withSeed(bytes.data(), bytes.size(), checksum_);
  std::string header;
  put_u64(header, bytes.size());
  put_u64(header, checksum_);
  if (auto written = write(header); !written) return written;
  return write(bytes);
}

status file_writer::write(std::string_view bytes) {
  written_.bytes += bytes.size();
  return sink_(bytes);
}

result<totals> read_file(const byte_source& source, const file_visitor& visit) {
  return file_reader{source, visit}.read_all();
}

}  // namespace understudy::backup
