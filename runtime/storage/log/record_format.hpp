#pragma once
/// The on-disk format of change log records. This module only encodes and decodes, and does no I/O.
///
/// A segment file is a sequence of records. Each record starts at a multiple of 8 bytes:
///
///    0  u32  checksum  low half of XXH3 over bytes [4, 48), seeded by segment and offset
///    4  u32  length    payload size in bytes
///    8  u64  hash      XXH3 of the payload, including the padding
///   16  u32  group     file offset of the record's group, in units of 8 bytes
///   20  u8   kind      followed by three zero bytes
///   24  u64  index     entry: the entry's index
///                      truncate: the last index that is kept
///                      vote: the candidate's node id
///                      reset: the last index that the snapshot covers
///                      segment: the last index before this segment
///   32  u64  epoch     epoch of the vote, or of the entry at `index`
///   40  u64  commit    highest commit index known when the record was written
///   48       payload   padded with zeros to a multiple of 8 bytes
///
/// Numbers are little endian. A group is a batch of records that are written together (a group
/// commit). Unless the log is configured to sync only periodically, a group is written only after
/// the previous group was synced. A crash can therefore tear only the last group. An invalid record
/// that is followed by a later group is corruption. Any other invalid record is a torn write.
///
/// Invariant: a record passes its checksum only at the location that the record was written for.
/// The checksum seed derives from the segment's unique file name. Neither stale data in reused disk
/// blocks nor a record that a client embeds in a value can pass as a valid record.

#include "messages/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

namespace understudy {

/// The log format version, which covers both the record layout and the encoding of the entries in
/// the payloads.
constexpr std::uint32_t log_format_version = 1;
/// Each record starts at a multiple of this many bytes.
constexpr std::size_t record_alignment = 8;
constexpr std::size_t record_header_bytes = 48;

enum class record_kind : std::uint8_t { entry = 1, vote = 2, truncate = 3, segment = 4, reset = 5 };

struct log_record {
  record_kind kind = record_kind::entry;
  std::uint64_t index = 0;
  understudy::epoch epoch;
  log_index commit;
  std::span<const std::byte> payload;
};

/// The location of a record in a segment. Offsets are in bytes and are multiples of 8.
struct log_record_location {
  std::uint64_t seed = 0;  ///< The segment's checksum seed.
  std::uint64_t offset = 0;
  std::uint64_t group_offset = 0;  ///< Offset of the first record in the same group commit.
};

constexpr std::uint64_t log_record_bytes(std::uint64_t payload) {
  return record_header_bytes + ((payload + 7) & ~std::uint64_t{7});
}

/// Encodes a record. Writes log_record_bytes(record.payload.size()) bytes to `out`.
void encode_record(const log_record& record, const log_record_location& location, std::byte* out);
/// Encodes only the record's header, writing record_header_bytes bytes to `out`. The payload size
/// must be a multiple of 8, so that the payload needs no padding.
void encode_header(const log_record& record, const log_record_location& location, std::byte* out);

struct record_header {
  log_record record;  ///< The fields of the log record. decode_header() leaves the payload empty.
  std::uint32_t length = 0;
  std::uint64_t hash = 0;
  /// Byte offset in the segment file of the first record of this record's group commit.
  std::uint64_t group_offset = 0;

  std::uint64_t total_bytes() const { return log_record_bytes(length); }
};

/// Decodes the record header at the start of `bytes`. Returns nullopt unless a valid header was
/// written for this seed and offset. Verifies the payload's length, but not the payload.
std::optional<record_header> decode_header(std::span<const std::byte> bytes, std::uint64_t seed,
                                           std::uint64_t offset);

/// Decodes and verifies the whole record at the start of `bytes`. Returns nullopt if the record is
/// corrupted or incomplete. The returned payload points into `bytes`.
std::optional<record_header> decode_record(std::span<const std::byte> bytes, std::uint64_t seed,
                                           std::uint64_t offset);

/// The payload of the first record in a log segment file. The header repeats the replica's latest
/// Raft vote, so that the vote survives the deletion of earlier segments.
struct segment_header {
  std::uint64_t number = 0;        ///< Segments are numbered consecutively from 1.
  std::uint64_t previous_end = 0;  ///< Offset at which the records of the previous segment end.
  understudy::epoch vote_epoch;
  node_id vote_candidate;
  std::uint32_t version = log_format_version;
  /// Hash of the birth time of the segment file that this header was written to. A mismatch shows
  /// that the file is a copy. See file_id_of().
  std::uint32_t file_id = 0;
};
constexpr std::size_t segment_header_payload_bytes = 48;
constexpr std::size_t segment_header_bytes = record_header_bytes + segment_header_payload_bytes;

/// Writes segment_header_payload_bytes bytes to `out`.
void encode_segment_header(const segment_header& header, std::byte* out);
std::optional<segment_header> decode_segment_header(std::span<const std::byte> payload);

/// Returns the format version of a segment file without verifying the checksum, because a later
/// format may use a different checksum. Returns nullopt if the file does not start like a segment.
std::optional<std::uint32_t> peek_format_version(std::span<const std::byte> file_start);

}  // namespace understudy
