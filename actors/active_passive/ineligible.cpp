#include "actors/active_passive/ineligible.hpp"

#include <chrono>

namespace understudy::active_passive {

namespace {

constexpr std::chrono::seconds conflict_probe_interval{2};
constexpr std::chrono::milliseconds conflict_probe_timeout{200};

void check_eligibility(ineligible_actor* self) {
  if (self->is_ending()) return;
  if (self->view().local.stopping) {
    self->broadcast_heartbeat(true);
    return self->quit();  // The node is shutting down, so no role follows.
  }
  if (self->view().ineligible_reason().empty())
    self->transition_to(role::passive, "the node is eligible again");
}

void schedule_conflict_probe(ineligible_actor* self) {
  if (self->view().address_conflict.empty()) return;
  self->after(conflict_probe_interval, [self] {
    if (self->is_ending()) return;
    self->vip().probe(conflict_probe_timeout, self->handle(), [self](const auto& holders) {
      if (self->is_ending()) return;
      self->view().address_conflict = self->find_address_conflict(holders);
      check_eligibility(self);
      if (!self->is_ending()) schedule_conflict_probe(self);
    });
  });
}

}  // namespace

caf::behavior ineligible(ineligible_actor* self) {
  auto behavior =
      self->serve_role({.on_heartbeat =
                            [self](node_id from, const peer_view& peer) {
                              if (peer.role == message::FailoverRole::ACTIVE && !peer.left_at)
                                self->report_overlap(from, peer);
                            },
                        .on_tick = {},
                        .on_conditions_changed = [self] { check_eligibility(self); },
                        .on_handover = {},
                        .on_address_event = {}});
  check_eligibility(self);  // The cause may have cleared during the role change.
  if (!self->is_ending()) schedule_conflict_probe(self);
  return behavior;
}

}  // namespace understudy::active_passive
