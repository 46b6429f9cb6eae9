// Tests the series of delays of an exponential backoff.

#include "runtime/core/backoff.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

TEST(ExponentialBackoff, DoublesUpToTheLongestDelay) {
  const backoff series{100ms, 500ms};
  EXPECT_EQ(series.delay(0), 100ms);
  EXPECT_EQ(series.delay(1), 200ms);
  EXPECT_EQ(series.delay(2), 400ms);
  EXPECT_EQ(series.delay(3), 500ms);
  EXPECT_EQ(series.delay(UINT64_MAX), 500ms);
}

TEST(ExponentialBackoff, ContinuesFromThePreviousDelay) {
  const backoff series{100ms, 500ms};
  EXPECT_EQ(series.next(0ms), 100ms);
  EXPECT_EQ(series.next(100ms), 200ms);
  EXPECT_EQ(series.next(400ms), 500ms);
  EXPECT_EQ(series.next(500ms), 500ms);
}

TEST(ExponentialBackoff, DoesNotOverflowWithoutALimit) {
  EXPECT_EQ(backoff{1ns}.delay(1000), duration::max());
}

TEST(ExponentialBackoff, PrefersTheLimitToTheFirstDelay) {
  const backoff series{2s, 1s};
  EXPECT_EQ(series.delay(0), 1s);
  EXPECT_EQ(series.next(0s), 1s);
}

}  // namespace
}  // namespace understudy
