// Walks the mishaps of the drill with a changed partition_by(), of which the swarm's fixed seeds
// draw only a few.
#include "tests/swarm/partitioning_drill.hpp"

#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

void expect_no_hidden_cart(partitioning_plan::mishap meanwhile, bool moves_cart = true) {
  using enum replication_pattern;
  for (const auto each : {leader_follower, leader_leader, leaderless})
    EXPECT_EQ(
        find_hidden_cart({.replication = each, .moves_cart = moves_cart, .meanwhile = meanwhile}),
        "")
        << "pattern " << static_cast<int>(each);
}

TEST(ChangedPartitioning, LeavesTheRequestsToTheOthers) {
  expect_no_hidden_cart(partitioning_plan::mishap::none);
}

TEST(ChangedPartitioning, HidesNoRecordBehindAStarvedLink) {
  expect_no_hidden_cart(partitioning_plan::mishap::starved_link);
}

TEST(ChangedPartitioning, HidesNoRecordWhileAnotherNodeRestarts) {
  expect_no_hidden_cart(partitioning_plan::mishap::peer_restarts);
}

TEST(ChangedPartitioning, HidesNoRecordAsTheLastNode) {
  expect_no_hidden_cart(partitioning_plan::mishap::peers_die);
}

TEST(ChangedPartitioning, HidesNoRecordAfterARestartHalfway) {
  expect_no_hidden_cart(partitioning_plan::mishap::node_restarts);
}

TEST(UnchangedPartitioning, LetsAnotherBuildServe) {
  expect_no_hidden_cart(partitioning_plan::mishap::none, /*moves_cart=*/false);
}

}  // namespace
}  // namespace understudy::swarm
