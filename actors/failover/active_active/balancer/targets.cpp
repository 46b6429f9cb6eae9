#include "actors/failover/active_active/balancer/targets.hpp"

#include <algorithm>

namespace understudy {

void target::set_state(instance_state next, time_point now) {
  if (next == instance_state::running && state != next) {
    // The first start is no recovery, so a new instance gets its full share at once.
    if (has_run) health.record_recovery(now);
    has_run = true;
  }
  state = next;
}

void target_table::set_nodes(const std::vector<peer>& nodes) {
  // Forget the nodes that have left the cluster.
  std::erase_if(targets_, [&](const target& each) {
    return std::ranges::find(nodes, each.node, &peer::id) == nodes.end();
  });

  // Add the new nodes, and note which nodes are leaving.
  for (const auto& each : nodes) {
    auto* known = find(each.id);
    if (known == nullptr) known = &targets_.emplace_back(target{each.id});
    known->is_draining = each.membership != node_membership::active;
  }
}

target* target_table::find(node_id node) {
  const auto found = std::ranges::find(targets_, node, &target::node);
  return found == targets_.end() ? nullptr : &*found;
}

target* target_table::choose(time_point now, random_source& random,
                             std::span<const node_id> excluded) {
  // Admit one rank after the other, until there is a candidate. In panic mode, the ejected
  // instances are admitted from the start.
  const auto first_rank = is_in_panic(now) ? rank::ejected : rank::healthy;
  for (const auto worst : {first_rank, rank::ejected, rank::draining, rank::too_far}) {
    // Collect the running instances of the admitted ranks, with their loads.
    candidates_.clear();
    for (std::size_t i = 0; i < targets_.size(); ++i) {
      const auto& each = targets_[i];
      if (each.state != instance_state::running || rank_of(each, now) > worst) continue;
      if (std::ranges::count(excluded, each.node) > 0) continue;
      candidates_.push_back({i, each.in_flight(), each.health.weight(now)});
    }
    if (candidates_.empty()) continue;

    // Balance among them.
    const auto chosen = choose_power_of_two(candidates_, random.next());
    return &targets_[candidates_[chosen].target];
  }
  return nullptr;
}

bool target_table::record_failure(target& failed, time_point now) {
  // Calls that were in flight at the ejection may still fail, and must not prolong it.
  if (failed.health.is_ejected(now)) return false;
  const bool has_failed_too_often = failed.health.record_failure();
  if (!has_failed_too_often) return false;

  // If the calls fail everywhere, ejecting every node would only overload the last ones.
  std::size_t known = 0;
  std::size_t ejected = 0;
  for (const auto& each : targets_) {
    if (each.has_run) ++known;
    if (each.health.is_ejected(now)) ++ejected;
  }
  if (!can_eject(ejected, known)) return false;
  failed.health.eject(now);
  return true;
}

target_table::rank target_table::rank_of(const target& candidate, time_point now) {
  if (candidate.is_too_far) return rank::too_far;
  if (candidate.is_draining) return rank::draining;
  return candidate.health.is_ejected(now) ? rank::ejected : rank::healthy;
}

/// Counts the failed nodes, but not the draining nodes, which leave on purpose.
bool target_table::is_in_panic(time_point now) const {
  std::size_t known = 0;
  std::size_t usable = 0;
  for (const auto& each : targets_) {
    if (!each.has_run || each.is_draining) continue;
    ++known;
    if (each.state == instance_state::running && !each.health.is_ejected(now)) ++usable;
  }
  return should_panic(usable, known);
}

}  // namespace understudy
