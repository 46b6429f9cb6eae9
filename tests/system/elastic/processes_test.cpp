// Tests `run --processes` with real kv processes.
#include "runtime/live/posix/live_disk.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/program.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <fstream>
#include <memory>
#include <set>
#include <unistd.h>

namespace understudy::test {
namespace {

struct Processes : testing::Test {
  using program_ptr = std::unique_ptr<::test::program>;

  ::test::temporary_directory directory;
  const std::string file = directory.path() + "/kv.toml";
  /// The processes need consecutive ports, so the test takes a loopback address of its own.
  const std::string ip = "127." + std::to_string(100 + (getpid() >> 16)) + "." +
                         std::to_string(getpid() >> 8 & 255) + "." + std::to_string(getpid() & 255);

  void write_file(int port, const std::string& memory_max = "1GiB") const {
    std::ofstream{file} << "[cluster]\nname = \"cores\"\nprofile = \"lan\"\n"
                        << "[service.kv]\npartitions = 4\n[[node]]\nname = \"a\"\n"
                        << "address = \"" << ip << ":" << port << "\"\nadmin = \"" << ip
                        << ":8110\"\ndata = \"" << directory.path() << "/a\"\n"
                        << "memory_max = \"" << memory_max << "\"\n";
  }

  static program_ptr start(std::vector<std::string> arguments) {
    arguments.insert(arguments.end(), {"--processes", "2"});
    auto started = std::make_unique<::test::program>(KV_PROGRAM, arguments);
    EXPECT_TRUE(started->line_with("every node is up")) << started->output();
    return started;
  }

  std::string call(const std::string& node, const std::string& words) const {
    const auto request = "{\"arguments\":[" + words + "]}";
    return ::test::run(KV_PROGRAM, {"call", "-c", file, "-n", node, "Command", request}).output;
  }

  /// Returns true if each partition has one replica on each of `hosts` hosts, and if each process
  /// has two of the four partitions.
  bool is_spread_over(std::size_t hosts) const {
    auto storage = live_disk::open_read_only(directory.path() + "/a");
    auto view = storage ? load_view(**storage) : storage.error();
    if (!view || view->nodes.size() != 2 * hosts) return false;
    std::map<node_id, int> counts;
    for (const auto& row : view->placements.at("kv").partitions) {
      std::set<char> used;
      for (const auto each : row.replicas) {
        used.insert(view->find(each)->name.front());
        ++counts[each];
      }
      if (row.is_moving() || row.replicas.size() != hosts || used.size() != hosts) return false;
    }
    return std::ranges::all_of(counts, [](const auto& each) { return each.second == 2; });
  }
};

TEST_F(Processes, ShareThePartitionsOfTheirMachineAndSurviveRestarts) {
  write_file(7110);
  const std::vector<std::string> run_a{"run", "-c", file, "--node", "a"};
  auto a = start(run_a);
  ASSERT_TRUE(eventually([&] { return is_spread_over(1); }));
  EXPECT_THAT(call("a-1", R"("SET","k","kept")"), testing::HasSubstr("\"ok\""));

  const std::string announcement = "a-1 is up, process ";
  const auto position = a->output().find(announcement);
  ASSERT_NE(position, std::string::npos);
  kill(std::stoi(a->output().substr(position + announcement.size())), SIGKILL);
  ASSERT_TRUE(a->line_with("a-1 exited with signal 9"));
  ASSERT_TRUE(a->line_with(announcement));
  a->signal(SIGTERM);
  EXPECT_EQ(a->wait(), 0);

  a = start(run_a);
  auto b = start({"run", "--join", ip + ":7111", "--node", "b", "--address", ip + ":7120",
                  "--admin", ip + ":8120", "--data", directory.path() + "/b"});
  ASSERT_TRUE(eventually([&] { return is_spread_over(2); }));
  EXPECT_THAT(call("b-1", R"("GET","k")"), testing::HasSubstr("kept"));
  for (auto* each : {b.get(), a.get()}) {
    each->signal(SIGTERM);
    EXPECT_EQ(each->wait(), 0);
  }
}

TEST_F(Processes, KeepRunningWithoutAProcessWhoseNodeWasRemoved) {
  write_file(7110);
  const std::vector<std::string> run_a{"run", "-c", file, "--node", "a"};
  auto a = start(run_a);
  ASSERT_TRUE(eventually([&] { return is_spread_over(1); }));
  EXPECT_EQ(::test::run(KV_PROGRAM, {"nodes", "remove", "a-1", "-c", file}).code, 0);
  ASSERT_TRUE(a->line_with("a-1 is no longer a member of the cluster"));
  EXPECT_THAT(a->output(), testing::HasSubstr("failed permanently: a-1 was removed"));
  a->signal(SIGTERM);
  EXPECT_EQ(a->wait(), 0);

  a = start(run_a);
  EXPECT_THAT(call("a", R"("SET","k","v")"), testing::HasSubstr("\"ok\""));
  a->signal(SIGTERM);
  EXPECT_EQ(a->wait(), 0);
}

TEST_F(Processes, DoNotStartIfTheirShareOfTheMemoryHoldsNoRecords) {
  write_file(7110, "128MiB");
  const auto failed = ::test::run(KV_PROGRAM, {"run", "-c", file, "-n", "a", "--processes", "2"});
  EXPECT_NE(failed.code, 0);
  EXPECT_THAT(failed.output, testing::HasSubstr("each of the 2 processes would get 64 MiB"));
}

TEST_F(Processes, StartNothingIfAPortIsOutOfRange) {
  write_file(65'535);
  const auto failed = ::test::run(KV_PROGRAM, {"run", "-c", file, "-n", "a", "--processes", "2"});
  EXPECT_EQ(failed.code, 2);
  EXPECT_THAT(failed.output, testing::HasSubstr("address would need the port 65536"));
}

}  // namespace
}  // namespace understudy::test
