// Measures the failover time of a kv cluster: the longest gap between successful writes when the
// leader is killed (kill), paused with SIGSTOP (stop), shut down with SIGTERM (term) or asked to
// transfer leadership (lead). The client writes every 5 ms, or every 1 ms for "lead". For
// comparison, the benchmark also prints the longest gap in the two seconds without a fault, which
// shows the noise of the disk and the scheduler.
//
// Usage: kv_failover_bench [ROUNDS=10] [kill|stop|term|lead] [PROFILE=local]
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <future>
#include <signal.h>
#include <string>
#include <thread>

namespace {

using namespace std::chrono_literals;
using clock_type = std::chrono::steady_clock;

struct gaps_ms {
  double at_fault = 0;  ///< The longest gap that overlaps the second after the fault.
  double otherwise = 0;
};

/// Writes every `interval` for three seconds and calls `fault` after the first second. The client
/// switches to the next node after an error or a timeout of 200 ms.
gaps_ms longest_gaps(const understudy::test::process_cluster& cluster,
                     std::chrono::milliseconds interval, const std::function<void()>& fault) {
  understudy::test::redis_client client;
  const auto started_at = clock_type::now();
  const auto end = started_at + 3s;
  auto last = started_at;
  auto fault_at = clock_type::time_point::max();
  gaps_ms longest;
  const auto record_gap = [&](clock_type::time_point now) {
    const bool early = now < fault_at;
    const bool late = !early && last > fault_at + 1s;
    auto& gap = early || late ? longest.otherwise : longest.at_fault;
    gap = std::max(gap, std::chrono::duration<double, std::milli>(now - last).count());
    last = now;
  };
  std::size_t at = 0;
  for (auto next = started_at; clock_type::now() < end;) {
    std::this_thread::sleep_until(next);
    next = std::max(next + interval, clock_type::now() - 50ms);
    if (fault_at > end && clock_type::now() > started_at + 1s) {
      fault_at = clock_type::now();
      fault();
    }
    if (!client.connected())
      client.connect(cluster.redis_port(cluster.nodes()[at % cluster.nodes().size()]), 200);
    if (client.run({"SET", "key", "value"}).text == "OK") {
      record_gap(clock_type::now());
    } else {
      client = {};
      ++at;
    }
  }
  record_gap(clock_type::now());
  return longest;
}

}  // namespace

int main(int argc, char** argv) {
  const int rounds = argc > 1 ? std::atoi(argv[1]) : 10;
  const std::string fault_name = argc > 2 ? argv[2] : "kill";
  std::vector<double> gaps;
  std::vector<double> otherwise;
  const std::string profile = argc > 3 ? argv[3] : "local";
  understudy::test::process_cluster cluster{
      {"a", "b", "c"}, "", "acknowledge = \"quorum\"\n", profile};
  cluster.start_all();
  for (int i = 0; i < rounds; ++i) {
    const auto leader = cluster.wait_for_leader();
    if (leader.empty()) {
      std::printf("no leader\n");
      return 1;
    }
    const auto wanted = leader == "a" ? "b" : "a";
    std::future<std::string> transfer_reply;
    const auto interval = fault_name == "lead" ? 1ms : 5ms;
    const auto seen = longest_gaps(cluster, interval, [&] {
      if (fault_name == "kill") cluster.kill_hard(leader);
      if (fault_name == "stop") cluster.signal(leader, SIGSTOP);
      if (fault_name == "term") cluster.signal(leader, SIGTERM);
      if (fault_name == "lead")
        transfer_reply = std::async(std::launch::async, [&] {
          return cluster.http_post(leader, "/api/v1/leaders/kv",
                                   "{\"node\":\"" + std::string{wanted} + "\"}");
        });
    });
    gaps.push_back(seen.at_fault);
    otherwise.push_back(seen.otherwise);
    if (fault_name == "lead" && (transfer_reply.get().find("200") == std::string::npos ||
                                 cluster.wait_for_leader() != wanted)) {
      std::printf("%s did not hand over to %s\n", leader.c_str(), wanted);
      return 1;
    }
    if (fault_name == "stop") cluster.signal(leader, SIGCONT);
    if (fault_name == "term") (void)cluster.wait_for_exit(leader, 20s);
    if (fault_name == "kill" || fault_name == "term") cluster.start(leader);
    std::printf("round %d: %s of %s, gap %.0f ms (otherwise %.0f)\n", i + 1, fault_name.c_str(),
                leader.c_str(), gaps.back(), otherwise.back());
    std::fflush(stdout);
  }
  std::sort(gaps.begin(), gaps.end());
  std::sort(otherwise.begin(), otherwise.end());
  std::printf(
      "profile %s, %s of the leader: median %.1f ms, worst %.0f ms of %d; otherwise median %.1f "
      "ms, "
      "worst %.0f ms\n",
      profile.c_str(), fault_name.c_str(), gaps[gaps.size() / 2], gaps.back(), rounds,
      otherwise[otherwise.size() / 2], otherwise.back());
  return 0;
}
