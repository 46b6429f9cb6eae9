// Tests how the lab finds the leader among the status reports of real nodes.
#include "apps/lab/compare/real/leader_tracker.hpp"

#include <gtest/gtest.h>

namespace understudy::compare {
namespace {

TEST(LeaderTracker, FollowsTheHighestEpoch) {
  leader_tracker known{3};
  EXPECT_FALSE(known.all_reported());
  known.update(0, {"leader", 0, 1});
  known.update(1, {"leader", 1, 2});
  known.update(2, {"follower", std::nullopt, 0});
  EXPECT_TRUE(known.all_reported());
  EXPECT_EQ(known.latest_leader(), 1u);
  EXPECT_EQ(known.leader_known_to(0), 0u)
      << "clients of a partitioned node use that node's view of the leader";
  EXPECT_EQ(known.leader_known_to(2), 1u);
  known.mark_unreachable(0);
  EXPECT_EQ(known.leader_known_to(0), 1u);
}

}  // namespace
}  // namespace understudy::compare
