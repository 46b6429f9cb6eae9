// Runs `recover --lost`, and then a backup and a restore, with real processes.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

using testing::HasSubstr;

constexpr int surviving_keys = 40;

void expect_surviving_keys(const process_cluster& cluster, const std::string& node) {
  redis_client client{cluster.redis_port(node), 30'000};
  for (int i = 0; i < surviving_keys; ++i) {
    const auto key = std::to_string(i);
    ASSERT_TRUE(eventually([&] { return client.run({"GET", key}).text == key; })) << key;
  }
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
  const auto is_refused = [&](const std::string& reason) {
    const auto ran = cluster.command("d", "recover --yes --lost a,b");
    return ran.code == 1 && ran.output.find("nothing was changed: " + reason) != std::string::npos;
  };
  EXPECT_TRUE(eventually([&] { return is_refused("b is running"); }));
  cluster.kill_hard("b");
  EXPECT_TRUE(eventually([&] { return is_refused("no status from c"); }));

  cluster.start("c");
  ASSERT_TRUE(eventually([&] { return !cluster.http_get("c", "/api/v1/status").empty(); }));
  const auto recovered = cluster.command("d", "recover --yes --lost a,b");
  ASSERT_EQ(recovered.code, 0) << recovered.output;
  EXPECT_THAT(recovered.output, HasSubstr("The metadata group continues"));
  EXPECT_THAT(recovered.output, HasSubstr("kv/0 continues with the log of c"));
  EXPECT_THAT(recovered.output, HasSubstr("kv/4 continues with the log of e"));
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
