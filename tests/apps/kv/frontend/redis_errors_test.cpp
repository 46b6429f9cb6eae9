// Tests the error replies that the Redis frontend sends for rejected commands and unknown outcomes,
// over real sockets with a fake replica.
#include "tests/apps/kv/frontend/frontend_node.hpp"
#include "tests/apps/kv/frontend/raw_client.hpp"

#include <gtest/gtest.h>

namespace kv::test {
namespace {

TEST(RedisFrontend, MapsFailedOutcomesToRedisErrors) {
  using understudy::message::Outcome;
  using understudy::message::Reason;
  frontend_node node;
  raw_client client{node.port()};
  const std::pair<replica_script::fixed_outcome, std::string> cases[] = {
      {{Outcome::REJECTED, Reason::NO_LEADER, "no leader"},
       "-TRYAGAIN no leader; the command was not executed\r\n"},
      {{Outcome::REJECTED, Reason::OVERLOADED, "too much"},
       "-BUSY too much; the command was not executed\r\n"},
      {{Outcome::REJECTED, Reason::FROZEN, "retired"}, "-FROZEN retired\r\n"},
      {{Outcome::REJECTED, Reason::RESTORING, "not yet"}, "-LOADING not yet\r\n"},
      {{Outcome::REJECTED, Reason::FAILED, "two\r\nlines"}, "-ERR two  lines\r\n"},
      {{Outcome::REJECTED, Reason::DISK_FULL, "b: full"},
       "-MISCONF no space left on disk: writes are rejected until space is freed (b: full)\r\n"},
      {{Outcome::UNKNOWN, Reason::TIMED_OUT, "no answer"},
       "-UNKNOWN the outcome is not known: the command may or may not have been executed "
       "(no answer)\r\n"},
  };
  for (const auto& [outcome, reply] : cases) {
    node.replica().reply_with(outcome);
    EXPECT_EQ(round_trip(client, "SET k v\r\n"), reply);
  }
  // The outcome is still unknown, but read-only commands are safe to retry.
  const std::string harmless =
      "-TRYAGAIN the command timed out and changed nothing (no answer)\r\n";
  for (const auto* command : {"GET k\r\n", "SCAN 0\r\n", "KEYS *\r\n"})
    EXPECT_EQ(round_trip(client, command), harmless);
  EXPECT_EQ(round_trip(client, "GETDEL k\r\n").substr(0, 9), "-UNKNOWN ");
  node.replica().reply_with(std::nullopt);
  EXPECT_EQ(round_trip(client, "SET k v\r\n"), "+OK\r\n");
}

TEST(RedisFrontend, AnswersInfoWithoutTheKeyspaceWhileTheServiceDoesNot) {
  frontend_node node;
  raw_client client{node.port()};
  node.replica().hold();
  client.send("INFO cluster keyspace\r\n");
  EXPECT_EQ(client.read_until("\r\n\r\n"), "$30\r\n# Cluster\r\ncluster_enabled:0\r\n\r\n");
  client.send("SET k v\r\n");
  ASSERT_TRUE(node.replica().wait_for_requests(2));
  node.replica().release();
  EXPECT_EQ(client.read_until("\r\n"), "+OK\r\n") << "the late counts are not taken for this reply";
}

// Redis client libraries recognize the LOADING error and retry automatically.
TEST(RedisFrontend, RepliesLoadingWhileTheReplicaLoadsData) {
  frontend_node node;
  node.set_loading(true);
  raw_client client{node.port()};
  EXPECT_EQ(round_trip(client, "GET k\r\n"),
            "-LOADING this node is still reading its data from the disk; the command was not "
            "executed\r\n");
  EXPECT_EQ(round_trip(client, "PING\r\n"), "+PONG\r\n");
  client.send("INFO persistence\r\n");
  EXPECT_NE(client.read_until("\r\n\r\n").find("loading:1\r\n"), std::string::npos);
  node.set_loading(false);
  EXPECT_EQ(round_trip(client, "SET k v\r\n"), "+OK\r\n");
  client.send("INFO persistence\r\n");
  EXPECT_NE(client.read_until("\r\n\r\n").find("loading:0\r\n"), std::string::npos);
}

}  // namespace
}  // namespace kv::test
