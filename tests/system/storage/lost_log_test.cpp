// Tests real kv processes whose change logs have lost records, with both storage engines.
#include "tests/support/disk_cluster.hpp"

#include <gmock/gmock.h>

namespace understudy::test {
namespace {

/// The parameter holds the lines of the service's table.
class LostLog : public disk_cluster, public testing::WithParamInterface<const char*> {
 protected:
  static constexpr auto retained_log =
      "[log]\nsegment_bytes = 65536\nsnapshot_bytes = 131072\nretain_bytes = 1048576\n";

  LostLog() : disk_cluster(retained_log, GetParam(), 1000) {}

  /// Cuts the newest segment of the log in `directory` in the middle of its records.
  static void cut_log(const std::string& directory) {
    std::string newest;
    for (const auto& each : std::filesystem::directory_iterator{directory})
      if (each.path().extension() == ".log" && used_bytes(each.path()) > 0)
        newest = std::max(newest, each.path().string());
    std::filesystem::resize_file(newest, used_bytes(newest) / 2);
  }
};

INSTANTIATE_TEST_SUITE_P(Engines, LostLog, testing::Values("", "state = \"rocksdb\"\n"),
                         [](const auto& engine) { return engine.index ? "RocksDB" : "Memory"; });

// Nodes b and c are a majority, but only a still has all writes.
TEST_P(LostLog, KeepsTheReplicaOutOfTheQuorum) {
  cluster_.start_all();
  make_leader("a");
  ASSERT_TRUE(cluster_.wait_until_ready());
  cluster_.kill_hard("c");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 40));
  kill_all();
  cut_log(directory_of("b", "log"));
  cluster_.start("b");
  cluster_.start("c");
  EXPECT_TRUE(wait_for_log("b", "kv/log: the change log has lost its end")) << cluster_.output("b");
  EXPECT_EQ(cluster_.wait_for_leader(std::chrono::seconds{1}), "");
  cluster_.start("a");
  make_leader("b");
  writes_.expect_kept("b");
}

TEST_P(LostLog, CostsNoWriteIfASnapshotCoversIt) {
  cluster_.start_all();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader(), 200));
  for (const auto& node : cluster_.nodes())
    ASSERT_TRUE(eventually([&] { return !files(node, "snapshots", ".snapshot").empty(); }));
  kill_all();
  for (const auto& node : cluster_.nodes()) flip_bit(files(node, "log", ".log").front(), 5000);
  cluster_.start_all();
  writes_.expect_kept(leader());
  for (const auto& node : cluster_.nodes())
    EXPECT_TRUE(has_logged(node, "a snapshot covers them")) << cluster_.output(node);
}

TEST_P(LostLog, StopsASingleNodeUntilTheOperatorAcceptsTheLoss) {
  process_cluster single{{"a"}, "", GetParam()};
  recorded_writes writes{single};
  single.start("a");
  ASSERT_TRUE(writes.write_until_acknowledged("a", 40));
  single.kill_hard("a");
  cut_log(single.directory() + "/a/kv/log");
  single.start("a");
  std::string status;
  EXPECT_TRUE(eventually([&] {
    status = single.command("a", "status").output;
    return status.find("the command recover") != std::string::npos;
  })) << status;
  EXPECT_EQ(single.wait_for_leader(std::chrono::seconds{1}), "");
  EXPECT_THAT(single.command("a", "recover --yes").output,
              testing::HasSubstr("kv continues with the log of a up to entry"));
  const auto first = *writes.acknowledged().begin();
  EXPECT_TRUE(eventually([&] { return writes.read("a", first) == writes.value(first); }));
}

}  // namespace
}  // namespace understudy::test
