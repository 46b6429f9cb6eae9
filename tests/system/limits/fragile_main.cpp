// Runs the program of tests/support/fragile.hpp with real faults.
#include "tests/support/fragile.hpp"

#include <csignal>
#include <cstdlib>
#include <unistd.h>

namespace understudy::fragile {

static volatile int zero = 0;

[[gnu::noinline]] static int recurse() {
  volatile char frame[256] = {};
  return zero == 0 ? recurse() + frame[0] : 0;
}

void strike(Bug bug) {
  // Only a handler that takes some time is worth another thread.
  for (int i = 0; i < 500'000; ++i) zero = 0;
  switch (bug) {
    case Bug::NONE: return;
    case Bug::DIVISION:
      zero = 7 / zero;
      std::raise(SIGFPE);  // ARM has no such fault.
      return;
    case Bug::OVERFLOW: zero = recurse(); return;
    case Bug::ABORT: std::abort();
    case Bug::EXIT: std::exit(3);
    case Bug::LOOP:
      for (;;) ::pause();
  }
}

/// Spawns a child that is linked to nothing, and that never ends.
static caf::behavior spawn_orphans(caf::event_based_actor* parent) {
  return {[parent](caf_message<Provoke>) {
    parent->spawn([](caf::event_based_actor* self) -> caf::behavior {
      self->send(self, true);
      return {[self](bool) { self->delayed_send(self, std::chrono::milliseconds{100}, true); }};
    });
  }};
}

struct careless_parent : caf_actor<void(Provoke)> {
  using caf_actor::caf_actor;
};

static app make_app() {
  auto program = make_fragile_app();
  program.actors.push_back(on_each_node<careless_parent>("parent", spawn_orphans));
  return program;
}

}  // namespace understudy::fragile

int main(int argc, char** argv) {
  return understudy::main(argc, argv, understudy::fragile::make_app());
}
