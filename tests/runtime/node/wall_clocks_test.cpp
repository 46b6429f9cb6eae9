// Unit tests for `wall_clocks`, which estimates each node's wall clock offset from the median of
// the other nodes' clocks.
#include "runtime/node/wall_clocks.hpp"
#include "tests/support/fake_clock.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::UnorderedElementsAre;

constexpr node_id self{};
constexpr node_id b{2};
constexpr node_id c{3};

class WallClocks : public ::testing::Test {
 protected:
  void record_reading(node_id node, std::int64_t ahead_ms) {
    clocks.record(node, local_clock.true_time_ms() + ahead_ms, local_clock.now());
  }
  std::int64_t offset_of(node_id node) const { return clocks.offset_ms(node, local_clock); }

  test::fake_clock local_clock;
  wall_clocks clocks;
};

TEST_F(WallClocks, IdentifyClockThatIsAheadOfOthers) {
  record_reading(b, 0);
  record_reading(c, 60'000);
  EXPECT_EQ(offset_of(self), 0);
  EXPECT_EQ(offset_of(b), 0);
  EXPECT_EQ(offset_of(c), 60'000);
  local_clock.offset_ms = -5'000;
  EXPECT_EQ(offset_of(self), -5'000);
}

TEST_F(WallClocks, ReportOffsetForBothOfTwoDisagreeingNodes) {
  record_reading(b, 60'000);
  EXPECT_EQ(offset_of(self), -60'000);
  EXPECT_EQ(offset_of(b), 60'000);
  EXPECT_EQ(offset_of(c), 0) << "there is no reading from c";
}

TEST_F(WallClocks, ExtrapolateReadingsBetweenMessages) {
  record_reading(b, 7);
  local_clock.uptime += 1h;
  EXPECT_THAT(clocks.readings(local_clock),
              UnorderedElementsAre(local_clock.true_time_ms(), local_clock.true_time_ms() + 7));
}

TEST_F(WallClocks, DistinguishDelayedMessageFromClockThatIsBehind) {
  record_reading(b, 0);
  record_reading(b, -4'000);
  EXPECT_EQ(offset_of(b), 0);
  for (int i = 0; i < 11; ++i) {  // If all readings are behind, the clock was set back.
    local_clock.uptime += 1s;
    record_reading(b, -4'000);
  }
  EXPECT_EQ(offset_of(b), -4'000);
}

TEST_F(WallClocks, ClampTheLocalClockToTheMediansOfAllReadings) {
  const auto check_all_local_offsets = [this] {
    for (local_clock.offset_ms = -550; local_clock.offset_ms < 600; local_clock.offset_ms += 100) {
      const auto median = median_of(clocks.readings(local_clock));
      EXPECT_EQ(clocks.cluster_time_ms(local_clock),
                std::clamp(local_clock.wall_ms(), median.low_ms, median.high_ms));
    }
  };
  node_id last = b;
  for (const std::int64_t ahead_ms : {300, -200, 0, 500, -400, 100}) {
    check_all_local_offsets();
    last = last.next();
    record_reading(last, ahead_ms);
  }
  for (; last != b; last = last.previous()) {
    check_all_local_offsets();
    clocks.forget(last);
  }
}

TEST_F(WallClocks, IgnoreImplausibleReadings) {
  for (const std::int64_t reading : {INT64_MIN, std::int64_t{0}, INT64_MAX})
    clocks.record(b, reading, local_clock.now());
  EXPECT_EQ(clocks.readings(local_clock).size(), 1u);
}

}  // namespace
}  // namespace understudy
