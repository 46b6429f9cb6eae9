// Tests the loss journal of a node whose replica moves away, and is therefore deleted.
#include <understudy/testing.hpp>

#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gmock/gmock.h>

#include <algorithm>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

/// A cluster with `acknowledge = "async"` under load, whose first leader is about to be drained.
struct draining_run {
  explicit draining_run(const cluster_options& how)
      : cluster(how, small_segments(), {.mode = acknowledgement::async}) {
    cluster.observe_truncations();
    EXPECT_TRUE(cluster.cluster().wait_for_moves());
    cluster.start_clients();
    cluster.sim().run_for(500ms);
    former = cluster.leader();
  }

  sim::node& node() { return cluster.sim().node(former); }
  /// Lets the leader acknowledge writes that no other node receives.
  void isolate() {
    cluster.sim().network().isolate({former});
    EXPECT_TRUE(cluster.wait_for_leader(2s));
  }
  void heal() {
    cluster.sim().network().heal();
    cluster.sim().run_for(3s);
  }
  void drain() {
    cluster.cluster().set_membership(former, node_membership::draining);
    EXPECT_TRUE(
        cluster.cluster().advance_until([&] { return cluster.cluster().voter_count() == 2; }, 30s));
    cluster.sim().run_for(3s);
  }
  std::ptrdiff_t count(loss_state state) {
    return std::ranges::count_if(cluster.journaled_losses(former), [&](const journaled_loss& loss) {
      return loss.kind == loss_kind::ACKNOWLEDGED && loss.state == state;
    });
  }
  /// Checks that the replica is deleted, and that the journals list every lost write.
  void finish() {
    EXPECT_THAT(*cluster.disk_of(former)->list("lists"),
                testing::IsSubsetOf(std::vector<std::string>{"losses"}));
    cluster.sim().heal_all();
    cluster.cluster().set_membership(former, node_membership::active);
    EXPECT_TRUE(cluster.cluster().wait_for_moves());
    cluster.heal_and_expect_progress();
    cluster.finish();
  }

  sim_cluster cluster;
  std::string former;
};

TEST(MovedLosses, IncludeTheWritesOfALeaderThatWasCutOff) {
  draining_run run{{.seed = test_seed()}};
  run.isolate();
  run.drain();
  run.heal();
  EXPECT_GT(run.count(loss_state::UNCERTAIN), 0);
  EXPECT_EQ(run.count(loss_state::LOST), 0);
  run.finish();
}

TEST(MovedLosses, IncludeTheWritesOfALeaderThatWasDown) {
  draining_run run{{.seed = test_seed()}};
  run.isolate();
  run.node().crash();
  run.drain();
  run.node().start();
  run.heal();
  EXPECT_GT(run.count(loss_state::UNCERTAIN), 0);
  run.finish();
}

TEST(MovedLosses, IncludeTheWritesOfALeaderWhoseDiskIsFull) {
  draining_run run{{.seed = test_seed()}};
  run.isolate();
  run.drain();
  run.node().disk().capacity(run.node().disk().used_bytes(), /*is_quota=*/true);
  run.heal();
  EXPECT_GT(run.count(loss_state::UNCERTAIN), 0);
  run.finish();
}

TEST(MovedLosses, ExcludeTheWritesOfALeaderThatHandsOver) {
  sweep({.plan = fault_plan{{}, 1s, {}}}, 20, [](const cluster_options& how) {
    draining_run run{how};
    run.drain();
    EXPECT_EQ(run.cluster.journaled_losses(run.former).size(), 0u);
    run.finish();
  });
}

// The client's retry may be executed after the replica has stopped following the log.
TEST(MovedLosses, BecomeUncertainWithTheDeletion) {
  draining_run run{{.seed = test_seed()}};
  run.isolate();
  run.heal();
  const auto lost = run.count(loss_state::LOST);
  ASSERT_GT(lost, 0);
  run.drain();
  EXPECT_EQ(run.count(loss_state::UNCERTAIN), lost);
  run.finish();
}

TEST(MovedLosses, DelayTheDeletionOfAnUnreadableLogOnlyForAWhile) {
  draining_run run{{.seed = test_seed()}};
  run.isolate();
  run.drain();
  run.node().disk().fail_reads();
  run.heal();
  const auto files = [&] { return *run.cluster.disk_of(run.former)->list("lists"); };
  EXPECT_THAT(files(), testing::Contains("log"));
  run.cluster.sim().run_for(40s);
  EXPECT_THAT(files(), testing::Not(testing::Contains("log")));
}

}  // namespace
}  // namespace understudy::test
