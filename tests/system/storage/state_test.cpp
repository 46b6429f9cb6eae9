// Tests the state engines (RocksDB and in-memory) with real kv processes: crash recovery, snapshot
// transfer between engines, and switching engines.
#include "tests/support/process_cluster.hpp"
#include "tests/support/redis_client.hpp"

#include <gtest/gtest.h>

#include <filesystem>

namespace understudy::test {
namespace {

using kind = redis_client::response::kind;

constexpr auto in_rocksdb = "acknowledge = \"quorum\"\nstate = \"rocksdb\"\n";
constexpr auto in_memory = "acknowledge = \"quorum\"\nstate = \"memory\"\n";
// Configuration that triggers log compaction after a few hundred writes.
constexpr auto small_logs =
    "[log]\nsegment_bytes = 65536\nsnapshot_bytes = 65536\nretain_bytes = 0\n";

std::string numbered_value(int number) {
  return std::to_string(number) + "-" + std::string(200, 'v');
}

class StateEngine : public testing::Test {
 protected:
  process_cluster cluster_{{"a", "b", "c"}, small_logs, in_rocksdb};
  int written_ = 0;  ///< Keys 0 to written_ - 1 exist, and key i holds numbered_value(i).

  std::string wait_for_leader() {
    auto leader = cluster_.wait_for_leader();
    if (leader.empty()) ADD_FAILURE() << cluster_.output("a");
    return leader;
  }
  void write(int more) {
    redis_client client{cluster_.redis_port(wait_for_leader()), 10'000};
    for (const auto end = written_ + more; written_ < end; ++written_)
      ASSERT_EQ(
          client.run({"SET", "key-" + std::to_string(written_), numbered_value(written_)}).status,
          kind::ok);
  }
  void expect_all_at(const std::string& node) {
    redis_client client{cluster_.redis_port(node), 10'000};
    EXPECT_EQ(client.run({"DBSIZE"}).text, std::to_string(written_)) << node;
    for (int i = 0; i < written_; ++i)
      ASSERT_EQ(client.run({"GET", "key-" + std::to_string(i)}).text, numbered_value(i))
          << node << ", key " << i;
  }
  /// Transfers leadership to `node`, so that subsequent reads check the data of that node.
  void make_leader(const std::string& node) {
    process_cluster::command_result last{};
    EXPECT_TRUE(eventually([&] {
      last = cluster_.command(node, "lead --node " + node);
      return last.code == 0 || cluster_.wait_for_leader() == node;
    })) << last.output
        << cluster_.output(node);
    EXPECT_TRUE(eventually([&] { return cluster_.wait_for_leader() == node; }));
  }
  /// Changes the cluster's settings, which each node uses from its next start on.
  void apply(const std::string& service) {
    cluster_.configure("b", service);
    ASSERT_TRUE(eventually([&] { return cluster_.command("b", "settings apply").code == 0; }));
  }
  bool has_logged(const std::string& node, const std::string& text) const {
    return cluster_.output(node).find(text) != std::string::npos;
  }
  /// Kills `node`, writes until the log is compacted, restarts the node, and waits until the node
  /// has installed a snapshot.
  void force_snapshot_catch_up(const std::string& node) {
    cluster_.kill_hard(node);
    write(1500);
    cluster_.start(node);
    EXPECT_TRUE(eventually([&] { return has_logged(node, "caught up by a snapshot"); }))
        << cluster_.output(node);
  }
  std::string directory_of(const std::string& node, const std::string& name) const {
    return cluster_.directory() + "/" + node + "/kv/" + name;
  }
  static std::uintmax_t bytes_in(const std::string& directory) {
    std::uintmax_t sum = 0;
    for (const auto& file : std::filesystem::directory_iterator{directory})
      if (file.is_regular_file()) sum += file.file_size();
    return sum;
  }
};

// All nodes are killed repeatedly after taking snapshots. With RocksDB, local snapshot files
// contain no records.
TEST_F(StateEngine, RocksDbKeepsAcknowledgedWritesAcrossCrashes) {
  cluster_.start_all();
  for (int round = 0; round < 3; ++round) {
    write(1000);
    for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
    cluster_.start_all();
    expect_all_at(wait_for_leader());
  }
  for (const auto& node : cluster_.nodes()) {
    EXPECT_FALSE(has_logged(node, "rebuilt")) << cluster_.output(node);
    EXPECT_LT(bytes_in(directory_of(node, "snapshots")), 100'000u)
        << "snapshots contain no records";
  }
}

// Node a uses the in-memory engine, and b and c use RocksDB. Each engine installs a snapshot from
// the other engine.
TEST_F(StateEngine, InstallsSnapshotsFromEitherEngine) {
  for (const auto* node : {"a", "b", "c"}) cluster_.configure(node, in_memory);
  cluster_.start_all();
  write(500);
  make_leader("a");
  apply(in_rocksdb);
  force_snapshot_catch_up("b");
  force_snapshot_catch_up("c");
  make_leader("b");
  apply(in_memory);
  force_snapshot_catch_up("a");
  make_leader("a");
  expect_all_at("a");
  apply(in_rocksdb);
  make_leader("b");
  expect_all_at("b");
  // Check again after all nodes have recovered from disk.
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  cluster_.start_all();
  for (const auto* node : {"a", "b", "c"}) {
    make_leader(node);
    expect_all_at(node);
    EXPECT_FALSE(has_logged(node, "rebuilt")) << cluster_.output(node);
  }
}

TEST_F(StateEngine, CanBeSwitchedAtRestart) {
  for (const auto* node : {"a", "b", "c"}) cluster_.configure(node, in_memory);
  cluster_.start_all();
  write(1500);
  apply(in_rocksdb);
  for (const auto& node : cluster_.nodes()) cluster_.kill_hard(node);
  cluster_.start_all();
  write(1500);
  expect_all_at(wait_for_leader());
  // The snapshots of RocksDB contain no records, so a node stays with it until the node is reset.
  cluster_.kill_hard("c");
  apply(in_memory);
  cluster_.start("c");
  EXPECT_TRUE(eventually([&] {
    return cluster_.command("b", "status --json").output.find("state_differs") != std::string::npos;
  })) << cluster_.output("c");
  make_leader("c");
  expect_all_at(wait_for_leader());
}

// The compacted log cannot restore a deleted database, so the replica needs a snapshot from a peer.
TEST_F(StateEngine, RebuildsLostRecordsFromOtherReplicas) {
  cluster_.start_all();
  write(1500);
  const auto leader = wait_for_leader();
  const std::string lost = leader == "a" ? "b" : "a";
  cluster_.kill_hard(lost);
  std::filesystem::remove_all(directory_of(lost, "records"));
  cluster_.start(lost);
  EXPECT_TRUE(eventually([&] { return has_logged(lost, "caught up by a snapshot"); }))
      << cluster_.output(lost);
  EXPECT_TRUE(has_logged(lost, "will be rebuilt from the other replicas"));
  make_leader(lost);
  expect_all_at(lost);
}

}  // namespace
}  // namespace understudy::test
