// What clients of the Redis protocol are told when a command is not done.
#include "tests/kv/frontend_node.hpp"
#include "tests/kv/raw_client.hpp"

#include <gtest/gtest.h>

namespace kv::test {
namespace {

TEST(RedisEdge, SaysWhatBecameOfACommandThatWasNotDone) {
  using understudy::message::Outcome;
  using understudy::message::Reason;
  frontend_node node;
  raw_client client{node.port()};
  const std::pair<replica_script::answer, std::string> cases[] = {
      {{Outcome::REJECTED, Reason::NO_LEADER, "no leader"},
       "-TRYAGAIN no leader; the command was not executed\r\n"},
      {{Outcome::REJECTED, Reason::OVERLOADED, "too much"},
       "-BUSY too much; the command was not executed\r\n"},
      {{Outcome::REJECTED, Reason::FAILED, "two\r\nlines"}, "-ERR two  lines\r\n"},
      {{Outcome::REJECTED, Reason::DISK_FULL, "b: full"},
       "-MISCONF no space left on disk: writes are refused until there is (b: full)\r\n"},
      {{Outcome::UNKNOWN, Reason::TIMED_OUT, "no answer"},
       "-UNKNOWN the outcome is not known: the command may or may not have been executed "
       "(no answer)\r\n"},
  };
  for (const auto& [outcome, reply] : cases) {
    node.replica().answer_with(outcome);
    EXPECT_EQ(ask(client, "SET k v\r\n"), reply);
  }
  // The last outcome, of commands that change nothing.
  const std::string harmless =
      "-TRYAGAIN the command timed out and changed nothing (no answer)\r\n";
  for (const auto* command : {"GET k\r\n", "SCAN 0\r\n", "KEYS *\r\n"})
    EXPECT_EQ(ask(client, command), harmless);
  EXPECT_EQ(ask(client, "GETDEL k\r\n").substr(0, 9), "-UNKNOWN ");
  node.replica().answer_with(std::nullopt);
  EXPECT_EQ(ask(client, "SET k v\r\n"), "+OK\r\n");
}

// As Redis says it: client libraries know this error, and ask again by themselves.
TEST(RedisEdge, SaysThatTheNodeStillReadsItsDisk) {
  frontend_node node;
  node.read_disk(true);
  raw_client client{node.port()};
  EXPECT_EQ(ask(client, "GET k\r\n"),
            "-LOADING this node is still reading its data from the disk; the command was not "
            "executed\r\n");
  EXPECT_EQ(ask(client, "PING\r\n"), "+PONG\r\n");
  client.send("INFO persistence\r\n");
  EXPECT_NE(client.read_until("\r\n\r\n").find("loading:1\r\n"), std::string::npos);
  node.read_disk(false);
  EXPECT_EQ(ask(client, "SET k v\r\n"), "+OK\r\n");
  client.send("INFO persistence\r\n");
  EXPECT_NE(client.read_until("\r\n\r\n").find("loading:0\r\n"), std::string::npos);
}

}  // namespace
}  // namespace kv::test
