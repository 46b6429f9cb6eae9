// Counts the requests that fail when one of three backend processes dies or hangs, behind a router.
// The client sends a request every 5 ms for 1.8 s with a timeout
// of 500 ms. The fault occurs after 0.6 s.
//
// Usage: router_failover_bench [RUNS=5]
#include "tests/system/actors/live_load.hpp"

#include <cstdio>
#include <cstdlib>
#include <signal.h>
#include <utility>

namespace {

using understudy::test::live_backends;

void measure(int runs) {
  const std::pair<const char*, int> faults[]{
      {"SIGKILL", SIGKILL}, {"SIGSTOP", SIGSTOP}, {"SIGTERM", SIGTERM}};
  for (const auto& [name, signal] : faults)
    for (int run = 0; run < runs; ++run) {
      live_backends backends{ROUTER_ECHO_PROGRAM};
      auto& faulty = backends.process("a");
      const auto result =
          backends.run({.inject_fault = [&, what = signal] { faulty.signal(what); }});
      if (signal == SIGSTOP) faulty.signal(SIGCONT);
      std::printf("%-8s sent %u, failed %u, slowest answer %lld ms\n", name, result.sent,
                  result.sent - result.done, static_cast<long long>(result.slowest.count()));
    }
}

}  // namespace

int main(int argc, char** argv) {
  const int runs = argc > 1 ? std::atoi(argv[1]) : 5;
  if (runs < 1) {
    std::fprintf(stderr, "usage: router_failover_bench [RUNS=5]\n");
    return 2;
  }
  measure(runs);
}
