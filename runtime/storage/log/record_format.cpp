#include "runtime/storage/log/record_format.hpp"

#include "runtime/core/bytes.hpp"

#include <xxhash.h>

#include <array>
#include <cstring>

namespace understudy {
namespace {

constexpr std::uint64_t segment_magic = 0x474f4c5453444e55;  // "UNDSTLOG"
// The multiplier is odd, so distinct offsets yield distinct checksum seeds.
constexpr std::uint64_t offset_multiplier = 0x9e3779b97f4a7c15;

/// The offsets of the fields in a record's header. See record_format.hpp.
struct record_field {
  static constexpr std::size_t checksum = 0;
  static constexpr std::size_t length = 4;
  static constexpr std::size_t hash = 8;
  static constexpr std::size_t group = 16;
  static constexpr std::size_t kind = 20;
  static constexpr std::size_t index = 24;
  static constexpr std::size_t epoch = 32;
  static constexpr std::size_t commit = 40;
};

/// The offsets of the fields in the payload of a segment's header.
struct segment_field {
  static constexpr std::size_t magic = 0;
  static constexpr std::size_t version = 8;
  static constexpr std::size_t file_id = 12;
  static constexpr std::size_t number = 16;
  static constexpr std::size_t previous_end = 24;
  static constexpr std::size_t vote_epoch = 32;
  static constexpr std::size_t vote_candidate = 40;
};

/// Hashes the header from its second field on. The location is part of the seed, so that a record
/// is valid nowhere else.
std::uint32_t header_checksum(const std::byte* header, std::uint64_t seed, std::uint64_t offset) {
  constexpr auto start = record_field::length;
  return static_cast<std::uint32_t>(XXH3_64bits_withSeed(
      header + start, record_header_bytes - start, seed ^ (offset * offset_multiplier)));
}

/// Hashes a payload of `length` bytes together with its padding.
std::uint64_t payload_hash(const std::byte* payload, std::size_t length) {
  return XXH3_64bits(payload, log_record_bytes(length) - record_header_bytes);
}

bool is_known_kind(std::uint8_t kind) {
  return kind >= static_cast<std::uint8_t>(record_kind::entry) &&
         kind <= static_cast<std::uint8_t>(record_kind::reset);
}

void write_header(const log_record& record, const log_record_location& location, std::uint64_t hash,
                  std::byte* out) {
  store_number(out + record_field::length, static_cast<std::uint32_t>(record.payload.size()));
  store_number(out + record_field::hash, hash);
  store_number(out + record_field::group,
               static_cast<std::uint32_t>(location.group_offset / record_alignment));
  store_number(out + record_field::kind, static_cast<std::uint32_t>(record.kind));
  store_number(out + record_field::index, record.index);
  store_number(out + record_field::epoch, record.epoch.value);
  store_number(out + record_field::commit, record.commit.value);

  // The checksum comes last, because it covers the other fields.
  store_number(out + record_field::checksum, header_checksum(out, location.seed, location.offset));
}

}  // namespace

void encode_record(const log_record& record, const log_record_location& location, std::byte* out) {
  const auto length = record.payload.size();
  auto* payload = out + record_header_bytes;
  if (length != 0) std::memcpy(payload, record.payload.data(), length);

  // The hash covers the padding, and the buffer may hold the bytes of an earlier record.
  std::memset(payload + length, 0, log_record_bytes(length) - record_header_bytes - length);
  write_header(record, location, payload_hash(payload, length), out);
}

void encode_header(const log_record& record, const log_record_location& location, std::byte* out) {
  write_header(record, location, payload_hash(record.payload.data(), record.payload.size()), out);
}

std::optional<record_header> decode_header(std::span<const std::byte> bytes, std::uint64_t seed,
                                           std::uint64_t offset) {
  if (bytes.size() < record_header_bytes) return std::nullopt;

  // The cheap checks come before the checksum, because recovery tries many offsets without a
  // record.
  const auto* data = bytes.data();
  auto kind = get_u32(data + record_field::kind);
  if (kind > 0xff || !is_known_kind(static_cast<std::uint8_t>(kind))) return std::nullopt;
  record_header header;
  header.group_offset = std::uint64_t{get_u32(data + record_field::group)} * record_alignment;
  if (header.group_offset > offset) return std::nullopt;
  const auto checksum = get_u32(data + record_field::checksum);
  if (checksum != header_checksum(data, seed, offset)) return std::nullopt;

  header.length = get_u32(data + record_field::length);
  header.hash = get_u64(data + record_field::hash);
  header.record.kind = static_cast<record_kind>(kind);
  header.record.index = get_u64(data + record_field::index);
  header.record.epoch = {get_u64(data + record_field::epoch)};
  header.record.commit = {get_u64(data + record_field::commit)};
  return header;
}

std::optional<record_header> decode_record(std::span<const std::byte> bytes, std::uint64_t seed,
                                           std::uint64_t offset) {
  auto header = decode_header(bytes, seed, offset);
  if (!header || header->total_bytes() > bytes.size()) return std::nullopt;

  // A valid header vouches for the length and the hash, and the hash for the payload.
  const auto* payload = bytes.data() + record_header_bytes;
  const bool intact = payload_hash(payload, header->length) == header->hash;
  if (!intact) return std::nullopt;
  header->record.payload = {payload, header->length};
  return header;
}

void encode_segment_header(const segment_header& header, std::byte* out) {
  store_number(out + segment_field::magic, segment_magic);
  store_number(out + segment_field::version, header.version);
  store_number(out + segment_field::file_id, header.file_id);
  store_number(out + segment_field::number, header.number);
  store_number(out + segment_field::previous_end, header.previous_end);
  store_number(out + segment_field::vote_epoch, header.vote_epoch.value);
  store_number(out + segment_field::vote_candidate, header.vote_candidate.value);
}

std::optional<segment_header> decode_segment_header(std::span<const std::byte> payload) {
  if (payload.size() != segment_header_payload_bytes) return std::nullopt;
  const auto* data = payload.data();
  if (get_u64(data + segment_field::magic) != segment_magic) return std::nullopt;

  segment_header header;
  header.version = get_u32(data + segment_field::version);
  header.file_id = get_u32(data + segment_field::file_id);
  header.number = get_u64(data + segment_field::number);
  header.previous_end = get_u64(data + segment_field::previous_end);
  header.vote_epoch = {get_u64(data + segment_field::vote_epoch)};
  header.vote_candidate = {get_u64(data + segment_field::vote_candidate)};
  return header;
}

std::optional<std::uint32_t> peek_format_version(std::span<const std::byte> file_start) {
  if (file_start.size() < segment_header_bytes) return std::nullopt;
  const auto* payload = file_start.data() + record_header_bytes;
  if (get_u64(payload + segment_field::magic) != segment_magic) return std::nullopt;

  // A bit flip in the version field must not look like a newer format. So put this program's
  // version into a copy of the payload. If the stored hash matches then, the file has this version.
  std::array<std::byte, segment_header_payload_bytes> repaired{};
  std::memcpy(repaired.data(), payload, repaired.size());
  store_number(repaired.data() + segment_field::version, log_format_version);
  const auto stored_hash = get_u64(file_start.data() + record_field::hash);
  if (payload_hash(repaired.data(), repaired.size()) == stored_hash) return log_format_version;
  return get_u32(payload + segment_field::version);
}

}  // namespace understudy
