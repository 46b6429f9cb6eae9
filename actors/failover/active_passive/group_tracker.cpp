#include "actors/failover/active_passive/group_tracker.hpp"

#include "runtime/node/telemetry/metrics.hpp"

#include <algorithm>

namespace understudy::active_passive {

obstacle node_conditions::ineligibility() const {
  // The first condition that holds is the one that the operator sees, so the most lasting come
  // first.
  using kind = obstacle_kind;
  if (stopping) return {kind::stopping, "the node is shutting down", "start the node again"};
  if (witness) return {kind::witness, "the node is a witness"};
  if (!exclusion.empty()) return {kind::excluded, exclusion};
  if (checks_pending) return {kind::checks_pending, health_error, "wait a few seconds"};
  if (maintenance)
    return {kind::maintenance, "the node is in maintenance", "turn maintenance mode off"};
  if (!link_error.empty()) return {kind::link, link_error, "repair the link"};
  if (!health_error.empty())
    return {kind::check, health_error, "repair the server that fails the check"};
  return {};
}

void update_role_metrics(metrics& registry, const role_changed& change) {
  const metrics::labels labels{{"group", change.group}};
  registry.make_gauge("understudy_vip_active", "1 when this node holds the addresses", labels)
      .set(change.new_role == role::active ? 1 : 0);
  registry.make_gauge("understudy_vip_epoch", "Newest epoch of the group", labels)
      .set(static_cast<double>(change.epoch.value));
  if (change.new_role == role::active)
    registry.make_counter("understudy_vip_takeovers_total", "Times this node became active", labels)
        .add();
}

peer_timing timing_of(message::FailoverHeartbeat::Reader heartbeat) {
  // The values come from a peer, and must not overflow in later arithmetic.
  const auto bounded = [](std::uint64_t micros) -> duration {
    constexpr std::uint64_t week_micros = 7 * 86'400'000'000;
    return std::chrono::microseconds{std::min(micros, week_micros)};
  };
  return {{bounded(heartbeat.getIntervalMicros()), heartbeat.getMissedHeartbeats()},
          bounded(heartbeat.getLeaseMicros())};
}

void previous_active::merge(const previous_active& other) {
  if (other.node.is_none() || other.epoch < epoch) return;

  // A newer activation replaces this one. Of the same activation, a peer may know the graceful end.
  if (other.epoch > epoch || node.is_none())
    *this = other;
  else if (other.node == node)
    graceful = graceful || other.graceful;
}

void group_tracker::adopt(const node_conditions& current, const group_timing& timing,
                          time_point now) {
  const bool has_link_returned = !local.link_error.empty() && current.link_error.empty();
  if (has_link_returned && timing.startup_listen > duration{0}) connected_at = now;
  local = current;
}

node_id group_tracker::current_active(time_point now, duration timeout) const {
  std::optional<rules::claim> best;
  for (const auto& [node, peer] : peers) {
    if (!peer.is_active() || !peer.was_heard_within(timeout, now)) continue;
    // Two peers can be active for a while, and the one with the higher claim will remain.
    const rules::claim claim{peer.epoch, peer.priority, node};
    if (!best || rules::outranks(claim, *best)) best = claim;
  }
  return best ? best->node : node_id{};
}

std::vector<rules::contender> group_tracker::contenders(time_point now, duration timeout) const {
  std::vector<rules::contender> eligible;
  for (const auto& [node, peer] : peers) {
    const bool is_standby = peer.role == message::FailoverRole::PASSIVE ||
                            peer.role == message::FailoverRole::CANDIDATE;
    const bool is_alive = !peer.left_at && peer.was_heard_within(timeout, now);
    if (is_standby && is_alive) eligible.push_back({peer.priority, node, peer.is_reluctant});
  }
  return eligible;
}

obstacle group_tracker::ineligibility() const {
  // The supervisor's conditions take precedence over the conflict that a role has found.
  if (auto found = local.ineligibility()) return found;
  if (!address_conflict) return {};
  return {obstacle_kind::conflict, *address_conflict, "remove the address there"};
}

bool group_tracker::is_member_mac(const hardware_address& mac) const {
  return std::any_of(peers.begin(), peers.end(),
                     [&mac](const auto& peer) { return peer.second.mac_address == mac; });
}

}  // namespace understudy::active_passive
