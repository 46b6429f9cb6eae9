#include "actors/replication/leader_follower/log/log_matching.hpp"

#include "actors/replication/leader_follower/log/commit_rules.hpp"

#include <algorithm>
#include <functional>

namespace understudy::raft::rules {

append_check match_previous(const change_log& log, log_index previous,
                            understudy::epoch previous_epoch, log_index commit) {
  // A gap: the leader must go back to the end of this log.
  if (previous > log.last_index()) return {false, log.last_index().next()};
  auto local_epoch = log.epoch_at(previous);
  if (local_epoch && *local_epoch == previous_epoch) return {true, {}};

  // The local entry was compacted, so its epoch is unknown. But epochs never decrease along a log.
  // If the leader's entry has a newer epoch than the last compacted one, the two entries must
  // differ, although the local one was committed.
  if (!local_epoch && previous_epoch > *log.epoch_at(log.first_index().previous()))
    return {.accepted = false, .hint = log.first_index(), .diverged = true};

  // The entries conflict. Find the first local entry of the conflicting epoch, so that the leader
  // skips the whole epoch in one step. Normally the search stops at the commit index, up to which
  // the logs must match. If the conflict is at or below that index, it goes further back.
  const bool diverged = local_epoch && previous <= commit;
  const auto floor = diverged ? log_index{} : commit;
  const auto lowest = std::max(floor, log.first_index());
  auto conflict_start = previous;
  while (local_epoch && conflict_start > lowest &&
         log.epoch_at(conflict_start.previous()) == local_epoch)
    conflict_start = conflict_start.previous();

  return {.accepted = false,
          .hint = std::max({conflict_start, floor.next(), log.first_index()}),
          .diverged = diverged && previous < log.first_index()};
}

log_index majority_match(std::span<log_index> matches) {
  if (matches.empty()) return {};
  // With the matches 9, 7 and 4, the second of three voters makes the majority, so the result is 7.
  std::ranges::sort(matches, std::greater<>{});
  return matches[majority(matches.size()) - 1];
}

std::size_t count_already_present(const change_log& log, const std::vector<log_entry>& entries) {
  std::size_t count = 0;
  for (const auto& entry : entries) {
    if (entry.index > log.last_index() || log.epoch_at(entry.index) != entry.epoch) break;
    ++count;
  }
  return count;
}

}  // namespace understudy::raft::rules
