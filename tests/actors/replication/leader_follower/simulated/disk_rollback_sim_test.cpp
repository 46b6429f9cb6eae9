// Tests disk rollback in a simulated cluster: a backup is restored (as files or as a disk image),
// or another replica's files are copied in. Writes that a majority acknowledged must survive.
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/manifest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

/// The parameter is true if the backup is restored as files, which are detectable as copies, and
/// false for a disk image.
class DiskRollback : public testing::TestWithParam<bool> {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.wait_for_leader(2s));
    leader_ = cluster_.leader();
    for (const auto& name : sim().nodes())
      if (name != leader_) (b_.empty() ? b_ : c_) = name;
    write_for(500ms);
  }
  simulation& sim() { return cluster_.sim(); }
  sim::node& node(const std::string& name) { return sim().node(name); }
  std::uint64_t reached(coverage_point point) { return sim().coverage().count(point); }
  void write_for(duration length) {
    cluster_.start_clients();
    sim().run_for(length);
  }
  /// Stops the node, backs up its disk and starts the node again.
  sim::disk_backup back_up(const std::string& name) {
    EXPECT_TRUE(node(name).stop());
    auto backup = node(name).disk().back_up();
    node(name).start();
    sim().run_for(1s);
    return backup;
  }
  bool counts_for_quorum(const std::string& name) {
    auto found = load_recovery_state(*cluster_.disk_of(name), "lists/MANIFEST");
    return found && found->counts_for_quorum();
  }
  void expect_counts_for_quorum(const std::string& name) {
    EXPECT_TRUE(sim().run_until([&] { return counts_for_quorum(name); }, 5s)) << name;
  }
  void expect_nothing_lost() {
    write_for(500ms);
    cluster_.finish();
  }

  sim_cluster cluster_{{.seed = test_seed()}};
  std::string leader_;
  std::string b_;
  std::string c_;
};

INSTANTIATE_TEST_SUITE_P(All, DiskRollback, testing::Bool(),
                         [](const auto& kind) { return kind.param ? "Files" : "Image"; });

// Node c is down while the leader and b commit entries. Then b's disk is rolled back and the leader
// fails. Nodes b and c would form a majority that lacks the committed entries.
TEST_P(DiskRollback, DoesNotElectLeaderThatLacksAcknowledgedEntries) {
  const auto backup = back_up(b_);
  node(c_).kill();
  write_for(1s);
  ASSERT_TRUE(node(b_).stop());
  node(b_).disk().restore(backup, GetParam());
  node(leader_).kill();
  node(b_).start();
  node(c_).start();
  EXPECT_FALSE(cluster_.wait_for_leader(5s));
  node(leader_).start();
  EXPECT_TRUE(cluster_.wait_for_leader(5s));
  expect_counts_for_quorum(b_);
  EXPECT_EQ(reached(coverage_point::disk_rolled_back), 2u) << "the service and the metadata group";
  expect_nothing_lost();
}

TEST_P(DiskRollback, CatchesUpFromLivePeers) {
  const auto backup = back_up(b_);
  write_for(1s);
  ASSERT_TRUE(node(b_).stop());
  node(b_).disk().restore(backup, GetParam());
  node(b_).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  expect_counts_for_quorum(b_);
  node(c_).kill();
  write_for(500ms);
  node(c_).start();
  expect_nothing_lost();
}

// The backup was taken from a running node that has not restarted since, so only the leader's match
// index can reveal the rollback.
TEST_P(DiskRollback, IsDetectedByLeaderFromEarlierAcknowledgements) {
  const auto backup = node(b_).disk().back_up();
  write_for(1s);
  node(b_).crash();
  node(b_).disk().restore(backup, GetParam());
  node(b_).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  expect_counts_for_quorum(b_);
  expect_nothing_lost();
}

TEST_P(DiskRollback, RollbackOfFormerLeaderLosesNothing) {
  const auto backup = back_up(leader_);
  const auto former = leader_;
  write_for(1s);
  node(former).crash();
  node(former).disk().restore(backup, GetParam());
  node(former).start();
  expect_nothing_lost();
  expect_counts_for_quorum(former);
}

// A cluster migrates to other machines. All files are copies, but no replica was rolled back.
TEST_F(DiskRollback, CopiedClusterNeedsAllVotesToElect) {
  for (const auto& name : sim().nodes()) ASSERT_TRUE(node(name).stop());
  for (const auto& name : sim().nodes())
    node(name).disk().restore(node(name).disk().back_up(), true);
  node(b_).start();
  node(c_).start();
  EXPECT_FALSE(cluster_.wait_for_leader(3s))
      << "the third node may have entries that the others lack";
  node(leader_).start();
  ASSERT_TRUE(cluster_.wait_for_leader(5s));
  for (const auto& name : sim().nodes()) expect_counts_for_quorum(name);
  expect_nothing_lost();
}

TEST_F(DiskRollback, CopyOfAnotherReplicaDoesNotVoteTwice) {
  node(b_).crash();
  node(b_).disk().restore(node(leader_).disk().back_up(), true);
  node(b_).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  expect_nothing_lost();
}

// Without c, the leader cannot admit the empty disk of b.
TEST_F(DiskRollback, ReplacesAnEmptyDiskThatIsStillRecovering) {
  const auto backup = back_up(b_);
  node(c_).kill();
  node(b_).restart_empty();
  sim().run_for(1s);
  node(b_).kill();
  node(b_).disk().restore(backup, false);
  for (const auto& name : {b_, c_}) node(name).start();
  sim().run_for(2s);
  EXPECT_EQ(reached(coverage_point::disk_rolled_back), 2u) << "the service and the metadata group";
  expect_counts_for_quorum(b_);
  expect_nothing_lost();
}

TEST_F(DiskRollback, RepeatsTheCopyForAReplicaThatIsStillRecovering) {
  node(c_).kill();
  node(b_).restart_empty();
  ASSERT_TRUE(sim().run_until(
      [&] {
        auto found = load_recovery_state(*cluster_.disk_of(b_), "lists/MANIFEST");
        return found && found->kind == recovery_kind::recovering;
      },
      1s));
  const auto backup = node(b_).disk().back_up();
  sim().run_for(1s);
  node(b_).kill();
  node(b_).disk().restore(backup, false);
  for (const auto& name : {b_, c_}) node(name).start();
  expect_counts_for_quorum(b_);
  expect_nothing_lost();
  EXPECT_EQ(reached(coverage_point::disk_rolled_back), 0u)
      << "b was admitted with an incomplete log";
}

TEST(CopiedDirectory, FromBeforeTheFirstStartOfTheGroupCountsAsEmpty) {
  sim_cluster cluster{{.seed = test_seed()}};
  auto& world = cluster.sim();
  for (const auto* name : {"b", "c"}) world.node(name).crash();
  world.run_for(100ms);
  for (const auto* name : {"b", "c"}) {
    world.node(name).disk().restore(world.node("a").disk().back_up(), true);
    world.node(name).start();
  }
  EXPECT_TRUE(cluster.wait_for_leader(5s));
}

TEST(DamagedRecoveryState, DoesNotPreventTheFirstStartOfAGroup) {
  sim_cluster cluster{{.seed = test_seed()}};
  const auto b_has_view = [&] {
    return !cluster.sim().node("b").context()->view()->is_provisional;
  };
  ASSERT_TRUE(cluster.sim().run_until(b_has_view, 1s));
  for (const auto* name : {"a", "c"}) cluster.sim().node(name).kill();
  cluster.sim().run_for(1s);
  ASSERT_TRUE(cluster.sim().node("b").stop());
  ASSERT_TRUE(
      write_manifest(*cluster.disk_of("b"), "lists/MANIFEST", [](auto to) { to.setClusterId(8); }));
  for (const auto* name : {"a", "b", "c"}) cluster.sim().node(name).start();
  cluster.sim().run_for(5s);
  EXPECT_TRUE(load_recovery_state(*cluster.disk_of("b"), "lists/MANIFEST")->counts_for_quorum());
}

}  // namespace
}  // namespace understudy::test
