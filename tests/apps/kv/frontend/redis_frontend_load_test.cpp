// Tests the memory use of the Redis frontend with many idle or malicious clients, over real sockets
// with a fake replica.
#include "tests/apps/kv/frontend/frontend_node.hpp"
#include "tests/apps/kv/frontend/idle_clients.hpp"
#include "tests/apps/kv/frontend/raw_client.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <sys/resource.h>
#include <unistd.h>

namespace kv::test {
namespace {

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr bool can_measure_memory = false;  // Sanitizer shadow memory dominates the resident size.
#else
constexpr bool can_measure_memory = true;
#endif

std::size_t resident_bytes() {
  std::ifstream file{"/proc/self/statm"};
  std::size_t total = 0;
  std::size_t resident = 0;
  file >> total >> resident;
  return resident * static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
}

TEST(RedisFrontendLoad, TenThousandIdleClientsUseLittleMemory) {
  constexpr std::uint32_t count = 10'000;
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  if (files.rlim_max < 16384)  // The frontend gets only a share of the descriptors.
    GTEST_SKIP() << "the limit of open files is " << files.rlim_max << ": raise it (ulimit -Hn)";
  idle_clients idle;
  frontend_node node{{.clients_max = count + 1}};
  raw_client client{node.port()};
  client.send("PING\r\n");
  ASSERT_EQ(client.read_until("\r\n"), "+PONG\r\n");
  const auto before = resident_bytes();
  ASSERT_EQ(idle.connect(node.port(), count), count);
  // Wait until the frontend has accepted every connection from the listen backlog.
  client.send("PING\r\n");
  ASSERT_EQ(client.read_until("\r\n"), "+PONG\r\n");
  for (;;) {
    client.send("INFO clients\r\n");
    const auto info = client.read_until("\r\n\r\n");
    if (info.find("connected_clients:10001\r\n") != std::string::npos) break;
  }
  // The resident size may have shrunk.
  const auto each = (std::max(resident_bytes(), before) - before) / count;
  RecordProperty("bytes_per_client", static_cast<int>(each));
  if (can_measure_memory) {
    EXPECT_LT(each, 6000u);
  }
  client.send("SET k v\r\nGET k\r\n");
  EXPECT_EQ(client.read_until("v\r\n"), "+OK\r\n$1\r\nv\r\n");
}

TEST(RedisFrontendLoad, AnnouncedLengthsAllocateNoMemory) {
  frontend_node node;
  raw_client good{node.port()};
  good.send("PING\r\n");
  ASSERT_EQ(good.read_until("\r\n"), "+PONG\r\n");
  const auto before = resident_bytes();
  for (int i = 0; i < 200; ++i) {
    raw_client large{node.port()};
    large.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$629145600\r\n");
    EXPECT_EQ(large.read_to_end(), "-ERR Protocol error: invalid bulk length\r\n");
  }
  std::vector<raw_client> waiting;
  for (int i = 0; i < 200; ++i) {
    waiting.emplace_back(node.port());
    waiting.back().send("*1048576\r\n$16000000\r\nabc");
  }
  good.send("PING\r\n");
  ASSERT_EQ(good.read_until("\r\n"), "+PONG\r\n");
  if (can_measure_memory) {
    EXPECT_LT(resident_bytes(), before + (8u << 20));
  }
}

TEST(RedisFrontendLoad, DisconnectsAClientThatOverflowsTheInputBuffer) {
  frontend_node node{{.buffer_bytes_max = 12u << 20}};
  raw_client client{node.port()};
  const auto before = resident_bytes();
  std::string commands;
  for (int i = 0; i < 100; ++i) commands += "ECHO " + std::string(10'000, 'v') + "\r\n";
  while (client.send(commands)) {
  }
  ASSERT_TRUE(node.log().wait_for("redis_client_evicted"));
  // The sizes of the reads decide whether the last growth of the buffer crosses the whole budget.
  const auto reason = node.log().field("redis_client_evicted", "reason");
  EXPECT_TRUE(reason == "the client keeps sending commands and does not read its replies" ||
              reason.starts_with("the buffers of this node's clients exceed 12 MiB"))
      << reason;
  raw_client good{node.port()};
  good.send("PING\r\n");
  EXPECT_EQ(good.read_until("\r\n"), "+PONG\r\n");
  if (can_measure_memory) {
    EXPECT_LT(resident_bytes(), before + (32u << 20));
  }
}

std::string bulk(std::size_t bytes) {
  return "$" + std::to_string(bytes) + "\r\n" + std::string(bytes, 'v') + "\r\n";
}

/// Returns the number that INFO reports for `field`.
std::size_t info_number(raw_client& client, const std::string& field) {
  client.send("INFO memory stats\r\n");
  const auto info = client.read_until("\r\n\r\n");
  return std::stoul(info.substr(info.find(field + ":") + field.size() + 1));
}

TEST(RedisFrontendLoad, ClosesTheLargestHolderWhateverItHolds) {
  std::string watches;
  for (int i = 0; i < 90; ++i)
    watches += "WATCH " + std::to_string(i) + std::string(10'000, 'k') + "\r\n";
  const std::string holdings[] = {"*2\r\n$4\r\nECHO\r\n$16000000\r\n" + std::string(900'000, 'v'),
                                  "MULTI\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n" + bulk(900'000),
                                  watches};
  for (const auto& input : holdings) {
    frontend_node node{{.buffer_bytes_max = 4u << 20}};
    raw_client good{node.port()};
    ASSERT_EQ(round_trip(good, "MULTI\r\n"), "+OK\r\n");
    std::vector<raw_client> holders;
    while (holders.size() < 8) holders.emplace_back(node.port()).send(input);
    ASSERT_TRUE(node.log().wait_for("redis_client_evicted"));
    EXPECT_THAT(node.log().field("redis_client_evicted", "reason"),
                testing::StartsWith("the buffers of this node's clients exceed 4 MiB"));
    EXPECT_EQ(round_trip(good, "DISCARD\r\n"), "+OK\r\n");
    EXPECT_LE(info_number(good, "mem_clients_normal"), 4u << 20);
  }
}

TEST(RedisFrontendLoad, TellsAClientThatIsStillSendingAboutTheBudget) {
  frontend_node node{{.buffer_bytes_max = 4u << 20}};
  raw_client client{node.port()};
  EXPECT_TRUE(client.send("*2\r\n$4\r\nECHO\r\n" + bulk(16'000'000)));
  EXPECT_THAT(client.read_to_end(),
              testing::StartsWith("-ERR the buffers of this node's clients exceed 4 MiB"));
}

TEST(RedisFrontendLoad, CountsRepliesOnlyUntilTheyAreRead) {
  frontend_node node{{.buffer_bytes_max = 24u << 20}};
  raw_client good{node.port()};
  const auto value = bulk(8u << 20);
  ASSERT_EQ(round_trip(good, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n" + value), "+OK\r\n");
  std::vector<raw_client> clients;
  while (clients.size() < 4) {
    clients.emplace_back(node.port()).send("GET k\r\n");
    ASSERT_TRUE(clients.back().read(value.size()) == value);
  }
  EXPECT_EQ(info_number(good, "evicted_clients"), 0u);
  for (auto& each : clients) each.send("GET k\r\nGET k\r\n");
  ASSERT_TRUE(node.log().wait_for("redis_client_evicted"));
  EXPECT_THAT(node.log().field("redis_client_evicted", "reason"), testing::HasSubstr("24 MiB"));
  EXPECT_LE(info_number(good, "mem_clients_normal"), 24u << 20);
}

TEST(RedisFrontendLoad, AnEndlessLineUsesBoundedMemory) {
  frontend_node node;
  raw_client client{node.port()};
  const auto before = resident_bytes();
  const std::string piece(1u << 20, 'a');
  for (int i = 0; i < 64 && client.send(piece); ++i) {
  }
  raw_client good{node.port()};
  good.send("PING\r\n");
  ASSERT_EQ(good.read_until("\r\n"), "+PONG\r\n");
  if (can_measure_memory) {
    EXPECT_LT(resident_bytes(), before + (8u << 20));
  }
}

}  // namespace
}  // namespace kv::test
