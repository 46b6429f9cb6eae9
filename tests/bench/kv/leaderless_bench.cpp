// Compares leaderless replication with leader-follower replication and with baselines in the same
// run. Each system runs as three processes on loopback.
//
// Usage: kv_leaderless_bench [gaps|rates]... [ROUNDS=6] [PROFILE=local]
//
//   gaps   The longest time between two successful writes when the node that executes the requests
//          is killed or paused (SIGSTOP). One client at each other node writes continuously. Covers
//          leaderless, leaderless with client coordination, leader-follower and etcd. "from" is the
//          start of the worst gap relative to the fault. A gap that starts long before or after the
//          fault has another cause, such as the disk that the nodes share.
//   rates  The throughput of SETs and GETs with majority quorums and synced disks. The baselines
//          are leader-follower and, for SETs, three independent Redis servers whose client writes
//          to all and waits for two. Prints the medians of the rounds, each with new processes.
//
// Without arguments, both measurements run. A round takes about a minute.
#include "tests/bench/kv/client_quorum_load.hpp"
#include "tests/bench/kv/etcd_members.hpp"
#include "tests/bench/kv/load_series.hpp"
#include "tests/cluster/process_cluster.hpp"
#include "tests/cluster/redis_client.hpp"
#include "tests/kv/redis_process.hpp"
#include "tests/live/temporary_directory.hpp"

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <signal.h>
#include <string>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;
using clock_type = std::chrono::steady_clock;
using understudy::test::process_cluster;

int rounds = 6;
std::string profile = "local";

double median(std::vector<double> all) {
  std::ranges::sort(all);
  return all.empty() ? 0 : (all[(all.size() - 1) / 2] + all[all.size() / 2]) / 2;
}

/// Starts a cluster. The value "clients" selects leaderless replication with client coordination.
std::unique_ptr<process_cluster> start_kv(const std::string& replication) {
  const auto settings =
      replication == "clients" ? "leaderless\"\ncoordinator = \"client" : replication;
  auto cluster = std::make_unique<process_cluster>(
      std::vector<std::string>{"a", "b", "c"}, "",
      "acknowledge = \"quorum\"\nreplication = \"" + settings + "\"\n", profile);
  cluster->start_all();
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
    std::this_thread::sleep_for(500ms);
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
  if (gaps.empty()) return (void)std::printf("%s: no node executes requests\n", name.c_str());
  const auto worst = std::ranges::max(all, {}, &gap_result::gap_ms);
  std::printf(
      "%-15s %-8s gap: median %6.1f ms, worst %6.1f ms of %zu (from %+.0f ms); %d requests "
      "failed\n",
      name.c_str(), signal == SIGKILL ? "kill -9" : "SIGSTOP", median(gaps), worst.gap_ms,
      gaps.size(), worst.began_ms, failed);
  std::fflush(stdout);
}

std::vector<gap_result> kv_gaps(const std::string& replication, int signal) {
  const auto cluster = start_kv(replication);
  std::vector<gap_result> all;
  for (int i = 0; i < rounds; ++i) {
    const auto victim = replication == "leader-follower" ? cluster->wait_for_leader()
                                                         : cluster->wait_for_first_replica();
    if (victim.empty()) return {};
    std::this_thread::sleep_for(500ms);
    std::vector<writer> clients;
    for (const auto& node : cluster->nodes())
      if (node != victim)
        clients.push_back([client = std::make_shared<understudy::test::redis_client>(
                               cluster->redis_port(node), 10'000)] {
          return client->run({"SET", "key", "value"}).text == "OK";
        });
    const bool kill = signal == SIGKILL;
    all.push_back(worst_of(
        clients, [&] { kill ? cluster->kill_hard(victim) : cluster->signal(victim, signal); },
        1500ms));
    kill ? cluster->start(victim) : cluster->signal(victim, SIGCONT);
    std::this_thread::sleep_for(1s);
  }
  return all;
}

std::vector<gap_result> etcd_gaps(int signal) {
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

void measure_gaps() {
  for (const int signal : {SIGKILL, SIGSTOP}) {
    for (const auto* replication : {"leaderless", "clients", "leader-follower"})
      print_gaps(replication, signal, kv_gaps(replication, signal));
    print_gaps("etcd", signal, etcd_gaps(signal));
  }
}

// -- rates

struct load {
  std::string shape;
  bool read;
};
const std::vector<load> loads{{"1", false},     {"16", false}, {"64", false},  {"256", false},
                              {"50x16", false}, {"50", true},  {"50x16", true}};

using rates = std::map<std::string, std::vector<double>>;

struct contender {
  std::vector<std::uint16_t> ports;  ///< Empty if the system is not installed.
  understudy::bench::load_runner run;
  rates& results;
  bool reads = true;
};

/// Runs each load on all contenders in short alternating turns, because the speed of the machine
/// varies within seconds.
void run_loads(std::vector<const contender*> all) {
  constexpr int turns = 4;
  for (const auto& each : loads) {
    understudy::bench::load_options options{.ports = {}, .seconds = 0.4, .read = each.read};
    const auto name = understudy::bench::parse_shape(each.shape, options);
    std::map<const contender*, double> sums;
    for (int turn = 0; turn < turns; ++turn) {
      for (const auto* one : all) {
        options.ports = one->ports;
        if (!options.ports.empty() && (one->reads || !each.read))
          sums[one] += one->run(options).per_second;
      }
      std::swap(all[0], all[1]);
    }
    for (const auto& [one, sum] : sums) one->results[name].push_back(sum / turns);
  }
}

void run_round(rates& leaderless, rates& follower, rates& redis) {
  const auto leaderless_cluster = start_kv("leaderless");
  const contender first{
      {leaderless_cluster->redis_port(leaderless_cluster->wait_for_first_replica())},
      understudy::bench::run_load,
      leaderless};
  const auto leader_follower_cluster = start_kv("leader-follower");
  const contender second{
      {leader_follower_cluster->redis_port(leader_follower_cluster->wait_for_leader())},
      understudy::bench::run_load,
      follower};
  const understudy::test::temporary_directory files;
  std::vector<std::unique_ptr<kv::test::redis_process>> servers;
  contender third{{}, understudy::bench::run_client_quorum_load, redis, false};
  for (const auto* name : {"/1", "/2", "/3"}) {
    std::filesystem::create_directory(files.path() + name);
    // Disable AOF rewrites, which would continue during the turns of the other contenders.
    servers.push_back(kv::test::redis_process::start({"--dir", files.path() + name, "--appendonly",
                                                      "yes", "--appendfsync", "always",
                                                      "--auto-aof-rewrite-percentage", "0"}));
    if (servers.back()) third.ports.push_back(servers.back()->port());
  }
  if (third.ports.size() < servers.size()) third.ports.clear();
  run_loads({&first, &second, &third});
}

/// Prints the median, the minimum and the maximum of the per-round ratios.
void print_ratio(const std::vector<double>& own, const std::vector<double>& other,
                 const char* baseline_name) {
  if (other.size() != own.size()) return;
  std::vector<double> all;
  for (std::size_t i = 0; i < own.size(); ++i) all.push_back(own[i] / other[i]);
  std::printf("   %.2f (%.2f to %.2f) of %s", median(all), std::ranges::min(all),
              std::ranges::max(all), baseline_name);
}

void measure_rates() {
  rates leaderless;
  rates follower;
  rates redis;
  for (int i = 0; i < rounds; ++i) run_round(leaderless, follower, redis);
  std::printf("%-34s %10s %15s %10s\n", "", "leaderless", "leader-follower", "3 x Redis");
  for (const auto& [name, measured] : leaderless) {
    std::printf("%-34s %8.0f/s %13.0f/s %8.0f/s", name.c_str(), median(measured),
                median(follower[name]), median(redis[name]));
    print_ratio(measured, follower[name], "leader-follower");
    print_ratio(measured, redis[name], "Redis");
    std::printf("\n");
  }
}

}  // namespace

int main(int argc, char** argv) {
  bool gaps = false;
  bool rate = false;
  for (int i = 1; i < argc; ++i) {
    const std::string word = argv[i];
    if (word == "gaps" || word == "rates")
      (word == "gaps" ? gaps : rate) = true;
    else if (std::atoi(argv[i]) > 0)
      rounds = std::atoi(argv[i]);
    else
      profile = word;
  }
  if (gaps || !rate) measure_gaps();
  if (rate || !gaps) measure_rates();
  return 0;
}
