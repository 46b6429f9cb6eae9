#include "runtime/node/key_checks.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

/// Node c has started empty, and stores both partitions of the service, like nodes a and b.
struct KeyChecks : testing::Test {
  static constexpr std::uint64_t own_build = 2;
  static constexpr std::uint64_t other_build = 1;

  KeyChecks() {
    assignment everywhere;
    for (const auto each : {a, b, c}) {
      view.nodes.emplace_back().id = each;
      everywhere.replicas.push_back(each);
    }
    view.placements["shop"].partitions = {everywhere, everywhere};
    start(key_checks::suspicion::always);
  }
  void start(key_checks::suspicion when) {
    checks.add("shop", /*judge=*/{}, when);
    checks.follow(view);
  }

  const node_id a = node_id_of("a");
  const node_id b = node_id_of("b");
  const node_id c = node_id_of("c");
  cluster_view view;
  key_checks checks{c, own_build};
};

TEST_F(KeyChecks, DoubtUntilAllOwnPartitionsHavePassed) {
  checks.on_sample_passed("shop", 0, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::in_doubt);
  checks.on_sample_passed("shop", 1, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::trusted);
  EXPECT_TRUE(checks.are_settled());
}

TEST_F(KeyChecks, NeedNoSampleIfAllNodesRunThisBuild) {
  checks.on_heartbeat(a, own_build, /*is_settled=*/false, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::in_doubt);
  checks.on_heartbeat(b, own_build, /*is_settled=*/false, view);
  EXPECT_TRUE(checks.are_settled());
}

TEST_F(KeyChecks, TrustOnlyASettledNodeOfThisBuild) {
  checks.on_heartbeat(a, other_build, /*is_settled=*/true, view);
  checks.on_heartbeat(b, own_build, /*is_settled=*/false, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::in_doubt);
  checks.on_heartbeat(b, own_build, /*is_settled=*/true, view);
  EXPECT_TRUE(checks.are_settled());
}

TEST_F(KeyChecks, DoubtAgainIfAProvisionalViewHasLackedNodes) {
  auto alone = view;
  alone.is_provisional = true;
  alone.nodes = {view.nodes.back()};
  checks.follow(alone);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::trusted);
  checks.follow(view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::in_doubt);
}

TEST_F(KeyChecks, ServeAsTheLastResortWhileAMoveBringsAFurtherPartition) {
  auto& moving = view.placements["shop"].partitions.back();
  moving.replicas = {c};
  moving.retiring = {a};
  moving.joining = {c};
  checks.on_sample_passed("shop", 0, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::last_resort);
}

TEST_F(KeyChecks, DoubtAServiceThatSendsMessagesToo) {
  checks.add_sender("mail");
  EXPECT_EQ(checks.standing_of("mail"), key_standing::in_doubt);
  EXPECT_EQ(checks.standing_of("other"), key_standing::trusted);
}

TEST_F(KeyChecks, DoubtTheRemovalOfAFunction) {
  start(key_checks::suspicion::if_other_build_has_function);
  checks.on_heartbeat(a, key_checks::without_function, /*is_settled=*/true, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::trusted);
  checks.on_heartbeat(b, other_build, /*is_settled=*/true, view);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::in_doubt);
}

TEST_F(KeyChecks, VouchForAnOldDiskOnlyOnceItHasCaughtUp) {
  start(key_checks::suspicion::never);
  EXPECT_EQ(checks.standing_of("shop"), key_standing::trusted);
  EXPECT_FALSE(checks.are_settled());
}

TEST_F(KeyChecks, NeverSettleByTheSamplesOfAWitness) {
  view.nodes.back().is_witness = true;
  for (const std::uint32_t each : {0U, 1U}) checks.on_sample_passed("shop", each, view);
  EXPECT_FALSE(checks.are_settled());
}

}  // namespace
}  // namespace understudy
