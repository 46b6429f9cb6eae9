// Unit tests for lag_tracker, which decides whether a follower belongs to the in-sync set of
// acknowledgement mode `all`.

#include "actors/replication/leader_follower/log/in_sync.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

using namespace std::chrono_literals;

constexpr duration bound = 1s;

time_point lag_at(duration since_start) {
  return time_point{} + 1h + since_start;
}

TEST(SyncLag, SlightlyLaggingFollowerStaysInSync) {
  lag_tracker follower{lag_at(0s)};
  for (int i = 1; i <= 100; ++i) {
    const auto now = lag_at(i * 100ms);
    // Ten entries arrive every 100 ms, and the follower always lacks the last twenty.
    const auto last = static_cast<std::uint64_t>(10 * i);
    follower.update({last > 20 ? last - 20 : 0}, {last}, now);
    ASSERT_EQ(follower.evaluate(now, now, bound, true), sync_change::none) << i;
  }
  EXPECT_TRUE(follower.is_in_sync());
}

TEST(SyncLag, FollowerLackingOldEntryLeavesOnce) {
  lag_tracker follower{lag_at(0s)};
  follower.update({5}, {5}, lag_at(1s));
  follower.update({5}, {6}, lag_at(1900ms));
  EXPECT_EQ(follower.evaluate(lag_at(1900ms), lag_at(1900ms), bound, true), sync_change::none);
  follower.update({5}, {9}, lag_at(2100ms));
  EXPECT_EQ(follower.evaluate(lag_at(2100ms), lag_at(2100ms), bound, true), sync_change::left);
  EXPECT_EQ(follower.evaluate(lag_at(2200ms), lag_at(2200ms), bound, true), sync_change::none);
}

TEST(SyncLag, FollowerRejoinsAfterCatchingUp) {
  lag_tracker follower{lag_at(0s)};
  follower.update({5}, {6}, lag_at(2s));
  ASSERT_EQ(follower.evaluate(lag_at(2s), lag_at(2s), bound, true), sync_change::left);
  follower.update({8}, {9}, lag_at(3s));  // The follower has all entries that existed at 2 s.
  EXPECT_EQ(follower.evaluate(lag_at(3s), lag_at(3s), bound, true), sync_change::none);
  follower.update({9}, {9}, lag_at(3100ms));
  EXPECT_EQ(follower.evaluate(lag_at(3100ms), lag_at(3100ms), bound, true), sync_change::rejoined);
}

TEST(SyncLag, UnreachableFollowerLeavesWithoutWrites) {
  lag_tracker follower{lag_at(0s)};
  follower.update({5}, {5}, lag_at(3s));
  EXPECT_EQ(follower.evaluate(lag_at(1s), lag_at(3s), bound, true), sync_change::left);
}

TEST(SyncLag, RecoveringFollowerIsNotInSync) {
  lag_tracker follower{lag_at(0s)};
  follower.update({5}, {5}, lag_at(1s));
  EXPECT_EQ(follower.evaluate(lag_at(1s), lag_at(1s), bound, false), sync_change::left);
  EXPECT_EQ(follower.evaluate(lag_at(1s), lag_at(1s), bound, false), sync_change::none);
  EXPECT_EQ(follower.evaluate(lag_at(1s), lag_at(1s), bound, true), sync_change::rejoined);
}

}  // namespace
}  // namespace understudy::raft
