#include "actors/leaderless/divergent_tail.hpp"

#include "runtime/mutants.hpp"

#include <algorithm>

namespace understudy::leaderless {

log_index first_divergent_index(const multi_writer::log_directory& log,
                                const multi_writer::store::local_tail& tail,
                                const std::vector<crdt::version_vector>& peer_vectors) {
  const auto elsewhere = [&](const multi_writer::entry_range& what) {
    return std::ranges::any_of(peer_vectors,
                               [&](const auto& has) { return has.covers(what.last_dot()); });
  };
  if (mutant(bug::divergent_tail_kept)) return {};
  if (peer_vectors.empty() || tail.last < log.first() || elsewhere(log.at(tail.last))) return {};
  const auto origin = log.at(tail.last).origin;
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
  return first > tail.acknowledged_index ? first : log_index{};
}

}  // namespace understudy::leaderless
