#pragma once
/// How a snapshot lies on disk and goes over the wire. Pure: bytes in, values out.
///
/// A head of 64 bytes: magic u64, version u32, snapshot_records u32, index u64, epoch u64, salt
/// u64, check u64 (XXH3 of the 40 bytes before), zeros. Then blocks: length u32, kind u32, check
/// u64 (XXH3 of the payload, seeded by salt, offset, length and kind), payload. The last block is
/// the only one of kind end. Numbers are little endian.
///
/// A snapshot is fuzzy: its sessions, epochs and members are those at `index`, its records are each
/// as they were at some entry in [index, complete]. Since entries hold whole records, applying
/// those after `index` in order makes both exact, as soon as `complete` is reached.
///
/// Where the records lie on the disk by themselves (persistent_state.hpp), a snapshot taken for the
/// own use has none: a block of kind store says which records belong to it, and these are as they
/// were at some entry at or after `index`.
///
/// Invariant: a block verifies only in the snapshot and at the place that it was written for.
/// Source: fuzzy snapshots as ZooKeeper takes them (Hunt et al. 2010, 4.3).

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/bytes.hpp"
#include "runtime/storage/state/persistent_state.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace understudy {

constexpr std::uint32_t snapshot_format_version = 1;
constexpr std::size_t snapshot_header_bytes = 64;
constexpr std::size_t snapshot_block_header_bytes = 16;

/// Two snapshots of the same index differ, so each has a number of its own.
struct snapshot_id {
  log_index index;          ///< every entry up to here is in it
  understudy::epoch epoch;  ///< of that entry
  std::uint64_t salt = 0;
  friend constexpr auto operator<=>(const snapshot_id&, const snapshot_id&) = default;
};

enum class snapshot_block_kind : std::uint32_t {
  sessions = 1,
  records = 2,
  end = 3,
  epochs = 4,
  members = 5,
  store = 6
};

/// Says where the records of a snapshot are stored.
enum class snapshot_records : std::uint32_t {
  embedded = 0,  ///< in the snapshot's own `records` blocks
  external = 1   ///< in the database that the snapshot's `store` block names
};

struct snapshot_footer {
  log_index consistent_index;
  std::uint64_t records = 0;
};

void encode_snapshot_header(const snapshot_id& id, std::string& out,
                            snapshot_records records = snapshot_records::embedded);
/// `path` is named in the error: corrupted or newer_format.
result<snapshot_id> decode_snapshot_header(std::string_view bytes, const std::string& path);
/// Returns where the records are stored. decode_snapshot_head() must have accepted `head`.
snapshot_records snapshot_records_of(std::string_view header);

/// Leaves room for a block's head; what is then added to `to` is its payload.
std::size_t begin_block(std::string& out);
/// Ends the block that begins at `begun` in `to`, which lies at `offset` in the snapshot.
void end_block(const snapshot_id& id, snapshot_block_kind kind, std::string& out, std::size_t start,
               std::uint64_t offset);

struct snapshot_block_header {
  std::uint32_t length = 0;
  snapshot_block_kind kind = snapshot_block_kind::end;
  std::uint64_t checksum = 0;
};
/// Not verified yet: its length is only to be trusted as far as there are bytes.
std::optional<snapshot_block_header> decode_block_header(std::string_view bytes);
bool verify_block(const snapshot_id& id, const snapshot_block_header& header,
                  std::string_view payload, std::uint64_t offset);

void encode_record(std::string_view key, std::string_view value, std::string& out);
/// Calls each(key, value) for the records of a block; false: they are not well formed.
template <class Visitor>
[[nodiscard]] bool decode_records(std::string_view payload, Visitor&& visit) {
  while (!payload.empty()) {
    if (payload.size() < 8) return false;
    const std::uint64_t key = get_u32(payload.data());
    const std::uint64_t value = get_u32(payload.data() + 4);
    payload.remove_prefix(8);
    if (key + value > payload.size()) return false;
    visit(payload.substr(0, key), payload.substr(key, value));
    payload.remove_prefix(key + value);
  }
  return true;
}

void encode_store(const store_name& name, std::string& out);
std::optional<store_name> decode_store(std::string_view payload);

void encode_footer(const snapshot_footer& footer, std::string& out);
std::optional<snapshot_footer> decode_footer(std::string_view payload);

/// Of a part of a snapshot on its way to another node.
std::uint64_t chunk_checksum(const snapshot_id& id, std::uint64_t offset, std::string_view bytes);

}  // namespace understudy
