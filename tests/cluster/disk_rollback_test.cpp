// Data directories that are not those which the nodes left: older copies, none at all, or one that
// was deleted while its node ran.
#include "tests/cluster/disk_cluster.hpp"

#include <fstream>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
namespace fs = std::filesystem;

constexpr auto went_back = "these files are a copy";

class OlderDirectory : public disk_cluster {
 protected:
  fs::path data(const std::string& node) const { return cluster_.directory() + "/" + node; }
  fs::path backup(const std::string& node) const { return cluster_.directory() + "/old/" + node; }

  void end(const std::string& node) {
    cluster_.signal(node, SIGTERM);
    ASSERT_EQ(cluster_.wait_for_exit(node, 30s), 0) << cluster_.output(node);
  }
  void back_up(const std::string& node) {
    fs::create_directories(backup(node));
    fs::copy(data(node), backup(node), fs::copy_options::recursive);
  }
  void put_back(const std::string& node) {
    fs::remove_all(data(node));
    fs::copy(backup(node), data(node), fs::copy_options::recursive);
  }
  /// Every file is the one that it was, with what it held then: as an image of the disk does.
  void rewind(const std::string& node) {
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

// b is put back, c was down while a and b took writes, and a fails: b and c are two of three.
TEST_F(OlderDirectory, IsNotVotedFrom) {
  cluster_.start_all();
  lead("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 1));
  end("b");
  back_up("b");
  cluster_.start("b");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 1));
  end("c");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 50));
  end("b");
  put_back("b");
  cluster_.kill_hard("a");
  cluster_.start("b");
  cluster_.start("c");
  EXPECT_TRUE(says_soon("b", went_back)) << cluster_.output("b");
  EXPECT_EQ(cluster_.wait_for_leader(2s), "");
  cluster_.start("a");
  leader();
  writes_.expect_kept("c");
  EXPECT_TRUE(says_soon("b", "has caught up and counts again")) << cluster_.output("b");
}

// Two of three disks are as they once were, and nothing shows it. What only a still has was
// committed. Who is heard first decides: a leads and brings it back; or a is overruled, and keeps
// and tells it.
TEST_F(OlderDirectory, OfAMajorityDoesNotTakeTheLastCopyAlong) {
  cluster_.start_all();
  lead("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 1));
  kill_all();
  back_up("b");
  back_up("c");
  cluster_.start_all();
  lead("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 50));
  kill_all();
  rewind("b");
  rewind("c");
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
  EXPECT_TRUE(says_soon("a", "has caught up and counts again")) << cluster_.output("a");
  EXPECT_TRUE(fs::exists(directory_of("a", "log.damaged")));
  const auto losses = cluster_.command("a", "losses --data " + data("a").string());
  EXPECT_NE(losses.output.find("key-40"), std::string::npos) << losses.output;
}

// All volumes are missing, or the cluster is new: nobody can tell, but who runs it.
TEST_F(OlderDirectory, MissingEverywhereIsToldAndFoundsNothingWhereDataIsExpected) {
  const auto set_existing = [this](bool existing) {
    std::ifstream from{cluster_.config_file()};
    std::string text{std::istreambuf_iterator<char>{from}, {}};
    const std::string line = "existing = true\n";
    const std::string table = "[cluster]\n";
    if (existing)
      text.insert(text.find(table) + table.size(), line);
    else
      text.erase(text.find(line), line.size());
    std::ofstream{cluster_.config_file()} << text;
  };
  set_existing(true);
  cluster_.start_all();
  for (const auto& node : cluster_.nodes())
    EXPECT_TRUE(says_soon(node, "no node has any data of kv")) << cluster_.output(node);
  EXPECT_EQ(cluster_.wait_for_leader(1s), "");
  kill_all();
  set_existing(false);
  cluster_.start_all();
  leader();
  EXPECT_TRUE(says("a", "kv begins empty") || says("b", "kv begins empty") ||
              says("c", "kv begins empty"));
}

/// What is deleted: the node's whole directory, or a part of it.
class DeletedDirectory : public OlderDirectory, public testing::WithParamInterface<const char*> {};

INSTANTIATE_TEST_SUITE_P(All, DeletedDirectory, testing::Values("a", "a/kv", "a/kv/log"),
                         [](const auto& what) { return "Of" + std::to_string(what.index); });

TEST_P(DeletedDirectory, UnderItsLeaderEndsTheLeadership) {
  cluster_.start_all();
  lead("a");
  ASSERT_TRUE(writes_.write_until_acknowledged("a", 20));
  fs::remove_all(data(GetParam()));
  EXPECT_TRUE(says_soon("a", "was deleted or replaced")) << cluster_.output("a");
  EXPECT_TRUE(says_soon("a", "has caught up and counts again")) << cluster_.output("a");
  EXPECT_TRUE(fs::exists(data("a") / "identity"));
  cluster_.kill_hard("b");
  writes_.expect_kept("c");
}

}  // namespace
}  // namespace understudy::test
