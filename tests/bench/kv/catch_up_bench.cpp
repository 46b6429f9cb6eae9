// Measures how long a replica with an empty disk takes to catch up from a snapshot under write
// load, and the write latency during that time. Each round erases the replica's disk again.
//
// Usage: kv_catch_up_bench [MIB=1024] [CLIENTS=16] [ROUNDS=3]
#include "tests/bench/kv/closed_loop.hpp"
#include "tests/support/process_cluster.hpp"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

namespace {

using namespace std::chrono_literals;
using understudy::bench::load_options;
using understudy::bench::load_result;
using understudy::test::process_cluster;

std::uint64_t applied_index(const process_cluster& cluster, const std::string& node) {
  const auto status = cluster.http_get(node, "/api/v1/status");
  constexpr std::string_view key = "\"applied_index\":";
  const auto at = status.find(key);
  return at == std::string::npos ? 0 : std::strtoull(status.c_str() + at + key.size(), nullptr, 10);
}

double print(const char* when, const std::vector<load_result>& parts) {
  std::vector<double> p99;
  std::vector<float> all;
  double per_second = 0;
  std::uint64_t errors = 0;
  for (const auto& part : parts) {
    p99.push_back(part.p99_us / 1000);
    per_second += part.per_second / static_cast<double>(parts.size());
    errors += part.errors;
    all.insert(all.end(), part.latencies_us.begin(), part.latencies_us.end());
  }
  std::printf("p99 ms of each second:");
  for (auto each : p99) std::printf(" %.1f", each);
  std::puts("");
  std::sort(p99.begin(), p99.end());
  std::sort(all.begin(), all.end());
  const auto of_all = all.empty() ? 0.0 : static_cast<double>(all[all.size() * 99 / 100]) / 1000;
  std::printf(
      "%-18s %6.0f writes/s, p99 %.1f ms; p99 of each second: median %.1f ms, "
      "worst %.1f ms; errors %llu\n",
      when, per_second, of_all, p99[p99.size() / 2], p99.back(),
      static_cast<unsigned long long>(errors));
  std::fflush(stdout);
  return of_all;
}

/// Starts the empty replica `away` and runs the load until the replica has caught up. Returns the
/// p99 write latency during the catch-up divided by the p99 before. Returns nullopt if the catch-up
/// takes more than ten minutes or no write succeeded.
std::optional<double> catch_up(process_cluster& cluster, const std::string& leader,
                               const std::string& away, const load_options& options) {
  std::vector<load_result> before, meanwhile;
  for (int i = 0; i < 10; ++i) before.push_back(run_load(options));
  const auto p99_before = print("before", before);
  const auto started_at = std::chrono::steady_clock::now();
  cluster.start(away);
  std::uint64_t wanted = 0;  // The leader's applied index one second ago.
  do {
    if (std::chrono::steady_clock::now() - started_at > 600s) return std::nullopt;
    wanted = applied_index(cluster, leader);
    meanwhile.push_back(run_load(options));
  } while (wanted == 0 || applied_index(cluster, away) < wanted);
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - started_at;
  const auto p99_meanwhile = print("while it catches up", meanwhile);
  if (p99_before <= 0 || p99_meanwhile <= 0) return std::nullopt;
  std::printf("caught up in %.0f s, p99 %.2f times as long\n", took.count(),
              p99_meanwhile / p99_before);
  return p99_meanwhile / p99_before;
}

}  // namespace

int main(int argc, char** argv) {
  const std::size_t mib = argc > 1 ? static_cast<std::size_t>(std::atoi(argv[1])) : 1024;
  load_options options;
  options.connections = argc > 2 ? static_cast<std::size_t>(std::atoi(argv[2])) : 16;
  const int rounds = argc > 3 ? std::atoi(argv[3]) : 3;
  if (mib == 0 || options.connections == 0 || rounds < 1) {
    std::fprintf(stderr, "usage: kv_catch_up_bench [MIB=1024] [CLIENTS=16] [ROUNDS=3]\n");
    return 2;
  }
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  const std::string away = leader == "c" ? "b" : "c";
  cluster.kill_hard(away);
  std::filesystem::remove_all(cluster.directory() + "/" + away);
  options.ports = {cluster.redis_port(leader)};
  options.value_bytes = 4096;
  options.keys = mib * 256;
  auto fill = options;
  fill.connections = 64;
  fill.seconds = 5;
  for (std::uint64_t written = 0; written < options.keys; written += run_load(fill).done)
    fill.first_key = written;
  options.seconds = 1;
  options.value_bytes = 128;
  options.keys = 1000;  // Overwrite few keys, so that the state keeps its size.
  std::vector<double> ratios;
  for (int i = 0; i < rounds; ++i) {
    const auto ratio = catch_up(cluster, leader, away, options);
    if (!ratio) {
      std::fprintf(stderr, "%s has not caught up: %s\n", away.c_str(),
                   cluster.output(away).c_str());
      return 1;
    }
    ratios.push_back(*ratio);
    cluster.kill_hard(away);
    std::filesystem::remove_all(cluster.directory() + "/" + away);
  }
  std::sort(ratios.begin(), ratios.end());
  std::printf("p99 in the median of %d: %.2f times as long (%.2f to %.2f)\n", rounds,
              ratios[ratios.size() / 2], ratios.front(), ratios.back());
  std::istringstream log{cluster.output(leader)};
  for (std::string line; std::getline(log, line);)
    if (line.find("is sent a snapshot") != std::string::npos) std::puts(line.c_str());
  return 0;
}
