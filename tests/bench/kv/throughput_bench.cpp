// Measures the write and read throughput of three kv processes on loopback. Prints the median run.
//
// Usage: kv_throughput_bench [RUNS=3] [SECONDS=2] [WORD...] [PORT...]
//
// By default, a write is acknowledged once a majority has synced the write. The words are:
//   async, all   Selects the acknowledgement mode.
//   interval     Syncs the disks every 100 ms.
//   witness      Makes the third node a witness, which stores no records.
//   leaderless   Uses leaderless replication.
//   clients      Uses leaderless replication with client coordination.
//   leaders      Uses leader-leader replication and writes to one leader.
//   everywhere   Sends requests to all three nodes.
//   load=64      Runs only SETs from 64 clients. load=50x16 means 50 clients at pipeline depth 16.
//   read         With load=, sends GETs instead of SETs.
//   wait         Sends WAIT 1 after each SET.
//
// With ports, the benchmark measures the servers that listen on the ports, such as redis-server.
// report.py uses this mode to compare kv with Redis.
#include "tests/bench/kv/load_series.hpp"
#include "tests/support/process_cluster.hpp"

#include <cstdio>
#include <cstdlib>
#include <memory>
#include <string>

namespace {

struct bench_options {
  understudy::bench::load_options load;
  std::string acknowledge = "quorum";
  std::string durability = "fsync";
  std::string witnesses;
  bool leaders = false;
  bool leaderless = false;
  bool clients = false;
  bool everywhere = false;
  std::string only;  ///< The shape of the only load to run. Empty runs all loads.
};

bench_options parse_arguments(int argc, char** argv) {
  bench_options bench;
  for (int i = 3; i < argc; ++i) {
    const std::string word = argv[i];
    if (word == "wait")
      bench.load.wait = true;
    else if (word == "read")
      bench.load.read = true;
    else if (word == "async" || word == "all")
      bench.acknowledge = word;
    else if (word == "interval")
      bench.durability = word;
    else if (word == "leaders" || word == "everywhere")
      (word == "leaders" ? bench.leaders : bench.everywhere) = true;
    else if (word == "leaderless" || word == "clients")
      bench.leaderless = true, bench.clients = word == "clients";
    else if (word == "witness")
      bench.witnesses = "witnesses = [\"c\"]\n";
    else if (word.starts_with("load="))
      bench.only = word.substr(5);
    else
      bench.load.ports.push_back(static_cast<std::uint16_t>(std::atoi(argv[i])));
  }
  return bench;
}

std::unique_ptr<understudy::test::process_cluster> start_cluster(bench_options& bench) {
  auto cluster = std::make_unique<understudy::test::process_cluster>(
      std::vector<std::string>{"a", "b", "c"}, "",
      "acknowledge = \"" + bench.acknowledge + "\"\ndurability = \"" + bench.durability + "\"\n" +
          bench.witnesses +
          (bench.leaders      ? "replication = \"leader-leader\"\n"
           : bench.clients    ? "replication = \"leaderless\"\ncoordinator = \"client\"\n"
           : bench.leaderless ? "replication = \"leaderless\"\n"
                              : ""));

  std::printf("acknowledge %s, durability %s%s%s\n", bench.acknowledge.c_str(),
              bench.durability.c_str(), bench.witnesses.empty() ? "" : ", one of three a witness",
              bench.leaders      ? ", every node leads"
              : bench.clients    ? ", clients coordinate"
              : bench.leaderless ? ", nobody leads"
                                 : "");

  cluster->start_all();
  (void)cluster->wait_until_ready();
  const auto first =
      bench.leaders || bench.leaderless ? cluster->nodes().front() : cluster->wait_for_leader();
  for (const auto& node : cluster->nodes())
    if (node == first || bench.everywhere) bench.load.ports.push_back(cluster->redis_port(node));
  return cluster;
}

}  // namespace

int main(int argc, char** argv) {
  const int runs = argc > 1 ? std::atoi(argv[1]) : 3;
  auto bench = parse_arguments(argc, argv);
  bench.load.seconds = argc > 2 ? std::atof(argv[2]) : 2;
  std::unique_ptr<understudy::test::process_cluster> cluster;
  if (bench.load.ports.empty()) cluster = start_cluster(bench);
  if (bench.only.empty()) {
    understudy::bench::measure_series(bench.load, runs, understudy::bench::run_load);
  } else {
    const auto name = understudy::bench::parse_shape(bench.only, bench.load);
    understudy::bench::measure(name, bench.load, runs, understudy::bench::run_load);
  }
  return 0;
}
