#include "actors/failover/active_active/dns/health_table.hpp"

#include <algorithm>
#include <utility>

namespace understudy::dns {

bool health_table::merge(node_id from, view_version version, check_states states, time_point now) {
  auto& [newest, past_incarnations] = history_[from];

  // Incarnations are not ordered, so a report is stale if it comes from a process that another has
  // already replaced. Within one process, the sequence number decides.
  if (version.incarnation != newest.incarnation) {
    if (past_incarnations.contains(version.incarnation)) return false;
    past_incarnations.insert(newest.incarnation);
  } else if (version.sequence <= newest.sequence) {
    return false;
  }
  newest = version;

  // count_votes() needs one state for each target.
  states.resize(local_.size(), check_state::unknown);
  peers_[from] = {std::move(states), now};
  return true;
}

bool health_table::expire(time_point now) {
  const auto has_expired = [&](const auto& each) { return now - each.second.received_at >= ttl_; };
  const auto erased = std::erase_if(peers_, has_expired);
  return erased > 0;
}

std::vector<health_votes> health_table::count_votes() const {
  std::vector<health_votes> votes(local_.size());
  auto add = [&votes](const check_states& states) {
    for (std::size_t i = 0; i < votes.size(); ++i) {
      // A node that has no result for the target yet abstains.
      if (states[i] == check_state::up) ++votes[i].up;
      if (states[i] == check_state::down) ++votes[i].down;
    }
  };
  add(local_);
  for (const auto& [node, view] : peers_) add(view.states);
  return votes;
}

}  // namespace understudy::dns
