// Tests requests of many megabytes with real kv processes. A large request may be slow, but must
// not cause an election.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <vector>

namespace understudy::test {
namespace {

constexpr int wait_timeout_ms = 60'000;

/// Returns a value of `bytes` bytes whose content depends on `seed`.
std::string value_of(std::size_t bytes, std::size_t seed) {
  std::string value(bytes, 'v');
  for (std::size_t i = 0; i < bytes; i += 1009) value[i] = static_cast<char>(i * 31 + seed);
  return value;
}

std::size_t elections(const process_cluster& cluster) {
  std::size_t sum = 0;
  for (const auto& node : cluster.nodes()) {
    const auto text = cluster.output(node);
    for (auto at = text.find("is leader"); at != std::string::npos;
         at = text.find("is leader", at + 1))
      ++sum;
  }
  return sum;
}

void expect_values(const process_cluster& cluster) {
  for (const auto& node : cluster.nodes()) {
    redis_client client{cluster.redis_port(node), wait_timeout_ms};
    for (std::size_t i = 0; i < cluster.nodes().size(); ++i)
      EXPECT_TRUE(client.run({"GET", "large" + std::to_string(i)}).text == value_of(16'000'000, i))
          << i << " at " << node;
    EXPECT_TRUE(client.run({"GET", "many4999"}).text == value_of(4096, 4999));
  }
}

#ifndef __SANITIZE_ADDRESS__
/// Returns the number of minor page faults of `process` (field 10 of /proc/PID/stat).
std::uint64_t page_faults(pid_t process) {
  std::ifstream in{"/proc/" + std::to_string(process) + "/stat"};
  std::string word;
  for (int i = 0; i < 9; ++i) in >> word;
  std::uint64_t faults = 0;
  in >> faults;
  return faults;
}

// Fresh memory from the kernel costs one page fault per 4 KiB, and the node serves no requests
// during a page fault.
TEST(LargeRequests, ReuseTheMemoryOfEarlierRequests) {
  process_cluster cluster{{"a"}};
  cluster.start("a");
  redis_client client{cluster.redis_port("a"), wait_timeout_ms};
  const auto value = value_of(16'000'000, 0);
  ASSERT_TRUE(eventually([&] {
    client.connect(cluster.redis_port("a"), wait_timeout_ms);
    return client.run({"SET", "k", value}).text == "OK";
  }));
  const auto get = [&](int times) {
    for (int i = 0; i < times; ++i) EXPECT_TRUE(client.run({"GET", "k"}).text == value);
  };
  get(3);
  const auto before = page_faults(cluster.pid("a"));
  get(5);
  EXPECT_LT(page_faults(cluster.pid("a")) - before, 5u * 4000) << "a value has 4000 pages";
}
#endif

// Writes and reads large values through every node, then checks recovery from the logs.
TEST(LargeRequests, CauseNoElectionAndSurviveAFullRestart) {
  process_cluster cluster;
  cluster.start_all();
  ASSERT_FALSE(cluster.wait_for_leader().empty());
  // The status can name the leader before the leader has logged its election.
  ASSERT_TRUE(eventually([&] { return elections(cluster) > 0; }));
  const auto before = elections(cluster);
  for (std::size_t i = 0; i < cluster.nodes().size(); ++i) {
    redis_client client{cluster.redis_port(cluster.nodes()[i]), wait_timeout_ms};
    const auto set = client.run({"SET", "large" + std::to_string(i), value_of(16'000'000, i)});
    EXPECT_EQ(set.text, "OK") << cluster.nodes()[i];
  }
  std::vector<std::string> many{"MSET"};
  for (std::size_t i = 0; i < 5000; ++i) {
    many.push_back("many" + std::to_string(i));
    many.push_back(value_of(4096, i));
  }
  redis_client client{cluster.redis_port("b"), wait_timeout_ms};
  EXPECT_EQ(client.run(many).text, "OK");
  expect_values(cluster);
  EXPECT_EQ(elections(cluster), before);
  for (const auto& node : cluster.nodes()) cluster.kill_hard(node);
  cluster.start_all();
  ASSERT_FALSE(cluster.wait_for_leader().empty());
  expect_values(cluster);
}

}  // namespace
}  // namespace understudy::test
