// Tests disk rollback detection with real kv processes: data directories that are restored from an
// old backup, are missing at startup, or are deleted while the node runs.
#include "tests/support/disk_cluster.hpp"

#include <fstream>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

constexpr auto rollback_message = "these files are a copy";

class OlderDirectory : public disk_cluster {
 protected:
  fs::path data(const std::string& node) const { return cluster_.directory() + "/" + node; }
  fs::path backup(const std::string& node) const { return cluster_.directory() + "/old/" + node; }

  void stop_node(const std::string& node) {
    cluster_.signal(node, SIGTERM);
    ASSERT_EQ(cluster_.wait_for_exit(node, 30s), 0) << cluster_.output(node);
  }
  void back_up(const std::string& node) {
    fs::create_directories(backup(node));
    fs::copy(data(node), backup(node), fs::copy_options::recursive);
  }
  void restore_backup(const std::string& node) {
    fs::remove_all(data(node));
    fs::copy(backup(node), data(node), fs::copy_options::recursive);
  }
  /// Restores the backup in place, so that files keep their inodes, as with a restored disk image.
  void restore_in_place(const std::string& node) {
    std::vector<fs::path> newer;
    for (const auto& each : fs::recursive_directory_iterator{data(node)})
      if (!fs::exists(backup(node) / fs::relative(each, data(node)))) newer.push_back(each);
    for (const auto& path : newer) fs::remove_all(path);
    for (const auto& each : fs::recursive_directory_iterator{backup(node)}) {
      if (!each.is_regular_file()) continue;
      const auto to = data(node) / fs::relative(each, backup(node));
      std::ofstream{to, std::ios::binary | std::ios::trunc}
          << std::ifstream{each.path(), std::ios::binary}.rdbuf();
    }
  }
};

// Node c is down while a and b commit writes. Then b is restored from an older backup and a fails.
// Nodes b and c are a majority without those writes, and must not elect a leader.
TEST_F(OlderDirectory, ExcludesTheReplicaFromVoting) {
  cluster_.start_all();
  make_leader("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 1));
  stop_node("b");
  back_up("b");
  cluster_.start("b");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 1));
  stop_node("c");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 50));
  stop_node("b");
  restore_backup("b");
  cluster_.kill_hard("a");
  cluster_.start("b");
  cluster_.start("c");
  EXPECT_TRUE(wait_for_log("b", rollback_message)) << cluster_.output("b");
  EXPECT_EQ(cluster_.wait_for_leader(2s), "");
  cluster_.start("a");
  leader();
  writes_.expect_kept("c");
  EXPECT_TRUE(wait_for_log("b", "has caught up and counts toward the quorum again"))
      << cluster_.output("b");
}

// The disks of b and c are rolled back undetectably, so only a still has some committed writes.
// Depending on timing, either a becomes leader and restores the writes, or a is overruled, keeps
// the old log and reports the lost writes.
TEST_F(OlderDirectory, OnAMajorityDoesNotDestroyTheLastCopyOfAWrite) {
  cluster_.start_all();
  make_leader("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 1));
  kill_all();
  back_up("b");
  back_up("c");
  cluster_.start_all();
  make_leader("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 50));
  kill_all();
  restore_in_place("b");
  restore_in_place("c");
  cluster_.start("b");
  cluster_.start("c");
  leader();
  cluster_.start("a");
  const auto brought_back = [this] { return writes_.read("a", 40) == writes_.value(40); };
  const auto overruled = [this] {
    return cluster_.output("a").find("which were committed") != std::string::npos;
  };
  ASSERT_TRUE(eventually([&] { return brought_back() || overruled(); })) << cluster_.output("a");
  EXPECT_TRUE(writes_.write_until_acknowledged("a", 1)) << cluster_.output("a");
  if (!overruled()) return;
  EXPECT_TRUE(wait_for_log("a", "has caught up and counts toward the quorum again"))
      << cluster_.output("a");
  EXPECT_TRUE(fs::exists(directory_of("a", "log.damaged")));
  const auto losses = cluster_.command("a", "losses --data " + data("a").string());
  EXPECT_NE(losses.output.find("key-40"), std::string::npos) << losses.output;
}

/// The parameter is the path to delete: the data directory of node a, or a subdirectory.
class DeletedDirectory : public OlderDirectory, public testing::WithParamInterface<const char*> {};

INSTANTIATE_TEST_SUITE_P(All, DeletedDirectory, testing::Values("a", "a/kv", "a/kv/log"),
                         [](const auto& param_info) {
                           return "Of" + std::to_string(param_info.index);
                         });

TEST_P(DeletedDirectory, EndsTheNodeUntilItsNextStart) {
  cluster_.start_all();
  make_leader("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 20));
  fs::remove_all(data(GetParam()));
  ASSERT_EQ(cluster_.wait_for_exit("a", 30s), 1) << cluster_.output("a");
  EXPECT_TRUE(wait_for_log("a", "was deleted or replaced")) << cluster_.output("a");
  cluster_.start("a");
  EXPECT_TRUE(wait_for_log("a", "has caught up and counts toward the quorum again"))
      << cluster_.output("a");
  EXPECT_TRUE(fs::exists(data("a") / "MANIFEST"));
  cluster_.kill_hard("b");
  writes_.expect_kept("c");
}

}  // namespace
}  // namespace understudy::test
