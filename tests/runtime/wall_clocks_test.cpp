// Whose clock is wrong, and what the middle one shows.
#include "runtime/node/wall_clocks.hpp"
#include "tests/support/fake_clock.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::UnorderedElementsAre;

constexpr node_id self{};
constexpr node_id b{2};
constexpr node_id c{3};

class WallClocks : public ::testing::Test {
 protected:
  void hear(node_id node, std::int64_t ahead_ms) {
    all.record(node, own.true_time_ms() + ahead_ms, own.now());
  }
  std::int64_t ahead(node_id node) const { return all.offset_ms(node, own); }

  test::fake_clock own;
  wall_clocks all;
};

TEST_F(WallClocks, TellWhoseClockIsAheadOfTheOthers) {
  hear(b, 0);
  hear(c, 60'000);
  EXPECT_EQ(ahead(self), 0);
  EXPECT_EQ(ahead(b), 0);
  EXPECT_EQ(ahead(c), 60'000);
  own.offset_ms = -5'000;
  EXPECT_EQ(ahead(self), -5'000);
}

TEST_F(WallClocks, OfTwoThatDisagreeBothAreOff) {
  hear(b, 60'000);
  EXPECT_EQ(ahead(self), -60'000);
  EXPECT_EQ(ahead(b), 60'000);
  EXPECT_EQ(ahead(c), 0) << "it was never heard";
}

TEST_F(WallClocks, GoOnWhileNothingIsHeard) {
  hear(b, 7);
  own.uptime += 1h;
  EXPECT_THAT(all.readings(own), UnorderedElementsAre(own.true_time_ms(), own.true_time_ms() + 7));
}

TEST_F(WallClocks, AMessageThatCameLateIsNotAClockThatIsBehind) {
  hear(b, 0);
  hear(b, -4'000);
  EXPECT_EQ(ahead(b), 0);
  for (int i = 0; i < 11; ++i) {  // all of them late: it was set back
    own.uptime += 1s;
    hear(b, -4'000);
  }
  EXPECT_EQ(ahead(b), -4'000);
}

TEST_F(WallClocks, IgnoreWhatNoClockShows) {
  for (const std::int64_t shown : {INT64_MIN, std::int64_t{0}, INT64_MAX})
    all.record(b, shown, own.now());
  EXPECT_EQ(all.readings(own).size(), 1u);
}

}  // namespace
}  // namespace understudy
