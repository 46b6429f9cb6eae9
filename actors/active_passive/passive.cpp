#include "actors/active_passive/passive.hpp"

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
const std::pair<const node_id, peer_view>* last_active(group_view& view) {
  const std::pair<const node_id, peer_view>* newest = nullptr;
  for (const auto& peer : view.peers)
    if (peer.second.role == message::FailoverRole::ACTIVE && peer.second.last_contact &&
        (newest == nullptr || *peer.second.last_contact > *newest->second.last_contact))
      newest = &peer;
  return newest;
}

/// Returns the latest time at which a peer announced its departure or refused a datagram, or
/// nullopt if no peer has left.
std::optional<time_point> latest_departure(group_view& view) {
  std::optional<time_point> newest;
  for (const auto& [node, peer] : view.peers)
    if (peer.left_at && (!newest || *peer.left_at > *newest)) newest = peer.left_at;
  return newest;
}

/// Returns the time until which this node yields to higher-ranked candidates: one heartbeat timeout
/// after the last heartbeat of such a candidate.
time_point defer_to_candidates_until(passive_actor* self) {
  const rules::contender own{self->group().priority, self->node().id};
  time_point until{};
  for (const auto& [node, peer] : self->view().peers)
    if (peer.role == message::FailoverRole::CANDIDATE && peer.last_contact && !peer.left_at &&
        rules::rank(own, {{peer.priority, node}}) == 1)
      until = std::max(until, *peer.last_contact + self->timing().heartbeat_timeout());
  return until;
}

time_point takeover_deadline(passive_actor* self) {
  auto& view = self->view();
  rules::active_observation observed{view.listening_since, std::nullopt, std::nullopt};
  if (const auto* active = last_active(view)) {
    observed.last_contact = active->second.last_contact;
    observed.left_at = active->second.left_at;
  } else if (const auto left_at = latest_departure(view);
             left_at && *left_at > view.listening_since) {
    observed.left_at = left_at;
  } else if (!self->group().selector_name.empty() && view.peer_released_at > view.listening_since) {
    // Only the selected node may campaign, so there is no need to wait for a successor.
    observed.left_at = view.peer_released_at;
  }
  return std::max({rules::takeover_deadline(observed, self->takeover_timing(), self->own_rank()),
                   view.campaign_not_before, defer_to_candidates_until(self)});
}

void check_takeover(passive_actor* self);

void schedule_takeover_check(passive_actor* self) {
  if (!self->view().local.selection.selected) return;
  const auto generation = ++self->state.timer_generation;
  // While a peer is active or a probe is running, the deadline may be in the past. Poll once per
  // heartbeat interval instead of spinning.
  const bool blocked = !self->current_active().is_none() || self->state.probing;
  const auto delay_min = blocked ? self->timing().heartbeat : duration{0};
  self->after(std::max(takeover_deadline(self) - self->now(), delay_min), [self, generation] {
    if (!self->is_ending() && self->state.timer_generation == generation) check_takeover(self);
  });
}

void become_candidate(passive_actor* self) {
  const auto* active = last_active(self->view());
  role_handoff handoff;
  std::string reason = "no node is active";
  if (active != nullptr) {
    const auto& [node, peer] = *active;
    const auto& name = self->node().name_of(node);
    handoff.previous = node;
    reason = peer.left_at
                 ? name + " is gone"
                 : name + " sent no heartbeat for " + format_ms(self->now() - *peer.last_contact);
  }
  self->transition_to(role::candidate, self->takeover_reason(reason), handoff);
}

void check_takeover(passive_actor* self) {
  if (!self->view().local.selection.selected) return;
  if (!self->current_active().is_none() || self->state.probing ||
      self->now() < takeover_deadline(self))
    return schedule_takeover_check(self);
  become_candidate(self);
}

/// Requests a handover if this node has had a higher priority than the active node for at least
/// `preempt_delay`.
void maybe_preempt(passive_actor* self) {
  auto& s = self->state;
  const auto& timing = self->timing();
  const auto now = self->now();
  const auto active = self->current_active();
  if (!self->group().preempt || active.is_none() || !self->view().local.selection.selected) return;
  const auto& peer = self->view().peers[active];
  if (peer.priority >= self->group().priority || self->view().damper.is_damped(now)) return;
  const auto since = std::max(s.started_at, peer.active_since.value_or(now));
  if (now - since < timing.preempt_delay ||
      now - s.handover_requested_at < timing.heartbeat_timeout())
    return;
  s.handover_requested_at = now;
  self->send_to<message::HandoverRequest>(active, self->view().highest_epoch, [](auto) {});
}

void on_tick(passive_actor* self, duration lateness) {
  if (lateness > duration{0}) {
    // The local process was paused and may have missed heartbeats, so restart the timeout.
    self->view().listening_since = self->now();
    schedule_takeover_check(self);
  }
  maybe_preempt(self);
}

void on_heartbeat(passive_actor* self, node_id from, const peer_view& peer) {
  if (peer.role == message::FailoverRole::ACTIVE && !peer.left_at) {
    self->report_overlap(from, peer);
    // If the active node now hands over, the successor gets a full timeout before this node
    // campaigns.
    self->view().listening_since = self->now();
  }
  schedule_takeover_check(self);
}

void on_handover(passive_actor* self, bool graceful, const understudy::sender& from) {
  if (!self->node().has_node(from.node) || from.epoch <= self->view().highest_epoch) return;
  if (!self->view().local.selection.selected) return;
  self->view().previous.merge({from.node, from.epoch.previous(), graceful});
  role_handoff handoff;
  handoff.epoch = from.epoch;
  handoff.handed_over = true;
  handoff.previous = from.node;
  self->transition_to(role::candidate,
                      self->takeover_reason(self->node().name_of(from.node) + " hands over"),
                      handoff);
}

/// Makes the node ineligible if a host outside the group uses the virtual IPs, because a takeover
/// would create a duplicate address.
void on_conflict_probe_result(passive_actor* self, const std::vector<hardware_address>& holders) {
  self->state.probing = false;
  self->view().conflict_probe_done = true;
  auto& conflict = self->view().address_conflict = self->find_address_conflict(holders);
  if (!conflict.empty()) return self->transition_to(role::ineligible, conflict);
  check_takeover(self);
}

void probe_for_conflict(passive_actor* self) {
  if (self->view().conflict_probe_done) return;
  self->state.probing = true;
  const auto timeout = self->takeover_timing().timeout();
  self->vip().probe(timeout, self->handle(), [self, timeout](const auto& holders) {
    if (self->is_ending()) return;
    if (self->find_address_conflict(holders).empty())
      return on_conflict_probe_result(self, holders);
    // The unknown MAC address may be a peer's new address. Wait for the peer's next heartbeats.
    self->after(timeout, [self, holders] {
      if (!self->is_ending()) on_conflict_probe_result(self, holders);
    });
  });
}

}  // namespace

caf::behavior passive(passive_actor* self) {
  self->state.started_at = self->now();
  self->view().listening_since = std::max(self->view().listening_since, self->now());
  const auto check_eligibility = [self] {
    if (const auto problem = self->view().ineligible_reason(); !problem.empty())
      self->transition_to(role::ineligible, problem);
  };
  dispatch_table table{
      {on<message::Handover>([self](auto handover, const understudy::sender& from) {
        on_handover(self, handover.getGraceful(), from);
      })}};
  auto behavior = self->serve_role(
      {.on_heartbeat = [self](node_id from,
                              const peer_view& peer) { on_heartbeat(self, from, peer); },
       .on_tick = [self](duration lateness) { on_tick(self, lateness); },
       .on_conditions_changed =
           [self, check_eligibility] {
             check_eligibility();
             if (self->is_ending()) return;
             if (!self->group().selector_name.empty())
               self->broadcast_heartbeat();  // This node may have just been selected.
             schedule_takeover_check(self);
           },
       .on_handover = {},
       .on_address_event = {}},
      std::move(table));
  check_eligibility();
  if (self->is_ending()) return behavior;
  probe_for_conflict(self);
  schedule_takeover_check(self);
  return behavior;
}

}  // namespace understudy::active_passive
