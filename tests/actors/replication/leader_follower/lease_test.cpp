// Unit tests for the lease duration under clock drift and for the send times of heartbeat rounds.
#include "actors/replication/leader_follower/election/lease.hpp"

#include <gtest/gtest.h>

namespace understudy::raft {
namespace {

using namespace std::chrono_literals;

// With the fastest allowed clock on the voter and the slowest on the leader, the lease must still
// expire no later than the voter's grant.
TEST(LeaseDuration, NeverOutlastsGrantUnderWorstCaseDrift) {
  for (const std::uint32_t ppm : {0u, 500u, 10'000u, 50'000u, 500'000u}) {
    const double rate = ppm / 1e6;
    for (const duration promise : {duration{1ms}, duration{150ms}, duration{3s}, duration{1h}}) {
      const auto lease = lease_duration(promise, ppm);
      const double leaders_time = static_cast<double>(lease.count()) / (1 - rate);
      const double voters_time = static_cast<double>(promise.count()) / (1 + rate);
      EXPECT_LE(leaders_time, voters_time + 1) << ppm;
      EXPECT_GT(leaders_time, voters_time * 0.9) << ppm << ": the lease is needlessly short";
    }
  }
}

TEST(RoundSendTimes, KeepsRecentRoundsAndNeverOverestimates) {
  round_send_times times;
  EXPECT_FALSE(times.sent_at(0));
  for (std::uint64_t round = 1; round <= 100'000; ++round)
    times.record(round, time_point{round * 100us});
  EXPECT_FALSE(times.sent_at(1));
  for (const std::uint64_t round : {70'000u, 99'995u, 100'000u}) {
    const auto known = times.sent_at(round);
    ASSERT_TRUE(known) << round;
    EXPECT_LE(*known, time_point{round * 100us});
    EXPECT_GT(*known, time_point{round * 100us} - 1ms);
  }
}

}  // namespace
}  // namespace understudy::raft
