// Tests the RocksDB state engine on full and failing disks with real kv processes. Small log limits
// force frequent flushes.
#include "tests/support/disk_cluster.hpp"
#include "tests/support/small_disk.hpp"
#include "tests/support/soak.hpp"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using kind = redis_client::response::kind;

constexpr auto frequent_flushes =
    "[log]\nsegment_bytes = 1048576\nsnapshot_bytes = 1048576\nretain_bytes = 0\n"
    "[timing]\nrequest_timeout_ms = 1500\n";

class FullRocksDisk : public disk_cluster {
 protected:
  FullRocksDisk() : disk_cluster(frequent_flushes, in_rocksdb, 32u << 10) {}

  std::vector<std::unique_ptr<small_disk>> small_;

  bool mount(const std::string& size) {
    for (const auto& node : cluster_.nodes())
      small_.push_back(std::make_unique<small_disk>(cluster_.directory() + "/" + node, size));
    return small_.back()->mounted();
  }
  /// Returns the value of the numeric field `name` in a JSON status, or "" if the field is missing.
  static std::string number(const std::string& status, const std::string& name) {
    const auto at = status.find("\"" + name + "\":");
    if (at == std::string::npos) return "";
    const auto begin = at + name.size() + 3;
    return status.substr(begin, status.find(',', begin) - begin);
  }
  /// Returns true if every replica has applied its whole log.
  bool all_applied() {
    return std::ranges::all_of(cluster_.nodes(), [&](const auto& node) {
      const auto status = cluster_.http_get(node, "/api/v1/status");
      const auto last = number(status, "last_index");
      return !last.empty() && last == number(status, "applied_index");
    });
  }
};

// All disks are full. Writes are rejected with the reason and reads are served. Writes resume
// automatically once space is freed.
TEST_F(FullRocksDisk, RejectsWritesServesReadsAndRecovers) {
  if (!mount("16m")) GTEST_SKIP() << "mounting a tmpfs needs root";
  cluster_.start_all();
  auto leader_node = leader();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 20));
  for (const auto& node : cluster_.nodes())
    std::ofstream{directory_of(node, "filler")} << std::string(8u << 20, 'x');
  redis_client::response refused;
  ASSERT_TRUE(eventually([&] {
    const auto reply = writes_.write(leader_node);
    if (reply.status == kind::error && !reply.text.starts_with("UNKNOWN")) refused = reply;
    return refused.text.find("disk") != std::string::npos;
  })) << refused.text
      << cluster_.output(leader_node);
  leader_node = leader();
  writes_.expect_kept(leader_node);
  for (const auto& node : cluster_.nodes()) {
    EXPECT_TRUE(cluster_.running(node)) << cluster_.output(node);
    std::filesystem::remove(directory_of(node, "filler"));
  }
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 20)) << cluster_.output(leader_node);
  EXPECT_TRUE(eventually([&] { return all_applied(); })) << cluster_.output(leader_node);
  kill_all();
  cluster_.start_all();
  writes_.expect_kept(leader());
}

/// The parameter is the fault rule for the RocksDB files of all nodes.
class FullRocksFiles : public FullRocksDisk, public testing::WithParamInterface<const char*> {};

std::string letters_of_rule(const testing::TestParamInfo<const char*>& about) {
  std::string name{about.param};
  std::erase_if(name, [](char c) { return !std::isalpha(c); });
  return name;
}

INSTANTIATE_TEST_SUITE_P(Each, FullRocksFiles,
                         testing::Values("write ENOSPC .sst", "write EDQUOT .sst",
                                         "sync EDQUOT .sst"),
                         letters_of_rule);

// Only SST files lack space. The log still has space, so clients are unaffected.
TEST_P(FullRocksFiles, KeepsChangesInMemoryUntilSpaceIsFreed) {
  cluster_.start_all();
  const auto leader_node = leader();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 20));
  for (const auto& node : cluster_.nodes()) disk(node).set(GetParam());
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 100)) << cluster_.output(leader_node);
  for (const auto& node : cluster_.nodes()) {
    EXPECT_TRUE(eventually([&] { return disk(node).hits() > 1; })) << "the flush is retried";
    EXPECT_TRUE(cluster_.running(node)) << cluster_.output(node);
    EXPECT_FALSE(has_logged(node, "actor_failed")) << cluster_.output(node);
  }
  writes_.expect_kept(leader_node);
  for (const auto& node : cluster_.nodes()) disk(node).heal();
  EXPECT_TRUE(eventually([&] { return all_applied(); })) << cluster_.output(leader_node);
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 50)) << cluster_.output(leader_node);
  kill_all();
  cluster_.start_all();
  for (const auto& node : cluster_.nodes()) {
    make_leader(node);
    writes_.expect_kept(node);
  }
}

// ENOSPC is followed by EIO. The replica must fail instead of waiting for space forever.
TEST_F(FullRocksDisk, FailsTheReplicaOnASubsequentIoError) {
  cluster_.start_all();
  const auto victim = leader();
  disk(victim).set("write ENOSPC .sst");
  ASSERT_TRUE(writes_.write_until_acknowledged(victim, 50)) << cluster_.output(victim);
  EXPECT_TRUE(wait_for_faults(victim, 1));
  disk(victim).set("write EIO .sst times=1");
  EXPECT_TRUE(wait_for_log(victim, "Input/output error")) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, "actor_failed")) << cluster_.output(victim);
  make_leader(victim);
  writes_.expect_kept(victim);
}

/// The parameter is the fault rule for the leader's RocksDB files.
class FailingRocksDisk : public disk_cluster, public testing::WithParamInterface<const char*> {
 protected:
  FailingRocksDisk() : disk_cluster(frequent_flushes, in_rocksdb, 32u << 10) {}
};

TEST_P(FailingRocksDisk, OnTheLeaderCausesAFailover) {
  cluster_.start_all();
  const auto victim = leader();
  const auto other = nodes_except(victim)[0];
  ASSERT_TRUE(writes_.write_until_acknowledged(other, 20));
  disk(victim).set(GetParam());
  ASSERT_TRUE(eventually([&] {
    (void)writes_.write(other);
    return disk(victim).hits() > 0 && leader() != victim;
  })) << cluster_.output(victim);
  ASSERT_TRUE(writes_.write_until_acknowledged(other, 100)) << cluster_.output(other);
  EXPECT_TRUE(wait_for_log(victim, "Input/output error")) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, "records/")) << cluster_.output(victim);
  cluster_.kill_hard(victim);
  disk(victim).heal();
  cluster_.start(victim);
  make_leader(victim);
  writes_.expect_kept(victim);
}

INSTANTIATE_TEST_SUITE_P(Each, FailingRocksDisk,
                         testing::ValuesIn(soak_variants<const char*>(
                             {"write EIO .sst"}, {"sync EIO .sst", "write EIO MANIFEST"})),
                         letters_of_rule);

}  // namespace
}  // namespace understudy::test
