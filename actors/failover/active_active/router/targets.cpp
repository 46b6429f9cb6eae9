#include "actors/failover/active_active/router/targets.hpp"

#include <algorithm>

namespace understudy {

target_table::target_table(const std::vector<peer>& nodes) {
  (void)set_nodes(nodes);
}

std::vector<std::size_t> target_table::set_nodes(const std::vector<peer>& nodes) {
  std::vector<std::size_t> removed;
  for (std::size_t i = 0; i < targets_.size(); ++i) {
    auto& t = targets_[i];
    if (const auto found = std::ranges::find(nodes, t.node, &peer::id); found != nodes.end()) {
      t.membership = found->membership;
    } else if (!t.is_removed()) {
      t.membership.reset();
      t.session = {};
      t.session_nonce = 0;
      t.ever_connected = false;
      t.health = {};
      removed.push_back(i);
    }
  }
  for (const auto& each : nodes)
    if (!find(each.id)) add(each);
  return removed;
}

void target_table::add(const peer& node) {
  target added{.node = node.id,
               .name = node.name,
               .health = {},
               .session = {},
               .next_sequence = {1},
               .in_flight = {},
               .membership = node.membership};
  const auto unused = std::ranges::find_if(
      targets_, [](const target& t) { return t.is_removed() && t.in_flight.empty(); });
  if (unused == targets_.end()) return targets_.push_back(std::move(added));
  // Pending calls may still name sequence numbers that the removed node has rejected.
  added.next_sequence = unused->next_sequence;
  *unused = std::move(added);
}

std::optional<std::size_t> target_table::find(node_id node) const {
  for (std::size_t i = 0; i < targets_.size(); ++i)
    if (targets_[i].node == node) return i;
  return std::nullopt;
}

bool target_table::is_healthy(const target& t, time_point now) const {
  return !t.session.is_none() && !t.is_draining() && !t.health.is_down() &&
         !t.health.is_ejected(now);
}

std::size_t target_table::healthy_count(time_point now) const {
  return static_cast<std::size_t>(
      std::ranges::count_if(targets_, [&](const target& t) { return is_healthy(t, now); }));
}

void target_table::collect_candidates(time_point now, const exclusion_filter& is_excluded,
                                      bool healthy_only, bool draining) {
  for (std::size_t i = 0; i < targets_.size(); ++i) {
    const auto& t = targets_[i];
    if (t.session.is_none() || t.in_flight.size() >= in_flight_max || t.is_draining() != draining)
      continue;
    if (healthy_only && !is_healthy(t, now)) continue;
    if (is_excluded && is_excluded(i)) continue;
    candidates_.push_back({i, t.in_flight.size(), t.health.weight(now)});
  }
}

std::optional<std::size_t> target_table::choose(time_point now, random_source& random,
                                                const exclusion_filter& is_excluded,
                                                tier lowest_tier) {
  // The panic threshold counts failed nodes but not draining nodes, which leave on purpose.
  const auto active_count = static_cast<std::size_t>(std::ranges::count_if(
      targets_, [](const target& t) { return t.ever_connected && !t.is_draining(); }));
  const bool panic = lowest_tier == tier::any && should_panic(healthy_count(now), active_count);
  candidates_.clear();
  if (!panic) collect_candidates(now, is_excluded, true, false);
  if (lowest_tier == tier::any && candidates_.empty())
    collect_candidates(now, is_excluded, false, false);
  if (lowest_tier == tier::any && candidates_.empty())
    collect_candidates(now, is_excluded, false, true);
  if (candidates_.empty()) return std::nullopt;
  if (candidates_.size() == 1) return candidates_.front().target;
  return candidates_[choose_power_of_two(candidates_, random.next())].target;
}

bool target_table::record_failure(std::size_t index, time_point now) {
  auto& t = targets_[index];
  if (t.health.is_ejected(now) || !t.health.record_failure()) return false;
  std::size_t known = 0;
  std::size_t ejected = 0;
  for (const auto& other : targets_) {
    known += other.ever_connected ? 1u : 0u;
    ejected += other.health.is_ejected(now) ? 1u : 0u;
  }
  if (!can_eject(ejected, known)) return false;
  t.health.eject(now);
  return true;
}

}  // namespace understudy
