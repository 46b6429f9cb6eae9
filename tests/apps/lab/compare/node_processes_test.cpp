// Tests the lab's node processes with real shell scripts as nodes: resource accounting and
// restarts.
#include "apps/lab/compare/real/node_processes.hpp"
#include "tests/support/waiting.hpp"

#include <gtest/gtest.h>

#include <csignal>
#include <filesystem>
#include <functional>

namespace understudy::compare {
namespace {

using namespace std::chrono_literals;

/// Configures a single node, which is a shell script that runs in the node's data directory.
node_processes::configure_function script(const std::string& text) {
  return [text](const std::string&, const std::vector<node_layout>& nodes) {
    const auto& data = nodes.front().data_directory;
    std::filesystem::create_directory(data);
    return std::vector<node_command>{{"/bin/sh", {"sh", "-c", "cd " + data + "; " + text}}};
  };
}

void wait_until(const std::function<bool()>& done) {
  EXPECT_TRUE(test::eventually(done, 50s)) << "the condition did not hold within 50 s";
}

// The usage is high for a script that consumes resources and low for a script that sleeps.
TEST(Processes, ReportCpuMemoryAndDiskUsage) {
  constexpr std::uint64_t megabytes = 1'000'000;
  const auto greedy = script(
      "head -c 3000000 /dev/zero >file; x=$(head -c 6000000 /dev/zero | tr '\\0' x); "
      "i=0; while [ $i -lt 100000000 ]; do i=$((i+1)); done");
  const auto modest = script("exec sleep 600");
  node_processes much{1, greedy, nullptr}, little{1, modest, nullptr};
  ASSERT_TRUE(much.start(0) && little.start(0));
  wait_until([&] {
    return much.cpu_time() > 100ms && much.memory_bytes() > 6 * megabytes &&
           much.disk_bytes() >= 3 * megabytes;
  });
  EXPECT_LT(little.cpu_time(), 100ms);
  EXPECT_LT(little.memory_bytes(), 4 * megabytes);
  EXPECT_EQ(little.disk_bytes(), 0u);
}

// A second process could not open the same data directory.
TEST(Processes, RestartOnlyAfterThePreviousProcessHasExited) {
  const auto stubborn = script("trap '' TERM; touch ready; for i in $(seq 60); do sleep 1; done");
  node_processes nodes{1, stubborn, nullptr};
  ASSERT_TRUE(nodes.start(0));
  wait_until([&] { return std::filesystem::exists(nodes.layout(0).data_directory + "/ready"); });
  nodes.signal(0, SIGTERM);
  EXPECT_TRUE(nodes.running(0)) << "the script ignores SIGTERM";
  EXPECT_FALSE(nodes.start(0)) << "start() kills the old process first";
  EXPECT_FALSE(nodes.running(0));
  wait_until([&] { return !nodes.dying(0); });
  EXPECT_TRUE(nodes.start(0));
  EXPECT_TRUE(nodes.running(0));
}

}  // namespace
}  // namespace understudy::compare
