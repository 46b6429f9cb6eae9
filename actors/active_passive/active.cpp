#include "actors/active_passive/active.hpp"

#include "actors/active_passive/candidate.hpp"

#include <algorithm>
#include <array>
#include <chrono>

namespace understudy::active_passive {

namespace {

using std::chrono::milliseconds;

/// The schedule for repeating address announcements (gratuitous ARP). Neighbors can miss an
/// announcement, and a switch that has just started drops all packets. Also, the host of a dead
/// active process may still answer ARP requests and thus spread the wrong MAC address.
constexpr std::array<milliseconds, 2> initial_announce_delays{milliseconds{10}, milliseconds{100}};
constexpr milliseconds announce_burst_interval{250};
constexpr milliseconds announce_burst_duration{5000};

void schedule_announcement(active_actor* self, std::uint64_t generation, milliseconds delay) {
  self->after(delay, [self, generation] {
    if (!self->is_ending() && self->state.announce_generation == generation) self->vip().announce();
  });
}

void start_announce_burst(active_actor* self) {
  self->vip().announce();
  const auto generation = ++self->state.announce_generation;
  for (const auto delay : initial_announce_delays) schedule_announcement(self, generation, delay);
  for (auto delay = announce_burst_interval; delay <= announce_burst_duration;
       delay += announce_burst_interval)
    schedule_announcement(self, generation, delay);
}

void announce_periodically(active_actor* self) {
  self->after(self->timing().announce_interval, [self] {
    if (self->is_ending()) return;
    self->vip().announce();
    announce_periodically(self);
  });
}

/// Returns true if a health check or the link has failed on this node, in which case stepping down
/// is not graceful.
bool has_local_fault(active_actor* self) {
  const auto& local = self->view().local;
  return !local.health_error.empty() || !local.link_error.empty();
}

/// Releases the virtual IPs and then transitions to `next`. Notifies the peers immediately, so that
/// the takeover need not wait for a timeout. If `planned` is true, the node keeps extending the
/// hold deadline during the release.
void release_and_step_down(active_actor* self, role next, std::string reason,
                           bool planned = false) {
  if (self->is_ending() || self->state.draining) return;
  if (planned)
    self->state.draining = true;
  else
    self->begin_ending();
  self->vip().release(self->handle(), [self, next, planned,
                                       reason = std::move(reason)](const status& released) {
    auto& view = self->view();
    if (released && planned) view.previous.graceful = !has_local_fault(self);
    view.last_active_period = active_period{self->epoch(), self->state.started_at, self->now()};
    // Release the lease only if the addresses were removed. Otherwise a peer could add the
    // addresses too.
    if (!released)
      self->log_event(self->node().name + " cannot release the address: " + released.error().text);
    else if (self->state.tally)
      self->broadcast<message::LeaseRelease>(
          self->epoch(), [](auto) {}, true);
    for (const auto& [node, peer] : view.peers)
      if (peer.role == message::FailoverRole::ACTIVE && peer.epoch >= self->epoch() &&
          !peer.left_at && self->state.successor != node)
        self->report_overlap(node, peer);
    if (!self->state.successor.is_none() && view.last_active_period)
      view.last_active_period.reset();
    if (next == role::ineligible || !view.local.selection.selected) self->broadcast_heartbeat(true);
    self->transition_to(next, reason);
  });
}

/// Steps down if the hold deadline has passed, because another node may be active by then. Message
/// handlers call this function first. Returns true if the role is ending. A draining node takes no
/// action here, because the VIP manager removes the addresses at the deadline.
bool step_down_if_expired(active_actor* self) {
  if (self->is_ending() || self->state.draining) return true;
  if (self->now() < self->state.held_until) return false;
  release_and_step_down(self, role::passive,
                        self->state.tally ? "no majority renewed the lease in time"
                                          : "the process was paused beyond the hold deadline");
  return true;
}

void extend_hold(active_actor* self, time_point until) {
  auto& s = self->state;
  if (until <= s.held_until) return;
  s.held_until = until;
  self->vip().hold_until(until);
}

/// Returns the hold deadline in heartbeat mode: one heartbeat timeout from now, which is how long
/// the peers wait before taking over. Allows ten timeouts if no peer could take over.
time_point heartbeat_hold_deadline(active_actor* self) {
  const auto timeout = self->timing().heartbeat_timeout();
  const bool alone = self->group().selector_name.empty() &&
                     self->view().contenders(self->now(), timeout * 10).empty();
  return self->now() + timeout * (alone ? 10 : 1);
}

void check_eligibility(active_actor* self);

void hand_over_to(active_actor* self, node_id successor, role next, const std::string& reason) {
  auto& s = self->state;
  s.successor = successor;
  s.handover_reason = reason;
  // Captures by value, because in lease mode the lambda runs after the addresses are released.
  const auto send_handover = [self, successor](bool already_released) {
    const auto epoch = self->view().highest_epoch.next();
    self->send_to<message::Handover>(successor, epoch, [&](message::Handover::Builder handover) {
      handover.setReleased(already_released);
      handover.setGraceful(!has_local_fault(self));
    });
  };
  if (s.tally || self->group().release_before_handover) {
    // Release the addresses before the handover, so that two nodes never hold the addresses at
    // once.
    s.draining = true;
    self->vip().release(self->handle(),
                        [self, next, reason, send_handover](const status& released) {
                          if (released) {
                            self->view().previous.graceful = !has_local_fault(self);
                            if (self->state.tally)
                              self->broadcast<message::LeaseRelease>(
                                  self->epoch(), [](auto) {}, true);
                            send_handover(true);
                          }
                          self->view().last_active_period.reset();
                          if (next == role::ineligible) self->broadcast_heartbeat(true);
                          self->transition_to(next, reason);
                        });
    return;
  }
  // Keep serving until the successor's first heartbeat as active makes this node step down.
  send_handover(false);
  const auto generation = ++s.handover_generation;
  self->after(self->timing().heartbeat_timeout(), [self, generation, next, reason] {
    if (self->is_ending() || self->state.handover_generation != generation) return;
    self->state.successor = {};
    if (next == role::ineligible) return release_and_step_down(self, next, reason, true);
    check_eligibility(self);  // The conditions may have changed during the handover.
  });
}

/// Hands over to the highest-ranked eligible peer. If no peer is eligible, only releases the
/// addresses.
void step_down_gracefully(active_actor* self, role next, const std::string& reason) {
  if (self->is_ending() || self->state.draining || !self->state.successor.is_none()) return;
  const auto successor = self->best_successor();
  if (successor.is_none()) return release_and_step_down(self, next, reason, true);
  hand_over_to(self, successor, next, reason);
}

void on_handover_request(active_actor* self, const understudy::sender& from) {
  if (step_down_if_expired(self) || !self->state.successor.is_none() ||
      !self->node().has_node(from.node))
    return;
  const auto& peer = self->view().peers[from.node];
  if (peer.role != message::FailoverRole::PASSIVE || peer.priority <= self->group().priority)
    return;
  hand_over_to(self, from.node, role::passive, self->node().name_of(from.node) + " is preferred");
}

/// Stops extending the hold deadline if a peer with a higher-ranked claim becomes active while this
/// node is draining.
void abort_drain_if_outranked(active_actor* self, node_id from, const peer_view& peer) {
  const rules::claim own_claim{self->epoch(), self->group().priority, self->node().id};
  if (peer.role == message::FailoverRole::ACTIVE && !peer.left_at &&
      rules::outranks({peer.epoch, peer.priority, from}, own_claim))
    self->begin_ending();
}

void check_eligibility(active_actor* self) {
  const auto& local = self->view().local;
  if (const auto problem = self->view().ineligible_reason(); !problem.empty())
    return step_down_gracefully(self, role::ineligible, problem);
  if (!local.selection.selected) step_down_gracefully(self, role::passive, local.selection.reason);
}

std::string previous_active_name(active_actor* self) {
  return self->node().name_of(self->view().previous.node);
}

void on_heartbeat(active_actor* self, node_id from, const peer_view& peer) {
  auto& s = self->state;
  if (s.draining) return abort_drain_if_outranked(self, from, peer);
  if (step_down_if_expired(self)) return;
  // A peer knows of an activation in a newer epoch. This can happen if a majority of the nodes lost
  // their lease files.
  if (self->view().previous.epoch > self->epoch() && peer.role != message::FailoverRole::ACTIVE)
    return release_and_step_down(self, role::passive,
                                 previous_active_name(self) + " was active with a newer epoch");
  if (peer.role != message::FailoverRole::ACTIVE || peer.left_at) {
    if (s.rival != from) return;
    // The rival has stepped down. Announce again to correct neighbors that cached the rival's MAC
    // address.
    s.rival = {};
    start_announce_burst(self);
    return;
  }
  const rules::claim own_claim{self->epoch(), self->group().priority, self->node().id};
  const auto& name = self->node().name_of(from);
  if (rules::outranks({peer.epoch, peer.priority, from}, own_claim)) {
    const auto problem = self->view().ineligible_reason();
    const bool planned = s.successor == from;
    return release_and_step_down(
        self, problem.empty() ? role::passive : role::ineligible,
        planned ? s.handover_reason : name + " is active with a higher-ranked claim");
  }
  if (std::exchange(s.rival, from) != from)
    self->log_event(name + " is also active and will step down: the claim of " + self->node().name +
                    " (epoch " + to_string(self->epoch()) + ") has a higher epoch or priority");
  self->send_heartbeat(from);
  self->vip().announce();
}

void on_tick(active_actor* self) {
  auto& s = self->state;
  if (s.draining ? self->now() >= s.held_until : step_down_if_expired(self)) return;
  if (s.tally) return request_lease(self, *s.tally);
  extend_hold(self, heartbeat_hold_deadline(self));
}

void on_renewal_reply(active_actor* self, message::LeaseReply::Reader reply,
                      const understudy::sender& from) {
  auto& s = self->state;
  if (s.draining ? self->now() >= s.held_until : step_down_if_expired(self)) return;
  if (!s.tally || from.epoch != self->epoch() || !reply.getGranted()) return;
  if (self->node().has_node(from.node) && s.tally->record_grant(reply.getRound(), from.node))
    extend_hold(self, s.tally->held_until());
}

void acquire_addresses(active_actor* self);

void on_address_event(active_actor* self, const vip_event& event) {
  switch (event.kind) {
    case vip_event_kind::expired: return release_and_step_down(self, role::passive, event.reason);
    case vip_event_kind::removed:
      self->log_event(event.reason + "; " + self->node().name + " adds it again");
      return acquire_addresses(self);
    case vip_event_kind::duplicate: {
      if (self->view().is_member_mac(event.claimed_by)) return;
      self->node()
          .metrics
          ->make_counter("understudy_vip_duplicates_total",
                         "Number of times that a host outside the group claimed the address",
                         {{"group", self->group().name}})
          .add();
      self->log_event("duplicate address: " + event.reason + ", which is not in the group; " +
                      self->node().name + " announces it again");
      return self->vip().announce();
    }
    case vip_event_kind::mac_changed: return start_announce_burst(self);
    case vip_event_kind::link_down:
    // The role supervisor reports link changes through node_conditions.
    case vip_event_kind::link_up: return;
  }
}

void acquire_addresses(active_actor* self) {
  self->vip().acquire(self->state.held_until, self->handle(), [self](const status& released) {
    if (self->is_ending() || released) return;
    self->view().campaign_not_before = self->now() + std::chrono::seconds{1};
    // Another program may have added the addresses to this interface.
    self->view().conflict_probe_done = false;
    release_and_step_down(self, role::passive, released.error().text);
  });
}

}  // namespace

caf::behavior active(active_actor* self) {
  auto& s = self->state;
  s.started_at = self->now();
  self->set_epoch(self->handoff().epoch);
  self->set_active_since(s.started_at);
  self->view().damper.record_activation(s.started_at);
  self->view().last_active_period.reset();
  if (self->group().safety == safety::lease) {
    s.tally = make_lease_tally(self);
    s.held_until = self->handoff().held_until;
  } else {
    s.held_until = heartbeat_hold_deadline(self);
  }
  if (self->group().on_activation)
    self->group().on_activation({self->epoch(), self->view().previous});
  self->view().previous = {self->node().id, self->epoch(), false};
  acquire_addresses(self);
  dispatch_table table{{on<message::HandoverRequest>([self](auto, const understudy::sender& from) {
                          on_handover_request(self, from);
                        }),
                        on<message::LeaseReply>(std::bind_front(on_renewal_reply, self))}};
  auto behavior = self->serve_role(
      {.on_heartbeat = [self](node_id from,
                              const peer_view& peer) { on_heartbeat(self, from, peer); },
       .on_tick = [self](duration) { on_tick(self); },
       .on_conditions_changed = [self] { check_eligibility(self); },
       .on_handover =
           [self] {
             if (self->best_successor().is_none())
               return self->log_event("no node can take over from " + self->node().name);
             step_down_gracefully(self, role::passive, "an operator requested a handover");
           },
       .on_address_event = [self](const vip_event& event) { on_address_event(self, event); }},
      std::move(table));
  start_announce_burst(self);
  announce_periodically(self);
  check_eligibility(self);
  return behavior;
}

}  // namespace understudy::active_passive
