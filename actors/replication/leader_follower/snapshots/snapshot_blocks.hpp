#pragma once
/// Encodes the metadata blocks of a Raft replica's snapshot file, meaning all blocks except the
/// records. This module does no I/O.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "actors/replication/leader_follower/recovery/epoch_history.hpp"
#include "actors/replication/leader_follower/requests/client_sessions.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <string>

namespace understudy::raft {

/// Returns the first blocks: header, client sessions, epoch history, group configuration and, with
/// a disk-based storage engine, the reference to its files. The keys and the records follow.
std::string encode_snapshot_prefix(const snapshot_info& info, const client_sessions& sessions,
                                   const epoch_history& epochs, const group_configuration& members);
/// Appends a block with the idempotency keys at `position` to `out`, whose first byte is at
/// `out_offset` in the snapshot file. See client_sessions::save_keys().
std::optional<idempotency_table::cursor> encode_snapshot_keys(
    const snapshot_info& info, const client_sessions& sessions, idempotency_table::cursor position,
    std::size_t bytes_max, std::string& out, std::uint64_t out_offset);
/// Appends the end block to `out`. `offset` is the block's position in the snapshot file.
void encode_snapshot_end(const snapshot_info& info, std::string& out, std::uint64_t offset);

}  // namespace understudy::raft
