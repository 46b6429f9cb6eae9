// Tests failed syncs and torn writes with real kv processes. No node acknowledges a write that was
// not synced, and no acknowledged write is lost.
#include "tests/support/disk_cluster.hpp"
#include "tests/support/soak.hpp"

#include <signal.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

class FailingDisk : public disk_cluster {};

// One follower is down, so every commit depends on the failing disk of the other follower.
TEST_F(FailingDisk, PreventsTheFollowerFromAcknowledging) {
  cluster_.start_all();
  const auto leader_node = leader();
  const auto victim = nodes_except(leader_node)[0];
  const auto third = nodes_except(leader_node)[1];
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 50));
  cluster_.kill_hard(third);
  disk(victim).set("sync EIO /kv/log/");
  EXPECT_NE(writes_.write(leader_node).text, "OK");
  EXPECT_TRUE(wait_for_faults(victim, 1));
  expect_failed_and_restart(victim);
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 20)) << cluster_.output(victim);
  cluster_.start(third);
  make_leader(victim);
  writes_.expect_kept(victim);
}

// The disks of the two followers fail one after the other. The remaining nodes keep committing.
TEST_F(FailingDisk, OnOneFollowerDoesNotBlockWrites) {
  cluster_.start_all();
  const auto leader_node = leader();
  for (const auto& victim : nodes_except(leader_node)) {
    disk(victim).set("sync EIO .log");
    ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 50)) << cluster_.output(leader_node);
    expect_failed_and_restart(victim);
    make_leader(victim);
    writes_.expect_kept(victim);
    make_leader(leader_node);
  }
}

/// The parameter is the fault rule for the leader's log.
class FailingDiskOfTheLeader : public disk_cluster,
                               public testing::WithParamInterface<const char*> {};

// The client writes through a follower during the fault. Every outcome that the client receives
// must be accurate.
TEST_P(FailingDiskOfTheLeader, CausesAFailover) {
  cluster_.start_all();
  const auto victim = leader();
  const auto other = nodes_except(victim)[0];
  ASSERT_TRUE(writes_.write_until_acknowledged(other, 50));
  disk(victim).set(GetParam());
  ASSERT_TRUE(writes_.write_until_acknowledged(other, 50)) << cluster_.output(other);
  EXPECT_TRUE(wait_for_faults(victim, 1));
  expect_failed_and_restart(victim);
  make_leader(victim);
  writes_.expect_kept(victim);
}

INSTANTIATE_TEST_SUITE_P(Each, FailingDiskOfTheLeader,
                         testing::ValuesIn(soak_variants<const char*>(
                             {"sync EIO .log"}, {"write EIO .log", "write torn .log"})),
                         [](const auto& about) {
                           std::string name{about.param};
                           std::erase_if(name, [](char c) { return !std::isalpha(c); });
                           return name;
                         });

// Only one sync fails. The replica reopens its log and treats entries as durable only after syncing
// them again.
TEST_F(FailingDisk, ReopensTheReplicaAfterATransientSyncError) {
  cluster_.start_all();
  const auto victim = leader();
  ASSERT_TRUE(writes_.write_until_acknowledged(victim, 50));
  disk(victim).set("sync EIO .log times=1");
  ASSERT_TRUE(writes_.write_until_acknowledged(victim, 50)) << cluster_.output(victim);
  EXPECT_TRUE(wait_for_log(victim, ".log: Input/output error")) << cluster_.output(victim);
  EXPECT_EQ(disk(victim).hits(), 1u);
  make_leader(victim);
  writes_.expect_kept(victim);
  EXPECT_TRUE(cluster_.running(victim));
}

class FailingDiskDuringCatchUp : public disk_cluster {
 protected:
  FailingDiskDuringCatchUp() : disk_cluster(small_logs) {}
};

// A snapshot arrives in chunks. After a failed sync, the transfer must not resume from the chunks
// that the sync covered.
TEST_F(FailingDiskDuringCatchUp, RestartsTheSnapshotTransfer) {
  cluster_.start_all();
  const auto leader_node = leader();
  const auto victim = nodes_except(leader_node)[0];
  cluster_.kill_hard(victim);
  ASSERT_TRUE(writes_.write_until_acknowledged(leader_node, 500));
  disk(victim).set("sync EIO .incoming times=1 after=1");
  cluster_.start(victim);
  EXPECT_TRUE(wait_for_log(victim, "caught up by a snapshot")) << cluster_.output(victim);
  EXPECT_TRUE(has_logged(victim, ".incoming: Input/output error")) << cluster_.output(victim);
  EXPECT_EQ(disk(victim).hits(), 1u);
  make_leader(victim);
  writes_.expect_kept(victim);
}

/// The parameter is the service's durability configuration.
class TornWrite : public disk_cluster, public testing::WithParamInterface<const char*> {
 protected:
  TornWrite() : disk_cluster(short_timeout, GetParam()) {}
};

// Two nodes are killed in the middle of a log write, and then the third node is killed.
TEST_P(TornWrite, FollowedByACrashLosesNoAcknowledgedWrite) {
  cluster_.start_all();
  ASSERT_TRUE(writes_.write_until_acknowledged(leader(), 30));
  for (const auto& node : cluster_.nodes()) disk(node).set("write torn-kill .log after=20");
  const auto faulted_nodes = [&] {
    return std::ranges::count_if(cluster_.nodes(),
                                 [&](auto& node) { return disk(node).hits() > 0; });
  };
  ASSERT_TRUE(eventually([&] {
    for (const auto& node : cluster_.nodes())
      if (disk(node).hits() == 0 && faulted_nodes() < 2) (void)writes_.write(node);
    return faulted_nodes() >= 2;
  }));
  for (const auto& node : cluster_.nodes()) {
    if (disk(node).hits() == 0) {
      cluster_.kill_hard(node);
    } else {
      EXPECT_EQ(cluster_.wait_for_exit(node, 30s), -SIGKILL) << node;
    }
    disk(node).heal();
  }
  cluster_.start_all();
  for (const auto& node : cluster_.nodes()) {
    make_leader(node);
    writes_.expect_kept(node);
    EXPECT_FALSE(has_logged(node, "damaged")) << cluster_.output(node);
  }
  EXPECT_TRUE(writes_.write_until_acknowledged("a", 20));
}

INSTANTIATE_TEST_SUITE_P(Each, TornWrite,
                         testing::Values("durability = \"fsync\"\n",
                                         "durability = \"interval\"\nsync_interval_ms = 60000\n"),
                         [](const auto& about) {
                           return about.index == 0 ? "Synced" : "AtIntervals";
                         });

}  // namespace
}  // namespace understudy::test
