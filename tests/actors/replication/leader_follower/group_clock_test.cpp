// Unit tests for group_clock: the group's time stays monotonic and close to the majority of wall
// clocks, even if some clocks are wrong.
#include "actors/replication/leader_follower/requests/group_clock.hpp"
#include "tests/support/fake_clock.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

using namespace std::chrono_literals;

constexpr node_id b{2};
constexpr node_id c{3};

class GroupClock : public ::testing::Test {
 protected:
  /// Advances time by `length` and records the other nodes' wall clocks after each step.
  void pass(duration length, duration step = 1s) {
    for (const auto end = own.uptime + length; own.uptime < end; own.uptime += step)
      record_clocks();
    record_clocks();
  }
  void record_clocks() {
    all.record(b, own.true_time_ms() + b_ahead_ms, own.now());
    all.record(c, own.true_time_ms() + c_ahead_ms, own.now());
    last = now();
  }
  std::int64_t now() { return time.now_ms(own, all); }
  /// Returns the offset of the group clock from true time, in milliseconds.
  std::int64_t group_offset_ms() { return now() - own.true_time_ms(); }

  test::fake_clock own;
  wall_clocks all;
  std::int64_t b_ahead_ms = 0;
  std::int64_t c_ahead_ms = 0;
  std::int64_t last = 0;
  group_clock time;
};

TEST_F(GroupClock, StartsAtMedianClockNotLeadersClock) {
  own.offset_ms = 3'600'000;
  record_clocks();
  time.become_leader(0, own, all);
  EXPECT_EQ(group_offset_ms(), 0);
}

TEST_F(GroupClock, ContinuesFromPreviousLeadersTime) {
  own.offset_ms = 60'000;
  time.sync_to_leader(own.true_time_ms() - 5, own.now());
  pass(10s);
  time.become_leader(0, own, all);
  EXPECT_EQ(group_offset_ms(), -5);
}

TEST_F(GroupClock, ContinuesFromLatestTimeKnownToVoters) {
  time.sync_to_leader(own.true_time_ms() - 20, own.now());
  time.advance_to(own.true_time_ms() - 3, own.now());
  time.advance_to(own.true_time_ms() - 8, own.now());
  time.advance_to(0, own.now());  // 0 means that the voter has no group time.
  time.become_leader(0, own, all);
  EXPECT_EQ(group_offset_ms(), -3);
}

TEST_F(GroupClock, FollowsWallClocksWithoutLeader) {
  time.observe_entry(own.true_time_ms() - 15'000);
  pass(2s);
  EXPECT_EQ(group_offset_ms(), 0);
}

TEST_F(GroupClock, IsNeverBeforeNewestEntry) {
  record_clocks();
  time.become_leader(own.true_time_ms() + 700, own, all);
  EXPECT_EQ(group_offset_ms(), 700);
}

TEST_F(GroupClock, IgnoresJumpsOfLeadersClock) {
  record_clocks();
  time.become_leader(0, own, all);
  for (const auto ahead_ms : {60'000, -60'000, 7'200'000, -7'200'000}) {
    own.offset_ms = ahead_ms;
    pass(60s);
    EXPECT_EQ(group_offset_ms(), 0) << "own clock ahead by " << ahead_ms;
  }
}

TEST_F(GroupClock, SlewsTowardsMajorityByLessThanOnePercent) {
  record_clocks();
  time.become_leader(0, own, all);
  own.offset_ms = b_ahead_ms = 60'000;
  pass(100s);
  EXPECT_GT(group_offset_ms(), 700);
  EXPECT_LT(group_offset_ms(), 1'000);
  pass(3h, 100ms);
  EXPECT_EQ(group_offset_ms(), 60'000);
  own.offset_ms = b_ahead_ms = 0;
  auto before = now();
  for (int i = 0; i < 1'000; ++i) {
    pass(10ms, 10ms);
    EXPECT_GE(last, before);
    before = last;
  }
  EXPECT_LT(group_offset_ms(), 60'000);
  EXPECT_GT(group_offset_ms(), 59'800);
}

// Two of three nodes are up and their clocks disagree, so the wrong clock cannot be identified.
TEST_F(GroupClock, IsNotCorrectedWithoutAgreeingMajority) {
  time.sync_to_leader(own.true_time_ms(), own.now());
  own.offset_ms = -60'000;
  all.record(b, own.true_time_ms(), own.now());
  time.become_leader(0, own, all);
  own.uptime += 1h;
  EXPECT_EQ(group_offset_ms(), 0);
}

// All nodes were down for a day, and the first leader has a wrong clock.
TEST_F(GroupClock, UsesMajorityOfClocksAfterFullOutage) {
  for (const auto ahead_ms : {3'600'000, -3'600'000, 100'000'000, -100'000'000}) {
    group_clock opened;
    own.offset_ms = ahead_ms;
    opened.observe_entry(own.true_time_ms() - 86'400'000);
    record_clocks();
    opened.become_leader(0, own, all);
    EXPECT_EQ(opened.now_ms(own, all), own.true_time_ms()) << "own clock ahead by " << ahead_ms;
  }
}

// Two of three nodes restart. One node's clock is earlier than the last log entry.
TEST_F(GroupClock, IgnoresClockEarlierThanLog) {
  group_clock opened;
  own.offset_ms = -7'200'000;
  all.record(b, own.true_time_ms(), own.now());
  opened.observe_entry(own.true_time_ms() - 60'000);
  opened.become_leader(0, own, all);
  EXPECT_EQ(opened.now_ms(own, all), own.true_time_ms());
}

// The replicas may have been down for 100 ms, and the clock may have been 900 ms behind.
TEST_F(GroupClock, DoesNotTakeItsJumpAfterARestartForElapsedTime) {
  const auto newest_ms = own.true_time_ms() - 1000;
  group_clock follower;
  follower.observe_entry(newest_ms);
  time.become_leader(newest_ms, own, all);
  follower.sync_to_leader(now(), own.now());
  pass(1s);
  for (const auto* each : {&time, &follower}) {
    EXPECT_LE(each->earliest_ms(now(), 1100), newest_ms);
    EXPECT_EQ(each->earliest_ms(now(), 500), now() - 510) << "the jump was earlier";
  }
}

TEST_F(GroupClock, DelayedMessageDoesNotMoveTimeBackwards) {
  const auto sent = own.true_time_ms();
  time.sync_to_leader(sent, own.now());
  own.uptime += 10s;
  time.sync_to_leader(sent + 100, own.now());
  EXPECT_GT(group_offset_ms(), -100);
}

// Machines without a hardware clock boot in 1970 and synchronize later.
TEST_F(GroupClock, JumpsForwardWhenDaysBehind) {
  own.offset_ms = b_ahead_ms = c_ahead_ms = -1'600'000'000'000;
  record_clocks();
  time.become_leader(0, own, all);
  own.offset_ms = b_ahead_ms = c_ahead_ms = 0;
  pass(20s);
  EXPECT_EQ(group_offset_ms(), 0);
}

}  // namespace
}  // namespace understudy::raft
