// Runs the ticket desk as a separate program, for tests with real processes. The desk is a
// singleton, unless DESK_ON_EACH_NODE is set.
#include <understudy/app.hpp>

#include "tests/actors/application/singleton/desk_service.hpp"

#include <cstdlib>

namespace understudy::test {

/// After a `Hold`, the two players of a node call each other for ever. `Take` counts their calls.
template <bool Side>
struct player : actor {
  using requests = list<Hold, Take>;
  std::uint64_t hits = 0;

  void on(Hold::Reader) {
    ++hits;
    (void)call<Hold>(ref<player<!Side>>{node().name});
  }
  void on(Take::Reader, Ticket::Builder ticket) { ticket.setNumber(hits); }
};

}  // namespace understudy::test

int main(int argc, char** argv) {
  using namespace understudy;
  using namespace understudy::test;
  app desk{.name = "desk", .actors = {on_one_node<ticket_desk>("tickets")}};
  if (std::getenv("DESK_ON_EACH_NODE") != nullptr)
    desk.actors = {on_each_node<ticket_desk>("tickets"), on_each_node<player<false>>("left"),
                   on_each_node<player<true>>("right")};
  return understudy::main(argc, argv, std::move(desk));
}
