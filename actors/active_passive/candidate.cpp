#include "actors/active_passive/candidate.hpp"

#include <chrono>

namespace understudy::active_passive {

using std::chrono::duration_cast;
using std::chrono::microseconds;

void request_lease(role_base* self, rules::lease_tally& tally) {
  const auto round = tally.start_round(self->now());
  self->broadcast<message::LeaseRequest>(
      self->epoch(),
      [&](message::LeaseRequest::Builder request) {
        request.setRound(round);
        request.setLeaseMicros(
            static_cast<std::uint64_t>(duration_cast<microseconds>(self->timing().lease).count()));
      },
      true);
}

rules::lease_tally make_lease_tally(role_base* self) {
  const auto& timing = self->timing();
  return rules::lease_tally{self->node().nodes().size(),
                            rules::hold_time(timing.lease, timing.drift_ppm),
                            self->node().ports.random->next() >> 2};
}

namespace {

/// Ends the candidacy. A random backoff before the next campaign keeps competing candidates from
/// colliding again.
void abandon_candidacy(candidate_actor* self, std::string reason) {
  const auto timeout = static_cast<std::uint64_t>(self->timing().heartbeat_timeout().count());
  const auto backoff = self->node().ports.random->between(timeout / 2, timeout * 2);
  self->view().campaign_not_before = self->now() + duration{static_cast<duration::rep>(backoff)};
  if (self->state.tally)
    self->broadcast<message::LeaseRelease>(
        self->epoch(), [](auto) {}, true);
  const auto problem = self->view().ineligible_reason();
  self->transition_to(problem.empty() ? role::passive : role::ineligible,
                      problem.empty() ? reason : problem);
}

void check_eligibility(candidate_actor* self) {
  const auto& selection = self->view().local.selection;
  if (!self->view().ineligible_reason().empty() || !selection.selected)
    abandon_candidacy(self, selection.reason);
}

void become_active(candidate_actor* self) {
  role_handoff handoff = self->handoff();
  handoff.epoch = self->epoch();
  if (self->state.tally) handoff.held_until = self->state.tally->held_until();
  self->transition_to(role::active, self->transition_reason(), handoff);
}

void fence_previous_active(candidate_actor* self) {
  if (std::exchange(self->state.fencing, true)) return;
  const auto& handoff = self->handoff();
  if (!self->group().fence || handoff.handed_over || handoff.previous.is_none())
    return become_active(self);
  const auto& victim = self->node().name_of(handoff.previous);
  self->log_event(self->node().name + " is fencing " + victim + ", epoch " +
                  to_string(self->epoch()));
  self->group().fence({self->group().name, victim, self->epoch(), self->transition_reason()},
                      self->handle(), [self, victim](bool succeeded, const std::string& reason) {
                        if (self->is_ending()) return;
                        if (!succeeded)
                          return abandon_candidacy(self,
                                                   "fencing " + victim + " failed: " + reason);
                        // Fencing may have outlasted the lease.
                        if (self->state.tally && self->state.tally->held_until() <= self->now())
                          return abandon_candidacy(self, "the lease ended while fencing " + victim);
                        become_active(self);
                      });
}

void on_lease_reply(candidate_actor* self, message::LeaseReply::Reader reply,
                    const understudy::sender& from) {
  auto& s = self->state;
  if (!s.tally || !self->node().has_node(from.node)) return;
  if (reply.getGranted()) {
    if (from.epoch == self->epoch() && s.tally->record_grant(reply.getRound(), from.node))
      fence_previous_active(self);
    return;
  }
  if (reply.getLeaseMicros() != 0)
    return abandon_candidacy(self,
                             self->node().name_of(from.node) + " has a shorter lease configured");
  if (const understudy::epoch granted_epoch{reply.getGrantedEpoch()};
      granted_epoch > self->epoch()) {
    self->view().highest_epoch = std::max(self->view().highest_epoch, granted_epoch);
    abandon_candidacy(self,
                      self->node().name_of(from.node) + " has granted a lease in a newer epoch");
  }
}

void on_tick(candidate_actor* self, duration lateness) {
  auto& s = self->state;
  const auto campaign_timeout = self->timing().lease * 2 + self->timing().heartbeat_timeout() * 2;
  if (lateness > duration{0}) return abandon_candidacy(self, "the process was paused");
  if (!s.fencing && self->now() - s.started_at > campaign_timeout)
    return abandon_candidacy(self, "no majority granted the lease");
  if (s.tally) request_lease(self, *s.tally);
}

void on_heartbeat(candidate_actor* self, node_id from, const peer_view& peer) {
  if (peer.role != message::FailoverRole::ACTIVE || peer.left_at) return;
  // During a handover, the previous node is still active in the older epoch.
  if (self->handoff().handed_over && peer.epoch < self->epoch()) return;
  abandon_candidacy(self, self->node().name_of(from) + " is active");
}

}  // namespace

caf::behavior candidate(candidate_actor* self) {
  auto& s = self->state;
  s.started_at = self->now();
  auto& newest = self->view().highest_epoch;
  newest = std::max(newest.next(), self->handoff().epoch);
  self->set_epoch(newest);
  if (self->group().safety == safety::lease) s.tally = make_lease_tally(self);
  dispatch_table table{
      {on<message::LeaseReply>(std::bind_front(on_lease_reply, self)),
       // The active node may choose a candidate as the successor. Defer the Handover to the next
       // role, because this candidacy may be about to fail.
       on_frame<message::Handover>([self](const frame& f, const understudy::sender&) {
         self->defer_to_next_role(local_message{f});
       })}};
  auto behavior = self->serve_role(
      {.on_heartbeat = [self](node_id from,
                              const peer_view& peer) { on_heartbeat(self, from, peer); },
       .on_tick = [self](duration lateness) { on_tick(self, lateness); },
       .on_conditions_changed = [self] { check_eligibility(self); },
       .on_handover = [self] { self->defer_to_next_role(local_message{handover_command{}}); },
       .on_address_event = {}},
      std::move(table));
  check_eligibility(self);
  if (!s.tally && !self->is_ending()) fence_previous_active(self);
  return behavior;
}

}  // namespace understudy::active_passive
