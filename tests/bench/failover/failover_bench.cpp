// Compares the failover time of a virtual IP address between guard and keepalived, in the same run
// and on the same hosts.
//
// Usage: failover_bench [RUNS=5] [HEARTBEAT_MS=20]
//
// A client probes the address every 2 ms. The benchmark prints the longest time without a reply, in
// milliseconds, for each of three faults:
// - kill: SIGKILL to the processes of the active host. The address stays configured on that host.
// - link: the link of the active host goes down at the switch.
// - stop: SIGTERM, which causes a planned handover.
//
// To measure another build of guard, set UNDERSTUDY_GUARD to its path.
//
// Requires root. The keepalived rows require keepalived. The benchmark cleans up on exit.
#include "tests/bench/failover/keepalived_hosts.hpp"
#include "tests/system/namespaces/guard_hosts.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <unistd.h>
#include <vector>

namespace {

using namespace understudy::test;

/// How long the measurement continues after the passive host has taken over.
constexpr std::chrono::milliseconds settle{1500};

struct series {
  std::vector<double> ms;
  void print(const char* system_name, const char* fault_name) {
    std::sort(ms.begin(), ms.end());
    if (ms.empty()) return;
    std::printf("%-12s %-6s  min %7.1f  median %7.1f  max %7.1f  (%zu runs)\n", system_name,
                fault_name, ms.front(), ms[ms.size() / 2], ms.back(), ms.size());
    std::fflush(stdout);
  }
};

void wait(std::chrono::milliseconds length) {
  ::usleep(static_cast<useconds_t>(length.count()) * 1000);
}

template <class Hosts>
void clean(Hosts& hosts, const std::string& host) {
  std::string ignored;
  run_command({"ip", "-n", hosts.net().namespace_of(host), "addr", "flush", "dev", "e0", "to",
               "10.77.0.100"},
              &ignored);
}

/// Injects `fault` at the active host `runs` times and measures each gap in the replies. After each
/// run, the former active host is repaired and rejoins as the passive host.
template <class Hosts, class Fault, class Mend>
series measure(Hosts& hosts, int runs, Fault fault, Mend repair) {
  series found;
  for (int i = 0; i < runs; ++i) {
    const bool a_active =
        hosts.net().has_address("a", probed_hosts::address) && hosts.answered_by("a", 3);
    const std::string active = a_active ? "a" : "b";
    const std::string passive = a_active ? "b" : "a";
    if (!hosts.answered_by(active, 100)) std::printf("%s does not answer\n", active.c_str());
    const auto from = test_clock::now();
    fault(active);
    if (!hosts.answered_by(passive, 20)) std::printf("%s did not take over\n", passive.c_str());
    wait(settle);
    const auto to = test_clock::now();
    found.ms.push_back(static_cast<double>(hosts.longest_gap(from, to).count()) / 1000);
    const auto pause = static_cast<double>(hosts.longest_pause(from, to).count()) / 1000;
    if (found.ms.back() > 100 || pause > 20)
      std::printf("%.1f ms without an answer, of which the client itself was paused for %.1f ms\n",
                  found.ms.back(), pause);
    repair(active);
    wait(settle);
  }
  return found;
}

template <class Hosts>
void measure_all(const char* system_name, Hosts& hosts, int runs) {
  hosts.start("a");
  if (!hosts.answered_by("a")) std::printf("%s did not start\n", system_name);
  hosts.start("b");
  wait(settle);
  const auto restart = [&](const std::string& host) {
    clean(hosts, host);
    hosts.start(host);
  };
  measure(
      hosts, runs, [&](auto& host) { hosts.kill(host); }, restart)
      .print(system_name, "kill");
  measure(
      hosts, runs, [&](auto& host) { hosts.net().set_link_up(host, false); },
      [&](auto& host) { hosts.net().set_link_up(host, true); })
      .print(system_name, "link");
  measure(
      hosts, runs, [&](auto& host) { hosts.stop(host); }, restart)
      .print(system_name, "stop");
}

}  // namespace

int main(int argc, char** argv) {
  const int runs = argc > 1 ? std::atoi(argv[1]) : 5;
  const int heartbeat_ms = argc > 2 ? std::atoi(argv[2]) : 20;
  if (auto skip_reason = netns_skip_reason();
      !skip_reason.empty() || runs < 1 || heartbeat_ms < 5) {
    std::printf("skipped: %s\n",
                skip_reason.empty() ? "runs from 1, heartbeats from 5 ms" : skip_reason.c_str());
    return skip_reason.empty() ? 2 : 0;
  }
  std::printf("heartbeat %d ms, longest time without an answer, ms\n", heartbeat_ms);
  {
    guard_hosts hosts{{.vip = "heartbeat_ms = " + std::to_string(heartbeat_ms) + "\n"}};
    measure_all("guard", hosts, runs);
  }
  if (!std::filesystem::exists("/usr/sbin/keepalived")) {
    std::printf("keepalived is not installed: apt-get install keepalived\n");
    return 0;
  }
  char advert[16];
  std::snprintf(advert, sizeof advert, "%.2f", heartbeat_ms / 1000.0);
  keepalived_hosts hosts{advert};
  measure_all("keepalived", hosts, runs);
}
