// Tests basic leader-follower scenarios in a simulated cluster: election, failover, leadership
// transfer, network partitions and catch-up.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

// Three nodes without faults (Raft, 5.2).
TEST(LeaderFollower, ElectsOneLeaderAndServesRequests) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(3s);
  EXPECT_GT(cluster.work().history.count(outcome_kind::done), 100u);
  EXPECT_EQ(cluster.work().history.count(outcome_kind::unknown), 0u);
  EXPECT_EQ(cluster.work().history.count(outcome_kind::rejected), 0u);
  cluster.finish();
  EXPECT_EQ(cluster.leader_epoch(), 1u) << "no second election is expected without faults";
}

// A single node is its own majority.
TEST(LeaderFollower, WorksWithSingleNode) {
  sim_cluster cluster{{.nodes = 1, .seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(1s);
  EXPECT_GT(cluster.work().history.count(outcome_kind::done), 10u);
  cluster.finish();
}

// The leader of three nodes loses power (Raft, 5.2 and 5.4).
TEST(LeaderFollower, ReplacesCrashedLeaderWithinElectionTimeout) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(1s);
  const auto old = cluster.leader();
  cluster.sim().node(old).crash();
  ASSERT_TRUE(cluster.wait_for_leader(1s));
  EXPECT_NE(cluster.leader(), old);
  cluster.sim().node(old).restart();
  cluster.start_clients();
  cluster.sim().run_for(2s);
  cluster.finish();
}

// A leadership transfer completes without waiting for an election timeout (Raft thesis, 3.10).
TEST(LeaderFollower, TransfersLeadershipToRequestedNode) {
  sim_cluster cluster{{.nodes = 5, .seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  for (const auto* wanted : {"d", "b", "d", "a"}) {
    const auto before = cluster.leader_epoch();
    if (cluster.leader() == wanted) continue;
    cluster.cluster().request_leadership_transfer(wanted);
    ASSERT_TRUE(cluster.cluster().advance_until([&] { return cluster.leader() == wanted; }, 40ms));
    EXPECT_EQ(cluster.leader_epoch(), before + 1) << "a transfer needs exactly one election";
    cluster.sim().run_for(300ms);
  }
  EXPECT_EQ(cluster.work().history.count(outcome_kind::unknown), 0u);
  EXPECT_EQ(cluster.work().history.count(outcome_kind::rejected), 0u);
  cluster.finish();
}

// The transfer target is isolated. The leader aborts the transfer after an election timeout and
// resumes serving requests.
TEST(LeaderFollower, AbortsTransferToUnreachableNode) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  const auto leads = cluster.leader();
  const auto before = cluster.leader_epoch();
  const auto wanted = leads == "a" ? "b" : "a";
  cluster.sim().network().isolate({wanted});
  cluster.cluster().request_leadership_transfer(wanted);
  ASSERT_TRUE(cluster.sim().run_until(
      [&] {
        return cluster.sim().coverage().count(coverage_point::leadership_transfer_aborted) > 0;
      },
      500ms));
  EXPECT_EQ(cluster.leader(), leads);
  const auto done = cluster.work().history.count(outcome_kind::done);
  cluster.sim().run_for(500ms);
  EXPECT_GT(cluster.work().history.count(outcome_kind::done), done);
  EXPECT_EQ(cluster.leader_epoch(), before);
  // Rejected immediately, because the target is unreachable.
  cluster.cluster().request_leadership_transfer(wanted);
  EXPECT_EQ(cluster.leader(), leads);
  cluster.sim().network().heal();
  cluster.sim().run_for(1s);
  cluster.finish();
}

// An isolated leader cannot confirm its leadership, so it must not serve reads (Raft thesis, 6.4).
TEST(LeaderFollower, IsolatedLeaderServesNoReads) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  cluster.sim().network().isolate({cluster.leader()});
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.sim().run_for(3s);
  cluster.sim().network().heal();
  cluster.sim().run_for(2s);
  cluster.finish();  // The linearizability check detects stale reads.
}

// CheckQuorum: an isolated leader steps down, so that clients try other nodes (Raft thesis, 6.2).
TEST(LeaderFollower, LeaderStepsDownWithoutMajority) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  const auto old = cluster.leader();
  cluster.sim().network().isolate({old});
  const bool stepped_down = cluster.sim().run_until(
      [&] {
        const auto& replicas = cluster.sim().node(old).replicas();
        return std::none_of(replicas.begin(), replicas.end(), [](const inspectable* replica) {
          return replica->view().role == "leader";
        });
      },
      5s);
  EXPECT_TRUE(stepped_down);
}

// The leader is paused and resumes after a new leader was elected (gray failure).
TEST(LeaderFollower, PausedLeaderResumesAsFollower) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  const auto old = cluster.leader();
  cluster.sim().node(old).pause();
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  EXPECT_NE(cluster.leader(), old);
  cluster.sim().run_for(1s);
  cluster.sim().node(old).resume();
  cluster.sim().run_for(2s);
  cluster.finish();
}

// A follower is down during many writes and then catches up from the leader's log.
TEST(LeaderFollower, FollowerCatchesUpAfterDowntime) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  const std::string away = cluster.leader() == "a" ? "b" : "a";
  cluster.sim().node(away).crash();
  cluster.sim().run_for(10s);
  cluster.sim().node(away).restart();
  cluster.start_clients();
  cluster.sim().run_for(2s);
  cluster.finish();
}

// A leader transfers leadership before a graceful shutdown (Raft thesis, 3.10).
TEST(LeaderFollower, LeaderTransfersLeadershipBeforeShutdown) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  const auto old = cluster.leader();
  ASSERT_TRUE(cluster.sim().node(old).stop());
  cluster.sim().run_for(300ms);
  (void)cluster.wait_for_leader(10ms);
  EXPECT_NE(cluster.leader(), old);
  EXPECT_EQ(cluster.leader_epoch(), 2u) << "only one follower campaigns, so votes are not split";
  cluster.sim().node(old).start();
  cluster.start_clients();
  cluster.sim().run_for(2s);
  cluster.finish();
}

// Without a majority, writes end as rejected or unknown. Writes succeed again after the network
// heals.
TEST(LeaderFollower, AcknowledgesNothingWithoutMajority) {
  sim_cluster cluster{{.seed = test_seed()}};
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(500ms);
  cluster.sim().network().split({"a"}, {"b"});
  cluster.sim().network().split({"b"}, {"c"});
  cluster.sim().network().split({"a"}, {"c"});
  cluster.sim().run_for(1s);
  const auto before = cluster.work().history.count(outcome_kind::done);
  cluster.sim().run_for(8s);
  EXPECT_EQ(cluster.work().history.count(outcome_kind::done), before);
  cluster.sim().network().heal();
  cluster.sim().run_for(3s);
  EXPECT_GT(cluster.work().history.count(outcome_kind::done), before);
  cluster.finish();
}

}  // namespace
}  // namespace understudy::test
