#pragma once
/// What a replica's snapshots hold beside the records, as bytes. Pure.

#include "actors/leader_follower/membership/configuration.hpp"
#include "actors/leader_follower/recovery/epoch_history.hpp"
#include "actors/leader_follower/requests/client_sessions.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"

#include <string>

namespace understudy {

/// Head, sessions, epochs, members: what comes before the records.
std::string encode_snapshot_prefix(const snapshot_info& info, const client_sessions& sessions,
                                   const epoch_history& epochs, const group_configuration& members);
/// A block of kind end, which lies at `offset`; added to `to`.
void encode_snapshot_end(const snapshot_info& info, std::string& out, std::uint64_t offset);
/// All of a snapshot that has no records, but names those that belong to it.
std::string encode_snapshot_without_records(const snapshot_info& info,
                                            const client_sessions& sessions,
                                            const epoch_history& epochs,
                                            const group_configuration& members);

}  // namespace understudy
