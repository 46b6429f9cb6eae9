// Unit tests for load balancing by the power of two choices.
#include "actors/failover/active_active/balancer/balancing.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace understudy {
namespace {

std::vector<target_load> loads(std::vector<std::size_t> in_flight) {
  std::vector<target_load> all;
  for (std::size_t i = 0; i < in_flight.size(); ++i) all.push_back({i, in_flight[i], 1});
  return all;
}

TEST(TwoChoices, DividesLoadByWeight) {
  EXPECT_EQ(choose_power_of_two(std::vector<target_load>{{0, 1, 0.5}, {1, 2, 1}}, 0), 1u);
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

}  // namespace
}  // namespace understudy
