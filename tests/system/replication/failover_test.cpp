// Tests leader-follower failover with three real kv processes: repeated leader crashes under load,
// linearizable reads, graceful shutdown and a stalled follower.
#include "tests/support/list_writer.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <map>
#include <set>
#include <signal.h>
#include <thread>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using kind = redis_client::response::kind;

// The leader is killed ten times under load. Each write has a unique id, which reveals lost and
// duplicated writes.
TEST(KilledLeader, LosesNoAcknowledgedWriteAndExecutesNoneTwice) {
  process_cluster cluster;
  cluster.start_all();
  ASSERT_FALSE(cluster.wait_for_leader().empty()) << cluster.output("a");
  std::vector<std::unique_ptr<list_writer>> writers;
  for (int i = 0; i < 6; ++i) writers.push_back(std::make_unique<list_writer>(cluster, i));
  auto acknowledged = [&] {
    std::size_t sum = 0;
    for (const auto& w : writers) sum += w->acknowledged();
    return sum;
  };
  for (int round = 0; round < 10; ++round) {
    const auto enough = acknowledged() + 200;
    ASSERT_TRUE(eventually([&] { return acknowledged() > enough; }))
        << "no progress in round " << round;
    const auto leader = cluster.wait_for_leader();
    ASSERT_FALSE(leader.empty());
    cluster.kill_hard(leader);
    const auto after = acknowledged() + 50;
    ASSERT_TRUE(eventually([&] { return acknowledged() > after; }))
        << "no failover in round " << round;
    cluster.start(leader);
  }
  for (auto& w : writers) w->stop();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  redis_client client{cluster.redis_port(leader), 10'000};
  for (const auto& w : writers) w->reconcile(client);
}

// Replies share large values with the replica's state.
TEST(EveryNode, ReturnsLargeValuesUnchanged) {
  process_cluster cluster;
  cluster.start_all();
  ASSERT_FALSE(cluster.wait_for_leader().empty());
  for (const std::size_t size : {16'000, 16'385, 65'536, 300'001})
    for (const auto& node : cluster.nodes()) {
      redis_client client{cluster.redis_port(node), 10'000};
      auto value = node;
      while (value.size() < size) value += std::to_string(value.size());
      value.resize(size);
      ASSERT_EQ(client.run({"SET", "x", value}).text, "OK");
      EXPECT_TRUE(client.run({"GET", "x"}).text == value) << size << " at " << node;
      EXPECT_TRUE(client.run({"GETDEL", "x"}).text == value) << size << " at " << node;
    }
}

// A read on any node returns the value that was just written through any other node.
TEST(EveryNode, AcceptsWritesAndReadsTheLatestValue) {
  process_cluster cluster;
  cluster.start_all();
  ASSERT_FALSE(cluster.wait_for_leader().empty());
  for (int i = 0; i < 50; ++i) {
    for (const auto& node : cluster.nodes()) {
      redis_client writer{cluster.redis_port(node), 10'000};
      const auto value = node + std::to_string(i);
      ASSERT_EQ(writer.run({"SET", "x", value}).text, "OK");
      for (const auto& other : cluster.nodes()) {
        redis_client reader{cluster.redis_port(other), 10'000};
        ASSERT_EQ(reader.run({"GET", "x"}).text, value)
            << "written at " << node << ", read at " << other;
      }
    }
  }
}

// On SIGTERM, the leader transfers leadership, drains and exits with code 0.
TEST(StoppedLeader, TransfersLeadershipDrainsAndExits) {
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  cluster.signal(leader, SIGTERM);
  EXPECT_EQ(cluster.wait_for_exit(leader, 30s), 0) << cluster.output(leader);
  const auto next = cluster.wait_for_leader();
  EXPECT_NE(next, leader);
  EXPECT_NE(cluster.output(next).find("transferred leadership"), std::string::npos)
      << cluster.output(next);
  cluster.start(leader);
  EXPECT_TRUE(eventually([&] {
    redis_client client{cluster.redis_port(leader), 2'000};
    return client.run({"PING"}).text == "PONG" && client.run({"SET", "y", "1"}).text == "OK";
  }));
}

// A follower is paused with SIGSTOP during heavy writes. The leader's memory stays bounded, and the
// follower catches up after SIGCONT.
TEST(StalledFollower, KeepsLeaderMemoryBoundedAndCatchesUp) {
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  const auto stalled = leader == "a" ? "b" : "a";
  redis_client client{cluster.redis_port(leader), 10'000};
  const std::string value(64 << 10, 'v');
  for (int i = 0; i < 50; ++i) ASSERT_EQ(client.run({"SET", "warm", value}).text, "OK");
  const auto before = cluster.resident_kib(leader);
  cluster.signal(stalled, SIGSTOP);
  for (int i = 0; i < 3000; ++i)  // 190 MiB
    ASSERT_EQ(client.run({"SET", "k" + std::to_string(i % 10), value}).text, "OK");
  EXPECT_LT(cluster.resident_kib(leader), before + (128u << 10));
  cluster.signal(stalled, SIGCONT);
  EXPECT_TRUE(eventually(
      [&] {
        const auto mine = cluster.http_get(stalled, "/api/v1/status");
        const auto theirs = cluster.http_get(leader, "/api/v1/status");
        auto applied = [](const std::string& s) {
          const auto at = s.find("\"applied_index\":");
          return at == std::string::npos ? std::string{} : s.substr(at, s.find(',', at) - at);
        };
        return !applied(mine).empty() && applied(mine) == applied(theirs);
      },
      60s));
}

}  // namespace
}  // namespace understudy::test
