#include "actors/active_passive/aside.hpp"

#include <chrono>

namespace us::active_passive {

namespace {

constexpr std::chrono::seconds probe_again{2};
constexpr std::chrono::milliseconds probe_wait{200};

void check(aside_actor* self) {
  if (self->ending()) return;
  if (self->view().own.stopping) {
    self->broadcast_heartbeat(true);
    return self->quit();  // no role follows
  }
  if (self->view().problem().empty()) self->retire(role::passive, "nothing is wrong any more");
}

void probe_later(aside_actor* self) {
  if (self->view().address_conflict.empty()) return;
  self->after(probe_again, [self] {
    if (self->ending()) return;
    self->vip().probe(probe_wait, self->handle(), [self](const auto& found) {
      if (self->ending()) return;
      self->view().address_conflict = self->find_address_conflict(found);
      check(self);
      if (!self->ending()) probe_later(self);
    });
  });
}

}  // namespace

caf::behavior aside(aside_actor* self) {
  auto behavior = self->serve_role({.on_heartbeat =
                                        [self](node_id from, const peer_view& peer) {
                                          if (peer.duty == message::Duty::ACTIVE && !peer.gone)
                                            self->report_overlap(from, peer);
                                        },
                                    .on_tick = {},
                                    .on_conditions = [self] { check(self); },
                                    .on_hand_over = {},
                                    .on_address = {}});
  check(self);  // what was wrong may have passed while the role before this one ended
  if (!self->ending()) probe_later(self);
  return behavior;
}

}  // namespace us::active_passive
