#pragma once
/// Encodes the metadata blocks of a Raft replica's snapshot file, meaning all blocks except the
/// records. This module does no I/O.

#include "actors/replication/leader_follower/membership/configuration.hpp"
#include "actors/replication/leader_follower/recovery/epoch_history.hpp"
#include "actors/replication/leader_follower/requests/client_sessions.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <string>

namespace understudy::raft {

/// Returns the blocks that precede the records: header, client sessions, epoch history and group
/// configuration.
std::string encode_snapshot_prefix(const snapshot_info& info, const client_sessions& sessions,
                                   const epoch_history& epochs, const group_configuration& members);
/// Appends the end block to `out`. `offset` is the block's position in the snapshot file.
void encode_snapshot_end(const snapshot_info& info, std::string& out, std::uint64_t offset);
/// Returns a complete snapshot file that contains no records and instead references the files of a
/// disk-based storage engine.
std::string encode_snapshot_without_records(const snapshot_info& info,
                                            const client_sessions& sessions,
                                            const epoch_history& epochs,
                                            const group_configuration& members);

}  // namespace understudy::raft
