// The time of a group, whatever wall clocks show.
#include "actors/leader_follower/requests/group_clock.hpp"
#include "tests/support/fake_clock.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

constexpr node_id b{2};
constexpr node_id c{3};

class GroupTime : public ::testing::Test {
 protected:
  /// Time passes, and the other nodes tell what their clocks show.
  void pass(duration length, duration step = 1s) {
    for (const auto end = own.uptime + length; own.uptime < end; own.uptime += step) hear_clocks();
    hear_clocks();
  }
  void hear_clocks() {
    all.record(b, own.true_time_ms() + b_ahead_ms, own.now());
    all.record(c, own.true_time_ms() + c_ahead_ms, own.now());
    last = now();
  }
  std::int64_t now() { return time.now_ms(own, all); }
  /// How far the group is ahead of the right time.
  std::int64_t ahead() { return now() - own.true_time_ms(); }

  test::fake_clock own;
  wall_clocks all;
  std::int64_t b_ahead_ms = 0;
  std::int64_t c_ahead_ms = 0;
  std::int64_t last = 0;
  group_clock time;
};

TEST_F(GroupTime, BeginsWithTheMiddleClockAndNotWithTheLeaders) {
  own.offset_ms = 3'600'000;
  hear_clocks();
  time.become_leader(0, own, all);
  EXPECT_EQ(ahead(), 0);
}

TEST_F(GroupTime, GoesOnFromWhatTheFormerLeaderTold) {
  own.offset_ms = 60'000;
  time.sync_to_leader(own.true_time_ms() - 5, own.now());
  pass(10s);
  time.become_leader(0, own, all);
  EXPECT_EQ(ahead(), -5);
}

TEST_F(GroupTime, GoesOnFromTheLatestThatAVoterKnows) {
  time.sync_to_leader(own.true_time_ms() - 20, own.now());
  time.advance_to(own.true_time_ms() - 3, own.now());
  time.advance_to(own.true_time_ms() - 8, own.now());
  time.advance_to(0, own.now());  // it does not know
  time.become_leader(0, own, all);
  EXPECT_EQ(ahead(), -3);
}

TEST_F(GroupTime, IsThatOfTheClocksWhereNoLeaderTellsIt) {
  time.observe_entry(own.true_time_ms() - 15'000);
  pass(2s);
  EXPECT_EQ(ahead(), 0);
}

TEST_F(GroupTime, IsNeverBeforeTheNewestEntry) {
  hear_clocks();
  time.become_leader(own.true_time_ms() + 700, own, all);
  EXPECT_EQ(ahead(), 700);
}

TEST_F(GroupTime, StaysInItsPaceWhenTheLeadersClockIsSet) {
  hear_clocks();
  time.become_leader(0, own, all);
  for (const auto ahead_ms : {60'000, -60'000, 7'200'000, -7'200'000}) {
    own.offset_ms = ahead_ms;
    pass(60s);
    EXPECT_EQ(ahead(), 0) << "own clock ahead by " << ahead_ms;
  }
}

TEST_F(GroupTime, FollowsMostClocksByLessThanOnePartInAHundred) {
  hear_clocks();
  time.become_leader(0, own, all);
  own.offset_ms = b_ahead_ms = 60'000;
  pass(100s);
  EXPECT_GT(ahead(), 700);
  EXPECT_LT(ahead(), 1'000);
  pass(3h, 100ms);
  EXPECT_EQ(ahead(), 60'000);
  own.offset_ms = b_ahead_ms = 0;
  auto before = now();
  for (int i = 0; i < 1'000; ++i) {
    pass(10ms, 10ms);
    EXPECT_GE(last, before);
    before = last;
  }
  EXPECT_LT(ahead(), 60'000);
  EXPECT_GT(ahead(), 59'800);
}

// Two nodes of three are up. One of them is wrong, and nobody can say which.
TEST_F(GroupTime, IsNotCorrectedWhereNoMostClocksAgree) {
  time.sync_to_leader(own.true_time_ms(), own.now());
  own.offset_ms = -60'000;
  all.record(b, own.true_time_ms(), own.now());
  time.become_leader(0, own, all);
  own.uptime += 1h;
  EXPECT_EQ(ahead(), 0);
}

// All were down for a day, and the first that leads has a wrong clock.
TEST_F(GroupTime, AfterAllWereDownTheClocksTell) {
  for (const auto ahead_ms : {3'600'000, -3'600'000, 100'000'000, -100'000'000}) {
    group_clock opened;
    own.offset_ms = ahead_ms;
    opened.observe_entry(own.true_time_ms() - 86'400'000);
    hear_clocks();
    opened.become_leader(0, own, all);
    EXPECT_EQ(opened.now_ms(own, all), own.true_time_ms()) << "own clock ahead by " << ahead_ms;
  }
}

// Two of three start again. One has a clock that shows less than the log does.
TEST_F(GroupTime, AClockThatIsBehindTheLogIsNotAsked) {
  group_clock opened;
  own.offset_ms = -7'200'000;
  all.record(b, own.true_time_ms(), own.now());
  opened.observe_entry(own.true_time_ms() - 60'000);
  opened.become_leader(0, own, all);
  EXPECT_EQ(opened.now_ms(own, all), own.true_time_ms());
}

TEST_F(GroupTime, AMessageThatWasLongOnItsWayDoesNotSetItBack) {
  const auto sent = own.true_time_ms();
  time.sync_to_leader(sent, own.now());
  own.uptime += 10s;
  time.sync_to_leader(sent + 100, own.now());
  EXPECT_GT(ahead(), -100);
}

// Machines without a clock begin in 1970, and learn later what time it is.
TEST_F(GroupTime, CatchesUpAtOnceWhenItIsDaysBehind) {
  own.offset_ms = b_ahead_ms = c_ahead_ms = -1'600'000'000'000;
  hear_clocks();
  time.become_leader(0, own, all);
  own.offset_ms = b_ahead_ms = c_ahead_ms = 0;
  pass(20s);
  EXPECT_EQ(ahead(), 0);
}

}  // namespace
}  // namespace understudy
