#pragma once
/// The follower's support for witnesses. A witness is a Raft member that votes and counts toward
/// quorums, but receives log entries and snapshots without record data (Raft thesis, 11.7.2).
///
/// A witness's log has the same indexes and epochs as a full log, so Raft's consistency check
/// cannot detect the missing data. The data directory is therefore flagged as a witness directory
/// before the first entry is accepted, and is never used as a full replica.

#include "actors/replication/leader_follower/follower.hpp"

namespace understudy::raft::witness {

/// Checks that the leader and the local data directory agree on whether this replica is a witness
/// (a voter that stores no records). `for_witness` is the leader's view. Returns false on a
/// mismatch, and the caller must then drop the leader's message.
///
/// On a mismatch, this function starts to write the leader's view to the data directory, so that a
/// later message is accepted. The exception is a non-empty witness directory, which cannot become a
/// full replica. That case is logged for the operator.
bool check_directory_kind(follower_actor* self, bool for_witness);

}  // namespace understudy::raft::witness
