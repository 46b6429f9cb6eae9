// Unit tests for the router's load balancing strategies: smooth weighted round robin, least in
// flight, power of two choices, and consistent hashing with bounded loads.
#include "actors/router/balancing.hpp"
#include "actors/router/hash_ring.hpp"
#include "messages/ids.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>

namespace understudy {
namespace {

std::vector<target_load> loads(std::vector<std::size_t> in_flight) {
  std::vector<target_load> all;
  for (std::size_t i = 0; i < in_flight.size(); ++i) all.push_back({i, in_flight[i], 1});
  return all;
}

std::vector<std::size_t> round_robin_choices(const std::vector<target_load>& candidates,
                                             int count) {
  std::vector<double> credit;
  std::vector<std::size_t> chosen;
  for (int i = 0; i < count; ++i) chosen.push_back(choose_round_robin(candidates, credit));
  return chosen;
}

TEST(RoundRobin, CyclesThroughTargets) {
  EXPECT_EQ(round_robin_choices(loads({0, 0, 0}), 6), (std::vector<std::size_t>{0, 1, 2, 0, 1, 2}));
}

TEST(RoundRobin, InterleavesTargetsByWeight) {
  std::vector<target_load> candidates{{0, 0, 1}, {1, 0, 0.25}, {2, 0, 0.25}};
  EXPECT_EQ(round_robin_choices(candidates, 6), (std::vector<std::size_t>{0, 0, 1, 0, 2, 0}));
}

TEST(RoundRobin, KeepsCreditPerTargetWhenOneIsRemoved) {
  std::vector<double> credit;
  const std::vector<target_load> all = loads({0, 0, 0});
  EXPECT_EQ(choose_round_robin(all, credit), 0u);
  const std::vector<target_load> left{{0, 0, 1}, {2, 0, 1}};
  // Target 0 has spent its credit, so target 2 is chosen twice before target 0 is chosen again.
  EXPECT_EQ(choose_round_robin(left, credit), 1u);
  EXPECT_EQ(choose_round_robin(left, credit), 1u);
  EXPECT_EQ(choose_round_robin(left, credit), 0u);
}

TEST(LeastInFlight, ChoosesTheLeastLoaded) {
  EXPECT_EQ(choose_least_in_flight(loads({3, 1, 2}), 0), 1u);
}

TEST(LeastInFlight, RotatesAmongEquallyLoadedTargets) {
  const auto equal = loads({1, 1, 1});
  EXPECT_EQ(choose_least_in_flight(equal, 0), 0u);
  EXPECT_EQ(choose_least_in_flight(equal, 1), 1u);
  EXPECT_EQ(choose_least_in_flight(equal, 5), 2u);
}

TEST(LeastInFlight, DividesLoadByWeight) {
  EXPECT_EQ(choose_least_in_flight(std::vector<target_load>{{0, 1, 0.5}, {1, 2, 1}}, 0), 1u);
}

TEST(TwoChoices, ChoosesLessLoadedOfTwoTargets) {
  // The low 32 bits of the random number select the first target. The high 32 bits select the
  // second target among the remaining targets.
  // Compares 0 and 1.
  EXPECT_EQ(choose_power_of_two(loads({5, 1, 0}), (std::uint64_t{0} << 32) | 0), 1u);
  // Compares 0 and 2.
  EXPECT_EQ(choose_power_of_two(loads({5, 1, 9}), (std::uint64_t{1} << 32) | 0), 0u);
  // Compares 1 and 2.
  EXPECT_EQ(choose_power_of_two(loads({5, 1, 9}), (std::uint64_t{1} << 32) | 1), 1u);
}

TEST(TwoChoices, NeverComparesTargetWithItself) {
  const auto two = loads({9, 0});
  for (std::uint64_t random = 0; random < 8; ++random)
    EXPECT_EQ(choose_power_of_two(two, random | random << 32), 1u);
  EXPECT_EQ(choose_power_of_two(loads({7}), 12345), 0u);
}

class Ring : public testing::Test {
 protected:
  const std::vector<std::string> names{"a", "b", "c", "d"};
  hash_ring ring{names};

  std::map<std::size_t, int> spread(const std::vector<target_load>& candidates) const {
    std::map<std::size_t, int> counts;
    for (int key = 0; key < 4000; ++key)
      ++counts[candidates[ring.choose(candidates, hash_ring::hash_key(std::to_string(key)), 0)]
                   .target];
    return counts;
  }
};

TEST_F(Ring, SpreadsKeysOverAllNodes) {
  for (const auto& [target, count] : spread(loads({0, 0, 0, 0}))) {
    EXPECT_GT(count, 600) << names[target];
    EXPECT_LT(count, 1500) << names[target];
  }
}

TEST_F(Ring, MovesOnlyKeysOfRemovedNode) {
  const auto all = loads({0, 0, 0, 0});
  const std::vector<target_load> without{{0, 0, 1}, {1, 0, 1}, {3, 0, 1}};
  for (int key = 0; key < 1000; ++key) {
    const auto place = hash_ring::hash_key(std::to_string(key));
    const auto before = all[ring.choose(all, place, 0)].target;
    const auto after = without[ring.choose(without, place, 0)].target;
    if (before == 2) continue;
    EXPECT_EQ(before, after) << key;
  }
  EXPECT_EQ(spread(without).size(), 3u);
}

TEST_F(Ring, BoundsTheLoadOfAHotKey) {
  auto all = loads({0, 0, 0, 0});
  const auto hot = hash_ring::hash_key("hot");
  for (int i = 0; i < 100; ++i) ++all[ring.choose(all, hot, 1.25)].in_flight;
  for (const auto& each : all) EXPECT_LE(each.in_flight, 32u);  // 1.25 * 100 / 4, rounded up.
  EXPECT_EQ(all[ring.choose(all, hot, 0)].in_flight, 32u)
      << "the key's primary target must be at the load bound";
}

TEST_F(Ring, HashIsStableAcrossProcesses) {
  EXPECT_EQ(hash_ring::hash_key("hot"), node_id_of("hot").value);
}

}  // namespace
}  // namespace understudy
