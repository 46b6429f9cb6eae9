// Tests the commands `backup` and `restore` with real kv processes.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gmock/gmock.h>

#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <unistd.h>

namespace understudy::test {
namespace {

using testing::HasSubstr;

constexpr int backup_key_count = 300;

/// Larger than the body of an HTTP request.
std::string large_backup_value() {
  return std::string(3u << 20, 'v');
}

void start_and_wait(process_cluster& cluster) {
  cluster.start_all();
  ASSERT_TRUE(cluster.wait_until_ready()) << cluster.output(cluster.nodes().front());
}

class BackupCommands : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NO_FATAL_FAILURE(start_and_wait(source_));
    redis_client client{source_.redis_port("b"), 30'000};
    for (int i = 0; i < backup_key_count; ++i)
      client.send({"SET", "key" + std::to_string(i), std::to_string(i)});
    for (int i = 0; i < backup_key_count; ++i) ASSERT_EQ(client.receive().text, "OK");
    ASSERT_EQ(client.run({"SET", "large", large_backup_value()}).text, "OK");
    ASSERT_EQ(client.run({"SET", "expiring", "1", "EX", "3600"}).text, "OK");
    ASSERT_EQ(client.run({"INCRBY", "counter", "41"}).text, "41");
    const auto saved = source_.command("a", "backup --to " + file_);
    ASSERT_EQ(saved.code, 0) << saved.output;
    EXPECT_THAT(saved.output, HasSubstr("kv with 4 partitions; 303 records"));
  }

  void expect_restored(process_cluster& target) const {
    ASSERT_NO_FATAL_FAILURE(start_and_wait(target));
    const auto restored = target.command("x", "restore --from " + file_);
    ASSERT_EQ(restored.code, 0) << restored.output;
    redis_client client{target.redis_port(target.nodes().back()), 30'000};
    EXPECT_EQ(client.run({"DBSIZE"}).text, "303");
    EXPECT_EQ(client.run({"GET", "key299"}).text, "299");
    EXPECT_TRUE(client.run({"GET", "large"}).text == large_backup_value());
    EXPECT_GT(std::stoi(client.run({"TTL", "expiring"}).text), 3000);
    EXPECT_EQ(client.run({"INCR", "counter"}).text, "42");
  }

  process_cluster source_{{"a", "b", "c"}, "", "partitions = 4\nstate = \"rocksdb\"\n", "lan"};
  std::string file_ = source_.directory() + "/kv.backup";
};

TEST_F(BackupCommands, MoveTheDataToOtherNodesAndPatterns) {
  process_cluster two_leaders{
      {"x", "y"}, "", "partitions = 4\nreplication = \"leader-leader\"\n", "lan"};
  expect_restored(two_leaders);
  redis_client client{two_leaders.redis_port("y"), 30'000};
  ASSERT_EQ(client.run({"SET", "brief", "1", "PX", "1000"}).text, "OK");
  ASSERT_EQ(two_leaders.command("x", "backup --node y --to " + file_).code, 0);
  ASSERT_TRUE(eventually([&] { return client.run({"EXISTS", "brief"}).text == "0"; }));
  process_cluster single{{"x"}, "", "partitions = 4\n", "lan"};
  ASSERT_NO_FATAL_FAILURE(start_and_wait(single));
  ASSERT_EQ(single.command("x", "restore --from " + file_).code, 0);
  ASSERT_TRUE(client.connect(single.redis_port("x"), 30'000));
  EXPECT_EQ(client.run({"GET", "counter"}).text, "42");
  EXPECT_EQ(client.run({"EXISTS", "brief"}).text, "0") << "an expired key does not return";
}

TEST_F(BackupCommands, FreezeTheClusterAndMultiplyItsPartitions) {
  redis_client client{source_.redis_port("b"), 30'000};
  ASSERT_EQ(client.run({"MSET", "{tag}a", "1", "{tag}b", "2"}).text, "OK");
  ASSERT_EQ(client.run({"DEL", "key0"}).text + client.run({"DEL", "key1"}).text, "11");
  ASSERT_EQ(source_.command("a", "backup --freeze --to " + file_).code, 0);
  EXPECT_TRUE(eventually([&] {
    return source_.command("a", "status").output.find("a backup has frozen it") !=
           std::string::npos;
  }));
  EXPECT_THAT(source_.http_get("b", "/readyz"), HasSubstr("has frozen the cluster"));
  EXPECT_THAT(client.run({"GET", "key2"}).text, testing::StartsWith("FROZEN "));

  process_cluster target{{"x"}, "", "partitions = 12\n", "lan"};
  expect_restored(target);
  redis_client moved{target.redis_port("x"), 30'000};
  EXPECT_EQ(moved.run({"EXISTS", "{tag}a", "{tag}b"}).text, "2");

  ASSERT_EQ(source_.command("a", "backup --unfreeze").code, 0);
  EXPECT_EQ(client.run({"INCR", "counter"}).text, "42");
}

TEST(BackupAtTheMemoryLimit, AnUnfinishedRestoreIsVisibleAndCanBeRepeated) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
  GTEST_SKIP() << "the sanitizer's own memory exceeds the limit";
#endif
  process_cluster source{{"a"}, "", "", "lan"};
  ASSERT_NO_FATAL_FAILURE(start_and_wait(source));
  redis_client client{source.redis_port("a"), 30'000};
  for (int i = 0; i < 20; ++i)
    ASSERT_EQ(client.run({"SET", std::to_string(i), large_backup_value()}).text, "OK");
  const auto file = source.directory() + "/kv.backup";
  ASSERT_EQ(source.command("a", "backup --to " + file).code, 0);

  process_cluster target{{"x"}, "", "", "lan"};
  std::ofstream{target.config_file(), std::ios::app} << "memory_max = \"128MiB\"\n";
  ASSERT_NO_FATAL_FAILURE(start_and_wait(target));
  EXPECT_THAT(target.command("x", "restore --from " + file).output,
              HasSubstr("a higher memory_max"));
  EXPECT_TRUE(eventually([&] {
    return target.http_get("x", "/readyz").find("a restore has not finished") != std::string::npos;
  }));
  EXPECT_THAT(target.command("x", "status").output,
              HasSubstr("unavailable: kv rejects requests, because a restore"));

  target.kill_hard("x");
  target.configure("x", "");
  target.start("x");
  EXPECT_TRUE(eventually([&] { return target.command("x", "restore --from " + file).code == 0; }));
  EXPECT_TRUE(target.wait_until_ready());
}

TEST_F(BackupCommands, ProtectTheFileAndTheCluster) {
  namespace fs = std::filesystem;
  EXPECT_EQ(fs::status(file_).permissions(), fs::perms::owner_read | fs::perms::owner_write);
  EXPECT_THAT(source_.command("a", "restore --from " + file_).output, HasSubstr("is not empty"));
  EXPECT_THAT(source_.command("a", "restore --from " + source_.config_file()).output,
              HasSubstr("is not a backup file"));
  EXPECT_EQ(source_.command("a", "backup --to /no/such/directory/file").code, 2);
  EXPECT_THAT(source_.command("a", "backup --to /dev/full").output, HasSubstr("No space left"));

  // The links stay, also the one to the standard output, and the files behind them get the backup.
  const fs::path directory = source_.directory();
  fs::create_symlink("behind", directory / "link");
  fs::create_symlink("/proc/self/fd/1", directory / "output");
  const auto to = "backup --to " + directory.string();
  EXPECT_EQ(source_.command("a", to + "/link").code, 0);
  const auto redirection = " >" + (directory / "redirected").string() + " 2>/dev/null #";
  EXPECT_EQ(source_.command("a", to + "/output -c " + source_.config_file() + redirection).code, 0);
  for (const auto* name : {"link", "output"}) EXPECT_TRUE(fs::is_symlink(directory / name));
  for (const auto* name : {"behind", "redirected"})
    EXPECT_EQ(
        source_.command("a", "restore --verify-only --from " + (directory / name).string()).code,
        0);

  // The fixture's command line ends with 2>&1.
  EXPECT_THAT(source_.command("a", "backup --to -").output, HasSubstr("would damage the backup"));
  const auto own_line = " -c " + source_.config_file() + " 2>&1 ";
  EXPECT_THAT(source_.command("a", "backup --to -" + own_line + ">>" + file_ + " #").output,
              HasSubstr("write > in place of >>"));
  const auto deleted = (directory / "deleted").string();
  const int descriptor = ::creat(deleted.c_str(), 0600);  // The command inherits it.
  fs::remove(deleted);
  EXPECT_THAT(source_.command("a", "backup --to /dev/fd/" + std::to_string(descriptor)).output,
              HasSubstr("has been deleted"));
  ::close(descriptor);

  EXPECT_THAT(source_.http_post("a", "/api/v1/backup", "{\"step\":\"pin\"}"), HasSubstr(" 400 "));

  for (const auto& node : source_.nodes()) source_.kill_hard(node);
  EXPECT_THAT(source_.command("a", "backup --to " + file_).output,
              HasSubstr("no node can serve the command"));
  EXPECT_EQ(source_.command("a", "restore --verify-only --from " + file_).code, 0)
      << "a failed backup keeps the previous file";
  for (const auto& entry : fs::directory_iterator{source_.directory()})
    EXPECT_THAT(entry.path().string(), testing::Not(HasSubstr("partial")));

  fs::resize_file(file_, fs::file_size(file_) - 8);
  const auto refused = source_.command("a", "restore --from " + file_);
  EXPECT_EQ(refused.code, 1);
  EXPECT_THAT(refused.output, HasSubstr("the file is truncated"));
}

}  // namespace
}  // namespace understudy::test
