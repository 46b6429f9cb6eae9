#pragma once
/// The follower's support for witnesses. A witness is a Raft member that votes and counts toward
/// quorums, but receives log entries and snapshots without record data (Raft thesis, 11.7.2).
///
/// A witness's log has the same indexes and epochs as a full log, so Raft's consistency check
/// cannot detect the missing data. The data directory is therefore flagged as a witness directory
/// before the first entry is accepted, and is never used as a full replica.

#include "actors/leader_follower/follower.hpp"

namespace understudy::witness {

/// Returns true if the witness flag of the data directory equals `for_witness`, the flag in the
/// leader's message. On false, the caller must drop the message.
///
/// On a mismatch, this function starts to persist the leader's flag, so that a later message is
/// accepted. The exception is a non-empty witness directory, which cannot become a full replica.
/// That case is logged for the operator.
bool check_directory_kind(follower_actor* self, bool for_witness);

}  // namespace understudy::witness
