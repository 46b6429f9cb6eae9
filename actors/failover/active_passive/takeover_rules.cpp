// Terms, besides those of the header:
// - `view_` is this node's record of the group, and `cluster_` is the cluster view.
// - The *rivals* are the granters that could be active.
// - An *overrule* is an operator's `guard takeover`, which lifts the waits after a start.
// - A *selector* is a component outside the group that chooses the active node. Without one, the
//   group elects by priority.
// - An empty `obstacle` means that nothing is in the way.
#include "actors/failover/active_passive/takeover_rules.hpp"

#include "actors/failover/active_passive/leases/lease_rules.hpp"

#include <algorithm>

namespace understudy::active_passive::rules {

takeover_rules::takeover_rules(const group& settings, const group_tracker& view,
                               const cluster_view& cluster, node_id self, time_point now)
    : group_(settings),
      view_(view),
      cluster_(cluster),
      granters_(granters_of(cluster, settings.name).replicas),
      self_(self),
      now_(now) {}

/// Returns the record of `peer`, or a default record if the peer was never heard.
const tracked_peer& takeover_rules::state_of(node_id peer) const {
  static const auto& never_heard = *new tracked_peer{};
  const auto found = view_.peers.find(peer);
  return found == view_.peers.end() ? never_heard : found->second;
}

std::string takeover_rules::name_of(node_id node) const {
  const auto* found = cluster_.find(node);
  return found == nullptr ? "a removed node" : found->name;
}

bool takeover_rules::is_silent(node_id peer) const {
  return !state_of(peer).was_heard_within(group_.timing.heartbeat_timeout(), now_);
}

bool takeover_rules::is_vouched_down(node_id peer) const {
  const auto& permission = view_.last_overrule;
  if (now_ >= permission.ends_at) return false;
  return std::ranges::count(permission.vouched_down, peer) > 0 &&
         state_of(peer).last_contact < permission.given_at;
}

bool takeover_rules::may_rely_on_shutdown(const tracked_peer& leaving) const {
  if (!group_.fence) return true;

  // The active node tells restarted peers which nodes are stopped. That list cannot name this node
  // if this node is the active one, or if the active node has heard this node.
  const auto& active = state_of(view_.previous.node);
  if (view_.previous.node == self_ || active.knows_this_node) return true;

  // Without an active node, nobody has such a list.
  return !leaving.hears_active && !active.is_active();
}

std::vector<node_id> takeover_rules::rivals() const {
  auto found = granters_;
  std::erase_if(found, [this](node_id each) {
    return each == self_ || std::ranges::count(group_.witnesses, each) > 0;
  });
  return found;
}

bool takeover_rules::has_heard_group(time_point since) const {
  const auto was_heard = [since](const tracked_peer& peer) { return peer.last_contact >= since; };
  for (const auto& [node, peer] : view_.peers)
    if (peer.is_active() && was_heard(peer)) return true;

  // Without granters, the node has no cluster view yet, and does not know whom to wait for.
  if (granters_.empty()) return false;
  return std::ranges::all_of(rivals(), [&](node_id each) {
    return was_heard(state_of(each)) || state_of(each).stopped_at;
  });
}

/// Returns true if this node hears a majority of the granters, none of which hears an active node.
bool takeover_rules::is_in_majority_without_active() const {
  std::size_t members = 0;
  for (const auto each : granters_) {
    if (each != self_ && is_silent(each)) continue;
    if (state_of(each).hears_active) return false;
    ++members;
  }
  return 2 * members > granters_.size();
}

obstacle takeover_rules::startup_obstacle() const {
  // An operator's command lifts both waits.
  if (now_ < view_.last_overrule.ends_at) return {};

  // There are two waits: for the end of the listening time, and for the right to fence. A node that
  // has that right, or needs none because the group has no fence, only has to finish listening.
  const bool may_fence = !group_.fence || view_.has_met_group || group_.safety == safety::lease ||
                         is_in_majority_without_active();
  const obstacle listening{obstacle_kind::listening,
                           "the node has just connected, and listens for an active node",
                           "wait a few seconds, or start the other nodes"};
  if (may_fence) return view_.connected_at ? listening : obstacle{};

  // In an ordinary start, the first heartbeats are on their way.
  if (now_ - view_.started_at < group_.timing.heartbeat_timeout()) return listening;

  // The wait may now last forever, so name the missing peers and the way out.
  std::string names;
  for (const auto each : rivals())
    if (!state_of(each).last_contact) names += (names.empty() ? "" : " and ") + name_of(each);
  return {obstacle_kind::unheard_peer,
          "the node waits for " + names +
              ", which it has not heard since its start, and which may be active",
          "start " + names + ", or repair the network; to fence " + names +
              " and take over, run `guard takeover --node " + name_of(self_) + "`"};
}

obstacle takeover_rules::safety_obstacle() const {
  if (!group_.is_standalone || now_ < view_.last_overrule.ends_at) return {};
  for (const auto& [node, peer] : view_.peers) {
    // A heartbeat without an interval advertises no timing to compare.
    if (peer.timing.takeover.heartbeat == duration{0} || peer.left_at || peer.stopped_at) continue;
    const bool uses_lease = peer.timing.lease > duration{0};
    if (uses_lease != (group_.safety == safety::lease))
      return {obstacle_kind::safety, "the file of " + name_of(node) + " has another safety",
              "give all nodes the same file, and restart those that still use another"};
  }
  return {};
}

obstacle takeover_rules::lease_obstacle(node_id failed) const {
  if (group_.safety != safety::lease || !group_.selector_name.empty()) return {};
  // Count the granters that would grant, and collect why the others would not.
  std::size_t grants = 0;
  std::string causes;
  for (const auto each : granters_) {
    if (each == failed) continue;
    const auto cause = why_no_grant(each);
    if (cause.empty()) {
      ++grants;
      continue;
    }
    if (!causes.empty()) causes += ", and ";
    causes += name_of(each) + " " + std::string{cause};
  }

  if (2 * grants > granters_.size()) return {};
  return {obstacle_kind::majority, "no majority would grant the lease, because " + causes,
          "start these nodes, or repair their disks or the network"};
}

/// Returns why `granter` would not grant the lease to this node, or an empty string if it would.
std::string_view takeover_rules::why_no_grant(node_id granter) const {
  constexpr std::string_view disk_fails = "cannot write its lease file";
  if (granter == self_) return view_.local.can_grant ? "" : disk_fails;

  // The link must work in both directions. Only a group that reports obstacles checks the second.
  const auto& peer = state_of(granter);
  const bool is_heard = !is_silent(granter) && !peer.left_at;
  const bool hears_this_node = peer.hears_this_node || !group_.reports_obstacles;
  if (!is_heard || !hears_this_node) return "is unreachable";

  // A granter rejects a request for a longer lease than its own.
  if (peer.timing.lease > duration{0} && peer.timing.lease < group_.timing.lease)
    return "has a shorter lease_ms";
  return peer.can_grant ? "" : disk_fails;
}

obstacle takeover_rules::standby_obstacle() const {
  // First come the obstacles that rule a takeover out.
  if (auto found = view_.ineligibility()) return found;
  const auto& selection = view_.local.selection;
  const bool elects_by_priority = group_.selector_name.empty();
  if (!selection.selected && elects_by_priority)
    return {obstacle_kind::listening, selection.reason,
            "wait a few seconds; if nothing changes, check the certificates of the nodes"};
  if (auto found = safety_obstacle()) return found;
  if (auto found = lease_obstacle(view_.current_active(now_, group_.timing.heartbeat_timeout())))
    return found;

  // Then come the waits, and the failures of earlier takeovers. A failed fence hides most of them,
  // because it needs the operator more urgently.
  const bool has_fence_failed = !view_.fence_error.empty();
  const auto waiting = startup_obstacle();
  if (waiting && !has_fence_failed) return waiting;
  if (view_.hook_obstacle && !has_fence_failed) return view_.hook_obstacle;
  if (!view_.acquire_error.empty() && elects_by_priority)
    return {obstacle_kind::address, "the last takeover failed: " + view_.acquire_error,
            "repair the interface, and restart the node"};
  if (view_.backoff.is_backing_off(now_) && elects_by_priority && !has_fence_failed)
    return {obstacle_kind::workload, "the node backs off, because its last takeover has failed",
            "read the log of " + name_of(self_) + ", and repair its hook active"};

  if (!has_fence_failed) return {};
  return {
      obstacle_kind::fence, view_.fence_error,
      std::string{"repair the hook fence"} + (waiting ? ", and repeat `guard takeover`" : "") +
          "; if the silent nodes are certainly down, run `guard takeover --without-fence --node " +
          name_of(self_) + "`"};
}

bool takeover_rules::is_reluctant() const {
  // A takeover by this node would probably fail.
  const bool has_failed_before = view_.backoff.is_backing_off(now_) || !view_.acquire_error.empty();
  if (has_failed_before || view_.hook_obstacle) return true;
  if (lease_obstacle({})) return true;

  // A handover to this node would need a fence if a rival cannot consent, because one of the two
  // does not hear the other. The active node is left out, because it consents by handing over.
  // Without an active node there is no handover, and every successor must fence alike.
  const auto active = view_.current_active(now_, group_.timing.heartbeat_timeout());
  if (active.is_none()) return false;
  return std::ranges::any_of(unaccounted_rivals(/*is_handover=*/true), [&](node_id each) {
    return each != active && (is_silent(each) || !state_of(each).hears_this_node);
  });
}

std::vector<node_id> takeover_rules::unaccounted_rivals(bool is_handover) const {
  if (!group_.fence) return {};

  // In a handover, a peer that has heard this node and has not campaigned since needs no fence.
  auto found = rivals();
  std::erase_if(found, [&](node_id each) {
    const auto& peer = state_of(each);
    return peer.stopped_at || (is_handover && peer.knows_this_node && !peer.open_claim);
  });
  return found;
}

duration takeover_rules::fence_delay(node_id victim, unsigned priority) const {
  // With a lease, only one side of a partition fences. Fencing an active node never waits, and
  // neither does fencing a peer that was never heard, whose rank is unknown.
  if (group_.safety == safety::lease) return {};
  const auto& peer = state_of(victim);
  if (peer.role == message::FailoverRole::ACTIVE || !peer.last_contact) return {};

  const auto fence_time = group_.timing.hook_timeout;
  // If this node was active last, the victim may still take it for active, and then fences it at
  // once. Otherwise the victim waits for at most one fence time. Two fence times cover both cases.
  if (view_.previous.node == self_) return fence_time * 2;

  // Of two standbys, the lower-ranked one waits for the fence of the other.
  const auto by_rank =
      fence_time * static_cast<int>(rank({priority, self_}, {{peer.priority, victim}}));

  // If the active node and the victim fell silent within about one heartbeat of each other, this
  // node is probably the one that is cut off, so the victim should win. The victim needs three
  // fence times: to fence the active node, to wait by rank, and to fence this node.
  const auto& active = state_of(view_.previous.node);
  const bool is_cut_off =
      active.role == message::FailoverRole::ACTIVE &&
      active.last_contact < *peer.last_contact + group_.timing.heartbeat * 3 / 2;
  return by_rank + fence_time * (is_cut_off ? 3 : 0);
}

}  // namespace understudy::active_passive::rules
