#pragma once
/// Raft's log consistency check as pure functions: how a follower handles a gap, a conflict or
/// duplicate entries in an append request. Source: Raft thesis (Ongaro 2014), 3.5.

#include "messages/ids.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <cstddef>
#include <vector>

namespace understudy::raft::rules {

/// The result of the consistency check for one append request.
struct append_check {
  bool accepted = false;
  log_index hint;  ///< If rejected: the index from which the leader should resend entries.
  /// If rejected: true if the leader's log conflicts with locally committed entries, and the local
  /// log has no older entry to compare.
  bool diverged = false;
};
/// Checks that `log` contains the entry at `previous` with the epoch `previous_epoch`. A conflict
/// at or below the commit index `commit` is possible only after too many disks were lost. In that
/// case, the follower asks the leader to resend from below `commit`, to find where the two logs
/// diverge.
append_check match_previous(const change_log& log, log_index previous,
                            understudy::epoch previous_epoch, log_index commit);

/// Returns the number of leading `entries` that are already in `log` with the same epoch. The next
/// entry, if any, is new or conflicting. Skipping these entries makes duplicate and delayed append
/// requests harmless.
std::size_t count_already_present(const change_log& log, const std::vector<log_entry>& entries);

}  // namespace understudy::raft::rules
