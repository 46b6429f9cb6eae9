// Tests disk corruption with real kv processes. Persistent corruption is detected, reported and
// repaired from the other replicas. A transient read error destroys no data.
#include "tests/support/disk_cluster.hpp"
#include "tests/support/redis_client.hpp"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

constexpr auto rebuilt = "will be rebuilt from the other replicas";

class DamagedLog : public disk_cluster {};

// The log of a is corrupt and c is down. Node a may have lost entries that it acknowledged, so a
// must not vote, and there is no leader until c returns.
TEST_F(DamagedLog, IsReportedExcludedFromVotingAndRebuilt) {
  cluster_.start_all();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader(), 200));
  kill_all();
  const auto segment = files("a", "log", ".log").front();
  flip_bit(segment, 200);
  cluster_.start("a");
  cluster_.start("b");
  EXPECT_TRUE(wait_for_log("a", rebuilt)) << cluster_.output("a");
  EXPECT_TRUE(has_logged("a", std::filesystem::path{segment}.filename().string() + ": offset "))
      << cluster_.output("a");
  EXPECT_EQ(cluster_.wait_for_leader(1s), "");
  cluster_.start("c");
  EXPECT_NE(leader(), "a");
  make_leader("a");
  writes_.expect_kept("a");
  EXPECT_TRUE(std::filesystem::exists(directory_of("a", "log.damaged")));
}

class DamagedSnapshot : public disk_cluster {
 protected:
  DamagedSnapshot() : disk_cluster(small_logs) {}
};

// The log has been compacted and every snapshot is corrupt, so local recovery is impossible.
TEST_F(DamagedSnapshot, IsReportedAndTheReplicaIsRebuilt) {
  const auto victim = kill_a_follower_after(500);
  flip_bits(files(victim, "snapshots", ".snapshot"), 1000);
  cluster_.start(victim);
  EXPECT_TRUE(wait_for_log(victim, "caught up by a snapshot")) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, ".snapshot: offset ")) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, rebuilt)) << cluster_.output(victim);
  make_leader(victim);
  writes_.expect_kept(victim);
}

class DamagedRecords : public disk_cluster {
 protected:
  DamagedRecords() : disk_cluster(small_logs, in_rocksdb) {}

  /// Sends local reads to `node` until the node's output contains `text`. Returns false on timeout.
  bool read_until_logged(const std::string& node, const std::string& text) {
    return eventually([&] {
      redis_client client{cluster_.redis_port(node), 500};
      (void)client.run({"CLIENT", "READS", "local"});
      for (int i = 0; i < 500 && client.connected() && !has_logged(node, text); ++i)
        (void)client.run({"GET", recorded_writes::key(i)});
      return has_logged(node, text);
    });
  }
};

// RocksDB verifies the checksum of a block only when the block is read, so the first read of a
// corrupt block detects the corruption.
TEST_F(DamagedRecords, AreReportedAndRebuilt) {
  const auto victim = kill_a_follower_after(500);
  flip_bits(files(victim, "records", ".sst"), 100);
  cluster_.start(victim);
  EXPECT_TRUE(read_until_logged(victim, rebuilt)) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, "Corruption: block checksum mismatch")) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, ".sst offset ")) << cluster_.output(victim);
  EXPECT_TRUE(wait_for_log(victim, "caught up by a snapshot")) << cluster_.output(victim);
  make_leader(victim);
  writes_.expect_kept(victim);
}

// Simulates a transient bus error. Each node misreads the tail of its log once: during the recovery
// scan, while rewriting the tail, or while applying the entries.
TEST_F(DamagedLog, IsNotAssumedAfterATransientReadError) {
  cluster_.start_all();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader(), 50));
  for (std::size_t after = 0; after < 3; ++after) {
    kill_all();
    for (const auto& node : cluster_.nodes()) {
      std::size_t used = 0;  // Size of the newest non-empty segment; the next is all zeros.
      for (const auto& segment : files(node, "log", ".log"))
        if (const auto bytes = used_bytes(segment); bytes > 0) used = bytes;
      const auto at = std::to_string(used - 1);
      disk(node).set("read flip kv/MANIFEST times=1\nread flip .log times=1 after=" +
                     std::to_string(after) + " at=" + at);
    }
    cluster_.start_all();
    const auto leader_node = leader();
    writes_.expect_kept(leader_node);
    ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 5));
    for (const auto& node : cluster_.nodes()) {
      EXPECT_TRUE(wait_for_faults(node, 2 * (after + 1))) << node << ", log read " << after;
      EXPECT_FALSE(has_logged(node, rebuilt)) << cluster_.output(node);
    }
  }
}

TEST_F(DamagedSnapshot, IsNotAssumedAfterATransientReadError) {
  cluster_.start_all();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader(), 500));
  kill_all();
  for (const auto& node : cluster_.nodes()) disk(node).set("read flip .snapshot times=1 at=1000");
  cluster_.start_all();
  writes_.expect_kept(leader());
  for (const auto& node : cluster_.nodes()) {
    EXPECT_TRUE(wait_for_faults(node, 1));
    EXPECT_TRUE(wait_for_log(node, "reads differ from each other")) << cluster_.output(node);
    EXPECT_FALSE(has_logged(node, rebuilt)) << cluster_.output(node);
    EXPECT_TRUE(files(node, "snapshots", ".damaged").empty());
  }
}

// A follower misreads one SST block once while serving a client's read. A leader might read no
// block at all, because its sweep for expired keys fills the block cache.
TEST_F(DamagedRecords, AreNotAssumedAfterATransientReadError) {
  const auto victim = kill_a_follower_after(500);
  cluster_.start(victim);
  ASSERT_TRUE(cluster_.wait_until_ready());
  disk(victim).set("read flip .sst times=1");
  EXPECT_TRUE(read_until_logged(victim, "Corruption: ")) << cluster_.output(victim);
  EXPECT_EQ(disk(victim).hits(), 1u);
  make_leader(victim);
  writes_.expect_kept(victim);
  EXPECT_FALSE(has_logged(victim, rebuilt)) << cluster_.output(victim);
}

}  // namespace
}  // namespace understudy::test
