// Tests `durability = "interval"` with real kv processes. An acknowledged entry is in the kernel's
// page cache, so the entry survives a process crash.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using kind = redis_client::response::kind;

// All nodes are killed right after the last acknowledgement, up to a minute before the next sync.
TEST(Durability, IntervalSyncKeepsAcknowledgedWritesAfterProcessCrashes) {
  process_cluster cluster{
      {"a", "b", "c"}, "", "durability = \"interval\"\nsync_interval_ms = 60000\n"};
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty());
  redis_client client{cluster.redis_port(leader), 10'000};
  constexpr int keys = 500;
  for (int i = 0; i < keys; ++i)
    ASSERT_EQ(client.run({"SET", "key-" + std::to_string(i), std::to_string(i)}).status, kind::ok);
  for (const auto& node : cluster.nodes()) cluster.kill_hard(node);
  cluster.start_all();
  const auto next = cluster.wait_for_leader();
  ASSERT_FALSE(next.empty());
  redis_client again{cluster.redis_port(next), 10'000};
  for (int i = 0; i < keys; ++i)
    ASSERT_EQ(again.run({"GET", "key-" + std::to_string(i)}).text, std::to_string(i));
  for (const auto& node : cluster.nodes())
    EXPECT_EQ(cluster.output(node).find("went down"), std::string::npos)
        << node << " mistook a process crash for a power loss: " << cluster.output(node);
}

}  // namespace
}  // namespace understudy::test
