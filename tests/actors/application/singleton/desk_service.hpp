#pragma once
/// A ticket desk that issues consecutive numbers. Each new instance starts again at 1.

#include <understudy/plain_actor.hpp>
#include <understudy/service.hpp>

#include "tests/actors/application/singleton/tickets.capnp.h"

namespace understudy::test {

struct ticket_desk : actor {
  using requests = list<Take, TakeLater>;
  using messages = list<Decline>;
  std::uint64_t last = 0;

  void on(Take::Reader take, Ticket::Builder ticket) {
    ticket.setRequest(take.getRequest());
    ticket.setNumber(++last);
    ticket.setNode(node().name);
    ticket.setEpoch(start_context().epoch.value);
  }
  void on(TakeLater::Reader take, responder<Ticket> response) {
    after(std::chrono::milliseconds{take.getAfterMillis()},
          [this, response] { response.reply([this](auto ticket) { ticket.setNumber(++last); }); });
  }
  void on(Decline::Reader) { throw rejected{"refused on purpose"}; }
};

}  // namespace understudy::test
