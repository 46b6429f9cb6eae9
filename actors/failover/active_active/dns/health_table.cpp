#include "actors/failover/active_active/dns/health_table.hpp"

#include <algorithm>
#include <utility>

namespace understudy::dns {

bool health_table::merge(node_id from, view_version version, check_states states, time_point now) {
  auto& [newest, past_incarnations] = history_[from];
  const bool restarted = version.incarnation != newest.incarnation;
  if (restarted ? past_incarnations.contains(version.incarnation)
                : version.sequence <= newest.sequence)
    return false;
  if (restarted) past_incarnations.insert(newest.incarnation);
  newest = version;
  states.resize(local_.size(), check_state::unknown);
  peers_[from] = {std::move(states), now};
  return true;
}

bool health_table::expire(time_point now) {
  return std::erase_if(peers_,
                       [&](const auto& each) { return now - each.second.received_at >= ttl_; }) > 0;
}

std::vector<health_votes> health_table::count_votes() const {
  std::vector<health_votes> votes(local_.size());
  auto add = [&votes](const check_states& states) {
    for (std::size_t i = 0; i < votes.size(); ++i) {
      votes[i].up += states[i] == check_state::up;
      votes[i].down += states[i] == check_state::down;
    }
  };
  add(local_);
  for (const auto& [node, view] : peers_) add(view.states);
  return votes;
}

}  // namespace understudy::dns
