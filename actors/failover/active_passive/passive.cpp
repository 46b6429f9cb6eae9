// The passive role keeps one timer, which expires at takeover_deadline(). Each heartbeat and each
// change of the node's conditions sets the timer anew (schedule_takeover_check()). When it fires,
// check_takeover() makes the node a candidate, unless is_blocked() forbids that. A Handover skips
// the timer.
//
// Two activities run beside the timer: maybe_preempt() on each tick, and probe_for_conflict() once
// after the node's start.
//
// view() is this node's record of the group (group_tracker.hpp). If a component outside the group
// chooses the active node (group::selector_name), only the *selected* node campaigns.
#include "actors/failover/active_passive/passive.hpp"

#include "runtime/core/timer.hpp"

#include <caf/actor_system.hpp>

#include <algorithm>
#include <chrono>

namespace understudy::active_passive {

namespace {

std::string format_ms(duration length) {
  return std::to_string(std::chrono::duration_cast<std::chrono::milliseconds>(length).count()) +
         " ms";
}

/// Returns the peer that most recently sent a heartbeat as active, even if that heartbeat has timed
/// out. Returns null if no peer is recorded as active.
const std::pair<const node_id, tracked_peer>* last_active(group_tracker& view) {
  const std::pair<const node_id, tracked_peer>* newest = nullptr;
  for (const auto& entry : view.peers) {
    const auto& peer = entry.second;
    if (peer.role != message::FailoverRole::ACTIVE || !peer.last_contact) continue;
    if (newest == nullptr || *peer.last_contact > *newest->second.last_contact) newest = &entry;
  }
  return newest;
}

/// Returns the latest time at which a peer announced its departure or refused a datagram, or
/// nullopt if no peer has left.
std::optional<time_point> latest_departure(group_tracker& view) {
  std::optional<time_point> newest;
  for (const auto& [node, peer] : view.peers) newest = std::max(newest, peer.left_at);
  return newest;
}

class passive_actor final : public role_base {
 public:
  passive_actor(caf::actor_config& config, role_args args)
      : role_base(config, std::move(args), message::FailoverRole::PASSIVE) {}

 private:
  // -- Handlers

  caf::behavior make_role_behavior() override {
    was_selected_ = view().local.selection.selected;
    // The heartbeat timeout starts anew, so that a node that has just given up leaves its peers a
    // turn.
    view().listening_since = std::max(view().listening_since, now());

    // role_base handles the heartbeats, and the messages of the supervisor.
    dispatch_table table{
        {on<message::Handover>(std::bind_front(&passive_actor::on_handover, this))}};
    auto behavior = serve_role(std::move(table));

    // The conditions may have changed during the role change.
    check_eligibility();
    if (is_ending()) return behavior;
    probe_for_conflict();
    schedule_takeover_check();
    return behavior;
  }

  void on_heartbeat(node_id from, const tracked_peer& peer) override {
    if (peer.is_active()) {
      report_overlap(from, peer);
      // If the active node now hands over, the successor gets a full timeout before this node
      // campaigns.
      view().listening_since = now();
    }
    schedule_takeover_check();
  }

  void on_tick(duration lateness) override {
    if (lateness > duration{0}) {
      // The local process was paused and may have missed heartbeats, so restart the timeout.
      view().listening_since = now();
      preferred_since_.reset();
      schedule_takeover_check();
    }
    maybe_preempt();
  }

  /// Becomes a candidate at once, in the epoch that the active node has chosen.
  void on_handover(message::Handover::Reader handover, const understudy::sender& from) {
    // An epoch that is known already means that the Handover is a repetition, or is outdated.
    if (!node().has_node(from.node) || from.epoch <= view().highest_epoch) return;
    if (!view().local.selection.selected) return;

    // A sender that has released the addresses need not be fenced (takeover_rules.hpp).
    view().previous.merge(
        {.node = from.node, .epoch = from.epoch.previous(), .graceful = handover.getGraceful()});
    if (handover.getReleased()) view().peers[from.node].open_claim.reset();

    role_handoff handoff;
    handoff.epoch = from.epoch;
    handoff.handed_over = true;
    handoff.previous = from.node;
    transition_to(role::candidate, takeover_reason(node().name_of(from.node) + " hands over"),
                  handoff);
  }

  void on_conditions_changed() override {
    check_eligibility();
    if (is_ending()) return;

    if (!group().selector_name.empty()) {
      // This node may have just been selected.
      broadcast_heartbeat();
    } else {
      // A node that was kept out of the elections may not have heard the active node so far.
      if (!was_selected_) view().listening_since = now();
      was_selected_ = view().local.selection.selected;
    }
    schedule_takeover_check();
  }

  // -- The takeover timer

  void check_takeover() {
    if (!view().local.selection.selected) return;
    if (is_blocked() || now() < takeover_deadline())
      schedule_takeover_check();
    else
      become_candidate();
  }

  /// Sets the takeover timer, and so cancels the previous one.
  void schedule_takeover_check() {
    if (!view().local.selection.selected) return;
    // While the node is blocked, the deadline may be in the past. Poll once per heartbeat interval
    // instead of spinning.
    const auto remaining = std::max(takeover_deadline() - now(), duration{0});
    const bool must_poll = remaining == duration{0} && is_blocked();
    takeover_timer_.restart(*this, must_poll ? timing().heartbeat : remaining, [this] {
      if (!is_ending()) check_takeover();
    });
  }

  void become_candidate() {
    // The candidate learns which node was active, and the operator learns what became of that node.
    const auto* active = last_active(view());
    role_handoff handoff;
    std::string reason = "no node was active";
    if (active != nullptr) {
      const auto& [id, peer] = *active;
      const auto& name = node().name_of(id);
      handoff.previous = id;
      reason = peer.left_at
                   ? name + " is gone"
                   : name + " sent no heartbeat for " + format_ms(now() - *peer.last_contact);
    }
    transition_to(role::candidate, takeover_reason(reason), handoff);
  }

  /// Returns the time at which this node becomes a candidate, unless a heartbeat intervenes.
  time_point takeover_deadline() {
    // The group's record may lack an active peer, so there are three sources, best first.
    rules::active_observation observed{.listening_since = view().listening_since,
                                       .last_contact = std::nullopt,
                                       .left_at = std::nullopt};
    auto pace = takeover_timing();
    if (const auto* active = last_active(view())) {
      pace = timing_for(active->second);
      observed.last_contact = active->second.last_contact;
      observed.left_at = active->second.left_at;
    } else if (const auto left_at = latest_departure(view());
               left_at && *left_at > view().listening_since) {
      // No peer is recorded as active, but one has left since this node began to listen.
      observed.left_at = left_at;
    } else if (!group().selector_name.empty() &&
               view().peer_released_at >= view().listening_since) {
      // Only the selected node may campaign, so there is no need to wait for a successor.
      observed.left_at = view().peer_released_at;
    }

    // Also wait for the backoffs after this node's own failures, and for better candidates.
    const auto fence_retry_at = view().fence_error.empty() ? time_point{} : view().fence_retry_at;
    return std::max({rules::takeover_deadline(observed, pace, own_rank()),
                     view().campaign_not_before, fence_retry_at, defer_to_candidates_until()});
  }

  /// Returns true if this node must not campaign now, whatever its deadline.
  bool is_blocked() {
    if (!current_active().is_none() || takeover().safety_obstacle()) return true;

    // Wait for the result of a running conflict probe, unless a peer has released the addresses
    // since the probe began. They were in the group's hands then, as in a handover.
    if (probing_since_ > view().peer_released_at) return true;

    // After its start or the return of its link, a node may just not have heard the active node
    // yet.
    const bool has_just_connected = !view().has_met_group || view().connected_at;
    return has_just_connected && takeover().startup_obstacle();
  }

  /// Returns the time until which this node yields to higher-ranked candidates: one heartbeat
  /// timeout after the last heartbeat of such a candidate. Also updates `reluctant_until_`.
  ///
  /// In this comparison, the node counts as reluctant for one timeout longer than it is. At the
  /// first start, all nodes are reluctant until a majority can grant the lease. The first node that
  /// learns of this majority would otherwise outrank the preferred node, which still advertises its
  /// reluctance.
  time_point defer_to_candidates_until() {
    auto own = own_contender();
    if (own.is_reluctant) reluctant_until_ = now() + timing().heartbeat_timeout();
    own.is_reluctant = now() < reluctant_until_;
    time_point until{};
    for (const auto& [node, peer] : view().peers) {
      const bool is_campaigning =
          peer.role == message::FailoverRole::CANDIDATE && peer.last_contact && !peer.left_at;
      // A rank of 1 among the two nodes means that the peer precedes this node.
      if (is_campaigning && rules::rank(own, {{peer.priority, node, peer.is_reluctant}}) == 1)
        until = std::max(until, *peer.last_contact + timing_for(peer).timeout());
    }
    return until;
  }

  // -- Preempting the active node

  /// Returns true if the group would be better off with this node than with the node `active`.
  bool is_preferable_to(node_id active) {
    if (active.is_none() || !view().local.selection.selected) return false;
    if (priority() <= view().peers[active].priority || own_contender().is_reluctant) return false;

    // A node that is leaving the cluster would have to hand over again.
    const auto cluster = node().view();
    const auto* own = cluster->find(node().id);
    return own != nullptr && own->membership == node_membership::active;
  }

  /// Requests a handover if this node has been preferable to the active node for `preempt_delay`.
  void maybe_preempt() {
    if (!group().preempt) return;
    const auto time = now();
    const auto active = current_active();
    if (!is_preferable_to(active)) {
      preferred_since_.reset();
      return;
    }

    // The delay also starts anew when another node becomes active.
    if (!preferred_since_) preferred_since_ = time;
    const auto since =
        std::max(*preferred_since_, view().peers[active].active_since.value_or(time));
    if (time - since < timing().preempt_delay) return;

    // A node that flaps must not keep moving the addresses, and an earlier request needs time.
    if (view().damper.is_damped(time)) return;
    if (time - handover_requested_at_ < timing().heartbeat_timeout()) return;
    handover_requested_at_ = time;
    send_to<message::HandoverRequest>(active, view().highest_epoch, [](auto) {});
  }

  // -- Eligibility, and the probe for an address conflict

  void check_eligibility() {
    if (const auto problem = view().ineligible_reason(); !problem.empty())
      transition_to(role::ineligible, problem);
  }

  /// Makes the node ineligible if a host outside the group uses the virtual IPs, because a takeover
  /// would create a duplicate address.
  void on_conflict_probe_result(const std::vector<hardware_address>& holders) {
    probing_since_.reset();
    view().conflict_probe_done = true;
    auto& conflict = view().address_conflict;
    conflict = find_address_conflict(holders);
    if (!conflict) {
      check_takeover();
      return;
    }
    // If an attempt to add the addresses has failed, the conflict explains why. Forget that error,
    // so that the node is not reluctant after the conflict has ended.
    view().acquire_error.clear();
    transition_to(role::ineligible, *conflict);
  }

  /// Asks the network who uses the virtual IPs. The node does not campaign meanwhile.
  void probe_for_conflict() {
    if (view().conflict_probe_done) return;
    probing_since_ = now();
    const auto timeout = takeover_timing().timeout();
    vip().probe(timeout, handle(), [this, timeout](const auto& holders) {
      if (is_ending()) return;
      if (!find_address_conflict(holders)) {
        on_conflict_probe_result(holders);
        return;
      }

      // The unknown MAC address may be a peer's new address. Wait for the peer's next heartbeats.
      after(timeout, [this, holders] {
        if (!is_ending()) on_conflict_probe_result(holders);
      });
    });
  }

  /// Since when this node has been preferable to the active node without interruption.
  std::optional<time_point> preferred_since_;
  time_point handover_requested_at_{};  ///< The time of the last HandoverRequest.
  timer takeover_timer_;
  std::optional<time_point> probing_since_;  ///< Set while the conflict probe runs.
  bool was_selected_ = true;      ///< The selection before the latest change of the conditions.
  time_point reluctant_until_{};  ///< See defer_to_candidates_until().
};

}  // namespace

caf::actor spawn_passive(caf::actor_system& system, role_args args) {
  return system.spawn<passive_actor>(std::move(args));
}

}  // namespace understudy::active_passive
