#include "actors/leader_follower/replication/log_matching.hpp"

#include "actors/leader_follower/replication/commit_rules.hpp"
#include "runtime/mutants.hpp"
#include "runtime/probe.hpp"

#include <algorithm>
#include <functional>

namespace us::rules {

append_verdict match_previous(const change_log& log, log_index previous, us::epoch previous_epoch,
                              log_index commit) {
  if (mutant(bug::gap_accepted) && previous > log.last_index()) return {true, {}};
  if (previous > log.last_index()) probe(rare::append_after_gap);
  if (previous > log.last_index()) return {false, log.last_index().next()};
  auto here = log.epoch_at(previous);
  if (here && (*here == previous_epoch || mutant(bug::previous_epoch_unchecked))) return {true, {}};
  probe(rare::append_of_conflict);
  // Skip back over the whole conflicting epoch at once, but not below what is committed, unless
  // that is what conflicts.
  const bool overrules = here && previous <= commit;
  const auto floor = overrules ? log_index{} : commit;
  auto back = previous;
  while (here && back > floor && back > log.first_index() && log.epoch_at(back.previous()) == here)
    back = back.previous();
  return {false, std::max(std::max(back, floor.next()), log.first_index()),
          overrules && previous < log.first_index()};
}

log_index majority_match(std::vector<log_index> matches) {
  if (matches.empty()) return {};
  std::ranges::sort(matches, std::greater<>{});
  return matches[majority(matches.size()) - 1];
}

std::size_t already_present(const change_log& log, const std::vector<log_entry>& entries) {
  std::size_t count = 0;
  for (const auto& entry : entries) {
    if (entry.index > log.last_index() || log.epoch_at(entry.index) != entry.epoch) break;
    ++count;
  }
  return count;
}

}  // namespace us::rules
