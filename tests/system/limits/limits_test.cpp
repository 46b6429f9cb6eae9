// Tests real kv processes at their limits of memory and of open files. For the peak memory under
// sustained load, see memory_limit_test.py.
#include "runtime/core/transport/socket.hpp"
#include "runtime/live/net/descriptor_budget.hpp"
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>

#include <fstream>
#include <netinet/in.h>

namespace understudy::test {
namespace {

using testing::HasSubstr;

/// Opens `count` connections that send nothing. Does not wait for the server to accept them.
void hold_connections(std::vector<owned_socket>& held, std::uint16_t port, int count) {
  const sockaddr_in address{AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {}};
  for (int i = 0; i < count; ++i) {
    held.emplace_back(::socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    (void)::connect(held.back().get(), reinterpret_cast<const sockaddr*>(&address), sizeof address);
  }
}

// etcd-io/etcd#2477: idle connections take the descriptors that the log needs for its next file.
TEST(OpenFileLimit, LeavesDescriptorsForTheLogAndForProbesDuringAFlood) {
  raise_descriptor_limit();
  if (descriptor_limit() < 1024) GTEST_SKIP() << "too few files may be open";
  process_cluster cluster{{"a"}, "[log]\nsegment_bytes = 1048576\n", "", "lan"};
  cluster.limit_open_files(256);
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready());
  redis_client client{cluster.redis_port("a"), 30'000};
  ASSERT_EQ(client.run({"SET", "k", "0"}).text, "OK");
  std::vector<owned_socket> held;
  for (const auto port : {cluster.redis_port("a"), cluster.admin_port("a"), cluster.link_port("a")})
    hold_connections(held, port, 250);
  for (int i = 0; i < 64; ++i)
    ASSERT_EQ(client.run({"SET", "k", std::string(65536, 'v')}).text, "OK") << cluster.output("a");
  EXPECT_THAT(cluster.http_get("a", "/healthz"), HasSubstr(" 200 "));
  EXPECT_THAT(cluster.http_get("a", "/api/v1/status"), HasSubstr(R"("limit":256)"));
  EXPECT_THAT(cluster.output("a"), Not(HasSubstr("Too many open files")));
}

TEST(OpenFileLimit, ThatIsTooLowStopsTheStart) {
  process_cluster cluster{{"a"}, "", "partitions = 64\n"};
  cluster.limit_open_files(256);
  cluster.start_all();
  EXPECT_EQ(cluster.wait_for_exit("a", std::chrono::seconds{30}), 1);
  EXPECT_THAT(cluster.output("a"), HasSubstr("the limit on open files is 256, but 64 partitions"));
}

TEST(MemoryLimit, ThatIsTooLowStopsTheStart) {
  process_cluster cluster{{"a"}, "", "partitions = 128\n"};
  std::ofstream{cluster.config_file(), std::ios::app} << "memory_max = \"128MiB\"\n";
  cluster.start_all();
  EXPECT_EQ(cluster.wait_for_exit("a", std::chrono::seconds{30}), 1);
  EXPECT_THAT(cluster.output("a"), HasSubstr("the 128 partitions of node a need 135 MiB"));
}

TEST(MemoryLimit, RejectsWritesUntilKeysAreDeletedAndIsReportedEverywhere) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "the sanitizer's own memory exceeds the limit";
#endif
  process_cluster cluster{{"a"}, "", "", "lan"};
  std::ofstream{cluster.config_file(), std::ios::app} << "memory_max = \"192MiB\"\n";
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready());
  redis_client client{cluster.redis_port("a"), 30'000};
  const std::string value(128u << 10, 'v');
  int count = 0;
  const auto add_key = [&] {
    const auto reply = client.run({"SET", std::to_string(count), value}).text;
    count += reply == "OK" ? 1 : 0;
    return reply;
  };
  // The node frees its buffers at the limit, so the first rejection may not be the last.
  const auto shows_at_limit = [&](const auto& get_text, const std::string& expected) {
    return eventually([&] {
      while (count < 2000 && add_key() == "OK") continue;
      return get_text().find(expected) != std::string::npos;
    });
  };
  const auto page = [&](const char* path) {
    return [&cluster, path] { return cluster.http_get("a", path); };
  };
  ASSERT_TRUE(shows_at_limit(add_key, "OOM command not allowed"));
  EXPECT_LT(cluster.resident_kib("a"), 192u << 10);
  EXPECT_TRUE(shows_at_limit(page("/readyz"), R"("status":"ready","warning":"memory limit)"));
  EXPECT_TRUE(shows_at_limit(page("/metrics"), "\nunderstudy_memory_exhausted 1"));
  EXPECT_TRUE(shows_at_limit([&] { return cluster.command("a", "status").output; },
                             "a has reached its memory limit"));
  EXPECT_TRUE(shows_at_limit(
      [&] {
        return cluster.http_post("a", "/api/v1/services/kv/Command",
                                 R"({"arguments":["APPEND","new","12345678"]})");
      },
      " 507 "));
  EXPECT_THAT(client.run({"INFO", "memory"}).text, HasSubstr("maxmemory:201326592\r\n"));
  EXPECT_THAT(cluster.http_get("a", "/metrics"), HasSubstr("\nunderstudy_disk_limit_bytes "));
  EXPECT_THAT(cluster.http_get("a", "/metrics"), HasSubstr("held_bytes{holder=\"connections\"} "));
  EXPECT_THAT(cluster.command("a", "status").output, HasSubstr("of 192 MiB (records "));
  EXPECT_EQ(client.run({"SET", "0", value}).text, "OK");
  EXPECT_EQ(client.run({"GET", "0"}).text, value);

  // redis/redis#9926: a transaction that only deletes is rejected.
  EXPECT_EQ(client.run({"MULTI"}).text, "OK");
  for (int i = 0; i < count; i += 2)
    ASSERT_EQ(client.run({"DEL", std::to_string(i)}).text, "QUEUED");
  EXPECT_EQ(client.run({"EXEC"}).status, redis_client::response::kind::ok);
  EXPECT_EQ(add_key(), "OK");
}

}  // namespace
}  // namespace understudy::test
