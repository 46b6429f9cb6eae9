#include "apps/kv/frontend/protocol/connection.hpp"

#include <capnp/message.h>
#include <gtest/gtest.h>

#include <deque>

#include "apps/kv/kv.capnp.h"

namespace kv {
namespace {

class conversation {
 public:
  void hear(std::string_view bytes) { protocol.receive({bytes.data(), bytes.size()}); }
  /// The commands handed out, as words.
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
  void answer(std::uint32_t i, std::int64_t number) {
    capnp::MallocMessageBuilder message;
    message.initRoot<Reply>().setInteger(number);
    protocol.complete(i, message.getRoot<Reply>().asReader());
  }
  std::string said() { return std::exchange(protocol.replies().output(), {}); }

  server_info server;
  connection protocol{session{}};
  std::vector<std::uint32_t> indexes;
  std::vector<Transaction::Reader> transactions;
  std::deque<capnp::MallocMessageBuilder> messages;
};

TEST(Connection, RepliesInTheOrderOfTheCommandsWhateverTheOrderOfTheOutcomes) {
  conversation c;
  c.hear("GET a\r\nPING\r\nGET b\r\nFOO\r\nGET d\r\nECHO x\r\n");
  EXPECT_EQ(c.advance(), (std::vector<std::string>{"GET a", "GET b", "GET d"}));
  EXPECT_EQ(c.said(), "");
  c.answer(c.indexes[2], 3);
  c.answer(c.indexes[1], 2);
  EXPECT_EQ(c.said(), "");
  EXPECT_TRUE(c.protocol.busy());
  c.answer(c.indexes[0], 1);
  EXPECT_EQ(c.said(),
            ":1\r\n+PONG\r\n:2\r\n-ERR unknown command 'FOO', with args beginning with: \r\n:3\r\n"
            "$1\r\nx\r\n");
  EXPECT_FALSE(c.protocol.busy());
}

TEST(Connection, HandsNothingOutWhileCommandsAreUnderWay) {
  conversation c;
  c.hear("GET a\r\n");
  EXPECT_EQ(c.advance().size(), 1u);
  c.hear("GET b\r\nGET c\r\n");
  EXPECT_TRUE(c.advance().empty());
  EXPECT_TRUE(c.protocol.has_input());
  c.answer(0, 1);
  EXPECT_EQ(c.advance(), (std::vector<std::string>{"GET b", "GET c"}));
  EXPECT_FALSE(c.protocol.has_input());
}

TEST(Connection, AnswersInTheVersionThatWasInForceWhenTheCommandCame) {
  conversation c;
  c.hear("GET a\r\nHELLO 3\r\nGET b\r\n");
  c.advance();
  capnp::MallocMessageBuilder nil;
  nil.initRoot<Reply>().setNil();
  for (auto i : c.indexes) c.protocol.complete(i, nil.getRoot<Reply>().asReader());
  const auto said = c.said();
  EXPECT_TRUE(said.starts_with("$-1\r\n%7\r\n")) << said;
  EXPECT_TRUE(said.ends_with("_\r\n")) << said;
}

TEST(Connection, ClosesAfterQuitOnceEverythingIsSaid) {
  conversation c;
  c.hear("GET a\r\nQUIT\r\nGET b\r\n");
  EXPECT_EQ(c.advance().size(), 1u);
  EXPECT_TRUE(c.protocol.closing());
  EXPECT_FALSE(c.protocol.has_protocol_error());
  c.answer(0, 1);
  EXPECT_EQ(c.said(), ":1\r\n+OK\r\n");
  EXPECT_TRUE(c.advance().empty());
}

TEST(Connection, ClosesAfterAProtocolError) {
  conversation c;
  c.hear("PING\r\n*1\r\n$629145600\r\n");
  c.advance();
  EXPECT_EQ(c.said(), "+PONG\r\n-ERR Protocol error: invalid bulk length\r\n");
  EXPECT_TRUE(c.protocol.closing());
  EXPECT_TRUE(c.protocol.has_protocol_error());
}

TEST(Connection, ClosesWithoutAWordOnABrowser) {
  conversation c;
  c.hear("POST / HTTP/1.1\r\nHost: x\r\n\r\nFLUSHALL\r\n");
  EXPECT_TRUE(c.advance().empty());
  EXPECT_TRUE(c.protocol.closing());
  EXPECT_EQ(c.said(), "");
}

TEST(Connection, TakesNoFurtherCommandWhileMuchOutputWaits) {
  conversation c;
  const std::string echo = "ECHO " + std::string(60'000, 'x') + "\r\n";
  for (int i = 0; i < 40; ++i) c.hear(echo);
  c.advance();
  EXPECT_LT(c.protocol.replies().output().size(), connection::output_pause_bytes + 70'000);
  EXPECT_TRUE(c.protocol.has_input());
  c.said();
  c.advance();
  c.said();
  c.advance();
  EXPECT_FALSE(c.protocol.has_input());
}

TEST(Connection, SizesItsBatchesByTheRepliesBefore) {
  conversation c;
  for (int i = 0; i < 3000; ++i) c.hear("GET a\r\n");
  const auto first = c.advance().size();  // nothing is known yet: careful
  EXPECT_EQ(first, 64u);
  for (std::uint32_t i = 0; i < first; ++i) c.answer(i, 1);
  std::size_t largest = first;
  while (c.protocol.has_input()) {
    const auto taken = c.advance().size();
    largest = std::max(largest, taken);
    for (std::uint32_t i = 0; i < taken; ++i) c.answer(i, 1);
  }
  EXPECT_EQ(largest, connection::batch_commands_max);
}

TEST(Connection, TakesARefusalForNoShortReply) {
  conversation c;
  for (int i = 0; i < 3000; ++i) c.hear("GET a\r\n");
  const auto first = c.advance().size();
  for (std::uint32_t i = 0; i < first; ++i) c.protocol.replies().fail(i, "TRYAGAIN nobody leads");
  EXPECT_EQ(c.advance().size(), first) << "nothing more is known of how long the values are";
}

TEST(Connection, AnswersAtOnceWhatIsNotTaken) {
  conversation c;
  c.hear("GET a\r\nPING\r\n");
  c.protocol.process_input(c.server,
                           [](auto, auto, auto) { return "TRYAGAIN this node is stopping"; });
  EXPECT_EQ(c.said(), "-TRYAGAIN this node is stopping\r\n+PONG\r\n");
  EXPECT_FALSE(c.protocol.busy());
}

// What follows was meant for another database or durability, and may have been sent together with
// it.
TEST(Connection, ExecutesNothingBehindASettingThatWasRefused) {
  const std::pair<std::string, std::string> settings[] = {
      {"SELECT 1", "SELECT 0"},
      {"CLIENT ACKNOWLEDGE qourum", "CLIENT ACKNOWLEDGE quorum"},
      {"CLIENT READS 50", "CLIENT READS linearizable"},
      {"SELECT x", "RESET"},
  };
  for (const auto& [refused, taken] : settings) {
    conversation c;
    c.hear(refused + "\r\nFLUSHALL\r\nPING\r\n");
    EXPECT_TRUE(c.advance().empty()) << refused;
    const auto said = c.said();
    EXPECT_NE(said.find("-ERR not executed: "), std::string::npos) << said;
    EXPECT_TRUE(said.ends_with("+PONG\r\n")) << said;
    c.hear("MULTI\r\nFLUSHALL\r\nEXEC\r\n");
    EXPECT_TRUE(c.advance().empty()) << refused;
    EXPECT_TRUE(
        c.said().ends_with("-EXECABORT Transaction discarded because of previous errors.\r\n"));
    c.hear(taken + "\r\nGET a\r\n");
    EXPECT_EQ(c.advance().size(), 1u) << taken;
  }
}

// It is answered before EXEC comes: what it set would be in force too early, or though nothing was
// executed.
TEST(Connection, ATransactionChangesNothingOfTheConnection) {
  for (const std::string inside :
       {"SELECT 1", "HELLO 3", "CLIENT ACKNOWLEDGE async", "CLIENT REPLY OFF"}) {
    conversation c;
    c.hear("MULTI\r\n" + inside + "\r\nSET a 1\r\nEXEC\r\nGET a\r\n");
    EXPECT_EQ(c.advance(), std::vector<std::string>{"GET a"}) << inside;
    EXPECT_TRUE(c.said().ends_with(
        "+QUEUED\r\n-EXECABORT Transaction discarded because of previous errors.\r\n"));
    EXPECT_EQ(static_cast<const session_settings&>(c.protocol.client_session()), session_settings{})
        << inside;
  }
}

TEST(Connection, ATransactionAfterAWatchThatFailedIsNotExecuted) {
  conversation c;
  c.hear("WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC\r\n");
  EXPECT_EQ(c.advance(), std::vector<std::string>{"WATCH a"}) << "the rest needs its marks";
  c.protocol.replies().fail(0, "TRYAGAIN nobody leads");
  EXPECT_EQ(c.advance(), std::vector<std::string>{"EXEC"});
  ASSERT_EQ(c.transactions.size(), 1u);
  const auto watched = c.transactions[0].getWatched();
  ASSERT_EQ(watched.size(), 1u);
  EXPECT_EQ(watched[0].getRevision(), 0) << "which holds nowhere";
}

TEST(Connection, BoundsWhatATransactionHolds) {
  conversation c;
  c.hear("MULTI\r\n");
  const std::string large(1'000'000, 'x');
  for (int i = 0; i < 34; ++i)
    c.hear("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n" + large + "\r\n");
  c.hear("EXEC\r\n");
  while (c.protocol.has_input()) EXPECT_TRUE(c.advance().empty());
  EXPECT_TRUE(c.said().ends_with(
      "-ERR a transaction may have 33554432 bytes\r\n-EXECABORT Transaction discarded because of "
      "previous errors.\r\n"));
}

TEST(Connection, BoundsWhatIsWatched) {
  conversation c;
  std::string command = "*201\r\n$5\r\nWATCH\r\n";
  for (int i = 0; i < 200; ++i)
    command += "$10000\r\n" + std::to_string(1000 + i) + std::string(9996, 'x') + "\r\n";
  c.hear(command + "MULTI\r\nEXEC\r\n");
  EXPECT_EQ(c.advance(), std::vector<std::string>{"EXEC"});
  EXPECT_EQ(c.said(), "-ERR too many keys are watched\r\n+OK\r\n");
  ASSERT_EQ(c.transactions[0].getWatched().size(), 1u);
  EXPECT_EQ(c.transactions[0].getWatched()[0].getRevision(), 0);
}

// Only later is what was handed out copied into a request.
TEST(Connection, LeavesWhatItHandedOutInPlaceWhenALargeCommandBegins) {
  conversation c;
  c.hear("SET a 1\r\n*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$200000\r\n" + std::string(65'000, 'x'));
  std::vector<std::string_view> taken;
  c.protocol.process_input(c.server, [&](std::uint32_t, std::span<const std::string_view> arguments,
                                         const transaction*) {
    taken.assign(arguments.begin(), arguments.end());
    return nullptr;
  });
  EXPECT_EQ(taken, (std::vector<std::string_view>{"SET", "a", "1"}));
  c.protocol.release_input();
}

TEST(Connection, KeepsNoMemoryOfALargeCommand) {
  conversation c;
  c.hear("*2\r\n$4\r\nECHO\r\n$8000000\r\n");
  const std::string large(8'000'000, 'x');
  c.hear(large);
  c.hear("\r\n");
  c.advance();
  EXPECT_LT(c.protocol.allocated_bytes(), 2 * large.size() + 100) << "the reply";
  c.said();
  c.protocol.shrink();
  EXPECT_EQ(c.protocol.input_bytes(), 0u);
  EXPECT_LT(c.protocol.allocated_bytes(), 100u);
}

}  // namespace
}  // namespace kv
