// Runs the program of tests/support/fragile.hpp with real faults.
#include "tests/support/fragile.hpp"

#include <csignal>
#include <cstdlib>
#include <thread>

namespace understudy::fragile {

static volatile int zero = 0;

[[gnu::noinline]] static int recurse() {
  volatile char frame[256] = {};
  return zero == 0 ? recurse() + frame[0] : 0;
}

void strike(Bug bug) {
  std::this_thread::sleep_for(std::chrono::microseconds{200});  // Slow enough for another thread.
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
      while (zero == 0) std::this_thread::sleep_for(std::chrono::milliseconds{1});
  }
}

}  // namespace understudy::fragile

int main(int argc, char** argv) {
  return understudy::main(argc, argv, understudy::fragile::make_fragile_app());
}
