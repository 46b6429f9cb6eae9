#include "runtime/storage/snapshot/snapshot_format.hpp"

#include "runtime/ports/whole_file.hpp"

#include <xxhash.h>

namespace understudy {

namespace {

constexpr std::uint64_t snapshot_magic = 0x50414e5353444e55;  // "UNDSSNAP"
// The offsets in a snapshot's header. The checksum follows the bytes that it covers.
constexpr std::size_t snapshot_version_offset = 8;
constexpr std::size_t snapshot_records_offset = 12;
constexpr std::size_t snapshot_index_offset = 16;
constexpr std::size_t snapshot_epoch_offset = 24;
constexpr std::size_t snapshot_salt_offset = 32;
constexpr std::size_t checksummed_bytes = 40;

// The offsets in a block's header, which begins with the length.
constexpr std::size_t block_kind_offset = 4;
constexpr std::size_t block_checksum_offset = 8;

/// Odd, so that distinct offsets yield distinct seeds.
constexpr std::uint64_t snapshot_seed_multiplier = 0x9e3779b97f4a7c15;

/// The seed holds the snapshot, the offset, the length and the kind. One checksum thus also
/// protects the block's header, and a block is valid nowhere else.
std::uint64_t block_checksum(const snapshot_id& id, snapshot_block_kind kind,
                             std::string_view payload, std::uint64_t offset) {
  const auto shape = std::uint64_t{payload.size()} << 8 | static_cast<std::uint64_t>(kind);
  return XXH3_64bits_withSeed(
      payload.data(), payload.size(),
      id.salt ^ (offset * snapshot_seed_multiplier) ^ (shape * (snapshot_seed_multiplier | 2)));
}

}  // namespace

void encode_snapshot_header(const snapshot_id& id, std::string& out, snapshot_records records) {
  const auto start = out.size();
  put_u64(out, snapshot_magic);
  put_u32(out, snapshot_format_version);
  put_u32(out, static_cast<std::uint32_t>(records));
  put_u64(out, id.index.value);
  put_u64(out, id.epoch.value);
  put_u64(out, id.salt);

  // The checksum covers the fields above. Zeros fill the rest of the header.
  put_u64(out, XXH3_64bits(out.data() + start, checksummed_bytes));
  out.resize(start + snapshot_header_bytes, '\0');
}

result<snapshot_id> decode_snapshot_header(std::string_view bytes, const std::string& path) {
  if (bytes.size() < snapshot_header_bytes || get_u64(bytes.data()) != snapshot_magic)
    return failure{errc::corrupted, path + ": offset 0: not a snapshot file"};

  // A bit flip in the version field must not look like a newer format. So put this program's
  // version into a copy of the header. If the checksum matches then, the header is merely damaged.
  const auto version = get_u32(bytes.data() + snapshot_version_offset);
  const auto checksum = get_u64(bytes.data() + checksummed_bytes);
  if (version > snapshot_format_version) {
    std::string repaired{bytes.substr(0, checksummed_bytes)};
    store_number(repaired.data() + snapshot_version_offset, snapshot_format_version);
    if (checksum != XXH3_64bits(repaired.data(), repaired.size()))
      return newer_format_error(path, "written in snapshot format", version,
                                snapshot_format_version);
  }

  if (checksum != XXH3_64bits(bytes.data(), checksummed_bytes))
    return failure{errc::corrupted, path + ": offset 0: the snapshot header is damaged"};
  return snapshot_id{.index = {get_u64(bytes.data() + snapshot_index_offset)},
                     .epoch = {get_u64(bytes.data() + snapshot_epoch_offset)},
                     .salt = get_u64(bytes.data() + snapshot_salt_offset)};
}

snapshot_records snapshot_records_of(std::string_view header) {
  return static_cast<snapshot_records>(get_u32(header.data() + snapshot_records_offset));
}

std::size_t begin_block(std::string& out) {
  const auto start = out.size();
  out.resize(start + snapshot_block_header_bytes);
  return start;
}

void end_block(const snapshot_id& id, snapshot_block_kind kind, std::string& out, std::size_t start,
               std::uint64_t offset) {
  // The payload is everything that the caller has appended since begin_block().
  const auto payload = std::string_view{out}.substr(start + snapshot_block_header_bytes);
  auto* header = out.data() + start;
  store_number(header, static_cast<std::uint32_t>(payload.size()));
  store_number(header + block_kind_offset, static_cast<std::uint32_t>(kind));
  store_number(header + block_checksum_offset, block_checksum(id, kind, payload, offset));
}

void append_block(const snapshot_id& id, snapshot_block_kind kind, std::string_view payload,
                  std::string& out, std::uint64_t out_offset) {
  const auto start = begin_block(out);
  out.append(payload);
  end_block(id, kind, out, start, out_offset + start);
}

std::optional<snapshot_block_header> decode_block_header(std::string_view bytes) {
  if (bytes.size() < snapshot_block_header_bytes) return std::nullopt;
  const auto kind = get_u32(bytes.data() + block_kind_offset);

  // The kinds are numbered from 1, so a header of zeros is invalid too.
  if (kind < 1 || kind > static_cast<std::uint32_t>(snapshot_block_kind::log_records))
    return std::nullopt;
  return snapshot_block_header{get_u32(bytes.data()), static_cast<snapshot_block_kind>(kind),
                               get_u64(bytes.data() + block_checksum_offset)};
}

bool verify_block(const snapshot_id& id, const snapshot_block_header& header,
                  std::string_view payload, std::uint64_t offset) {
  return payload.size() == header.length &&
         block_checksum(id, header.kind, payload, offset) == header.checksum;
}

void encode_record(std::string_view key, std::string_view value, std::string& out) {
  put_u32(out, static_cast<std::uint32_t>(key.size()));
  put_u32(out, static_cast<std::uint32_t>(value.size()));
  out.append(key);
  out.append(value);
}

void encode_store(const store_name& name, std::string& out) {
  put_u64(out, name.number);
  out.append(name.engine);
}

std::optional<store_name> decode_store(std::string_view payload) {
  // The number, which is never 0, and then the engine's name, which is never empty.
  constexpr std::size_t number_bytes = sizeof(std::uint64_t);
  constexpr std::size_t payload_bytes_max = 64;
  if (payload.size() <= number_bytes || payload.size() > payload_bytes_max) return std::nullopt;
  const auto number = get_u64(payload.data());
  if (number == 0) return std::nullopt;
  return store_name{std::string{payload.substr(number_bytes)}, number};
}

void encode_footer(const snapshot_footer& footer, std::string& out) {
  put_u64(out, footer.consistent_index.value);
  put_u64(out, footer.records);
}

std::optional<snapshot_footer> decode_footer(std::string_view payload) {
  if (payload.size() != 2 * sizeof(std::uint64_t)) return std::nullopt;
  return snapshot_footer{{get_u64(payload.data())}, get_u64(payload.data() + 8)};
}

std::uint64_t chunk_checksum(const snapshot_id& id, std::uint64_t offset, std::string_view bytes) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(),
                              id.salt ^ ((offset + 1) * snapshot_seed_multiplier));
}

}  // namespace understudy
