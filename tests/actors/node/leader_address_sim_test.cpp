// Tests in the simulator that the virtual address of a service follows the leader, and that with a
// lease two nodes never hold the address at the same time. UNDERSTUDY_SEED sets the first seed, and
// UNDERSTUDY_SEEDS sets the number of seeds per sweep.
#include "actors/client/service_client.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/node/readiness.hpp"
#include "tests/actors/node/vip_cluster.hpp"
#include "tests/support/corrupt_file.hpp"
#include "tests/support/soak.hpp"
#include "tests/support/vip_checks.hpp"

#include <caf/send.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <utility>

#include "tests/support/record_counter.capnp.h"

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
    EXPECT_LT(longest_vip_gap(cluster.tracker(), requested_at, cluster.nodes().now()), 60ms);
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

constexpr auto address_lease_file = "counter-address/promise";

void restart_with_corrupted_lease_file(vip_cluster& cluster, const std::string& name) {
  auto& node = cluster.nodes().node(name);
  node.crash();
  ASSERT_TRUE(corrupt_file(node.disk(), address_lease_file));
  node.start();
}

TEST_P(LeaderAddress, MovesAlthoughASurvivorHadACorruptedLeaseFile) {
  vip_cluster cluster{{.seed = test_seed()}, GetParam()};
  ASSERT_TRUE(cluster.settles());
  ASSERT_NO_FATAL_FAILURE(restart_with_corrupted_lease_file(cluster, other_than(cluster.leader())));
  cluster.nodes().advance(5s);
  cluster.nodes().node(cluster.leader()).crash();
  EXPECT_TRUE(cluster.settles());
}

TEST(LeaderAddressLease, ServiceRunsWhileTheOnlyLeaseFileIsCorrupted) {
  vip_cluster cluster{{.nodes = 1, .seed = test_seed()}};
  ASSERT_TRUE(cluster.settles());
  ASSERT_NO_FATAL_FAILURE(restart_with_corrupted_lease_file(cluster, "a"));
  cluster.nodes().advance(5s);
  EXPECT_FALSE(cluster.nodes().advance_until([&] { return cluster.leader().empty(); }, 60s));
  EXPECT_EQ(cluster.holder(), "");
  EXPECT_EQ(cluster.log_count("promise is corrupted"), 1u);
  ASSERT_TRUE(remove_file(cluster.nodes().node("a").disk(), address_lease_file));
  EXPECT_TRUE(cluster.settles());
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

using testing::HasSubstr;

/// Returns the notices of `name`, which the verdict lists. Each starts with its level.
std::string notices_of(vip_cluster& cluster, const std::string& name) {
  std::string text;
  for (const auto& each : cluster.nodes().node(name).context()->notices->all({}))
    text += (each.level == health_level::healthy ? "warning: " : "degraded: ") + each.reason + "\n";
  return text;
}

/// Runs until one node has been the only holder for a second, and returns that node.
std::string steady_holder(vip_cluster& cluster, duration limit = 5s) {
  std::string last;
  auto since = cluster.nodes().now();
  const bool is_steady = cluster.nodes().advance_until(
      [&] {
        if (std::exchange(last, cluster.holder()) != last) since = cluster.nodes().now();
        return !last.empty() && cluster.nodes().now() - since >= 1s;
      },
      limit);
  return is_steady ? last : "";
}

/// The nodes still reach each other, so only the address shows the fault.
class UnfitNode : public ::testing::TestWithParam<std::tuple<replication_pattern, bool>> {
 protected:
  vip_cluster cluster{{.seed = test_seed(), .replication = std::get<0>(GetParam())},
                      std::get<1>(GetParam())};
  const std::string first = steady_holder(cluster, 10s);
};
INSTANTIATE_TEST_SUITE_P(Patterns, UnfitNode,
                         testing::Combine(testing::Values(replication_pattern::leader_follower,
                                                          replication_pattern::leader_leader,
                                                          replication_pattern::leaderless),
                                          testing::Bool()));

TEST_P(UnfitNode, GivesWayWhenItsLinkIsDown) {
  const auto pulled_at = cluster.nodes().now();
  cluster.tracker().set_link_up(first, false);
  const auto second = steady_holder(cluster);
  ASSERT_THAT(second, testing::Not(testing::AnyOf("", first)));
  EXPECT_LT(longest_vip_gap(cluster.tracker(), pulled_at, cluster.nodes().now()), 500ms);
  EXPECT_THAT(
      notices_of(cluster, first),
      "warning: " + first + " cannot hold the address of counter: the network link is down\n");
  EXPECT_EQ(notices_of(cluster, second), "");
  EXPECT_EQ(cluster.log_count("leads counter, epoch 0"), 0u);

  cluster.tracker().set_link_up(second, false);
  const auto third = steady_holder(cluster);
  ASSERT_THAT(third, testing::Not(testing::AnyOf("", first, second)));
  EXPECT_THAT(
      notices_of(cluster, third),
      testing::AllOf(HasSubstr("degraded: no standby could take over the address of"),
                     HasSubstr(first + " cannot hold it"), HasSubstr(second + " cannot hold it")));
  cluster.tracker().set_link_up(second, true);
  cluster.nodes().advance(500ms);
  EXPECT_EQ(notices_of(cluster, third), "");
}

TEST_P(UnfitNode, GivesWayWhenItsDiskIsFull) {
  cluster.nodes().node(first).disk().capacity(1);
  const auto add = [&](const std::string& node) {
    return cluster.nodes()
        .client_at(node)
        .call<counter::Add, counter::Total>([](auto request) {
          request.setName(std::string(4000, 'x'));
          request.setAmount(1);
        })
        .wait()
        .done();
  };
  for (int i = 0; i < 150; ++i, cluster.nodes().advance(10ms)) (void)add(first);
  const auto second = steady_holder(cluster);
  ASSERT_THAT(second, testing::Not(testing::AnyOf("", first)));
  EXPECT_TRUE(add(second));
}

/// With several writers, the address also returns to the first replica as soon as that one serves.
TEST_P(UnfitNode, IsNotReadyAfterARestartUntilItCanTakeOver) {
  auto& nodes = cluster.nodes();
  const auto began_at = nodes.now();
  for (const auto* name : {"a", "b", "c", "c", "b", "a", "b", "c"}) {
    ASSERT_TRUE(nodes.node(name).stop());
    nodes.advance(50ms);
    nodes.node(name).start();
    for (const auto* group : {"counter", "counter-address"})
      ASSERT_EQ(await_ready(nodes, name, {group}), "");
  }
  ASSERT_NE(steady_holder(cluster), "");
  EXPECT_LT(longest_vip_gap(cluster.tracker(), began_at, nodes.now()), 60ms);
}

TEST_P(UnfitNode, IsAvoidedAfterARestartWithoutItsLink) {
  cluster.tracker().set_link_up(first, false);
  for (const auto& name : cluster.nodes().nodes()) cluster.nodes().node(name).crash();
  for (const auto& name : cluster.nodes().nodes()) cluster.nodes().node(name).start();
  EXPECT_THAT(steady_holder(cluster, 10s), testing::Not(testing::AnyOf("", first)));
}

TEST_P(UnfitNode, GivesWayWhenAddingTheAddressFailsAndIsNotTriedAgain) {
  cluster.tracker().set_acquire_fails(first, true);
  cluster.tracker().inject_event(first, {vip_event_kind::removed, "the address was removed"});
  ASSERT_THAT(steady_holder(cluster), testing::Not(testing::AnyOf("", first)));
  const auto takeovers = cluster.log_count(" is active, epoch");
  cluster.nodes().advance(10s);
  EXPECT_EQ(cluster.log_count(" is active, epoch"), takeovers);
  EXPECT_THAT(notices_of(cluster, first), HasSubstr("last time: the kernel rejects the address"));
}

TEST_P(UnfitNode, StaysWhileAllLinksAreDown) {
  for (const auto& name : cluster.nodes().nodes()) cluster.tracker().set_link_up(name, false);
  cluster.nodes().advance(2s);
  const auto elections = cluster.log_count(" role=leader ");
  cluster.nodes().advance(10s);
  EXPECT_EQ(cluster.log_count(" role=leader "), elections);
  cluster.tracker().set_link_up(other_than(first), true);
  EXPECT_EQ(steady_holder(cluster), other_than(first));
}

TEST_P(UnfitNode, IsTriedAgainAfterAllNodesHaveFailed) {
  for (const auto& name : cluster.nodes().nodes()) cluster.tracker().set_acquire_fails(name, true);
  cluster.tracker().inject_event(first, {vip_event_kind::removed, "the address was removed"});
  cluster.nodes().advance(15s);
  // Each node has been tried a few times, and is now held down for longer than this phase.
  const auto elections = cluster.log_count(" role=leader ");
  cluster.nodes().advance(10s);
  EXPECT_LE(cluster.log_count(" role=leader ") - elections, 3u);
  cluster.tracker().set_acquire_fails(other_than(first), false);
  EXPECT_EQ(steady_holder(cluster, 120s), other_than(first));
}

TEST(UnfitLeader, OutranksAPriorityAndAnOperator) {
  vip_cluster cluster{{.seed = test_seed(), .priorities = {{"a", 9}, {"b", 2}}}};
  ASSERT_TRUE(cluster.held_by("a", 10s));
  cluster.tracker().set_link_up("a", false);
  ASSERT_EQ(steady_holder(cluster), "b");
  (void)cluster.nodes().transfer_leadership("a");
  ASSERT_TRUE(cluster.settles());
  EXPECT_EQ(cluster.holder(), "b");
  cluster.tracker().set_link_up("a", true);
  EXPECT_TRUE(cluster.held_by("a", 20s));
}

TEST(ServiceStandby, NeedsAMajorityWithoutTheHolder) {
  vip_cluster three{{.seed = test_seed()}};
  const auto holder = steady_holder(three, 10s);
  const auto standby_is_ready = [&] {
    return three.nodes()
               .node(other_than(holder))
               .context()
               ->metrics->text()
               .find("understudy_vip_standby_ready{group=\"counter-address\"} 1") !=
           std::string::npos;
  };
  EXPECT_TRUE(standby_is_ready());
  three.nodes().node(holder == "c" ? "b" : "c").crash();
  three.nodes().advance(2s);
  EXPECT_EQ(notices_of(three, holder),
            "degraded: no standby could take over the address of counter, because 1 of 3 replicas "
            "would be no majority\n");
  EXPECT_FALSE(standby_is_ready());
}

TEST(ServiceStandby, IsOnlyWarnedOfIfTwoReplicasCanNeverFailOver) {
  vip_cluster two{{.nodes = 2, .seed = test_seed()}};
  EXPECT_THAT(notices_of(two, steady_holder(two, 10s)),
              testing::StartsWith("warning: no standby could take over"));
}

TEST(UnfitLeader, CountsAgainOnceAnOperatorHasLetItSucceed) {
  vip_cluster cluster{{.seed = test_seed()}};
  const auto first = steady_holder(cluster, 10s);
  cluster.tracker().set_acquire_fails(first, true);
  cluster.tracker().inject_event(first, {vip_event_kind::removed, "the address was removed"});
  cluster.nodes().advance(5s);
  cluster.tracker().set_acquire_fails(first, false);
  ASSERT_TRUE(cluster.nodes().transfer_leadership(first));
  EXPECT_EQ(steady_holder(cluster), first);
  EXPECT_EQ(notices_of(cluster, first), "");
}

struct address_sweep {
  const char* name;
  std::uint64_t seeds;
  std::size_t nodes;
  bool lease;
  intensity fault_intensity;
};

class LeaderAddressSweep : public ::testing::TestWithParam<address_sweep> {};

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
    ::testing::Values(address_sweep{"LeaseThreeRough", 120, 3, true, intensity::rough},
                      address_sweep{"LeaseThreeBrutal", 200, 3, true, intensity::brutal},
                      address_sweep{"LeaseFiveBrutal", 40, 5, true, intensity::brutal},
                      address_sweep{"HeartbeatThreeBrutal", 40, 3, false, intensity::brutal}),
    [](const auto& params) { return params.param.name; });

}  // namespace
}  // namespace understudy::test
