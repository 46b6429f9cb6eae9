// Tests long pipelines, large commands and transactions on the Redis frontend, over real sockets
// with a fake replica.
#include "tests/apps/kv/frontend/frontend_node.hpp"
#include "tests/apps/kv/frontend/raw_client.hpp"
#include "tests/apps/kv/in_process_kv.hpp"

#include <gtest/gtest.h>

namespace kv::test {
namespace {

std::string encoded(const std::vector<std::string>& arguments) {
  return in_process_kv::as_resp(arguments);
}

std::string line_for(raw_client& client, std::string_view bytes) {
  client.send(bytes);
  return client.read_until("\r\n");
}

// Client libraries write a whole pipeline before reading. The 40 MB in each direction exceed the
// socket buffers.
TEST(RedisPipelines, AClientThatWritesBeforeReadingGetsAllReplies) {
  frontend_node node;
  const auto command = encoded({"ECHO", std::string(10'000, 'v')});
  const auto reply = command.substr(command.find("$10000"));
  constexpr std::size_t count = 4'000;
  std::string commands;
  for (std::size_t i = 0; i < count; ++i) commands += command;
  raw_client reads_later{node.port()};
  ASSERT_TRUE(reads_later.send(commands));
  raw_client ends_its_side{node.port()};
  ASSERT_TRUE(ends_its_side.send(commands));
  ends_its_side.end_sending();
  EXPECT_EQ(reads_later.read(count * reply.size()).size(), count * reply.size());
  EXPECT_EQ(line_for(reads_later, "PING\r\n"), "+PONG\r\n");
  EXPECT_EQ(ends_its_side.read_to_end().size(), count * reply.size());
}

// The client reads only after writing everything. Closing the socket early would give the client a
// TCP reset instead of the error reply.
TEST(RedisPipelines, AClientThatIsStillSendingReceivesTheProtocolError) {
  frontend_node node;
  raw_client client{node.port()};
  EXPECT_TRUE(client.send(encoded({"SET", "k", std::string(17'000'000, 'v')})));
  EXPECT_EQ(client.read_to_end(),
            "-ERR Protocol error: invalid bulk length: a string is limited to 16777216 bytes\r\n");
  EXPECT_EQ(node.log().field("redis_protocol_error", "client").substr(0, 9), "127.0.0.1");
}

TEST(RedisPipelines, AcceptsALargeCommandWithManySmallArguments) {
  frontend_node node;
  raw_client client{node.port()};
  std::vector<std::string> command{"MSET"};
  for (int i = 0; i < 5000; ++i) {
    command.push_back("m" + std::to_string(i));
    command.emplace_back(4096, 'v');
  }
  ASSERT_TRUE(client.send(encoded(command)));
  EXPECT_EQ(client.read_until("\r\n"), "+OK\r\n");
}

// All replies of a batch wait until the whole batch is durable, so a large value would delay small
// commands in the same batch.
TEST(RedisPipelines, PutsALargeValueInASeparateBatch) {
  frontend_node node;
  raw_client large{node.port()};
  raw_client small{node.port()};
  const auto command = encoded({"SET", "k", std::string(400'000, 'v')});
  ASSERT_TRUE(large.send(command.substr(0, command.size() - 2)));
  // These round trips give the frontend time to read the incomplete large command.
  for (int i = 0; i < 300; ++i) ASSERT_EQ(line_for(small, "PING\r\n"), "+PONG\r\n");
  node.on_loop([&] {
    small.send("GET n\r\n");
    large.send("\r\n");
  });
  EXPECT_EQ(small.read_until("\r\n"), "$-1\r\n");
  EXPECT_EQ(large.read_until("\r\n"), "+OK\r\n");
  EXPECT_EQ(node.replica().batches(), (std::vector<std::size_t>{1, 1}));
}

TEST(RedisPipelines, ExecutesATransactionAsOneRequest) {
  frontend_node node;
  raw_client one{node.port()};
  raw_client other{node.port()};
  one.send("WATCH n\r\nMULTI\r\nINCR n\r\nGET n\r\nEXEC\r\n");
  EXPECT_EQ(one.read_until("$1\r\n1\r\n"),
            "+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n$1\r\n1\r\n");
  EXPECT_EQ(node.replica().batches(), (std::vector<std::size_t>{1, 1}));
  EXPECT_EQ(line_for(one, "WATCH n\r\n"), "+OK\r\n");
  EXPECT_EQ(line_for(other, "INCR n\r\n"), ":2\r\n");
  one.send("MULTI\r\nINCR n\r\nEXEC\r\nGET n\r\n");
  EXPECT_EQ(one.read_until("$1\r\n2\r\n"), "+OK\r\n+QUEUED\r\n*-1\r\n$1\r\n2\r\n");
}

TEST(RedisPipelines, ReportsAnUnknownTransactionOutcome) {
  frontend_node node;
  raw_client client{node.port()};
  client.send("MULTI\r\nINCR n\r\n");
  EXPECT_EQ(client.read_until("+QUEUED\r\n"), "+OK\r\n+QUEUED\r\n");
  node.replica().reply_with(replica_script::fixed_outcome{
      understudy::message::Outcome::UNKNOWN, understudy::message::Reason::TIMED_OUT, "late"});
  EXPECT_TRUE(line_for(client, "EXEC\r\n").starts_with("-UNKNOWN the outcome is not known"));
  EXPECT_EQ(line_for(client, "EXEC\r\n"), "-ERR EXEC without MULTI\r\n");
}

}  // namespace
}  // namespace kv::test
