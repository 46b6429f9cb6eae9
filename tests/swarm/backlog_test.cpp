// Walks the cases of the backlog drill, of which the swarm's fixed seeds draw only a few.
#include "tests/swarm/backlog_drill.hpp"

#include <gtest/gtest.h>

namespace understudy::swarm {
namespace {

TEST(Backlogs, BehindAnOutageStopNoOtherService) {
  for (const auto each : capnp::Schema::from<Ship::Route>().getEnumerants()) {
    const backlog_plan plan{.partitions = 12, .route = static_cast<Ship::Route>(each.getOrdinal())};
    EXPECT_EQ(find_spreading_backlog(plan), "") << to_string(plan);
  }
}

TEST(Backlogs, StopTheCallsAtANodeThatHasNoReplicaOfThem) {
  for (const std::uint64_t seed : {1, 2, 3}) {
    const backlog_plan plan{.seed = seed, .route = Ship::Route::OTHER_SERVICES, .is_spread = true};
    EXPECT_EQ(find_spreading_backlog(plan), "") << seed;
  }
}

TEST(Backlogs, OfAReceiverOnAnotherNodeStopOnlyItsSenders) {
  const backlog_plan plan{
      .partitions = 12, .route = Ship::Route::MESSAGE, .has_bad_row = true, .is_spread = true};
  EXPECT_EQ(find_spreading_backlog(plan), "");
}

TEST(Backlogs, BehindABadRowStopNoOtherEntityAlsoAfterARestart) {
  for (const auto each : capnp::Schema::from<Ship::Route>().getEnumerants()) {
    const backlog_plan plan{.route = static_cast<Ship::Route>(each.getOrdinal()),
                            .has_bad_row = true,
                            .restarts = true};
    EXPECT_EQ(find_spreading_backlog(plan), "") << to_string(plan);
  }
}

}  // namespace
}  // namespace understudy::swarm
