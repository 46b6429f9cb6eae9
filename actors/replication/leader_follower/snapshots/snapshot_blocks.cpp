#include "actors/replication/leader_follower/snapshots/snapshot_blocks.hpp"

namespace understudy::raft {

namespace {

/// Appends one block to `out`, which must hold the snapshot from file offset 0.
template <class Fill>
void add_block(const snapshot_info& info, snapshot_block_kind kind, std::string& out, Fill fill) {
  const auto block_start = begin_block(out);
  fill(out);
  end_block(info.id, kind, out, block_start, block_start);
}

}  // namespace

std::string encode_snapshot_prefix(const snapshot_info& info, const client_sessions& sessions,
                                   const epoch_history& epochs,
                                   const group_configuration& members) {
  std::string bytes;
  encode_snapshot_header(
      info.id, bytes,
      info.contains_records() ? snapshot_records::embedded : snapshot_records::external);

  // The state other than the records. It is written in one piece, and so is exact at the snapshot's
  // index.
  add_block(info, snapshot_block_kind::sessions, bytes,
            [&](std::string& out) { sessions.save_clients(out); });
  add_block(info, snapshot_block_kind::epochs, bytes, [&](std::string& out) { epochs.save(out); });
  add_block(info, snapshot_block_kind::members, bytes,
            [&](std::string& out) { members.save(out); });

  // A disk-based engine keeps the records in its own files, which the snapshot only names.
  if (!info.contains_records())
    add_block(info, snapshot_block_kind::store, bytes,
              [&](std::string& out) { encode_store(info.store, out); });
  return bytes;
}

std::optional<idempotency_table::cursor> encode_snapshot_keys(
    const snapshot_info& info, const client_sessions& sessions, idempotency_table::cursor position,
    std::size_t bytes_max, std::string& out, std::uint64_t out_offset) {
  const auto block_start = begin_block(out);
  const auto rest = sessions.save_keys(position, bytes_max, out);
  end_block(info.id, snapshot_block_kind::sessions, out, block_start, out_offset + block_start);
  return rest;
}

void encode_snapshot_end(const snapshot_info& info, std::string& out, std::uint64_t offset) {
  const auto block_start = begin_block(out);
  // The footer counts only the records embedded in the file.
  encode_footer({info.consistent_index, info.contains_records() ? info.records : 0}, out);
  end_block(info.id, snapshot_block_kind::end, out, block_start, offset);
}

}  // namespace understudy::raft
