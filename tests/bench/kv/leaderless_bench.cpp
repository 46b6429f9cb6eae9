// Measures the throughput and the availability of leaderless replication with three processes.
//
// Usage: kv_leaderless_bench [rates|gaps|throttle]... [ROUNDS] [baselines]
//
//   rates      SET and GET throughput of 64 clients that are spread over all nodes. Compares
//              leaderless quorums with leader-follower, and R = W = 1 with leader-leader. Prints
//              the medians of the rounds (default 5, 10 s each), each with new processes.
//   gaps       The longest time between two successful writes at the other two nodes when one node
//              is killed or paused (SIGSTOP). Prints the median of the rounds (default 9, 9 s each)
//              for each node. "from" is the start of the worst gap relative to the fault. A gap
//              that starts long before or after the fault has another cause, such as the shared
//              disk.
//   throttle   The write rate at the other two nodes before and while the link of one node is
//              limited to 1 Mbit/s. Prints the median of the rounds (default 3, 20 s each) for each
//              node. Requires root, because the nodes run in network namespaces.
//   baselines  Adds client coordination, leader-follower and etcd to `gaps`. Adds three independent
//              Redis servers, whose client writes to all and waits for two, to `rates`.
//
// Without a subcommand, all three run. All clusters use the profile `lan` and sync their disks.
#include "tests/apps/kv/frontend/redis_process.hpp"
#include "tests/bench/kv/client_quorum_load.hpp"
#include "tests/bench/kv/closed_loop.hpp"
#include "tests/bench/kv/etcd_members.hpp"
#include "tests/support/network_namespaces.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"
#include "tests/support/temporary_directory.hpp"

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <set>
#include <signal.h>
#include <stdexcept>
#include <string>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;
using clock_type = std::chrono::steady_clock;
using understudy::test::process_cluster;

using understudy::bench::load_options;
using understudy::test::netns_guard;
using understudy::test::network_namespaces;

const std::vector<std::string> node_names{"a", "b", "c"};

/// A named configuration of the kv service.
struct setup {
  std::string name;
  std::string service;
};
const setup quorum{"leaderless quorum", "replication = \"leaderless\"\n"};
const setup no_quorum{"leaderless R=W=1", quorum.service + "acknowledge = \"async\"\n"};
const setup by_clients{"leaderless by clients", quorum.service + "coordinator = \"client\"\n"};
const setup leader_follower{"leader-follower", "replication = \"leader-follower\"\n"};
const setup leader_leader{"leader-leader", "replication = \"leader-leader\"\n"};

double median(std::vector<double> all) {
  std::ranges::sort(all);
  return all.empty() ? 0 : (all[(all.size() - 1) / 2] + all[all.size() / 2]) / 2;
}

void wait_for_writes(const process_cluster& cluster, const std::string& node) {
  const auto accepts_write = [&] {
    understudy::test::redis_client client{cluster.redis_port(node), 10'000};
    return client.run({"SET", "up", node}).text == "OK";
  };
  if (!understudy::test::eventually(accepts_write))
    throw std::runtime_error{node + " accepts no writes:\n" + cluster.output(node)};
}

std::unique_ptr<process_cluster> start_kv(const setup& chosen) {
  auto cluster = std::make_unique<process_cluster>(node_names, "", chosen.service, "lan");
  cluster->start_all();
  (void)cluster->wait_until_ready();
  for (const auto& node : node_names) wait_for_writes(*cluster, node);
  return cluster;
}

// -- gaps

struct gap_result {
  double gap_ms = 0;             ///< The longest gap between successful writes.
  clock_type::time_point began;  ///< The start of the longest gap.
  double began_ms = 0;           ///< The start relative to the fault. Negative if earlier.
  int failed = 0;
};

double in_ms(clock_type::duration length) {
  return std::chrono::duration<double, std::milli>(length).count();
}

/// Performs one write. Returns true on success.
using writer = std::function<bool()>;

gap_result write_until_stopped(const writer& write, const std::atomic<bool>& stop) {
  gap_result all;
  for (auto last = clock_type::now(); !stop;) {
    const bool good = write();
    const auto now = clock_type::now();
    if (in_ms(now - last) > all.gap_ms) {
      all.gap_ms = in_ms(now - last);
      all.began = last;
    }
    all.failed += good ? 0 : 1;
    if (good) last = now;
  }
  return all;
}

/// Runs the clients concurrently and injects `fault`. Returns the longest gap of any client and the
/// total number of failed writes.
gap_result worst_of(const std::vector<writer>& clients, const std::function<void()>& fault,
                    std::chrono::milliseconds after) {
  std::atomic<bool> stop{false};
  std::vector<gap_result> all(clients.size());
  clock_type::time_point fault_at;
  {
    std::vector<std::jthread> threads;
    for (std::size_t i = 0; i < all.size(); ++i)
      threads.emplace_back([&, i] { all[i] = write_until_stopped(clients[i], stop); });
    std::this_thread::sleep_for(200ms);
    fault_at = clock_type::now();
    fault();
    std::this_thread::sleep_for(after);
    stop = true;
  }
  auto worst = std::ranges::max(all, {}, &gap_result::gap_ms);
  worst.began_ms = in_ms(worst.began - fault_at);
  worst.failed = 0;
  for (const auto& each : all) worst.failed += each.failed;
  return worst;
}

void print_gaps(const std::string& name, int signal, const std::vector<gap_result>& all) {
  std::vector<double> gaps;
  int failed = 0;
  for (const auto& each : all) {
    gaps.push_back(each.gap_ms);
    failed += each.failed;
  }
  if (gaps.empty()) return (void)std::printf("%s: not measured\n", name.c_str());
  const auto worst = std::ranges::max(all, {}, &gap_result::gap_ms);
  std::printf(
      "%-25s %-8s gap: median %6.1f ms, worst %6.1f ms of %zu (from %+.0f ms); %d requests "
      "failed\n",
      name.c_str(), signal == SIGKILL ? "kill -9" : "SIGSTOP", median(gaps), worst.gap_ms,
      gaps.size(), worst.began_ms, failed);
  std::fflush(stdout);
}

/// Fails `victim` for longer than the failure detector needs, and then restores the node.
gap_result kv_gap(process_cluster& cluster, const std::string& victim, int signal) {
  std::vector<writer> clients;
  for (const auto& node : node_names)
    if (node != victim)
      clients.push_back([node, client = std::make_shared<understudy::test::redis_client>(
                                   cluster.redis_port(node), 10'000)] {
        return client->run({"SET", "key-" + node, "value"}).text == "OK";
      });
  const bool kill = signal == SIGKILL;
  const auto result = worst_of(
      clients, [&] { kill ? cluster.kill_hard(victim) : cluster.signal(victim, signal); },
      kill ? 600ms : 1200ms);
  kill ? cluster.start(victim) : cluster.signal(victim, SIGCONT);
  (void)cluster.wait_until_ready();
  wait_for_writes(cluster, victim);
  std::this_thread::sleep_for(200ms);
  return result;
}

void measure_leaderless_gaps(const setup& chosen, int signal, int rounds) {
  const auto cluster = start_kv(chosen);
  std::map<std::string, std::vector<gap_result>> by_victim;
  for (int i = 0; i < rounds; ++i)
    for (const auto& victim : node_names)
      by_victim[victim].push_back(kv_gap(*cluster, victim, signal));
  for (const auto& [victim, all] : by_victim) print_gaps(chosen.name + ", " + victim, signal, all);
}

std::vector<gap_result> leader_gaps(int signal, int rounds) {
  const auto cluster = start_kv(leader_follower);
  std::vector<gap_result> all;
  for (int i = 0; i < rounds; ++i) {
    const auto victim = cluster->wait_for_leader();
    if (victim.empty()) return {};
    all.push_back(kv_gap(*cluster, victim, signal));
  }
  return all;
}

std::vector<gap_result> etcd_gaps(int signal, int rounds) {
  auto members = understudy::bench::etcd_members::start();
  std::vector<gap_result> all;
  for (int i = 0; members && i < rounds; ++i) {
    const auto victim = members->leader();
    if (victim == 3) return {};
    std::this_thread::sleep_for(500ms);
    std::vector<writer> clients;
    for (std::size_t member = 0; member < 3; ++member)
      if (member != victim)
        clients.push_back(
            [client = std::make_shared<understudy::bench::etcd_client>(
                 understudy::bench::etcd_members::port(member))] { return client->put(); });
    all.push_back(worst_of(
        clients, [&] { members->signal(victim, signal); }, 4s));
    if (signal == SIGKILL)
      members->restart(victim);
    else
      members->signal(victim, SIGCONT);
    std::this_thread::sleep_for(1s);
  }
  return all;
}

void measure_gaps(int rounds, bool baselines) {
  for (const int signal : {SIGKILL, SIGSTOP}) {
    measure_leaderless_gaps(quorum, signal, rounds);
    if (!baselines) continue;
    measure_leaderless_gaps(by_clients, signal, rounds);
    print_gaps("leader-follower, leader", signal, leader_gaps(signal, rounds));
    print_gaps("etcd, leader", signal, etcd_gaps(signal, rounds));
  }
}

// -- rates

/// A running system under load.
struct contender {
  std::string name;
  std::vector<std::uint16_t> ports;
  std::function<understudy::bench::load_result(const load_options&)> run =
      understudy::bench::run_load;
};

/// Maps "SET leader-leader" and similar names to the requests per second of each round.
using rates = std::map<std::string, std::vector<double>>;

/// Returns the requests per second, and prints a warning if any request failed.
double rate_of(const understudy::bench::load_result& result) {
  if (result.errors > 0)
    std::printf("%s requests failed: %s\n", std::to_string(result.errors).c_str(),
                result.first_error.c_str());
  return result.per_second;
}

/// Runs the load on all contenders in short alternating turns, because the speed of the machine
/// varies within seconds.
void run_turns(std::vector<contender> all, bool read, rates& results) {
  constexpr int turns = 2;
  std::map<std::string, double> sums;
  for (int turn = 0; turn < turns; ++turn) {
    for (const auto& each : all)
      sums[each.name] +=
          rate_of(each.run({.ports = each.ports, .connections = 64, .seconds = 0.5, .read = read}));
    std::ranges::reverse(all);
  }
  for (const auto& [name, sum] : sums)
    results[(read ? "GET " : "SET ") + name].push_back(sum / turns);
}

void run_round(const setup& own, const setup& baseline, bool with_redis, rates& results) {
  std::vector<std::unique_ptr<process_cluster>> clusters;
  std::vector<contender> all;
  for (const auto& each : {own, baseline}) {
    clusters.push_back(start_kv(each));
    all.push_back({each.name, {}});
    for (const auto& node : node_names)
      all.back().ports.push_back(clusters.back()->redis_port(node));
  }
  const understudy::test::temporary_directory files;
  std::vector<std::unique_ptr<kv::test::redis_process>> servers;
  contender redis{"3 x Redis", {}, understudy::bench::run_client_quorum_load};
  for (std::size_t i = 0; with_redis && i < node_names.size(); ++i) {
    const auto directory = files.path() + "/" + node_names[i];
    std::filesystem::create_directory(directory);
    // Disable AOF rewrites, which would continue during the turns of the other contenders.
    servers.push_back(
        kv::test::redis_process::start({"--dir", directory, "--appendonly", "yes", "--appendfsync",
                                        "always", "--auto-aof-rewrite-percentage", "0"}));
    if (servers.back()) redis.ports.push_back(servers.back()->port());
  }
  auto writers = all;
  if (redis.ports.size() == node_names.size()) writers.push_back(redis);
  run_turns(writers, /*read=*/false, results);
  run_turns(all, /*read=*/true, results);
}

/// Prints the medians of both rates, and the median, minimum and maximum of the per-round ratios.
void print_ratio(const std::string& name, const std::vector<double>& measured,
                 const std::string& baseline_name, const std::vector<double>& baseline) {
  if (baseline.size() != measured.size()) return;
  std::vector<double> all;
  for (std::size_t i = 0; i < measured.size(); ++i) all.push_back(measured[i] / baseline[i]);
  std::printf("%-22s %7.0f/s   %-16s %7.0f/s   ratio %.2f (%.2f to %.2f)\n", name.c_str(),
              median(measured), baseline_name.c_str(), median(baseline), median(all),
              std::ranges::min(all), std::ranges::max(all));
  std::fflush(stdout);
}

void measure_rates(int rounds, bool baselines) {
  rates results;
  for (int i = 0; i < rounds; ++i) {
    run_round(quorum, leader_follower, baselines, results);
    run_round(no_quorum, leader_leader, false, results);
  }
  const auto print = [&](const std::string& command, const setup& own, const std::string& other) {
    print_ratio(command + own.name, results[command + own.name], other, results[command + other]);
  };
  for (const auto* command : {"SET ", "GET "}) {
    print(command, quorum, leader_follower.name);
    print(command, quorum, "3 x Redis");
    print(command, no_quorum, leader_leader.name);
  }
}

// -- throttle

/// Starts each node in its own namespace. Only the links between the nodes cross the bridge.
void start_in_namespaces(process_cluster& cluster, const network_namespaces& network) {
  std::string text;
  std::getline(std::ifstream{cluster.config_file()}, text, '\0');
  const auto replace = [&](const std::string& from, const std::string& to) {
    text.replace(text.find(from), from.size(), to);
  };
  replace("[cluster]\n", "[cluster]\ninsecure = true\nauto_init = true\n");
  for (std::size_t i = 1; i <= node_names.size(); ++i)
    replace("address = \"127.0.0.1", "address = \"10.77.0." + std::to_string(i));
  std::ofstream{cluster.config_file()} << text;
  for (const auto& node : node_names) {
    const netns_guard in_namespace{network, node};
    cluster.start(node);
  }
  for (const auto& node : node_names) {
    const netns_guard in_namespace{network, node};
    wait_for_writes(cluster, node);
  }
}

/// Limits both directions of the node's link to 1 Mbit/s.
void throttle(const network_namespaces& network, const std::string& node) {
  const std::map<std::string, std::string> devices{{node, "e0"}, {"switch", "e0" + node}};
  for (const auto& [host, device] : devices) {
    std::string output;
    if (understudy::test::run_command(
            {"tc", "-n", network.namespace_of(host), "qdisc", "add", "dev", device, "root", "tbf",
             "rate", "1mbit", "burst", "16k", "latency", "200ms"},
            &output) != 0)
      throw std::runtime_error{"tc failed: " + output};
  }
}

/// Returns the total rate of SETs at all nodes except `victim`. Each node has four clients.
double write_rate(const process_cluster& cluster, const network_namespaces& network,
                  const std::string& victim, double seconds) {
  std::vector<std::future<double>> loads;
  for (const auto& node : node_names)
    if (node != victim)
      loads.push_back(std::async(std::launch::async, [&, node] {
        const netns_guard in_namespace{network, node};
        return rate_of(understudy::bench::run_load({.ports = {cluster.redis_port(node)},
                                                    .connections = 4,
                                                    .seconds = seconds,
                                                    .value_bytes = 2000,
                                                    .keys = 10'000}));
      }));
  double sum = 0;
  for (auto& each : loads) sum += each.get();
  return sum;
}

void measure_throttle(int rounds) {
  if (const auto reason = understudy::test::netns_skip_reason(); !reason.empty())
    return (void)std::printf("throttle: %s\n", reason.c_str());
  for (const auto& victim : node_names) {
    std::vector<double> before;
    std::vector<double> throttled;
    for (int i = 0; i < rounds; ++i) {
      const network_namespaces network{node_names};
      process_cluster cluster{node_names, "", quorum.service, "lan"};
      start_in_namespaces(cluster, network);
      before.push_back(write_rate(cluster, network, victim, 2));
      throttle(network, victim);
      throttled.push_back(write_rate(cluster, network, victim, 4));
    }
    print_ratio("SET, " + victim + " at 1 Mbit/s", throttled, "before", before);
  }
}

}  // namespace

int main(int argc, char** argv) try {
  std::set<std::string> words;
  int rounds = 0;
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    if (word == "rates" || word == "gaps" || word == "throttle" || word == "baselines")
      words.insert(word);
    else if (rounds = std::atoi(argv[i]); rounds <= 0)
      throw std::runtime_error{
          "usage: kv_leaderless_bench [rates|gaps|throttle]... [ROUNDS] [baselines]"};
  }
  const bool baselines = words.erase("baselines") > 0;
  const auto selected = [&](const char* word) { return words.empty() || words.contains(word); };
  if (selected("rates")) measure_rates(rounds > 0 ? rounds : 5, baselines);
  if (selected("gaps")) measure_gaps(rounds > 0 ? rounds : 9, baselines);
  if (selected("throttle")) measure_throttle(rounds > 0 ? rounds : 3);
  return 0;
} catch (const std::exception& error) {
  std::fprintf(stderr, "%s\n", error.what());
  return 1;
}
