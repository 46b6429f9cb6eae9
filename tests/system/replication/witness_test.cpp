// Tests witnesses with real kv processes.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <iterator>

namespace understudy::test {
namespace {

using testing::ContainsRegex;
using testing::HasSubstr;

/// Returns true if any file under `directory` contains `text`.
bool any_file_contains(const std::string& directory, const std::string& text) {
  for (const auto& each : std::filesystem::recursive_directory_iterator{directory}) {
    if (!each.is_regular_file()) continue;
    std::ifstream in{each.path(), std::ios::binary};
    const std::string bytes{std::istreambuf_iterator<char>{in}, {}};
    if (bytes.find(text) != std::string::npos) return true;
  }
  return false;
}

// The group has two full replicas and the witness c. After the leader is killed, the other replica
// takes over with all writes. No value ever reaches the disk of the witness.
TEST(Witness, VotesButStoresNoData) {
  process_cluster cluster{{"a", "b", "c"}, "", "witnesses = [\"c\"]\n"};
  cluster.start_all();
  const auto leader = cluster.wait_for_leader();
  ASSERT_FALSE(leader.empty()) << cluster.output("a");
  ASSERT_NE(leader, "c");
  const std::string other = leader == "a" ? "b" : "a";
  const std::string value = "a-value-that-is-nowhere-else";
  redis_client by_witness{cluster.redis_port("c"), 10'000};
  for (int i = 0; i < 100; ++i)
    ASSERT_EQ(by_witness.run({"SET", "key-" + std::to_string(i), value + std::to_string(i)}).text,
              "OK");
  EXPECT_THAT(cluster.command("a", "nodes").output,
              ContainsRegex("\nc +up [^\n]* 1 \\(witness\\)"));
  EXPECT_NE(cluster.command("a", "status").output.find("witness"), std::string::npos);
  EXPECT_NE(cluster.http_get("c", "/readyz").find("200 OK"), std::string::npos);
  const auto refused = cluster.command("a", "lead --node c");
  EXPECT_EQ(refused.code, 1);
  EXPECT_NE(refused.output.find("c is a witness"), std::string::npos) << refused.output;
  cluster.kill_hard(leader);
  EXPECT_EQ(cluster.wait_for_leader(), other);
  redis_client after{cluster.redis_port("c"), 10'000};
  for (int i = 0; i < 100; ++i)
    EXPECT_EQ(after.run({"GET", "key-" + std::to_string(i)}).text, value + std::to_string(i));
  cluster.kill_hard("c");
  EXPECT_FALSE(any_file_contains(cluster.directory() + "/c", value));
  EXPECT_TRUE(any_file_contains(cluster.directory() + "/" + other, value))
      << "the search must find the value on a full replica";
}

TEST(Witness, IsReplacedWithNodesAndJoin) {
  process_cluster cluster{{"a", "b", "c"}, "", "witnesses = [\"c\"]\n"};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("a");
  const std::string value = "a-value-that-is-nowhere-else";
  ASSERT_EQ(redis_client(cluster.redis_port("a"), 10'000).run({"SET", "x", value}).text, "OK");
  cluster.kill_hard("c");
  cluster.join("d", "a", {"--witness"});
  ASSERT_TRUE(eventually([&] { return cluster.command("a", "nodes remove c").code == 0; }));
  const auto votes = [&] {
    return cluster.http_get("b", "/api/v1/status").find(R"("d","kind":"witness")") !=
               std::string::npos &&
           cluster.command("a", "status")
                   .output.find(
                       "healthy: all 3 nodes are up, and every "
                       "service is available\n") != std::string::npos;
  };
  ASSERT_TRUE(eventually(votes)) << cluster.command("a", "status").output << cluster.output("d");
  EXPECT_THAT(cluster.command("a", "nodes remove b").output, HasSubstr("would be witnesses"));

  cluster.kill_hard("a");
  EXPECT_TRUE(eventually([&] {
    return redis_client(cluster.redis_port("d"), 10'000).run({"GET", "x"}).text == value;
  }));
  cluster.kill_hard("d");
  EXPECT_FALSE(any_file_contains(cluster.directory() + "/d", value));
}

TEST(Witness, CannotJoinAClusterThatWouldGiveItRecords) {
  process_cluster cluster{{"a", "b"}, "", "replication = \"leaderless\"\n"};
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output("a");
  cluster.join("w", "a", {"--witness"});
  EXPECT_EQ(cluster.wait_for_exit("w", std::chrono::seconds{30}), 2);
  EXPECT_THAT(cluster.output("w"), HasSubstr("w cannot be a witness of \"kv\""));
}

}  // namespace
}  // namespace understudy::test
