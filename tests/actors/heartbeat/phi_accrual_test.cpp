// Unit tests for the phi accrual failure detector (Hayashibara et al., 2004).
#include "actors/heartbeat/phi_accrual.hpp"

#include <gtest/gtest.h>

#include <cmath>

namespace understudy {
namespace {

using std::chrono::milliseconds;

const time_point start{std::chrono::hours{1}};

phi_accrual regular(int heartbeats, milliseconds interval) {
  phi_accrual detector{{milliseconds{20}, milliseconds{10}}};
  for (int i = 0; i < heartbeats; ++i) detector.record_heartbeat(start + i * interval);
  return detector;
}

TEST(PhiAccrual, IsZeroBeforeFirstHeartbeat) {
  phi_accrual detector{{milliseconds{20}, milliseconds{10}}};
  EXPECT_EQ(detector.phi(start), 0);
  EXPECT_EQ(detector.silence(start), duration::zero());
}

// After the mean interval, the probability that the next heartbeat arrives even later is one half.
TEST(PhiAccrual, IsNegativeLogOfProbabilityOfLaterHeartbeat) {
  auto detector = regular(100, milliseconds{20});
  auto last = start + 99 * milliseconds{20};
  EXPECT_NEAR(detector.phi(last + milliseconds{20}), std::log10(2.0), 1e-6);
  // Tails of the normal distribution at one, two and five standard deviations.
  EXPECT_NEAR(detector.phi(last + milliseconds{30}), -std::log10(0.158655), 1e-4);
  EXPECT_NEAR(detector.phi(last + milliseconds{40}), -std::log10(0.0227501), 1e-4);
  EXPECT_NEAR(detector.phi(last + milliseconds{70}), -std::log10(2.86652e-7), 1e-3);
}

TEST(PhiAccrual, GrowsWithoutBoundWhileNoHeartbeatArrives) {
  auto detector = regular(10, milliseconds{20});
  auto last = start + 9 * milliseconds{20};
  double before = -1;
  for (int ms = 0; ms < 300; ms += 10) {
    auto now = detector.phi(last + milliseconds{ms});
    EXPECT_GT(now, before);
    before = now;
  }
  EXPECT_GT(detector.phi(last + std::chrono::hours{1}), 1000);
}

TEST(PhiAccrual, IsLowerWhenIntervalsVaryMore) {
  phi_accrual jittery{{milliseconds{20}, milliseconds{10}}};
  auto at = start;
  for (int i = 0; i < 100; ++i) {
    jittery.record_heartbeat(at);
    at += milliseconds{i % 2 == 0 ? 5 : 95};
  }
  auto steady = regular(100, milliseconds{20});
  auto late = milliseconds{150};
  EXPECT_LT(jittery.phi(at + late), steady.phi(start + 99 * milliseconds{20} + late));
}

TEST(PhiAccrual, EvictsOldIntervals) {
  phi_accrual detector{{milliseconds{20}, milliseconds{10}, 10}};
  auto at = start;
  for (int i = 0; i < 50; ++i) detector.record_heartbeat(at += milliseconds{500});
  for (int i = 0; i < 10; ++i) detector.record_heartbeat(at += milliseconds{20});
  EXPECT_GT(detector.phi(at + milliseconds{100}), 8);
}

// Delayed heartbeats that arrive in a burst must not make the normal interval look suspicious.
TEST(PhiAccrual, IsNotSkewedByBurst) {
  auto detector = regular(100, milliseconds{0});
  EXPECT_LT(detector.phi(start + milliseconds{20}), 1);
}

TEST(PhiAccrual, SkipIntervalDiscountsLocalPause) {
  auto detector = regular(100, milliseconds{20});
  auto later = start + std::chrono::seconds{60};
  detector.skip_interval(later);
  EXPECT_EQ(detector.silence(later + milliseconds{5}), milliseconds{5});
  EXPECT_LT(detector.phi(later + milliseconds{5}), 1);
  // The skipped minute is not recorded as an interval.
  detector.record_heartbeat(later + milliseconds{10});
  EXPECT_GT(detector.phi(later + milliseconds{110}), 8);
}

}  // namespace
}  // namespace understudy
