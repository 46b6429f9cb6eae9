// Tests the Redis frontend over real sockets with a fake replica: pipelining, batching,
// backpressure, client limits, connection settings and graceful shutdown.
#include "tests/apps/kv/frontend/frontend_node.hpp"
#include "tests/apps/kv/frontend/raw_client.hpp"
#include "tests/apps/kv/in_process_kv.hpp"

#include <gtest/gtest.h>
#include <hiredis/hiredis.h>

#include <numeric>

namespace kv::test {
namespace {

std::string resp(const std::vector<std::string>& arguments) {
  return in_process_kv::as_resp(arguments);
}

TEST(RedisFrontend, ServesARealClientLibrary) {
  frontend_node node;
  auto* redis = redisConnect("127.0.0.1", node.port());
  ASSERT_EQ(redis->err, 0) << redis->errstr;
  auto run = [&](auto... arguments) {
    auto* reply = static_cast<redisReply*>(redisCommand(redis, arguments...));
    std::string text = reply == nullptr                     ? "no reply"
                       : reply->type == REDIS_REPLY_INTEGER ? std::to_string(reply->integer)
                       : reply->str != nullptr              ? std::string{reply->str, reply->len}
                                                            : "nil";
    freeReplyObject(reply);
    return text;
  };
  EXPECT_EQ(run("SET %s %b", "key", "a\0b", std::size_t{3}), "OK");
  EXPECT_EQ(run("GET key"), (std::string{"a\0b", 3}));
  EXPECT_EQ(run("GET other"), "nil");
  EXPECT_EQ(run("INCR n"), "1");
  EXPECT_EQ(run("PING"), "PONG");
  EXPECT_EQ(run("NOPE"), "ERR unknown command 'NOPE', with args beginning with: ");
  redisFree(redis);
}

TEST(RedisFrontend, RepliesToALongPipelineInOrder) {
  frontend_node node;
  auto* redis = redisConnect("127.0.0.1", node.port());
  constexpr int count = 20'000;
  for (int i = 0; i < count; ++i) {
    if (i % 7 == 0)
      redisAppendCommand(redis, "ECHO %d", i);
    else
      redisAppendCommand(redis, "INCRBY n 1");
  }
  int expected = 0;
  for (int i = 0; i < count; ++i) {
    redisReply* reply = nullptr;
    ASSERT_EQ(redisGetReply(redis, reinterpret_cast<void**>(&reply)), REDIS_OK) << i;
    if (i % 7 == 0)
      ASSERT_EQ(std::stoi(reply->str), i);
    else
      ASSERT_EQ(reply->integer, ++expected);
    freeReplyObject(reply);
  }
  redisFree(redis);
}

// KEYS runs as many bounded requests, which stay ordered between the client's earlier and later
// commands.
TEST(RedisFrontend, SplitsKeysCommandIntoManyRequests) {
  frontend_node node;
  raw_client client{node.port()};
  std::string commands;
  constexpr int count = 20'000;
  for (int i = 0; i < count; ++i) commands += "SET k" + std::to_string(i) + " v\r\n";
  client.send(commands + "ECHO all\r\n");
  (void)client.read_until("$3\r\nall\r\n");
  const auto before = node.replica().batches().size();
  client.send("SET first v\r\nKEYS *\r\nSET last v\r\nKEYS *t\r\nRANDOMKEY\r\nECHO end\r\n");
  const auto replies = client.read_until("$3\r\nend\r\n");
  EXPECT_TRUE(replies.starts_with("+OK\r\n*20001\r\n$"));
  const auto second = replies.substr(replies.find("+OK\r\n*2\r\n"));
  EXPECT_NE(second.find("$5\r\nfirst\r\n"), std::string::npos);
  EXPECT_NE(second.find("$4\r\nlast\r\n"), std::string::npos);
  EXPECT_GT(node.replica().batches().size() - before,
            2u * count / understudy::scan_budget::default_steps);
}

TEST(RedisFrontend, StreamsALongKeyListInChunks) {
  frontend_node node{{.output_bytes_max = 2u << 20}};
  raw_client client{node.port()};
  const std::string padding(1000, 'p');
  std::string commands;
  for (int i = 1000; i < 6000; ++i) commands += "SET " + padding + std::to_string(i) + " v\r\n";
  client.send(commands + "KEYS *\r\nPING\r\n");
  const auto replies = client.read_until("+PONG\r\n");
  EXPECT_EQ(replies.size(), 5000 * 5 + std::string{"*5000\r\n"}.size() +
                                5000 * (std::string{"$1004\r\n\r\n"}.size() + 1004) + 7);
}

TEST(RedisFrontend, BatchesAllCommandsOfOneLoopIteration) {
  frontend_node node;
  std::vector<raw_client> clients;
  for (int i = 0; i < 32; ++i) {
    clients.emplace_back(node.port());
    ASSERT_EQ(round_trip(clients.back(), "PING\r\n"), "+PONG\r\n");
  }
  // Block the event loop while all clients send.
  node.on_loop([&] {
    for (auto& client : clients) client.send("INCR n\r\nINCR n\r\n");
  });
  for (auto& client : clients) {
    const auto replies = client.read_until("\r\n");
    EXPECT_EQ(std::count(replies.begin(), replies.end(), ':'), 2);
  }
  EXPECT_EQ(node.replica().batches(), std::vector<std::size_t>{64});
}

TEST(RedisFrontend, QueuesCommandsBehindAClientsInFlightCommands) {
  frontend_node node;
  raw_client one{node.port()};
  raw_client other{node.port()};
  node.replica().hold();
  one.send("SET k 1\r\n");
  ASSERT_TRUE(node.replica().wait_for_requests(1));
  one.send("INCR k\r\nPING\r\n");
  EXPECT_EQ(round_trip(other, "PING\r\n"), "+PONG\r\n");
  other.send("GET k\r\n");
  ASSERT_TRUE(node.replica().wait_for_requests(2));
  EXPECT_EQ(node.replica().batches(), (std::vector<std::size_t>{1, 1}));
  node.replica().release();
  EXPECT_EQ(one.read_until("+PONG\r\n"), "+OK\r\n:2\r\n+PONG\r\n");
  EXPECT_EQ(node.replica().batches(), (std::vector<std::size_t>{1, 1, 1}));
}

TEST(RedisFrontend, RejectsConnectionsOnlyWhileAtTheClientLimit) {
  frontend_node node{{.clients_max = 2}};
  raw_client one{node.port()};
  ASSERT_EQ(round_trip(one, "PING\r\n"), "+PONG\r\n");
  {
    raw_client two{node.port()};
    ASSERT_EQ(round_trip(two, "PING\r\n"), "+PONG\r\n");
    raw_client three{node.port()};
    EXPECT_EQ(three.read_to_end(), "-ERR max number of clients reached\r\n");
    round_trip(two, "QUIT\r\n");
    EXPECT_EQ(two.read_to_end(), "");
  }
  raw_client again{node.port()};
  EXPECT_EQ(round_trip(again, "PING\r\n"), "+PONG\r\n");
  EXPECT_EQ(round_trip(one, "PING\r\n"), "+PONG\r\n");
}

TEST(RedisFrontend, ClosesOnInvalidInputAndServesOtherClients) {
  frontend_node node;
  raw_client good{node.port()};
  const std::string garbage[] = {"*1\r\n$629145600\r\n", "*99999999\r\n", "*1\r\n:1\r\n", "\"\r\n",
                                 std::string(70'000, 'x')};
  for (const auto& each : garbage) {
    raw_client bad{node.port()};
    bad.send(each);
    EXPECT_TRUE(bad.read_to_end().starts_with("-ERR Protocol error: ")) << each.substr(0, 20);
    EXPECT_EQ(round_trip(good, "PING\r\n"), "+PONG\r\n");
  }
}

TEST(RedisFrontend, DisconnectsAClientThatDoesNotReadItsReplies) {
  frontend_node node{{.output_bytes_max = 4u << 20}};
  raw_client good{node.port()};
  const std::string large(1u << 20, 'v');
  EXPECT_EQ(round_trip(good, resp({"SET", "k", large})), "+OK\r\n");
  raw_client slow{node.port()};
  std::string gets;
  for (int i = 0; i < 12; ++i) gets += "GET k\r\n";
  // Send all commands together. Otherwise backpressure from the first replies would pause the
  // remaining commands.
  slow.send(gets);
  ASSERT_TRUE(node.log().wait_for("redis_client_evicted"));
  EXPECT_EQ(node.log().field("redis_client_evicted", "reason"),
            "the client does not read its replies");
  EXPECT_EQ(round_trip(good, "PING\r\n"), "+PONG\r\n");
}

TEST(RedisFrontend, AReadingClientCanReceiveMoreThanTheOutputLimit) {
  frontend_node node{{.output_bytes_max = 16u << 20}};
  raw_client client{node.port()};
  std::string large;
  for (int i = 10'000; i < 30'000; ++i) large += std::to_string(i);
  EXPECT_EQ(round_trip(client, resp({"SET", "k", large})), "+OK\r\n");
  std::string commands;
  constexpr std::size_t count = 400;
  std::string expected;
  for (std::size_t i = 0; i < count; ++i) {
    commands += "STRLEN k\r\nGET k\r\nPING\r\nCLIENT REPLY SKIP\r\nGET k\r\n";
    expected += ":100000\r\n$100000\r\n" + large + "\r\n+PONG\r\n";
  }
  client.send(commands);
  EXPECT_TRUE(client.read(expected.size()) == expected);
}

TEST(RedisFrontend, DoesNotMisrouteRepliesWhenADescriptorIsReused) {
  frontend_node node;
  node.replica().hold();
  {
    raw_client gone{node.port()};
    gone.send("SET k secret\r\nGET k\r\n");
    ASSERT_TRUE(node.replica().wait_for_requests(2));
  }
  std::vector<raw_client> fresh;
  for (int i = 0; i < 8; ++i) {
    fresh.emplace_back(node.port());
    ASSERT_EQ(round_trip(fresh.back(), "PING\r\n"), "+PONG\r\n");
  }
  node.replica().release();
  for (auto& client : fresh)
    EXPECT_EQ(round_trip(client, "ECHO x\r\n"), "$1\r\nx\r\n" + client.read(0));
}

TEST(RedisFrontend, RepliesToInFlightCommandsAfterAHalfClose) {
  frontend_node node;
  node.replica().hold();
  raw_client client{node.port()};
  client.send("SET k v\r\nGET k\r\n");
  client.end_sending();
  ASSERT_TRUE(node.replica().wait_for_requests(2));
  raw_client other{node.port()};
  for (int i = 0; i < 3; ++i) ASSERT_EQ(round_trip(other, "PING\r\n"), "+PONG\r\n");
  node.replica().release();
  EXPECT_EQ(client.read_to_end(), "+OK\r\n$1\r\nv\r\n");
}

TEST(RedisFrontend, StopsReadingAtTheInFlightLimit) {
  frontend_node node{{.in_flight_max = 10}};
  std::vector<raw_client> clients;
  node.replica().hold();
  for (int i = 0; i < 40; ++i) {
    clients.emplace_back(node.port());
    clients.back().send("INCR n\r\n");
  }
  ASSERT_TRUE(node.replica().wait_for_requests(11));
  raw_client frontend_only{node.port()};
  const auto batches = node.replica().batches();
  EXPECT_LE(std::accumulate(batches.begin(), batches.end(), std::size_t{0}), 11u);
  node.replica().release();
  for (auto& client : clients) EXPECT_TRUE(client.read_until("\r\n").starts_with(":"));
  EXPECT_EQ(round_trip(frontend_only, "PING\r\n"), "+PONG\r\n");
}

TEST(RedisFrontend, ServesEveryClientUnderRepeatedBackpressure) {
  frontend_node node{{.in_flight_max = 20}};
  constexpr std::size_t count = 300;
  raw_client writer{node.port()};
  const std::string value(20'000, 'v');
  EXPECT_EQ(round_trip(writer, resp({"SET", "k", value})), "+OK\r\n");
  std::string commands;
  for (std::size_t i = 0; i < count; ++i) commands += "GET k\r\n";
  std::vector<raw_client> clients;
  for (int i = 0; i < 16; ++i) {
    clients.emplace_back(node.port());
    clients.back().send(commands);
  }
  const auto one = "$20000\r\n" + value + "\r\n";
  for (auto& client : clients) {
    EXPECT_EQ(client.read(count * one.size()).size(), count * one.size());
    EXPECT_EQ(round_trip(client, "PING\r\n"), "+PONG\r\n");
  }
}

TEST(RedisFrontend, CompletesInFlightCommandsBeforeStopping) {
  frontend_node node;
  node.replica().hold();
  raw_client client{node.port()};
  raw_client idle{node.port()};
  ASSERT_EQ(round_trip(idle, "PING\r\n"), "+PONG\r\n");
  client.send("SET k v\r\n");
  ASSERT_TRUE(node.replica().wait_for_requests(1));
  client.send("GET k\r\n");
  ASSERT_EQ(round_trip(idle, "PING\r\n"), "+PONG\r\n");
  node.request_frontend_stop();
  EXPECT_EQ(idle.read_to_end(), "");
  node.replica().release();
  EXPECT_EQ(client.read_to_end(),
            "+OK\r\n-TRYAGAIN this node is stopping; the command was not executed\r\n");
  EXPECT_TRUE(node.wait_for_frontend());
  EXPECT_ANY_THROW(raw_client{node.port()});
}

TEST(RedisFrontend, ReportsWhichPortIsInUse) {
  frontend_node node;
  const auto second = node.start_another({"127.0.0.1", node.port()});
  ASSERT_FALSE(second);
  const auto& text = second.error().text;
  EXPECT_NE(text.find("redis 127.0.0.1:" + std::to_string(node.port())), std::string::npos) << text;
  EXPECT_NE(text.find("in use"), std::string::npos) << text;
  EXPECT_EQ(text.find('\n'), std::string::npos);
}

TEST(RedisFrontend, ListensOnIPv6) {
  std::unique_ptr<frontend_node> node;
  try {
    node = std::make_unique<frontend_node>(redis_options{}, "::1");
  } catch (const std::runtime_error& e) {
    GTEST_SKIP() << "no IPv6 loopback here: " << e.what();
  }
  raw_client client{node->port(), "::1"};
  EXPECT_EQ(round_trip(client, "PING\r\n"), "+PONG\r\n");
}

// Even within one pipeline, commands after a mode change wait for the commands before the change.
TEST(RedisFrontend, UsesTheAcknowledgementModeOfTheConnection) {
  using mode = understudy::message::Acknowledge;
  frontend_node node;
  raw_client one{node.port()};
  EXPECT_EQ(round_trip(one, "CLIENT ACKNOWLEDGE\r\n"), "$7\r\nservice\r\n");
  one.send(
      "INCR n\r\nCLIENT ACKNOWLEDGE async\r\nINCR n\r\nINCR n\r\nCLIENT ACKNOWLEDGE All\r\nINCR "
      "n\r\n"
      "CLIENT ACKNOWLEDGE\r\n");
  EXPECT_EQ(one.read_until("$3\r\nall\r\n"), ":1\r\n+OK\r\n:2\r\n:3\r\n+OK\r\n:4\r\n$3\r\nall\r\n");
  EXPECT_EQ(node.replica().batches(), (std::vector<std::size_t>{1, 2, 1}));
  EXPECT_EQ(node.replica().modes(), (std::vector<mode>{mode::SERVICE, mode::ASYNC, mode::ALL}));
  EXPECT_EQ(round_trip(one, "CLIENT ACKNOWLEDGE some\r\n"), "-ERR syntax error\r\n");
  EXPECT_EQ(round_trip(one, "RESET\r\n"), "+RESET\r\n");
  EXPECT_EQ(round_trip(one, "INCR n\r\n"), ":5\r\n");
  EXPECT_EQ(node.replica().modes().back(), mode::SERVICE);
}

// Writes still go to the leader, and the commands of one client stay in order.
TEST(RedisFrontend, UsesTheReadModeOfTheConnection) {
  frontend_node node;
  raw_client one{node.port()};
  EXPECT_EQ(round_trip(one, "CLIENT READS\r\n"), "$7\r\ndefault\r\n");
  one.send(
      "SET k 1\r\nCLIENT READS 50ms\r\nGET k\r\nSET k 2\r\nGET k\r\nCLIENT READS Local\r\nGET k\r\n"
      "CLIENT READS\r\n");
  EXPECT_EQ(one.read_until("$5\r\nlocal\r\n"),
            "+OK\r\n+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n+OK\r\n$1\r\n2\r\n$5\r\nlocal\r\n");
  EXPECT_EQ(node.replica().reads(),
            (std::vector<std::string>{"leader", "bounded 50000 after 1", "leader",
                                      "bounded 50000 after 3", "local after 0"}));
  EXPECT_EQ(round_trip(one, "CLIENT READS sometimes\r\n").substr(0, 23), "-ERR CLIENT READS takes");
  EXPECT_EQ(round_trip(one, "CLIENT READS all\r\n").substr(0, 21), "-ERR reads: all needs");
  EXPECT_EQ(round_trip(one, "RESET\r\n"), "+RESET\r\n");
  EXPECT_EQ(round_trip(one, "CLIENT READS\r\n"), "$7\r\ndefault\r\n");
}

TEST(RedisFrontend, BatchesClientsWithDifferentModesSeparately) {
  using mode = understudy::message::Acknowledge;
  frontend_node node;
  raw_client one{node.port()};
  raw_client two{node.port()};
  round_trip(one, "CLIENT ACKNOWLEDGE quorum\r\n");
  round_trip(two, "CLIENT ACKNOWLEDGE async\r\n");
  node.on_loop([&] {
    one.send("INCR n\r\nINCR n\r\n");
    two.send("INCR m\r\n");
  });
  EXPECT_EQ(two.read_until("\r\n"), ":1\r\n");
  EXPECT_EQ(one.read_until(":2\r\n"), ":1\r\n:2\r\n");
  const auto batches = node.replica().batches();
  const auto modes = node.replica().modes();
  ASSERT_EQ(batches.size(), 2u);
  for (std::size_t i = 0; i < 2; ++i) EXPECT_EQ(batches[i], modes[i] == mode::QUORUM ? 2u : 1u);
}

TEST(RedisFrontend, ListsConnectedClients) {
  frontend_node node;
  raw_client one{node.port()};
  raw_client two{node.port()};
  round_trip(one, "CLIENT SETNAME first\r\n");
  round_trip(two, "CLIENT SETNAME second\r\n");
  two.send("CLIENT LIST\r\n");
  const auto list = two.read_until("\n\r\n");
  EXPECT_NE(list.find("name=first"), std::string::npos) << list;
  EXPECT_NE(list.find("name=second"), std::string::npos) << list;
}

}  // namespace
}  // namespace kv::test
