// Tests in a simulated cluster how a replica catches up by snapshot and recovers from a lost or
// corrupted disk.
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include "messages/leader_follower.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

std::vector<std::byte> whole_file(disk& where, const std::string& path) {
  auto opened = where.open(path, open_mode::read);
  std::vector<std::byte> bytes(*(*opened)->size());
  EXPECT_TRUE(read_fully(**opened, 0, bytes));
  return bytes;
}

void put_file(disk& where, const std::string& directory, const std::string& name,
              std::span<const std::byte> bytes) {
  auto opened = where.open(directory + "/" + name, open_mode::create);
  ASSERT_TRUE(opened && (*opened)->write_at(0, bytes) && (*opened)->sync() &&
              where.sync_directory(directory));
}

class CatchUp : public testing::Test {
 protected:
  explicit CatchUp(replica_limits limits = tiny_snapshots())
      : cluster_({.seed = test_seed()}, limits) {}

  void SetUp() override {
    ASSERT_TRUE(cluster_.wait_for_leader(2s));
    cluster_.start_clients();
    cluster_.sim().run_for(1s);
  }
  std::string a_follower() const { return cluster_.leader() == "a" ? "b" : "a"; }
  std::uint64_t reached(coverage_point point) { return cluster_.sim().coverage().count(point); }
  bool votes(const std::string& name) {
    auto found = load_recovery_state(*cluster_.disk_of(name), "lists/MANIFEST");
    return found && found->counts_for_quorum();
  }
  std::vector<std::string> files(const std::string& name, const std::string& directory) {
    return *cluster_.disk_of(name)->list(directory);
  }
  /// Returns the file name of the node's newest local snapshot, or an empty string if there is
  /// none.
  std::string newest_snapshot(const std::string& name) {
    auto found = list_snapshots(*cluster_.disk_of(name), "lists/snapshots");
    if (found)
      for (const auto& each : *found)
        if (each.kind == snapshot_kind::local) return each.text();
    return {};
  }
  /// Runs the simulation until `point` is reached. Fails the test after `limit`.
  void run_until_reached(coverage_point point, duration limit = 10s) {
    ASSERT_TRUE(cluster_.sim().run_until([&] { return reached(point) > 0; }, limit))
        << to_string(point) << " was not reached";
  }

  sim_cluster cluster_;
};

// The leader compacts its log while a follower is down, so the follower needs a snapshot.
TEST_F(CatchUp, InstallsSnapshotWhenLogIsCompacted) {
  const auto away = a_follower();
  cluster_.sim().node(away).crash();
  cluster_.sim().run_for(8s);
  cluster_.sim().node(away).start();
  run_until_reached(coverage_point::snapshot_installed);
  cluster_.start_clients();
  cluster_.sim().run_for(1s);
  cluster_.finish();
}

// Two of three nodes restart with empty disks, first immediately and then after the leader has
// stepped down. Only an operator can repair the group, so each case must log one event.
TEST_F(CatchUp, ReportsQuorumLossWhenMajorityOfDisksIsLost) {
  const auto left = cluster_.leader();
  const auto lose_the_others = [&](duration away) {
    for (const std::string name : {"a", "b", "c"})
      if (name != left) cluster_.sim().node(name).kill();
    cluster_.sim().run_for(away);
    for (const std::string name : {"a", "b", "c"})
      if (name != left) cluster_.sim().node(name).restart_empty();
  };
  const auto event_count = [&] {
    return cluster_.sim().timeline().count("lists has lost its quorum: ");
  };
  for (const duration away : {duration{0}, duration{2s}}) {
    const auto before = event_count();
    lose_the_others(away);
    EXPECT_TRUE(cluster_.sim().run_until([&] { return event_count() > before; }, 30s)) << away / 1s;
    cluster_.sim().run_for(10s);
    EXPECT_EQ(event_count(), before + 1);
  }
}

// The sender and the receiver lose power repeatedly during a snapshot transfer.
TEST_F(CatchUp, ResumesAfterSenderOrReceiverCrashes) {
  const auto away = a_follower();
  cluster_.sim().node(away).crash();
  cluster_.sim().run_for(8s);
  cluster_.sim().node(away).start();
  for (int i = 0; i < 6; ++i) {
    cluster_.sim().run_for(40ms);
    const auto leads = cluster_.cluster().latest_leadership()->node;
    cluster_.sim().node(i % 2 == 0 ? away : leads).restart();
  }
  run_until_reached(coverage_point::snapshot_installed, 20s);
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

// A node that restarts with an empty disk must not vote until the node has caught up.
TEST_F(CatchUp, EmptyReplicaVotesOnlyAfterCatchingUp) {
  const auto lost = a_follower();
  cluster_.sim().node(lost).restart_empty();
  run_until_reached(coverage_point::disk_lost);
  EXPECT_FALSE(votes(lost));
  run_until_reached(coverage_point::admitted);  // Perhaps the replica of the metadata group.
  EXPECT_TRUE(cluster_.sim().run_until([&] { return votes(lost); }, 10s));
  cluster_.start_clients();
  cluster_.sim().run_for(1s);
  cluster_.finish();
}

// One replica loses its disk, and the only other replica with all acknowledged entries is down. The
// empty replica and the stale replica must not elect a leader.
TEST_F(CatchUp, EmptyAndStaleReplicasElectNoLeader) {
  const auto leader = cluster_.leader();
  const auto lost = a_follower();
  std::string stale;
  for (const auto& name : cluster_.sim().nodes())
    if (name != leader && name != lost) stale = name;
  cluster_.sim().network().isolate_for({stale}, 3s);
  cluster_.sim().run_for(2s);  // The stale replica misses these writes.
  cluster_.sim().node(leader).crash();
  cluster_.sim().node(lost).restart_empty();
  const auto before = cluster_.leader_epoch();
  cluster_.sim().run_for(8s);
  EXPECT_EQ(cluster_.leader_epoch(), before) << "a leader without acknowledged entries";
  cluster_.sim().node(leader).start();
  run_until_reached(coverage_point::admitted);
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

class CatchUpWithoutSnapshots : public CatchUp {
 protected:
  CatchUpWithoutSnapshots() : CatchUp(replica_limits{}) {}
};

// A byte of the log is corrupted while the node is down.
TEST_F(CatchUpWithoutSnapshots, CorruptedLogIsQuarantinedAndRebuilt) {
  const auto corrupted = a_follower();
  auto& node = cluster_.sim().node(corrupted);
  cluster_.sim().run_for(3s);
  node.crash();
  const auto log = files(corrupted, "lists/log");
  ASSERT_FALSE(log.empty());
  ASSERT_TRUE(node.disk().corrupt_byte("lists/log/" + log.front(), 200));
  node.start();
  run_until_reached(coverage_point::data_corrupted);
  EXPECT_FALSE(files(corrupted, "lists/log.damaged").empty());
  run_until_reached(coverage_point::admitted);
  EXPECT_TRUE(votes(corrupted));
  cluster_.start_clients();
  cluster_.sim().run_for(1s);
  cluster_.finish();
}

// The newest snapshot is corrupted. The replica recovers from the previous snapshot and the log, or
// from its peers.
TEST_F(CatchUp, CorruptedSnapshotIsSkipped) {
  const auto corrupted = a_follower();
  auto& node = cluster_.sim().node(corrupted);
  cluster_.sim().run_for(3s);
  node.crash();
  const auto newest = newest_snapshot(corrupted);
  ASSERT_FALSE(newest.empty());
  ASSERT_TRUE(node.disk().corrupt_byte("lists/snapshots/" + newest, 70));
  node.start();
  run_until_reached(coverage_point::snapshot_corrupted);
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

// The leader's snapshot file is corrupted. The follower rejects the snapshot, and the leader sends
// another snapshot.
TEST_F(CatchUp, LeaderReplacesSnapshotThatFollowerRejects) {
  const auto away = a_follower();
  cluster_.sim().node(away).crash();
  cluster_.sim().run_for(8s);
  const auto newest = newest_snapshot(cluster_.leader());
  ASSERT_TRUE(
      cluster_.sim().node(cluster_.leader()).disk().corrupt_byte("lists/snapshots/" + newest, 70));
  cluster_.sim().node(away).start();
  run_until_reached(coverage_point::snapshot_rejected);
  run_until_reached(coverage_point::snapshot_installed);
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

TEST_F(CatchUp, LeaderKeepsAnIntactSnapshotThatFollowerRejects) {
  auto& away = cluster_.sim().node(a_follower());
  away.crash();
  cluster_.sim().run_for(8s);
  away.start();
  run_until_reached(coverage_point::snapshot_transfer_started);
  cluster_.sim().play({{{0s, 1s, fault_kind::flip_bits, {away.name()}, 1.0}}});
  run_until_reached(coverage_point::snapshot_rejected);
  cluster_.sim().run_for(1s);
  for (const auto& file : cluster_.sim().node(cluster_.leader()).disk().list("lists/snapshots"))
    EXPECT_FALSE(file.ends_with(".damaged")) << file;
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

// Power is lost after a received snapshot was renamed into place but before the log was reset.
TEST_F(CatchUp, StartsFromInstalledSnapshotAheadOfLog) {
  const auto away = a_follower();
  cluster_.sim().node(away).crash();
  cluster_.sim().run_for(8s);
  const auto newest = newest_snapshot(cluster_.leader());
  const auto from = cluster_.disk_of(cluster_.leader());
  const auto bytes = whole_file(*from, "lists/snapshots/" + newest);
  const auto name = newest.substr(0, newest.rfind('.')) + ".installed";
  put_file(*cluster_.disk_of(away), "lists/snapshots", name, bytes);
  cluster_.sim().node(away).start();
  run_until_reached(coverage_point::snapshot_without_log, 1s);
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

// The network reorders replies, so acknowledgements sent before a disk loss arrive after the first
// reply from the new disk. The leader must ignore these stale acknowledgements.
TEST_F(CatchUp, IgnoresRepliesSentBeforeDiskLoss) {
  const auto lost = a_follower();
  cluster_.sim().network().set_reordering(1);
  auto& replies = cluster_.sim().network().rules_for(lost, cluster_.leader());
  for (int i = 0; i < 30 && reached(coverage_point::reply_from_lost_disk) == 0; ++i) {
    replies.extra_delay = 500ms;
    cluster_.sim().run_for(100ms);
    replies.extra_delay = {};
    if (votes(lost)) cluster_.sim().node(lost).restart_empty();
    cluster_.sim().run_for(1s);
  }
  EXPECT_GT(reached(coverage_point::reply_from_lost_disk), 0u);
  cluster_.sim().network().set_reordering(0);
  cluster_.heal_and_expect_progress();
  cluster_.finish();
}

// A new group does not bootstrap until every initial member is up.
TEST(Bootstrap, WaitsForEveryInitialMember) {
  sim_cluster cluster{{.seed = test_seed()}};
  cluster.sim().node("c").kill();
  EXPECT_FALSE(cluster.wait_for_leader(3s));
  cluster.sim().node("c").start();
  EXPECT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  cluster.finish();
}

/// Lets b and c create the group, while a has last heard that c is fresh, and nothing from b.
void bootstrap_without_a(sim_cluster& cluster) {
  auto& network = cluster.sim().network();
  network.set_observer([&](const sim::frame_event& sent) {
    if (sent.from == 1 && sent.type == capnp::typeId<message::RecoveryStateRequest>())
      for (const auto* each : {"a", "c"}) network.cut("b", each);
  });
  cluster.sim().run_for(1s);
  network.set_observer({});
  network.heal_link("b", "c");
  const auto has_decided = [&] {
    return cluster.sim().timeline().text().find("lists begins empty") != std::string::npos;
  };
  ASSERT_TRUE(cluster.sim().run_until(has_decided, 1s));
  network.cut("c", "a");
  ASSERT_TRUE(cluster.wait_for_leader(3s));
}

TEST(Bootstrap, KeepsItsQuorumIfADiskIsLostBeforeTheLastMemberHasJoined) {
  sim_cluster cluster{{.seed = test_seed()}};
  auto& world = cluster.sim();
  ASSERT_NO_FATAL_FAILURE(bootstrap_without_a(cluster));
  world.node("b").restart_empty();
  world.run_for(2s);
  world.network().heal_link("b", "a");
  world.run_for(1s);
  cluster.heal_and_expect_progress();
  cluster.finish();
}

TEST(Bootstrap, IsNotRepeatedIfADiskIsLostBeforeTheLastMemberHasJoined) {
  sim_cluster cluster{{.seed = test_seed()}};
  auto& world = cluster.sim();
  ASSERT_NO_FATAL_FAILURE(bootstrap_without_a(cluster));
  cluster.start_clients();
  world.run_for(1s);
  world.network().isolate({"c"});
  world.node("b").restart_empty();
  world.network().heal_link("b", "a");
  world.run_for(3s);
  EXPECT_EQ(cluster.leader(), "") << "only c has the acknowledged writes";
  cluster.heal_and_expect_progress();
  cluster.finish();
}

}  // namespace
}  // namespace understudy::test
