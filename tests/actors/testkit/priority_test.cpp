// Tests election priorities in a simulated cluster.
// leader_follower/sweep_test.cpp tests priorities under random faults.
#include <understudy/testing.hpp>

#include "tests/support/record_counter.hpp"

#include <algorithm>
#include <map>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

using priorities_by_name = std::map<std::string, unsigned>;

simulated_cluster cluster_with(priorities_by_name priorities, std::uint64_t seed = test_seed(),
                               std::size_t nodes = 3) {
  return simulated_cluster{
      {.nodes = nodes, .seed = seed, .restart_delay = 1h, .priorities = std::move(priorities)},
      record_counter_service()};
}

epoch leader_epoch(const simulated_cluster& cluster) {
  return cluster.latest_leadership()->epoch;
}

bool leads_within(simulated_cluster& cluster, const std::string& name, duration limit) {
  return cluster.advance_until([&] { return cluster.leader() == name; }, limit);
}

TEST(Priority, HighestWinsTheFirstElectionAndStaysLeader) {
  for (std::uint64_t seed = test_seed(); seed < test_seed() + 20; ++seed) {
    auto cluster = cluster_with({{"c", 10}}, seed);
    ASSERT_TRUE(cluster.wait_for_leader());
    EXPECT_EQ(cluster.leader(), "c") << "seed " << seed;
    const auto before = leader_epoch(cluster);
    cluster.advance(20s);
    EXPECT_EQ(leader_epoch(cluster), before) << "seed " << seed;
  }
}

TEST(Priority, NextHighestWinsAfterTheLeaderCrashes) {
  for (std::uint64_t seed = test_seed(); seed < test_seed() + 20; ++seed) {
    auto cluster = cluster_with({{"b", 5}, {"c", 10}}, seed);
    ASSERT_TRUE(leads_within(cluster, "c", 20s));
    cluster.advance(2s);
    cluster.node("c").crash();
    ASSERT_TRUE(cluster.wait_for_leader_among({"a", "b"}, 3s));
    EXPECT_EQ(cluster.leader(), "b") << "seed " << seed;
  }
}

TEST(Priority, HighestRegainsLeadershipAfterARestart) {
  auto cluster = cluster_with({{"c", 10}});
  ASSERT_TRUE(leads_within(cluster, "c", 20s));
  cluster.advance(1s);
  cluster.node("c").crash();
  ASSERT_TRUE(cluster.wait_for_leader_among({"a", "b"}));
  cluster.advance(2s);
  cluster.node("c").start();
  ASSERT_TRUE(leads_within(cluster, "c", 30s));
  const auto before = leader_epoch(cluster);
  cluster.advance(2min);
  EXPECT_EQ(leader_epoch(cluster), before);
}

// Leadership does not move to a flapping node.
TEST(Priority, HighestDoesNotRegainLeadershipWhileFlapping) {
  auto cluster = cluster_with({{"c", 10}});
  ASSERT_TRUE(leads_within(cluster, "c", 20s));
  cluster.node("c").crash();
  ASSERT_TRUE(cluster.wait_for_leader_among({"a", "b"}));
  cluster.advance(2s);
  const auto before = leader_epoch(cluster);
  for (int i = 0; i < 10; ++i) {
    cluster.node("c").start();
    cluster.advance(1s);
    cluster.node("c").crash();
    cluster.advance(1s);
  }
  EXPECT_EQ(leader_epoch(cluster), before);
}

TEST(Priority, DoesNotOverrideALeaderThatAnOperatorChose) {
  auto cluster = cluster_with({{"c", 10}});
  ASSERT_TRUE(leads_within(cluster, "c", 20s));
  cluster.request_leadership_transfer("a");
  ASSERT_TRUE(leads_within(cluster, "a", 5s));
  cluster.advance(1min);
  EXPECT_EQ(cluster.leader(), "a") << "an operator chose this leader";
  cluster.node("a").crash();
  EXPECT_TRUE(leads_within(cluster, "c", 5s))
      << "the operator's choice ends when the chosen node fails";
}

TEST(Priority, EqualPrioritiesBehaveLikeNoPriorities) {
  const auto history_with = [](const priorities_by_name& priorities) {
    auto cluster = cluster_with(priorities);
    EXPECT_TRUE(cluster.wait_for_leader());
    cluster.advance(5s);
    const auto before = leader_epoch(cluster);
    cluster.advance(1min);
    EXPECT_EQ(leader_epoch(cluster), before);
    cluster.node(cluster.leader()).crash();
    cluster.advance(1min);
    EXPECT_FALSE(cluster.leader().empty());
    return std::tuple{before, leader_epoch(cluster), cluster.leader()};
  };
  EXPECT_EQ(history_with({{"a", 7}, {"b", 7}, {"c", 7}}), history_with({}));
}

TEST(Priority, ElectedLeaderStaysWhenTiedForHighest) {
  for (std::uint64_t seed = test_seed(); seed < test_seed() + 10; ++seed) {
    auto cluster = cluster_with({{"b", 2}, {"c", 2}}, seed);
    ASSERT_TRUE(cluster.wait_for_leader());
    EXPECT_NE(cluster.leader(), "a") << "seed " << seed;
    const auto before = leader_epoch(cluster);
    cluster.advance(20s);
    EXPECT_EQ(leader_epoch(cluster), before) << "seed " << seed;
  }
}

TEST(Priority, PartitionsAreSpreadOverTheHighest) {
  constexpr std::uint32_t partitions = 8;
  simulated_cluster cluster{
      {.seed = test_seed(), .partitions = partitions, .priorities = {{"a", 2}, {"b", 2}}},
      record_counter_service()};
  const auto leader_counts = [&] {
    std::map<std::string, int> count;
    for (std::uint32_t i = 0; i < partitions; ++i) ++count[cluster.leader(i)];
    return count;
  };
  ASSERT_TRUE(cluster.wait_for_leader());
  EXPECT_TRUE(cluster.advance_until(
      [&] {
        return leader_counts() == std::map<std::string, int>{{"a", 4}, {"b", 4}};
      },
      30s));
  cluster.advance(1s);
  cluster.node("a").crash();
  EXPECT_TRUE(cluster.advance_until(
      [&] {
        return leader_counts() == std::map<std::string, int>{{"b", 8}};
      },
      30s));
}

TEST(Priority, LowestLeadsIfOnlyItHasTheNewestEntries) {
  auto cluster = cluster_with({{"a", 100}, {"b", 2}});
  ASSERT_TRUE(leads_within(cluster, "a", 20s));
  cluster.node("b").crash();
  auto added = cluster.client_at("a").call<counter::Add, counter::Total>(
      [](counter::Add::Builder to) { to.setAmount(1); });
  cluster.advance(2s);
  ASSERT_TRUE(added.done()) << added.error_message();
  cluster.node("a").crash();
  cluster.node("b").start();
  EXPECT_TRUE(leads_within(cluster, "c", 10s));
}

TEST(Priority, MustBeFromOneToOneHundred) {
  for (const auto priority : {0u, 101u})
    EXPECT_THROW(cluster_with({{"a", priority}}), std::invalid_argument);
}

}  // namespace
}  // namespace understudy
