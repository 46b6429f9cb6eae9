// Walks the patterns of the drill with large data, of which the swarm's fixed seeds draw only a
// few.
#include "tests/swarm/large_data_drill.hpp"

#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

TEST(LargeData, MatchesItsModelUnderEachPattern) {
  using enum replication_pattern;
  for (const auto each : {leader_follower, leader_leader, leaderless})
    EXPECT_EQ(find_wrong_large_data({.replication = each, .restarts = true}), "");
}

}  // namespace
}  // namespace understudy::swarm
