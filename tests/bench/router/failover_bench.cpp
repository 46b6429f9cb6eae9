// Counts the requests that fail when one of three backend processes dies or hangs, behind a router
// and, if installed, behind HAProxy. The client sends a request every 5 ms for 1.8 s with a timeout
// of 500 ms. The fault occurs after 0.6 s.
//
// Usage: router_failover_bench [RUNS=5]
#include "tests/bench/router/haproxy_load.hpp"

#include <cstdio>
#include <cstdlib>
#include <functional>
#include <signal.h>
#include <unistd.h>
#include <utility>

namespace {

using understudy::bench::proxying;
using understudy::bench::run_haproxy;
using understudy::test::live_backends;
using understudy::test::load_plan;

using send_load = std::function<understudy::test::load_result(live_backends&, const load_plan&)>;

void measure(const char* through, const send_load& send, int runs) {
  const std::pair<const char*, int> faults[]{
      {"SIGKILL", SIGKILL}, {"SIGSTOP", SIGSTOP}, {"SIGTERM", SIGTERM}};
  for (const auto& [name, signal] : faults)
    for (int run = 0; run < runs; ++run) {
      live_backends backends{ROUTER_ECHO_PROGRAM};
      auto& faulty = backends.process("a");
      const auto result =
          send(backends, {.inject_fault = [&, what = signal] { faulty.signal(what); }});
      if (signal == SIGSTOP) faulty.signal(SIGCONT);
      std::printf("%-20s %-8s sent %u, failed %u, slowest answer %lld ms\n", through, name,
                  result.sent, result.sent - result.done,
                  static_cast<long long>(result.slowest.count()));
    }
}

}  // namespace

int main(int argc, char** argv) {
  const int runs = argc > 1 ? std::atoi(argv[1]) : 5;
  if (runs < 1) {
    std::fprintf(stderr, "usage: router_failover_bench [RUNS=5]\n");
    return 2;
  }
  measure(
      "router", [](auto& to, const auto& plan) { return to.run(plan); }, runs);
  if (::access(understudy::bench::haproxy_program, X_OK) != 0) {
    std::printf("HAProxy is not installed: skipping the baseline\n");
    return 0;
  }
  const auto through = [](proxying mode) {
    return [mode](auto& to, const auto& plan) { return run_haproxy(to, mode, plan); };
  };
  measure("haproxy, connections", through(proxying::connections), runs);
  measure("haproxy, requests", through(proxying::requests), runs);
}
