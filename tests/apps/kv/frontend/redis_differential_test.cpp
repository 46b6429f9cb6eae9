// Differential test: sends the same bytes to a real Redis server and to the in-process kv service,
// and compares the replies byte for byte. The comparison excludes time-dependent replies (TTL,
// PTTL), the order of scanned keys, and descriptions of the server.
#include "tests/apps/kv/frontend/differential_cases.hpp"
#include "tests/apps/kv/frontend/raw_client.hpp"
#include "tests/apps/kv/frontend/redis_process.hpp"
#include "tests/apps/kv/in_process_kv.hpp"

#include <gtest/gtest.h>

#include <array>
#include <random>
#include <set>

namespace kv::test {
namespace {

constexpr char no_redis[] =
    "redis-server is not installed: install redis-server to compare with it";

class RedisDifferential : public testing::Test {
 protected:
  static void SetUpTestSuite() { redis = redis_process::start({"--databases", "1"}); }
  static void TearDownTestSuite() { redis.reset(); }
  void SetUp() override {
    if (!redis) GTEST_SKIP() << no_redis;
    connect();
    client->send("FLUSHALL\r\n");
    client->read_until("+OK\r\n");
  }
  void connect() { client = std::make_unique<raw_client>(redis->port()); }

  // Sends `bytes` to Redis and returns the replies. A trailing ECHO marks the end of the replies.
  std::string send_to_redis(const std::string& bytes) {
    const std::string mark = "<end " + std::to_string(++marks) + ">";
    const auto echoed = "$" + std::to_string(mark.size()) + "\r\n" + mark + "\r\n";
    client->send(bytes + in_process_kv::as_resp({"ECHO", mark}));
    auto reply = client->read_until(echoed);
    if (reply.ends_with(echoed)) reply.resize(reply.size() - echoed.size());
    return reply;
  }
  /// kv follows Redis 7.0. Returns true if the installed, later version has changed the reply.
  bool has_changed_in_redis(const std::vector<std::string>& command) {
    const std::set<std::vector<std::string>> changed{
        {"SCAN", ""}, {"SCAN", " 0"}, {"COMMAND", "GETKEYS", "get"}};
    return changed.contains(command) &&
           send_to_redis("INFO server\r\n").find("redis_version:7.0.") == std::string::npos;
  }
  void compare(const std::vector<std::string>& command) {
    if (has_changed_in_redis(command)) return;
    const auto bytes = in_process_kv::as_resp(command);
    EXPECT_EQ(server.send(bytes), send_to_redis(bytes)) << testing::PrintToString(command);
  }

  static std::unique_ptr<redis_process> redis;
  std::unique_ptr<raw_client> client;
  in_process_kv server;
  int marks = 0;
};

std::unique_ptr<redis_process> RedisDifferential::redis;

TEST_F(RedisDifferential, CommandRepliesMatch) {
  // Later than `past` and earlier than the future times in the cases.
  server.view.now = 2'000'000'000'000;
  for (const auto& command : differential_cases()) compare(command);
}

TEST_F(RedisDifferential, CommandRepliesMatchInResp3) {
  const auto hello = in_process_kv::as_resp({"HELLO", "3"});
  server.send(hello);
  send_to_redis(hello);
  server.view.now = 2'000'000'000'000;
  for (const auto& command : differential_cases())
    if (command.at(0) != "RESET" && command.at(0) != "HELLO") compare(command);
}

TEST_F(RedisDifferential, InlineCommandRepliesMatch) {
  for (const auto& line : inline_cases())
    EXPECT_EQ(server.send(line), send_to_redis(line)) << testing::PrintToString(line);
}

// The server closes the connection after each input, so the test compares the entire output.
TEST_F(RedisDifferential, ProtocolErrorRepliesMatch) {
  for (const auto& bytes : protocol_error_cases()) {
    connect();
    client->send(bytes);
    client->end_sending();
    in_process_kv fresh;
    EXPECT_EQ(fresh.send(bytes), client->read_to_end())
        << testing::PrintToString(bytes.substr(0, 60));
    EXPECT_TRUE(fresh.closing());
  }
}

// Only one key exists at a time, so the order of keys cannot differ.
TEST_F(RedisDifferential, GlobPatternResultsMatch) {
  std::mt19937 random{7};
  const std::string pattern_letters = "ab*?[]^-\\c";
  const std::string key_letters = "abc]-^[\\";
  auto word = [&](const std::string& letters, std::size_t size_max, std::size_t size_min) {
    std::string result(size_min + random() % (size_max - size_min + 1), ' ');
    for (auto& c : result) c = letters[random() % letters.size()];
    return result;
  };
  for (int i = 0; i < 3000; ++i) {
    const auto key = word(key_letters, 5, 1);
    compare({"SET", key, ""});
    compare({"KEYS", word(pattern_letters, 7, 0)});
    compare({"DEL", key});
    if (HasFailure()) return;
  }
}

// Sends the commands of two clients to both servers and compares the replies. Only as many bytes
// are read from Redis as kv returned, so a longer Redis reply fails the next comparison.
class both_servers {
 public:
  explicit both_servers(std::uint16_t port) : clients_{raw_client{port}, raw_client{port}} {}

  void compare(const sent_line& sent) {
    const auto bytes = sent.line + "\r\n";
    const auto ours = server_.send(bytes, sent.client);
    clients_[sent.client].send(bytes);
    EXPECT_EQ(ours, clients_[sent.client].read(ours.size()))
        << sent.client << " sent " << testing::PrintToString(sent.line);
  }

 private:
  std::array<raw_client, 2> clients_;
  in_process_kv server_;
};

TEST_F(RedisDifferential, TransactionRepliesMatch) {
  for (const auto& lines : transaction_cases()) {
    both_servers both{redis->port()};
    both.compare({0, "FLUSHALL"});
    for (const auto& line : lines) both.compare(line);
    for (const std::size_t client : {0, 1}) both.compare({client, "PING"});
    if (HasFailure()) return;
  }
}

TEST_F(RedisDifferential, RandomTransactionRepliesMatch) {
  std::mt19937 random{13};
  const auto& lines = transaction_lines();
  both_servers both{redis->port()};
  for (int i = 0; i < 20'000 && !HasFailure(); ++i)
    both.compare({random() % 2, lines[random() % lines.size()]});
}

// The random commands use few distinct keys and arguments, so that the commands interact.
TEST_F(RedisDifferential, RandomCommandRepliesMatch) {
  std::mt19937 random{11};
  const std::vector<std::string> keys = {"a", "b", "c"};
  const auto& words = random_words();
  std::vector<command> known;
  for (const auto& each : commands())
    if (each.run != nullptr && is_comparable_in_random_test(each.name)) known.push_back(each);
  for (int i = 0; i < 20'000; ++i) {
    const auto& spec = known[random() % known.size()];
    std::vector<std::string> arguments{std::string{spec.name}};
    const auto least = static_cast<std::size_t>(std::abs(spec.arity)) - 1;
    const auto count = least + (spec.arity < 0 ? random() % 4 : 0);
    for (std::size_t at = 1; at <= count; ++at) {
      const bool key = spec.first_key != 0 && static_cast<int>(at) >= spec.first_key &&
                       (spec.last_key < 0 || static_cast<int>(at) <= spec.last_key) &&
                       (static_cast<int>(at) - spec.first_key) % spec.key_step == 0;
      const auto& from = key ? keys : words;
      arguments.push_back(from[random() % from.size()]);
    }
    compare(arguments);
    if (HasFailure()) return;
  }
}

}  // namespace
}  // namespace kv::test
