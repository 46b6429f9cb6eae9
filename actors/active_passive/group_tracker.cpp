#include "actors/active_passive/group_tracker.hpp"

#include "runtime/metrics.hpp"

#include <algorithm>

namespace understudy::active_passive {

std::string node_conditions::ineligible_reason() const {
  if (stopping) return "the node is shutting down";
  if (witness) return "the node is a witness";
  if (!exclusion.empty()) return exclusion;
  if (maintenance) return "the node is in maintenance";
  if (!link_error.empty()) return link_error;
  return health_error;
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

void previous_active::merge(const previous_active& other) {
  if (other.node.is_none() || other.epoch < epoch) return;
  if (other.epoch > epoch || node.is_none())
    *this = other;
  else if (other.node == node)
    graceful = graceful || other.graceful;
}

node_id group_tracker::current_active(time_point now, duration timeout) const {
  std::optional<rules::claim> best;
  for (const auto& [node, peer] : peers) {
    if (!peer.is_active() || !peer.last_contact || now - *peer.last_contact >= timeout) continue;
    const rules::claim claim{peer.epoch, peer.priority, node};
    if (!best || rules::outranks(claim, *best)) best = claim;
  }
  return best ? best->node : node_id{};
}

std::vector<rules::contender> group_tracker::contenders(time_point now, duration timeout) const {
  std::vector<rules::contender> eligible;
  for (const auto& [node, peer] : peers) {
    const bool is_eligible = peer.role == message::FailoverRole::PASSIVE ||
                             peer.role == message::FailoverRole::CANDIDATE;
    if (is_eligible && !peer.left_at && peer.last_contact && now - *peer.last_contact < timeout)
      eligible.push_back({peer.priority, node});
  }
  return eligible;
}

std::string group_tracker::ineligible_reason() const {
  const auto local_reason = local.ineligible_reason();
  return local_reason.empty() ? address_conflict : local_reason;
}

bool group_tracker::is_member_mac(const hardware_address& mac) const {
  return std::any_of(peers.begin(), peers.end(),
                     [&mac](const auto& peer) { return peer.second.mac_address == mac; });
}

}  // namespace understudy::active_passive
