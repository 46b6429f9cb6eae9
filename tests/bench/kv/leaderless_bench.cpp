// What leaderless replication gives and costs, beside leader-follower and others in the same run:
// three processes of each on loopback.
//
// usage: kv_owners_bench [gaps|rates]... [ROUNDS=6] [PROFILE=local]
//
//   gaps   how long clients of the other nodes wait when the node that executes their requests is
//          killed, or stopped (SIGSTOP): a client at each other node writes without pause; told is
//          the longest time between two successes of any of them. Also where clients send to all
//          owners; beside leader-follower and etcd. "from" says when the worst gap began: one that
//          began long before or after the fault has another cause, such as the nodes' common disk.
//   rates  SETs and GETs, each answered by a majority and its synced disks. Beside leader-follower,
//          and for SETs three independent Redis servers whose client writes to all and goes on
//          after two. Medians of rounds, each with new processes.
//
// Without words both, about a minute a round.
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

/// "clients": leaderless, and clients send to all owners.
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

struct seen {
  double gap_ms = 0;             ///< the longest
  clock_type::time_point began;  ///< that one
  double began_ms = 0;           ///< the same, after the fault; negative: before it
  int failed = 0;
};

double in_ms(clock_type::duration length) {
  return std::chrono::duration<double, std::milli>(length).count();
}

/// Makes one write; whether it succeeded.
using writer = std::function<bool()>;

seen write_on(const writer& write, const std::atomic<bool>& stop) {
  seen all;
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

/// Of these clients, while `fault` strikes.
seen worst_of(const std::vector<writer>& clients, const std::function<void()>& fault,
              std::chrono::milliseconds after) {
  std::atomic<bool> stop{false};
  std::vector<seen> all(clients.size());
  clock_type::time_point struck;
  {
    std::vector<std::jthread> threads;
    for (std::size_t i = 0; i < all.size(); ++i)
      threads.emplace_back([&, i] { all[i] = write_on(clients[i], stop); });
    std::this_thread::sleep_for(500ms);
    struck = clock_type::now();
    fault();
    std::this_thread::sleep_for(after);
    stop = true;
  }
  auto worst = std::ranges::max(all, {}, &seen::gap_ms);
  worst.began_ms = in_ms(worst.began - struck);
  worst.failed = 0;
  for (const auto& each : all) worst.failed += each.failed;
  return worst;
}

void print_gaps(const std::string& name, int signal, const std::vector<seen>& all) {
  std::vector<double> gaps;
  int failed = 0;
  for (const auto& each : all) {
    gaps.push_back(each.gap_ms);
    failed += each.failed;
  }
  if (gaps.empty()) return (void)std::printf("%s: nobody executes\n", name.c_str());
  const auto worst = std::ranges::max(all, {}, &seen::gap_ms);
  std::printf(
      "%-15s %-8s gap: median %6.1f ms, worst %6.1f ms of %zu (from %+.0f ms); %d requests "
      "failed\n",
      name.c_str(), signal == SIGKILL ? "kill -9" : "SIGSTOP", median(gaps), worst.gap_ms,
      gaps.size(), worst.began_ms, failed);
  std::fflush(stdout);
}

std::vector<seen> kv_gaps(const std::string& replication, int signal) {
  const auto cluster = start_kv(replication);
  std::vector<seen> all;
  for (int i = 0; i < rounds; ++i) {
    const auto victim = replication == "leader-follower" ? cluster->wait_for_leader()
                                                         : cluster->wait_for_first_owner();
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

std::vector<seen> etcd_gaps(int signal) {
  auto members = understudy::bench::etcd_members::start();
  std::vector<seen> all;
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
  std::vector<std::uint16_t> ports;  ///< none: it is not installed
  understudy::bench::load_runner run;
  rates& into;
  bool reads = true;
};

/// The machine's speed changes within seconds. So each load runs on all contenders in short turns.
void run_loads(std::vector<const contender*> all) {
  constexpr int turns = 4;
  for (const auto& each : loads) {
    understudy::bench::load_options how{.ports = {}, .seconds = 0.4, .read = each.read};
    const auto name = understudy::bench::take_shape(each.shape, how);
    std::map<const contender*, double> sums;
    for (int turn = 0; turn < turns; ++turn) {
      for (const auto* one : all) {
        how.ports = one->ports;
        if (!how.ports.empty() && (one->reads || !each.read)) sums[one] += one->run(how).per_second;
      }
      std::swap(all[0], all[1]);
    }
    for (const auto& [one, sum] : sums) one->into[name].push_back(sum / turns);
  }
}

void run_round(rates& leaderless, rates& follower, rates& redis) {
  const auto owners = start_kv("leaderless");
  const contender first{{owners->redis_port(owners->wait_for_first_owner())},
                        understudy::bench::run_load,
                        leaderless};
  const auto led = start_kv("leader-follower");
  const contender second{
      {led->redis_port(led->wait_for_leader())}, understudy::bench::run_load, follower};
  const understudy::test::temporary_directory files;
  std::vector<std::unique_ptr<kv::test::redis_process>> servers;
  contender third{{}, understudy::bench::run_copies_load, redis, false};
  for (const auto* name : {"/1", "/2", "/3"}) {
    std::filesystem::create_directory(files.path() + name);
    // No rewrite of its file: that would go on in the turns of the others.
    servers.push_back(kv::test::redis_process::start({"--dir", files.path() + name, "--appendonly",
                                                      "yes", "--appendfsync", "always",
                                                      "--auto-aof-rewrite-percentage", "0"}));
    if (servers.back()) third.ports.push_back(servers.back()->port());
  }
  if (third.ports.size() < servers.size()) third.ports.clear();
  run_loads({&first, &second, &third});
}

/// The median of the rounds' ratios, with the lowest and the highest.
void print_ratio(const std::vector<double>& own, const std::vector<double>& other, const char* of) {
  if (other.size() != own.size()) return;
  std::vector<double> all;
  for (std::size_t i = 0; i < own.size(); ++i) all.push_back(own[i] / other[i]);
  std::printf("   %.2f (%.2f to %.2f) of %s", median(all), std::ranges::min(all),
              std::ranges::max(all), of);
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
