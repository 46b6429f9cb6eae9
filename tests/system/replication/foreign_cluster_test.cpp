// Tests isolation between two clusters with the same name, using real kv processes. The staging
// cluster's configuration was copied from production and still has one production address.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>

namespace understudy::test {
namespace {

using testing::HasSubstr;

struct ForeignCluster : testing::Test {
  process_cluster production;
  process_cluster staging;
  int written = 0;

  void SetUp() override {
    staging.use_foreign_address("c", production);
    production.start_all();
    ASSERT_FALSE(production.wait_for_leader().empty());
    ASSERT_TRUE(eventually([&] { return production.command("a", "lead --node c").code == 0; }));
  }

  void write(int count) {
    redis_client client{production.redis_port("c"), 10'000};
    for (const auto end = written + count; written < end; ++written)
      ASSERT_EQ(client.run({"SET", "k" + std::to_string(written), "v"}).text, "OK") << written;
  }

  std::string records_of(const std::string& node) {
    redis_client client{production.redis_port(node), 10'000};
    return client.run({"DBSIZE"}).text;
  }
};

// The staging nodes a and b connect to the production leader c. See hashicorp/consul#843 and
// hashicorp/nomad#3837 for such incidents.
TEST_F(ForeignCluster, ReceivesNoDataAndDoesNotCountForQuorum) {
  write(100);
  staging.start("a");
  ASSERT_TRUE(eventually([&] {
    return staging.output("a").find("two clusters") != std::string::npos;
  })) << staging.output("a");
  write(100);
  staging.start("b");
  ASSERT_TRUE(
      eventually([&] { return staging.output("b").find("two clusters") != std::string::npos; }));
  write(100);
  EXPECT_THAT(production.command("c", "status").output,
              HasSubstr("c rejects a foreign node named a"));
  EXPECT_THAT(production.output("c"), HasSubstr("c is not linked with"));
  production.kill_hard("c");
  EXPECT_TRUE(eventually([&] { return records_of("a") == std::to_string(written); }))
      << records_of("a");
}

// A known node with an empty disk is not foreign, and gets the cluster id from its peers.
TEST_F(ForeignCluster, IsNotAssumedForANodeThatLostItsDisk) {
  write(10);
  production.kill_hard("a");
  std::filesystem::remove_all(production.directory() + "/a");
  production.start("a");
  EXPECT_TRUE(eventually(
      [&] { return production.http_get("a", "/readyz").find("200") != std::string::npos; }));
  write(10);
  production.kill_hard("b");
  write(10);
}

}  // namespace
}  // namespace understudy::test
