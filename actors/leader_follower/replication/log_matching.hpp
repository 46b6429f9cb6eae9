#pragma once
/// Whether entries fit what a follower's log has: what it does with a gap, with a conflict, and
/// with entries that it has. Pure. Source: Ongaro's thesis 3.5.

#include "messages/ids.hpp"
#include "runtime/storage/log/change_log.hpp"

#include <cstddef>
#include <vector>

namespace understudy::rules {

/// What a follower does with an append request (3.5).
struct append_verdict {
  bool accepted = false;
  log_index hint;  ///< refused: the leader should go on from here
  /// Refused: it lacks what is committed here, and nothing older is left to compare.
  bool diverged = false;
};
/// `commit` can conflict only when too many disks were lost: then the place is looked for where it
/// begins.
append_verdict match_previous(const change_log& log, log_index previous,
                              understudy::epoch previous_epoch, log_index commit);

/// How many of the entries (the first at index `first`) are there already with the same epoch; the
/// next one, if any, is new or conflicts. A repeated or late request so changes nothing.
std::size_t count_already_present(const change_log& log, const std::vector<log_entry>& entries);

}  // namespace understudy::rules
