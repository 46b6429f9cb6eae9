// Tests that kv rejects scripts, and tests the lock that docs/reference/redis.md shows instead.
#include "tests/apps/kv/in_process_kv.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kv::test {
namespace {

constexpr char no_scripts[] = "-ERR kv runs no scripts: use WATCH, MULTI and EXEC instead\r\n";

TEST(Scripts, AreRejectedWithAnErrorThatNamesWatchAndMulti) {
  in_process_kv server;
  for (const std::string line :
       {"EVAL x 0", "eval", "EVAL_RO x 0", "EVALSHA x 1 k", "EVALSHA_RO x 0", "SCRIPT LOAD x",
        "FCALL f 0", "FCALL_RO f 0", "FUNCTION LIST"})
    EXPECT_EQ(server.send(line + "\r\n"), no_scripts) << line;
}

TEST(Scripts, AbortATransaction) {
  in_process_kv server;
  server.send("MULTI\r\nSET k v\r\n");
  EXPECT_EQ(server.send("EVAL x 0\r\n"), no_scripts);
  EXPECT_THAT(server.send("EXEC\r\n"), testing::StartsWith("-EXECABORT "));
  EXPECT_EQ(server.send("EXISTS k\r\n"), ":0\r\n");
}

TEST(LockWithoutAScript, IsNeitherExtendedNorReleasedIfItExpiresAfterTheCheck) {
  constexpr std::size_t other_client = 1;
  for (const std::string change : {"PEXPIRE lock 5000", "DEL lock"}) {
    in_process_kv server;
    ASSERT_EQ(server.send("SET lock mine NX PX 1000\r\n"), "+OK\r\n");
    EXPECT_EQ(server.send("SET lock yours NX PX 1000\r\n", other_client), "$-1\r\n");
    ASSERT_EQ(server.send("WATCH lock\r\nGET lock\r\n"), "+OK\r\n$4\r\nmine\r\n");
    server.view.now += 1000;
    ASSERT_EQ(server.send("SET lock yours NX PX 1000\r\n", other_client), "+OK\r\n");
    EXPECT_EQ(server.send("MULTI\r\n" + change + "\r\nEXEC\r\n"), "+OK\r\n+QUEUED\r\n*-1\r\n");
    EXPECT_EQ(server.send("PTTL lock\r\n"), ":1000\r\n") << change;
  }
}

}  // namespace
}  // namespace kv::test
