// Unit tests for the state machine of a Redis client connection, without sockets: pipelining, reply
// order, batching, backpressure, transactions and memory use.
#include "apps/kv/frontend/protocol/connection.hpp"

#include <capnp/message.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "apps/kv/kv.capnp.h"

namespace kv {
namespace {

class connection_driver {
 public:
  void receive(std::string_view bytes) { protocol.receive({bytes.data(), bytes.size()}); }
  /// Processes the buffered input. Returns the dispatched commands, each as space-separated words.
  std::vector<std::string> advance() {
    std::vector<std::string> taken;
    protocol.process_input(server, [&](std::uint32_t i, std::span<const std::string_view> arguments,
                                       const transaction* all) {
      EXPECT_GE(i, taken.size());
      std::string words;
      for (auto argument : arguments) words.append(words.empty() ? "" : " ").append(argument);
      taken.push_back(words);
      indexes.push_back(i);
      if (all != nullptr) {
        messages.emplace_back();
        all->fill(messages.back().initRoot<Transaction>());
        transactions.push_back(messages.back().getRoot<Transaction>().asReader());
      }
      return nullptr;
    });
    protocol.release_input();
    return taken;
  }
  void complete(std::uint32_t i, std::int64_t number) {
    capnp::MallocMessageBuilder message;
    message.initRoot<Reply>().setInteger(number);
    protocol.complete(i, message.getRoot<Reply>().asReader());
  }
  std::string take_output() { return std::exchange(protocol.replies().output(), {}); }

  server_info server;
  connection protocol{session{}};
  std::vector<std::uint32_t> indexes;
  std::vector<Transaction::Reader> transactions;
  std::deque<capnp::MallocMessageBuilder> messages;
};

TEST(Connection, EndsItsTurnAfterSlowLocalCommandsEvenWithoutReplies) {
  connection_driver c;
  understudy::time_point now;
  c.server.now = [&] { return now += std::chrono::milliseconds{1}; };
  std::string input = "CLIENT REPLY OFF\r\n";
  for (int i = 0; i < 20; ++i) input += "COMMAND\r\n";
  c.receive(input + "GET a\r\n");
  int turns = 1;
  for (; c.advance().empty() && turns < 30; ++turns) EXPECT_TRUE(c.protocol.has_input());
  EXPECT_GE(turns, 3);
  EXPECT_LT(turns, 30);
}

TEST(Connection, WatchesThousandsOfKeys) {
  connection_driver c;
  std::string input = "WATCH";
  for (int i = 0; i < 5000; ++i) input += " k" + std::to_string(i);
  c.receive(input + "\r\n");
  ASSERT_EQ(c.advance().size(), 1u);
  capnp::MallocMessageBuilder built{1u << 16};
  for (auto each : built.initRoot<Reply>().initArray(5000)) each.setInteger(1);
  capnp::SegmentArrayMessageReader received{built.getSegmentsForOutput()};
  c.protocol.complete(c.indexes[0], received.getRoot<Reply>());
  EXPECT_EQ(c.take_output(), "+OK\r\n");
}

TEST(Connection, RepliesInCommandOrderRegardlessOfCompletionOrder) {
  connection_driver c;
  c.receive("GET a\r\nPING\r\nGET b\r\nFOO\r\nGET d\r\nECHO x\r\n");
  EXPECT_EQ(c.advance(), (std::vector<std::string>{"GET a", "GET b", "GET d"}));
  EXPECT_EQ(c.take_output(), "");
  c.complete(c.indexes[2], 3);
  c.complete(c.indexes[1], 2);
  EXPECT_EQ(c.take_output(), "");
  EXPECT_TRUE(c.protocol.busy());
  c.complete(c.indexes[0], 1);
  EXPECT_EQ(c.take_output(),
            ":1\r\n+PONG\r\n:2\r\n-ERR unknown command 'FOO', with args beginning with: \r\n:3\r\n"
            "$1\r\nx\r\n");
  EXPECT_FALSE(c.protocol.busy());
}

TEST(Connection, DispatchesNothingWhileABatchIsInFlight) {
  connection_driver c;
  c.receive("GET a\r\n");
  EXPECT_EQ(c.advance().size(), 1u);
  c.receive("GET b\r\nGET c\r\n");
  EXPECT_TRUE(c.advance().empty());
  EXPECT_TRUE(c.protocol.has_input());
  c.complete(0, 1);
  EXPECT_EQ(c.advance(), (std::vector<std::string>{"GET b", "GET c"}));
  EXPECT_FALSE(c.protocol.has_input());
}

TEST(Connection, RepliesInTheProtocolVersionOfEachCommand) {
  connection_driver c;
  c.receive("GET a\r\nHELLO 3\r\nGET b\r\n");
  c.advance();
  capnp::MallocMessageBuilder nil;
  nil.initRoot<Reply>().setNil();
  for (auto i : c.indexes) c.protocol.complete(i, nil.getRoot<Reply>().asReader());
  const auto output = c.take_output();
  EXPECT_TRUE(output.starts_with("$-1\r\n%7\r\n")) << output;
  EXPECT_TRUE(output.ends_with("_\r\n")) << output;
}

TEST(Connection, ClosesAfterQuitOnceAllRepliesAreWritten) {
  connection_driver c;
  c.receive("GET a\r\nQUIT\r\nGET b\r\n");
  EXPECT_EQ(c.advance().size(), 1u);
  EXPECT_TRUE(c.protocol.closing());
  EXPECT_FALSE(c.protocol.has_protocol_error());
  c.complete(0, 1);
  EXPECT_EQ(c.take_output(), ":1\r\n+OK\r\n");
  EXPECT_TRUE(c.advance().empty());
}

TEST(Connection, ClosesAfterAProtocolError) {
  connection_driver c;
  c.receive("PING\r\n*1\r\n$629145600\r\n");
  c.advance();
  EXPECT_EQ(c.take_output(), "+PONG\r\n-ERR Protocol error: invalid bulk length\r\n");
  EXPECT_TRUE(c.protocol.closing());
  EXPECT_TRUE(c.protocol.has_protocol_error());
}

TEST(Connection, ClosesWithoutAReplyOnAnHttpRequest) {
  connection_driver c;
  c.receive("POST / HTTP/1.1\r\nHost: x\r\n\r\nFLUSHALL\r\n");
  EXPECT_TRUE(c.advance().empty());
  EXPECT_TRUE(c.protocol.closing());
  EXPECT_EQ(c.take_output(), "");
}

TEST(Connection, PausesInputWhileTheOutputBufferIsFull) {
  connection_driver c;
  const std::string echo = "ECHO " + std::string(60'000, 'x') + "\r\n";
  for (int i = 0; i < 40; ++i) c.receive(echo);
  c.advance();
  EXPECT_LT(c.protocol.replies().output().size(), connection::output_pause_bytes + 70'000);
  EXPECT_TRUE(c.protocol.has_input());
  c.take_output();
  c.advance();
  c.take_output();
  c.advance();
  EXPECT_FALSE(c.protocol.has_input());
}

TEST(Connection, SizesBatchesByPreviousReplySizes) {
  connection_driver c;
  for (int i = 0; i < 3000; ++i) c.receive("GET a\r\n");
  // The first batch is small, because reply sizes are unknown.
  const auto first = c.advance().size();
  EXPECT_EQ(first, 64u);
  for (std::uint32_t i = 0; i < first; ++i) c.complete(i, 1);
  std::size_t largest = first;
  while (c.protocol.has_input()) {
    const auto taken = c.advance().size();
    largest = std::max(largest, taken);
    for (std::uint32_t i = 0; i < taken; ++i) c.complete(i, 1);
  }
  EXPECT_EQ(largest, connection::batch_commands_max);
}

TEST(Connection, IgnoresRejectionsWhenEstimatingReplySizes) {
  connection_driver c;
  for (int i = 0; i < 3000; ++i) c.receive("GET a\r\n");
  const auto first = c.advance().size();
  for (std::uint32_t i = 0; i < first; ++i) c.protocol.replies().fail(i, "TRYAGAIN nobody leads");
  EXPECT_EQ(c.advance().size(), first) << "a rejection does not reveal the size of a value";
}

TEST(Connection, RepliesImmediatelyToARejectedCommand) {
  connection_driver c;
  c.receive("GET a\r\nPING\r\n");
  c.protocol.process_input(c.server,
                           [](auto, auto, auto) { return "TRYAGAIN this node is stopping"; });
  EXPECT_EQ(c.take_output(), "-TRYAGAIN this node is stopping\r\n+PONG\r\n");
  EXPECT_FALSE(c.protocol.busy());
}

TEST(Connection, AStaleReadDoesNotOvertakeAPipelinedTransaction) {
  connection_driver c;
  c.receive("CLIENT READS 50ms\r\nMULTI\r\nSET k 1\r\nEXEC\r\nGET k\r\n");
  EXPECT_EQ(c.advance().size(), 1u);
}

// Commands that are pipelined after a rejected setting were intended for a different database,
// durability or read mode.
TEST(Connection, ExecutesNothingAfterARejectedSetting) {
  const std::pair<std::string, std::string> settings[] = {
      {"SELECT 1", "SELECT 0"},
      {"CLIENT ACKNOWLEDGE qourum", "CLIENT ACKNOWLEDGE quorum"},
      {"CLIENT READS 50", "CLIENT READS linearizable"},
      {"SELECT x", "RESET"},
  };
  for (const auto& [refused, taken] : settings) {
    connection_driver c;
    c.receive(refused + "\r\nFLUSHALL\r\nPING\r\n");
    EXPECT_TRUE(c.advance().empty()) << refused;
    const auto output = c.take_output();
    EXPECT_NE(output.find("-ERR not executed: "), std::string::npos) << output;
    EXPECT_TRUE(output.ends_with("+PONG\r\n")) << output;
    c.receive("MULTI\r\nFLUSHALL\r\nEXEC\r\n");
    EXPECT_TRUE(c.advance().empty()) << refused;
    EXPECT_TRUE(c.take_output().ends_with(
        "-EXECABORT Transaction discarded because of previous errors.\r\n"));
    c.receive(taken + "\r\nGET a\r\n");
    EXPECT_EQ(c.advance().size(), 1u) << taken;
  }
}

// The frontend handles these commands before EXEC arrives. A setting inside MULTI would take effect
// too early, even if the transaction is never executed.
TEST(Connection, ATransactionCannotChangeConnectionSettings) {
  for (const std::string inside :
       {"SELECT 1", "HELLO 3", "CLIENT ACKNOWLEDGE async", "CLIENT REPLY OFF"}) {
    connection_driver c;
    c.receive("MULTI\r\n" + inside + "\r\nSET a 1\r\nEXEC\r\nGET a\r\n");
    EXPECT_EQ(c.advance(), std::vector<std::string>{"GET a"}) << inside;
    EXPECT_TRUE(c.take_output().ends_with(
        "+QUEUED\r\n-EXECABORT Transaction discarded because of previous errors.\r\n"));
    EXPECT_EQ(static_cast<const session_settings&>(c.protocol.client_session()), session_settings{})
        << inside;
  }
}

TEST(Connection, ATransactionAfterAWatchThatFailedIsNotExecuted) {
  connection_driver c;
  c.receive("WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC\r\n");
  EXPECT_EQ(c.advance(), std::vector<std::string>{"WATCH a"})
      << "EXEC needs the revisions from WATCH";
  c.protocol.replies().fail(0, "TRYAGAIN nobody leads");
  EXPECT_EQ(c.advance(), std::vector<std::string>{"EXEC"});
  ASSERT_EQ(c.transactions.size(), 1u);
  const auto watched = c.transactions[0].getWatched();
  ASSERT_EQ(watched.size(), 1u);
  EXPECT_EQ(watched[0].getRevision(), 0) << "revision 0 never matches";
}

TEST(Connection, LimitsTheSizeOfATransaction) {
  connection_driver c;
  c.receive("MULTI\r\n");
  const std::string large(1'000'000, 'x');
  for (int i = 0; i < 34; ++i)
    c.receive("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n" + large + "\r\n");
  c.receive("EXEC\r\n");
  while (c.protocol.has_input()) EXPECT_TRUE(c.advance().empty());
  EXPECT_TRUE(
      c.take_output().ends_with("-ERR a transaction is limited to 33554432 bytes\r\n-EXECABORT "
                                "Transaction discarded because of "
                                "previous errors.\r\n"));
}

TEST(Connection, LimitsTheSizeOfWatchedKeys) {
  connection_driver c;
  std::string command = "*201\r\n$5\r\nWATCH\r\n";
  for (int i = 0; i < 200; ++i)
    command += "$10000\r\n" + std::to_string(1000 + i) + std::string(9996, 'x') + "\r\n";
  c.receive(command + "MULTI\r\nEXEC\r\n");
  EXPECT_EQ(c.advance(), std::vector<std::string>{"EXEC"});
  EXPECT_EQ(c.take_output(), "-ERR too many keys are watched\r\n+OK\r\n");
  ASSERT_EQ(c.transactions[0].getWatched().size(), 1u);
  EXPECT_EQ(c.transactions[0].getWatched()[0].getRevision(), 0);
}

// Dispatched arguments point into the input buffer and are copied into a request only later.
TEST(Connection, KeepsDispatchedArgumentsValidWhenALargeCommandBegins) {
  connection_driver c;
  c.receive("SET a 1\r\n*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$200000\r\n" + std::string(65'000, 'x'));
  std::vector<std::string_view> taken;
  c.protocol.process_input(c.server, [&](std::uint32_t, std::span<const std::string_view> arguments,
                                         const transaction*) {
    taken.assign(arguments.begin(), arguments.end());
    return nullptr;
  });
  EXPECT_EQ(taken, (std::vector<std::string_view>{"SET", "a", "1"}));
  c.protocol.release_input();
}

TEST(Connection, ReleasesMemoryAfterALargeCommand) {
  connection_driver c;
  c.receive("*2\r\n$4\r\nECHO\r\n$8000000\r\n");
  const std::string large(8'000'000, 'x');
  c.receive(large);
  c.receive("\r\n");
  c.advance();
  EXPECT_LT(c.protocol.allocated_bytes(), 2 * large.size() + 100) << "the reply";
  c.take_output();
  c.protocol.shrink();
  EXPECT_EQ(c.protocol.input_bytes(), 0u);
  EXPECT_LT(c.protocol.allocated_bytes(), 100u);
}

TEST(Connection, LimitsTheLengthOfNames) {
  for (const std::string command : {"CLIENT SETNAME ", "CLIENT SETINFO LIB-NAME ",
                                    "CLIENT SETINFO LIB-VER ", "HELLO 2 SETNAME "}) {
    connection_driver c;
    c.receive(command + std::string(257, 'n') + "\r\n");
    c.advance();
    EXPECT_EQ(c.take_output(), "-ERR a name is limited to 256 bytes\r\n") << command;
  }
}

TEST(Connection, EndsABatchWhenLocalRepliesPileUpBehindAPendingReply) {
  connection_driver c;
  c.server.batch_reply_bytes_max = 1u << 20;
  std::string commands = "SET k v\r\n";
  for (int i = 0; i < 1000; ++i) commands += "COMMAND\r\n";
  c.receive(commands);
  c.advance();
  EXPECT_THAT(c.protocol.allocated_bytes(),
              testing::AllOf(testing::Gt(1u << 20), testing::Lt(2u << 20)));
}

TEST(Connection, ReportsThePeakOfTheMemory) {
  connection_driver c;
  for (const std::uint64_t used : {3u << 19, 1000u}) {
    c.server.memory = [used] { return understudy::memory_sample{.used = used}; };
    c.receive("INFO memory\r\n");
    c.advance();
  }
  EXPECT_THAT(c.take_output(),
              testing::ContainsRegex("used_memory_human:1000B.*used_memory_peak_human:1.50M"));
}

/// A connection to a node with the users ann (operate), bob (read) and shop (write, prefix "s:").
struct login_driver : connection_driver {
  login_driver() {
    using understudy::user_role;
    auto table = std::make_shared<understudy::user_table>();
    for (understudy::user each : {understudy::user{"ann", user_role::operate},
                                  {"bob", user_role::read},
                                  {"shop", user_role::write, {"s:"}}}) {
      each.secret_hashes = {understudy::hash_secret(secret_of(each.name))};
      EXPECT_TRUE(table->add(each));
    }
    server.users = table;
  }
  static std::string secret_of(const std::string& user) { return user + std::string(32, '-'); }
  /// Returns the immediate reply to `line`, or "submitted".
  std::string run(const std::string& line) {
    receive(line + "\r\n");
    if (advance().empty()) return take_output();
    complete(indexes.back(), 0);
    take_output();
    return "submitted";
  }
};

TEST(RedisLogin, RejectsEveryOtherCommandUntilTheLogin) {
  for (const auto& spec : commands()) {
    if (spec.name == "auth" || spec.name == "quit" || spec.name == "reset") continue;
    EXPECT_THAT(login_driver{}.run(std::string{spec.name}), testing::StartsWith("-NOAUTH"));
  }
  login_driver c;
  EXPECT_THAT(c.run("HELLO 3 AUTH bob " + c.secret_of("ann")), testing::StartsWith("-WRONGPASS"));
  EXPECT_THAT(c.run("HELLO 3 AUTH default " + c.secret_of("ann")), testing::StartsWith("%7"));
  EXPECT_THAT(c.run("AUTH bob wrong"), testing::StartsWith("-WRONGPASS"));
  EXPECT_EQ(c.run("ACL WHOAMI"), "$3\r\nann\r\n");
  EXPECT_THAT(c.run("ACL LIST"), testing::HasSubstr("user shop on ~s:* +@read +@write\r\n"));
}

TEST(RedisLogin, EnforcesRolesAndPrefixes) {
  login_driver c;
  c.run("AUTH " + c.secret_of("bob"));
  for (const std::string line : {"GET k", "WATCH k", "KEYS *"}) EXPECT_EQ(c.run(line), "submitted");
  for (const std::string line : {"SET k v", "GETEX k", "FLUSHALL", "ACL USERS"})
    EXPECT_THAT(c.run(line), testing::StartsWith("-NOPERM")) << line;
  c.run("AUTH " + c.secret_of("shop"));
  EXPECT_EQ(c.run("MSET s:1 k s:2 k"), "submitted");
  for (const std::string line : {"GET s", "MSET s:1 v k v", "RENAME s:1 k", "COPY k s:1", "WATCH k",
                                 "SCAN 0", "DBSIZE", "CLIENT LIST"})
    EXPECT_THAT(c.run(line), testing::StartsWith("-NOPERM")) << line;
  c.run("MULTI");
  EXPECT_THAT(c.run("EXEC"), testing::StartsWith("-NOPERM")) << "bob has watched k";
  c.run("MULTI");
  EXPECT_THAT(c.run("AUTH " + c.secret_of("ann")), testing::StartsWith("-ERR Command not allowed"));
  EXPECT_THAT(c.run("ACL LIST"), testing::StartsWith("-NOPERM"));
}

TEST(RedisLogin, InfoShowsAUserWithAPrefixOnlyWhatLibrariesNeed) {
  login_driver c;
  c.run("AUTH " + c.secret_of("shop"));
  EXPECT_THAT(
      c.run("INFO"),
      testing::EndsWith("\r\n# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\n\r\n"
                        "# Memory\r\nmaxmemory_policy:noeviction\r\n\r\n"
                        "# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\n\r\n"
                        "# Cluster\r\ncluster_enabled:0\r\n\r\n"));
  c.run("AUTH " + c.secret_of("bob"));
  EXPECT_THAT(c.run("INFO stats"), testing::HasSubstr("total_commands_processed"));
  EXPECT_EQ(c.run("INFO"), "submitted");
}

TEST(RedisLogin, LimitsOnlyTheInputBeforeTheLogin) {
  for (const auto& input : std::vector<std::string>{
           "*11", "*1\r\n$16385", std::string(17'000, '\n'), "*" + std::string(17'000, '0')}) {
    login_driver c;
    c.run(input);
    EXPECT_TRUE(c.protocol.closing());
  }
  login_driver c;
  EXPECT_EQ(c.run("AUTH " + c.secret_of("ann") + "\r\nSET k " + std::string(50'000, 'v')),
            "submitted");
}

}  // namespace
}  // namespace kv
