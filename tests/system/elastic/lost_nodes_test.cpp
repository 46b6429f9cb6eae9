// Runs `recover --lost`, and then a backup and a restore, with real processes.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>

#include <csignal>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

constexpr int surviving_keys = 40;

void expect_surviving_keys(const process_cluster& cluster, const std::string& node) {
  redis_client client{cluster.redis_port(node), 30'000};
  for (int i = 0; i < surviving_keys; ++i) {
    const auto key = std::to_string(i);
    ASSERT_TRUE(eventually([&] { return client.run({"GET", key}).text == key; })) << key;
  }
}

process_cluster::command_result recover_stopped(process_cluster& cluster, const std::string& node,
                                                const std::string& lost) {
  if (cluster.running(node)) {
    cluster.signal(node, SIGTERM);
    EXPECT_EQ(cluster.wait_for_exit(node, 30s), 0) << cluster.output(node);
  }
  auto recovered = cluster.command(node, "recover --yes --node " + node + " --lost " + lost);
  cluster.start(node);
  return recovered;
}

// Partition i is on the nodes i to i + 2. The metadata group is on a, b and c.
TEST(LostNodes, TheSurvivorsKeepTheirDataAndCanBeBackedUp) {
  process_cluster cluster{{"a", "b", "c", "d", "e"},
                          "",
                          "partitions = 5\nreplicas = 3\nacknowledge = \"all\"\n",
                          "lan"};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("a");
  redis_client client{cluster.redis_port("d"), 30'000};
  for (int i = 0; i < surviving_keys; ++i)
    ASSERT_EQ(client.run({"SET", std::to_string(i), std::to_string(i)}).text, "OK");
  cluster.kill_hard("a");
  cluster.kill_hard("c");
  const auto refused = cluster.command("b", "recover --yes --node c --lost a,b");
  EXPECT_EQ(refused.code, 1);
  EXPECT_THAT(refused.output, HasSubstr("nothing was changed: b is running"));
  cluster.kill_hard("b");

  const auto first = recover_stopped(cluster, "c", "a,b");
  ASSERT_EQ(first.code, 0) << first.output;
  EXPECT_THAT(first.output, HasSubstr("The metadata group continues on c."));
  EXPECT_THAT(first.output, HasSubstr("start the node again: e."));
  ASSERT_TRUE(eventually(
      [&] { return cluster.http_get("e", "/api/v1/nodes").find("leaving") != std::string::npos; }));
  const auto second = recover_stopped(cluster, "e", "a,b");
  ASSERT_EQ(second.code, 0) << second.output;
  for (const std::string node : {"a", "b"})
    ASSERT_TRUE(
        eventually([&] { return cluster.command("c", "nodes remove " + node).code == 0; }, 60s));
  expect_surviving_keys(cluster, "d");

  const auto file = cluster.directory() + "/kv.backup";
  const auto saved = cluster.command("c", "backup --to " + file);
  ASSERT_EQ(saved.code, 0) << saved.output;
  EXPECT_THAT(saved.output, testing::Not(HasSubstr("_metadata")));
  process_cluster target{{"x", "y"}, "", "partitions = 5\nreplicas = 1\n", "lan"};
  target.start_all();
  ASSERT_TRUE(target.wait_until_ready());
  const auto restored = target.command("x", "restore --from " + file);
  ASSERT_EQ(restored.code, 0) << restored.output;
  expect_surviving_keys(target, "y");
}

}  // namespace
}  // namespace understudy::test
