#pragma once
/// The example singleton of docs/singleton.md: a ticket desk that issues consecutive numbers. Each
/// new instance starts again at 1.

#include <understudy/singleton.hpp>

#include "tests/actors/singleton/tickets.capnp.h"

namespace understudy::test {

struct desk_numbers {
  std::uint64_t last = 0;
};

inline caf::behavior desk(singleton_actor<desk_numbers>* self) {
  return self->serve_requests(
      {on_request<Take, Ticket>([self](Take::Reader take, Ticket::Builder ticket) {
        ticket.setRequest(take.getRequest());
        ticket.setNumber(++self->state.last);
        ticket.setNode(self->node().name);
        ticket.setEpoch(self->start_context().epoch.value);
      })});
}

inline singleton tickets() {
  return make_singleton<desk_numbers>("tickets", desk).expose<Take, Ticket>();
}

}  // namespace understudy::test
