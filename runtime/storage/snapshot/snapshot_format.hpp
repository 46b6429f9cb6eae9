#pragma once
/// The snapshot format, which is the same on disk and on the wire. This module only encodes and
/// decodes, and does no I/O.
///
/// A snapshot starts with a 64-byte header: magic (u64), version (u32), snapshot_records (u32),
/// index (u64), epoch (u64), salt (u64), the XXH3 of the preceding 40 bytes (u64), and zero
/// padding. Blocks follow. Each block has a length (u32), a kind (u32), a checksum (u64) and a
/// payload. The checksum is the XXH3 of the payload, seeded by salt, offset, length and kind. Only
/// the last block has the kind `end`. Numbers are little endian.
///
/// Writes continue while a snapshot is taken, so the snapshot is fuzzy, as in ZooKeeper (Hunt et
/// al. 2010, section 4.3). The client sessions, the history of epochs (Raft terms) and the group
/// members are exact as of the log entry `index`. Each record has its value as of some entry from
/// `index` to `consistent_index`, the last entry applied when the snapshot ended. To get an exact
/// state, a replica loads the snapshot and then replays the log from `index` to `consistent_index`.
/// Replaying an entry twice is harmless, because log entries hold whole records.
///
/// If the state engine persists the records itself (see persistent_state.hpp), a snapshot for local
/// use contains no records. Instead, a `store` block names the database, which holds the state as
/// of some entry at or after `index`.
///
/// A multi-writer replica uses the same container to send a peer `log_records` blocks, which hold
/// all concurrent versions of the records, followed by the entries that were written during the
/// transfer.
///
/// Invariant: a block passes its checksum only in the snapshot and at the offset that the block was
/// written for.

#include <understudy/error.hpp>

#include "messages/ids.hpp"
#include "runtime/core/bytes.hpp"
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

/// Identifies a snapshot. Snapshots are taken while writes continue, so two snapshots at the same
/// log index can differ. The salt tells such snapshots apart.
struct snapshot_id {
  log_index index;          ///< The snapshot includes all entries up to this index.
  understudy::epoch epoch;  ///< Epoch of the entry at `index`.
  std::uint64_t salt = 0;
  friend constexpr auto operator<=>(const snapshot_id&, const snapshot_id&) = default;
};

enum class snapshot_block_kind : std::uint32_t {
  sessions = 1,
  records = 2,
  end = 3,
  epochs = 4,
  members = 5,
  store = 6,
  log_records = 7  ///< Log records of a multi-writer replica, each preceded by its length.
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
/// Decodes a snapshot header. Fails with `corrupted` or `newer_format`. `path` is used only in the
/// error message.
result<snapshot_id> decode_snapshot_header(std::string_view bytes, const std::string& path);
/// Returns whether a snapshot embeds its records or refers to an external database.
/// decode_snapshot_header() must have accepted the snapshot's `header`.
snapshot_records snapshot_records_of(std::string_view header);

/// Reserves room for a block header in `out`, and returns the block's start position. The caller
/// then appends the payload and calls end_block().
std::size_t begin_block(std::string& out);
/// Fills in the header of the block that starts at position `start` in `out`. `offset` is the
/// block's offset in the snapshot file.
void end_block(const snapshot_id& id, snapshot_block_kind kind, std::string& out, std::size_t start,
               std::uint64_t offset);

/// Appends a whole block to `out`, whose first byte is at `out_offset` in the snapshot file.
void append_block(const snapshot_id& id, snapshot_block_kind kind, std::string_view payload,
                  std::string& out, std::uint64_t out_offset);

struct snapshot_block_header {
  std::uint32_t length = 0;
  snapshot_block_kind kind = snapshot_block_kind::end;
  std::uint64_t checksum = 0;
};
/// Decodes a block header, or returns nullopt if the header is truncated or has an unknown kind.
/// The length is unverified, so the caller must check the length against the available bytes.
std::optional<snapshot_block_header> decode_block_header(std::string_view bytes);
bool verify_block(const snapshot_id& id, const snapshot_block_header& header,
                  std::string_view payload, std::uint64_t offset);

void encode_record(std::string_view key, std::string_view value, std::string& out);
/// Calls visit(key, value) for each record in a block's payload. Returns false if the payload is
/// malformed.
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

/// Returns the checksum that protects a snapshot chunk during transfer to another node.
std::uint64_t chunk_checksum(const snapshot_id& id, std::uint64_t offset, std::string_view bytes);

}  // namespace understudy
