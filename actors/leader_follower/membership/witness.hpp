#pragma once
/// A follower that is a witness: it votes and counts, and gets entries and snapshots without data.
///
/// Its directory has no records, and its log looks as good as the leader's. So the directory is
/// marked before it takes the first entry, and is never opened as a replica's.

#include "actors/leader_follower/follower.hpp"

namespace understudy::witness {

/// Whether what the leader sends is for a directory like this one. If not, one becomes a witness's,
/// and an empty one a replica's, durably; then the leader's next request is. A witness's that is
/// not empty becomes no replica's: that is reported, and nothing is taken.
bool check_directory_kind(follower_actor* self, bool for_witness);

}  // namespace understudy::witness
