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
    checks.add(
        "shop", [](auto, auto) { return std::string{}; }, /*is_in_doubt=*/true);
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
  EXPECT_TRUE(checks.is_in_doubt("shop"));
  checks.on_sample_passed("shop", 1, view);
  EXPECT_FALSE(checks.is_in_doubt("shop"));
  EXPECT_TRUE(checks.are_settled());
}

TEST_F(KeyChecks, NeedNoSampleIfAllNodesRunThisBuild) {
  checks.on_heartbeat(a, own_build, /*is_settled=*/false, view);
  EXPECT_TRUE(checks.is_in_doubt("shop"));
  checks.on_heartbeat(b, own_build, /*is_settled=*/false, view);
  EXPECT_TRUE(checks.are_settled());
}

TEST_F(KeyChecks, TrustOnlyASettledNodeOfThisBuild) {
  checks.on_heartbeat(a, other_build, /*is_settled=*/true, view);
  checks.on_heartbeat(b, own_build, /*is_settled=*/false, view);
  EXPECT_TRUE(checks.is_in_doubt("shop"));
  checks.on_heartbeat(b, own_build, /*is_settled=*/true, view);
  EXPECT_TRUE(checks.are_settled());
}

TEST_F(KeyChecks, DoubtAgainIfAProvisionalViewHasLackedNodes) {
  auto alone = view;
  alone.is_provisional = true;
  alone.nodes = {view.nodes.back()};
  checks.follow(alone);
  EXPECT_FALSE(checks.is_in_doubt("shop"));
  checks.follow(view);
  EXPECT_TRUE(checks.is_in_doubt("shop"));
}

TEST_F(KeyChecks, NeverSettleByTheSamplesOfAWitness) {
  view.nodes.back().is_witness = true;
  for (const std::uint32_t each : {0U, 1U}) checks.on_sample_passed("shop", each, view);
  EXPECT_FALSE(checks.are_settled());
}

}  // namespace
}  // namespace understudy
