// Tests in the simulator that the virtual address of a service follows the leader, and that with a
// lease two nodes never hold the address at the same time. UNDERSTUDY_SEED sets the first seed, and
// UNDERSTUDY_SEEDS sets the number of seeds per sweep.
#include "actors/client/service_client.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/node/vip_cluster.hpp"
#include "tests/support/soak.hpp"

#include <caf/send.hpp>
#include <gtest/gtest.h>

#include <cstdio>
#include <utility>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

std::string other_than(const std::string& node) {
  return node == "a" ? "b" : "a";
}

class LeaderAddress : public ::testing::TestWithParam<bool> {};
INSTANTIATE_TEST_SUITE_P(Safety, LeaderAddress, ::testing::Bool(),
                         [](const auto& params) { return params.param ? "Lease" : "Heartbeat"; });

TEST_P(LeaderAddress, IsHeldOnlyByLeader) {
  vip_cluster cluster{{.seed = test_seed()}, GetParam()};
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.log_count("counter-address: " + cluster.leader() + " is active"), 1u);
  EXPECT_GE(cluster.log_count("this node leads counter, epoch"), 1u);
}

TEST_P(LeaderAddress, MovesImmediatelyOnLeadershipTransfer) {
  for_each_seed(1, 30, [](std::uint64_t seed) {
    vip_cluster cluster{{.seed = seed}, GetParam()};
    ASSERT_TRUE(cluster.settles());
    const auto former = cluster.leader();
    const auto next = other_than(former);
    const auto requested_at = cluster.nodes().now();
    ASSERT_TRUE(cluster.nodes().transfer_leadership(next));
    ASSERT_TRUE(cluster.held_by(next, 1s));
    ASSERT_TRUE(cluster.settles());
    EXPECT_EQ(cluster.holder(), next);
    // The gap is shorter than one heartbeat interval (100 ms), so the move did not wait for a
    // timeout.
    EXPECT_LT(cluster.tracker().longest_gap(requested_at, cluster.nodes().now()), 60ms);
    EXPECT_EQ(cluster.log_count(former + " is no longer active"), 1u);
  });
}

TEST_P(LeaderAddress, FollowsNewLeaderAfterCrash) {
  vip_cluster cluster{{.seed = test_seed()}, GetParam()};
  ASSERT_TRUE(cluster.settles());
  const auto former = cluster.leader();
  cluster.nodes().node(former).crash();
  ASSERT_TRUE(cluster.nodes().advance_until(
      [&] { return !cluster.leader().empty() && cluster.leader() != former; }, 5s));
  ASSERT_TRUE(cluster.settles());
  EXPECT_NE(cluster.holder(), former);
  cluster.nodes().node(former).start();
  ASSERT_TRUE(cluster.settles());
  EXPECT_NE(cluster.holder(), former) << "the restarted node must not preempt the holder";
}

// A network partition separates the leader from the two followers.
TEST_P(LeaderAddress, IsReleasedByIsolatedLeader) {
  vip_cluster cluster{{.seed = test_seed()}, GetParam()};
  ASSERT_TRUE(cluster.settles());
  const auto former = cluster.leader();
  cluster.nodes().network().isolate({former});
  ASSERT_TRUE(cluster.nodes().advance_until(
      [&] {
        const auto now = cluster.holder();
        return !now.empty() && now != former;
      },
      10s));
  cluster.nodes().advance(2s);
  EXPECT_NE(cluster.holder(), former);
  cluster.nodes().network().heal();
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.holder(), cluster.leader());
}

TEST_P(LeaderAddress, IsNotHeldWithoutLeader) {
  vip_cluster cluster{{.seed = test_seed()}, GetParam()};
  ASSERT_TRUE(cluster.settles());
  const auto last = cluster.leader();
  for (const auto& name : cluster.nodes().nodes())
    if (name != last) cluster.nodes().node(name).crash();
  ASSERT_TRUE(
      cluster.nodes().advance_until([&] { return cluster.tracker().holders().empty(); }, 10s));
  cluster.nodes().advance(3s);
  EXPECT_TRUE(cluster.tracker().holders().empty());
}

// Only the replica actor crashes and restarts. The node keeps running.
TEST_P(LeaderAddress, IsReleasedWhenLeaderReplicaCrashes) {
  vip_cluster cluster{{.seed = test_seed()}, GetParam()};
  ASSERT_TRUE(cluster.settles());
  const auto former = cluster.leader();
  auto& node = cluster.nodes().node(former);
  node.call([&] {
    caf::anon_send_exit(node.context()->registry->find(replica_key("counter")),
                        caf::exit_reason::kill);
  });
  ASSERT_TRUE(cluster.nodes().advance_until(
      [&] {
        return cluster.log_count(former + " is no longer active: no leader of counter is known") >
               0;
      },
      1s));
  ASSERT_TRUE(cluster.settles());
}

struct sweep {
  const char* name;
  std::uint64_t seeds;
  std::size_t nodes;
  bool lease;
  intensity fault_intensity;
};

class LeaderAddressSweep : public ::testing::TestWithParam<sweep> {};

TEST_P(LeaderAddressSweep, IsSafeUnderFaultsAndAtLeaderAfterHealing) {
  const auto& params = GetParam();
  std::size_t runs = 0;
  std::size_t moves = 0;  // Includes the first acquisition of each run.
  for_each_seed(1, soak_seeds(params.seeds), [&](std::uint64_t seed) {
    vip_cluster cluster{{.nodes = params.nodes,
                         .seed = seed,
                         .fault_intensity = params.fault_intensity,
                         .fault_duration = 6s},
                        params.lease};
    std::string last;
    cluster.nodes().run_every(5ms, [&] {
      const auto now = cluster.holder();
      if (!now.empty() && now != std::exchange(last, now)) ++moves;
      return true;
    });
    ASSERT_TRUE(cluster.settles()) << "the faults must find a holder";
    cluster.nodes().run_safety_phase();
    cluster.nodes().run_liveness_phase();
    if (!cluster.settles(20s))
      cluster.nodes().world().fail(
          "the leader does not hold the address after the faults have healed");
    ++runs;
  });
  std::printf("%s: %zu runs, the address moved %zu times\n", params.name, runs, moves - runs);
  if (!is_soak()) return;
  EXPECT_GT(moves, runs + runs / 4)
      << "the faults moved the address too rarely for a meaningful test";
}

INSTANTIATE_TEST_SUITE_P(
    Sweep, LeaderAddressSweep,
    ::testing::Values(sweep{"LeaseThreeRough", 120, 3, true, intensity::rough},
                      sweep{"LeaseThreeBrutal", 200, 3, true, intensity::brutal},
                      sweep{"LeaseFiveBrutal", 40, 5, true, intensity::brutal},
                      sweep{"HeartbeatThreeBrutal", 40, 3, false, intensity::brutal}),
    [](const auto& params) { return params.param.name; });

}  // namespace
}  // namespace understudy::test
