// Measures the throughput and the replication lag of leader-leader replication, with three kv
// processes on loopback that all accept writes.
//
// Usage: kv_leader_leader_bench [SECONDS=3] [rates|lag|catch-up|conflicts]...
//
//   rates      SETs from 64 clients to one leader and to all three leaders, compared with
//              asynchronous leader-follower and with Redis with two replicas. Prints the medians
//              of three alternating rounds.
//   lag        The time from the reply of one leader until the write is visible at another leader,
//              at half of the maximum load.
//   catch-up   The catch-up rate of a restarted leader, at a tenth of the maximum load.
//   conflicts  The throughput with shared keys compared with disjoint keys. The key range is small
//              enough that 1% of the writes to shared keys conflict.
//
// Without arguments, all measurements run, each for less than a minute. Every write is synced
// before the reply.
#include "tests/apps/kv/frontend/redis_process.hpp"
#include "tests/bench/kv/closed_loop.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/temporary_directory.hpp"

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <string>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;
using understudy::bench::load_options;
using understudy::bench::run_load;
using understudy::test::eventually;
using understudy::test::process_cluster;
using understudy::test::redis_client;
using timer = std::chrono::steady_clock;

double seconds = 3;

double ms_since(timer::time_point begin) {
  return std::chrono::duration<double, std::milli>(timer::now() - begin).count();
}

double percentile(std::vector<double> all, double part) {
  if (all.empty()) return 0;
  std::ranges::sort(all);
  return all[std::min(all.size() - 1,
                      static_cast<std::size_t>(part * static_cast<double>(all.size())))];
}

/// Prints one measurement together with the performance target from issue 23.
void print(const std::string& label, double measured, const char* unit, const char* target) {
  std::printf("%-58s %10.2f %-8s %s\n", label.c_str(), measured, unit, target);
  std::fflush(stdout);
}

load_options load_on(std::vector<std::uint16_t> ports) {
  load_options options;
  options.ports = std::move(ports);
  options.connections = 64;
  options.seconds = seconds;
  return options;
}

/// A running leader-leader cluster of three nodes.
class leaders {
 public:
  leaders() {
    cluster_.start_all();
    for (const auto& node : cluster_.nodes())
      if (!eventually([&] { return run(node, {"SET", "up-" + node, "1"}) == "OK"; }))
        std::fprintf(stderr, "%s takes no writes: %s\n", node.c_str(),
                     cluster_.output(node).c_str());
  }
  std::vector<std::uint16_t> ports() const {
    return {cluster_.redis_port("a"), cluster_.redis_port("b"), cluster_.redis_port("c")};
  }
  std::string run(const std::string& node, const std::vector<std::string>& command) const {
    return redis_client{cluster_.redis_port(node), 5000}.run(command).text;
  }
  process_cluster& processes() { return cluster_; }

 private:
  process_cluster cluster_{{"a", "b", "c"}, "", "replication = \"leader-leader\"\n"};
};

// -- rates

double follower_rate() {
  process_cluster cluster{{"a", "b", "c"}, "", "acknowledge = \"async\"\n"};
  cluster.start_all();
  return run_load(load_on({cluster.redis_port(cluster.wait_for_leader())})).per_second;
}

double leaders_rate(bool all) {
  const leaders three;
  auto ports = three.ports();
  if (!all) ports.resize(1);
  return run_load(load_on(std::move(ports))).per_second;
}

/// Returns 0 if Redis is not installed.
double redis_rate() {
  const understudy::test::temporary_directory files;
  int started = 0;
  const auto start = [&](std::vector<std::string> more) {
    const auto own = files.path() + "/" + std::to_string(++started);
    std::filesystem::create_directory(own);
    more.insert(more.end(), {"--dir", own, "--appendonly", "yes", "--appendfsync", "always"});
    return kv::test::redis_process::start(more);
  };
  const auto first = start({});
  if (!first) return 0;
  const std::vector<std::string> replica_arguments{"--replicaof", "127.0.0.1",
                                                   std::to_string(first->port())};
  const auto second = start(replica_arguments);
  const auto third = start(replica_arguments);
  redis_client client{first->port(), 30'000};
  (void)client.run({"SET", "warm", "1"});
  (void)client.run({"WAIT", "2", "20000"});
  return run_load(load_on({first->port()})).per_second;
}

void measure_rates() {
  struct way {
    const char* name;
    std::function<double()> measure;
    std::vector<double> rates = {};
  };
  std::vector<way> ways{{"leader-follower async, its leader", follower_rate},
                        {"leader-leader, one leader", [] { return leaders_rate(false); }},
                        {"leader-leader, all three", [] { return leaders_rate(true); }},
                        {"Redis with two replicas", redis_rate}};
  for (int round = 0; round < 3; ++round)
    for (auto& each : ways) each.rates.push_back(each.measure());
  std::vector<double> median;
  for (const auto& each : ways) {
    median.push_back(percentile(each.rates, 0.5));
    print(each.name, median.back(), "SET/s", "");
  }
  print("one leader / leader-follower async", median[1] / median[0], "", ">= 0.9");
  if (median[3] > 0) print("one leader / Redis", median[1] / median[3], "", ">= 0.8");
  print("all three / leader-follower async", median[2] / median[0], "", ">= 0.9");
}

// -- lag

/// Writes repeatedly through the first client. Returns, for each write, the milliseconds from the
/// reply until the second client reads the written value.
std::vector<double> lags(redis_client& from, redis_client& at, const std::atomic<bool>& stop) {
  std::vector<double> all;
  for (int i = 0; !stop; ++i) {
    const auto value = std::to_string(i);
    if (from.run({"SET", "marker", value}).text != "OK") continue;
    const auto answered = timer::now();
    while (at.run({"GET", "marker"}).text != value && ms_since(answered) < 5000)
      std::this_thread::sleep_for(100us);
    all.push_back(ms_since(answered));
  }
  return all;
}

void measure_lag() {
  const leaders three;
  auto options = load_on(three.ports());
  const auto full = run_load(options).per_second;
  options.rate = full / 2;
  options.seconds = 3 * seconds;
  redis_client from{three.ports()[0], 5000};
  redis_client at{three.ports()[1], 5000};
  std::atomic<bool> stop{false};
  std::vector<double> all;
  std::thread marks{[&] { all = lags(from, at, stop); }};
  (void)run_load(options);
  stop = true;
  marks.join();
  print("lag at " + std::to_string(static_cast<int>(options.rate)) + " SET/s, p50 of " +
            std::to_string(all.size()),
        percentile(all, 0.5), "ms", "< 5");
  print("the same, p99", percentile(all, 0.99), "ms", "< 20");
}

// -- catching up

void measure_catch_up() {
  leaders three;
  auto options = load_on(three.ports());
  const auto full = run_load(options).per_second;
  three.processes().kill_hard("c");
  options.ports.pop_back();
  options.seconds = 3 * seconds;
  const auto missed = run_load(options).done;
  (void)three.run("a", {"SET", "marker", "last"});
  options.rate = full / 10;
  options.seconds = 20;
  std::atomic<bool> stop{false};
  std::thread writes{[&] {
    for (auto each = options; !stop;) {
      each.seconds = 1;
      (void)run_load(each);
    }
  }};
  three.processes().start("c");
  const bool up = eventually([&] { return !three.processes().http_get("c", "/healthz").empty(); });
  const auto begin = timer::now();
  const bool caught_up = eventually(
      [&] {
        return three.run("c", {"GET", "marker"}) == "last";
      },
      60s);
  const auto took = ms_since(begin) / 1000;
  stop = true;
  writes.join();
  if (!up || !caught_up) std::puts("c has not caught up");
  std::printf("%llu writes were missed, c had them %.2f s after its start\n",
              static_cast<unsigned long long>(missed), took);
  print("catch-up rate / write rate",
        static_cast<double>(missed) / std::max(took, 0.001) / options.rate, "", ">= 5");
}

// -- conflicts

/// Returns the number of write conflicts so far. Every node counts each conflict once.
double conflict_count(const process_cluster& cluster) {
  double sum = 0;
  for (const auto& node : cluster.nodes()) {
    const auto metrics = cluster.http_get(node, "/metrics");
    for (std::size_t at = 0;
         (at = metrics.find("\nunderstudy_conflicts_total{", at)) != std::string::npos; ++at)
      sum += std::strtod(metrics.c_str() + metrics.find("} ", at) + 2, nullptr);
  }
  return sum / static_cast<double>(cluster.nodes().size());
}

/// Returns a number of shared keys that is small enough for 1% of the writes to conflict.
std::size_t conflicting_key_count(process_cluster& cluster, load_options options) {
  options.seconds = 0.5;
  for (options.keys = 12'800; options.keys > 25; options.keys /= 2) {
    const auto before = conflict_count(cluster);
    const auto done = static_cast<double>(run_load(options).done);
    if (conflict_count(cluster) - before >= done / 100) break;
  }
  return options.keys;
}

void measure_conflicts() {
  leaders three;
  auto options = load_on(three.ports());
  options.keys = conflicting_key_count(three.processes(), options);
  std::vector<double> apart;
  std::vector<double> together;
  double writes = 0;
  const auto before = conflict_count(three.processes());
  for (int round = 0; round < 5; ++round)
    for (const bool own : {true, false}) {
      options.disjoint_keys = own;
      const auto result = run_load(options);
      (own ? apart : together).push_back(result.per_second);
      writes += own ? 0 : static_cast<double>(result.done);
    }
  print("all three, each its own " + std::to_string(options.keys) + " keys", percentile(apart, 0.5),
        "SET/s", "");
  print("all three, the same " + std::to_string(options.keys) + " keys", percentile(together, 0.5),
        "SET/s", "");
  print("conflicting writes with the same keys",
        100 * (conflict_count(three.processes()) - before) / writes, "%", ">= 1");
  print("the same keys / own keys", percentile(together, 0.5) / percentile(apart, 0.5), "",
        ">= 0.95");
}

struct measurement {
  std::string name;
  void (*run)();
};

}  // namespace

int main(int argc, char** argv) {
  const std::vector<measurement> all{{"rates", measure_rates},
                                     {"lag", measure_lag},
                                     {"catch-up", measure_catch_up},
                                     {"conflicts", measure_conflicts}};
  std::vector<std::string> words{argv + 1, argv + argc};
  if (!words.empty() && std::atof(words.front().c_str()) > 0) {
    seconds = std::atof(words.front().c_str());
    words.erase(words.begin());
  }
  for (const auto& word : words)
    if (std::ranges::find(all, word, &measurement::name) == all.end()) {
      std::fprintf(stderr,
                   "usage: kv_leader_leader_bench [SECONDS=3] [rates|lag|catch-up|conflicts]...\n");
      return 2;
    }
  for (const auto& each : all)
    if (words.empty() || std::ranges::find(words, each.name) != words.end()) each.run();
  return 0;
}
