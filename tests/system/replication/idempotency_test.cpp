// Tests idempotency keys and Redis transactions with real kv processes: a request is executed at
// most once and atomically across leader changes.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <signal.h>
#include <thread>

namespace understudy::test {
namespace {

using kind = redis_client::response::kind;

constexpr char command_path[] = "/api/v1/services/kv/Command";
constexpr char increment[] = "{\"arguments\":[\"INCR\",\"n\"]}";

// The leader receives the request but cannot reach a quorum. The client times out and retries on
// each node with the same idempotency key.
TEST(RepeatedHttpRequest, IsExecutedOncePerIdempotencyKey) {
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  std::vector<std::string> others;
  for (const auto& node : cluster.nodes())
    if (node != leader) others.push_back(node);
  const std::string key = "Idempotency-Key: order 17\r\n";
  for (const auto& node : others) cluster.signal(node, SIGSTOP);
  EXPECT_EQ(cluster.http_post(leader, command_path, increment, key), "")
      << "no reply without a quorum";
  for (const auto& node : others) cluster.signal(node, SIGCONT);
  for (const auto& node : cluster.nodes()) {
    std::string answer;
    EXPECT_TRUE(eventually([&] {
      answer = cluster.http_post(node, command_path, increment, key);
      return answer.find(" 200 ") != std::string::npos;
    })) << answer;
    EXPECT_NE(answer.find("{\"integer\":1}"), std::string::npos) << node << ": " << answer;
  }
  const auto other =
      cluster.http_post(leader, command_path, increment, "Idempotency-Key: order 18\r\n");
  EXPECT_NE(other.find("{\"integer\":2}"), std::string::npos) << other;
}

TEST(RepeatedHttpRequest, StatesAPositiveAgeBesideItsKey) {
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  const auto gets = [&](const char* text, const std::string& age, const std::string& key) {
    return cluster
               .http_post(leader, command_path, increment,
                          key + "Understudy-Retry-Age: " + age + "\r\n")
               .find(text) != std::string::npos;
  };
  const std::string key = "Idempotency-Key: k\r\n";
  for (const auto* age : {"0", "-1", "1.5", "5s", "4294967296"})
    EXPECT_TRUE(gets("must be from 1 to 4294967295", age, key)) << age;
  EXPECT_TRUE(gets("needs an Idempotency-Key", "1", ""));
  for (const auto* age : {"1", "4294967295"})
    EXPECT_TRUE(eventually([&] { return gets("{\"integer\":1}", age, key); })) << age;
}

// The leader is killed repeatedly under load. Each transaction increments two keys, which must stay
// equal.
TEST(Transactions, ExecuteAtomicallyAndAtMostOnceDuringFailovers) {
  process_cluster cluster;
  cluster.start_all();
  ASSERT_FALSE(cluster.wait_for_leader().empty());
  std::atomic<bool> stop{false};
  std::atomic<int> done{0};
  std::atomic<int> unknown{0};
  std::thread writer{[&] {
    redis_client client;
    for (std::size_t turn = 0; !stop; ++turn) {
      const auto& node = cluster.nodes()[turn % cluster.nodes().size()];
      if (!client.connect(cluster.redis_port(node), 10'000)) continue;
      for (bool good = true; good && !stop;) {
        for (const char* each : {"MULTI", "INCR one", "INCR two"}) {
          std::string words{each};
          const auto space = words.find(' ');
          good =
              good && client.run(space == std::string::npos
                                     ? std::vector<std::string>{words}
                                     : std::vector{words.substr(0, space), words.substr(space + 1)})
                              .status == kind::ok;
        }
        if (!good) break;
        const auto answer = client.run({"EXEC"});
        if (answer.status == kind::ok) ++done;
        // The outcome is unknown if there is no reply or if the reply is an UNKNOWN error.
        good = answer.status == kind::ok;
        if (answer.status == kind::nothing || answer.text.starts_with("UNKNOWN")) ++unknown;
      }
    }
  }};
  for (int round = 0; round < 3; ++round) {
    const int enough = done + 100;
    EXPECT_TRUE(eventually([&] { return done > enough; })) << "no progress in round " << round;
    const auto leader = cluster.wait_for_leader();
    if (leader.empty()) break;
    cluster.kill_hard(leader);
    EXPECT_FALSE(cluster.wait_for_leader().empty());
    cluster.start(leader);
  }
  stop = true;
  writer.join();
  redis_client client{cluster.redis_port(cluster.wait_for_leader()), 10'000};
  const auto one = client.run({"GET", "one"});
  EXPECT_EQ(one.text, client.run({"GET", "two"}).text);
  EXPECT_GE(std::stoi(one.text), done);
  EXPECT_LE(std::stoi(one.text), done + unknown);
}

// A new leader cannot verify that a watched key is unchanged, so EXEC aborts.
TEST(Transactions, AbortIfTheLeaderChangedAfterWatch) {
  process_cluster cluster;
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  const auto& next = cluster.nodes()[leader == "a" ? 1 : 0];
  redis_client client{cluster.redis_port(next), 10'000};
  ASSERT_EQ(client.run({"WATCH", "k"}).text, "OK");
  ASSERT_EQ(cluster.command(next, "lead --node " + next).code, 0);
  client.run({"MULTI"});
  client.run({"SET", "k", "1"});
  const auto aborted = client.run({"EXEC"});
  EXPECT_EQ(aborted.status, kind::ok);
  EXPECT_EQ(client.run({"EXISTS", "k"}).text, "0");
  client.run({"WATCH", "k"});
  client.run({"MULTI"});
  client.run({"SET", "k", "1"});
  client.run({"EXEC"});
  EXPECT_EQ(client.run({"EXISTS", "k"}).text, "1") << "the retry is executed";
}

}  // namespace
}  // namespace understudy::test
