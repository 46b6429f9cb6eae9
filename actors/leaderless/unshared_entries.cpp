#include "actors/leaderless/unshared_entries.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>

namespace us::leaderless {

log_index first_unshared(const multi_writer::log_contents& log,
                         const multi_writer::store::own_tail& own,
                         const std::vector<crdt::version_vector>& others) {
  const auto elsewhere = [&](const multi_writer::bundle_range& what) {
    return std::ranges::any_of(others, [&](const auto& has) { return has.covers(what.end()); });
  };
  if (mutant(bug::own_tail_kept)) return {};
  if (others.empty() || own.last < log.first() || elsewhere(log.at(own.last))) return {};
  const auto origin = log.at(own.last).origin;
  log_index first;
  bool others_go_too = true;  // what lies behind it in the log is cut as well
  for (auto index = log.last(); index >= log.first(); index = index.previous()) {
    const auto& range = log.at(index);
    const bool known = !range.none() && elsewhere(range);
    if (range.origin != origin) {
      others_go_too = others_go_too && known;
    } else {
      if (known) break;
      if (!others_go_too) return {};
      first = index;
    }
  }
  return first > own.told_before ? first : log_index{};
}

}  // namespace us::leaderless
