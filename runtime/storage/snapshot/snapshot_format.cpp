#include "runtime/storage/snapshot/snapshot_format.hpp"

#include "runtime/ports/whole_file.hpp"

#include <xxhash.h>

#include <cstring>

namespace understudy {

namespace {

constexpr std::uint64_t snapshot_magic = 0x50414e5353444e55;  // "UNDSSNAP"
constexpr std::size_t checksummed_bytes = 40;
constexpr std::uint64_t snapshot_seed_multiplier = 0x9e3779b97f4a7c15;

template <class Number>
void store_number(char* out, Number number) {
  std::memcpy(out, &number, sizeof number);
}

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
  put_u64(out, XXH3_64bits(out.data() + start, checksummed_bytes));
  out.resize(start + snapshot_header_bytes, '\0');
}

result<snapshot_id> decode_snapshot_header(std::string_view bytes, const std::string& path) {
  if (bytes.size() < snapshot_header_bytes || get_u64(bytes.data()) != snapshot_magic)
    return failure{errc::corrupted, path + ": offset 0: not a snapshot file"};
  const auto version = get_u32(bytes.data() + 8);
  // If the checksum matches with this program's version, then the version field is damaged.
  std::string repaired{bytes.substr(0, 8)};
  put_u32(repaired, snapshot_format_version);
  repaired += bytes.substr(12, checksummed_bytes - 12);
  if (version > snapshot_format_version &&
      get_u64(bytes.data() + checksummed_bytes) != XXH3_64bits(repaired.data(), repaired.size()))
    return newer_format_error(path, "written in snapshot format", version, snapshot_format_version);
  if (get_u64(bytes.data() + checksummed_bytes) != XXH3_64bits(bytes.data(), checksummed_bytes))
    return failure{errc::corrupted, path + ": offset 0: the snapshot header is damaged"};
  return snapshot_id{
      {get_u64(bytes.data() + 16)}, {get_u64(bytes.data() + 24)}, get_u64(bytes.data() + 32)};
}

snapshot_records snapshot_records_of(std::string_view header) {
  return static_cast<snapshot_records>(get_u32(header.data() + 12));
}

std::size_t begin_block(std::string& out) {
  const auto start = out.size();
  out.resize(start + snapshot_block_header_bytes);
  return start;
}

void end_block(const snapshot_id& id, snapshot_block_kind kind, std::string& out, std::size_t start,
               std::uint64_t offset) {
  const auto payload = std::string_view{out}.substr(start + snapshot_block_header_bytes);
  store_number(out.data() + start, static_cast<std::uint32_t>(payload.size()));
  store_number(out.data() + start + 4, static_cast<std::uint32_t>(kind));
  store_number(out.data() + start + 8, block_checksum(id, kind, payload, offset));
}

void append_block(const snapshot_id& id, snapshot_block_kind kind, std::string_view payload,
                  std::string& out, std::uint64_t out_offset) {
  const auto start = begin_block(out);
  out.append(payload);
  end_block(id, kind, out, start, out_offset + start);
}

std::optional<snapshot_block_header> decode_block_header(std::string_view bytes) {
  if (bytes.size() < snapshot_block_header_bytes) return std::nullopt;
  const auto kind = get_u32(bytes.data() + 4);
  if (kind < 1 || kind > static_cast<std::uint32_t>(snapshot_block_kind::log_records))
    return std::nullopt;
  return snapshot_block_header{get_u32(bytes.data()), static_cast<snapshot_block_kind>(kind),
                               get_u64(bytes.data() + 8)};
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
  if (payload.size() < 9 || payload.size() > 64 || get_u64(payload.data()) == 0)
    return std::nullopt;
  return store_name{std::string{payload.substr(8)}, get_u64(payload.data())};
}

void encode_footer(const snapshot_footer& footer, std::string& out) {
  put_u64(out, footer.consistent_index.value);
  put_u64(out, footer.records);
}

std::optional<snapshot_footer> decode_footer(std::string_view payload) {
  if (payload.size() != 16) return std::nullopt;
  return snapshot_footer{{get_u64(payload.data())}, get_u64(payload.data() + 8)};
}

std::uint64_t chunk_checksum(const snapshot_id& id, std::uint64_t offset, std::string_view bytes) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(),
                              id.salt ^ ((offset + 1) * snapshot_seed_multiplier));
}

}  // namespace understudy
