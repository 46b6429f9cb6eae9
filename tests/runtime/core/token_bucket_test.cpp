// Tests the rate, the burst and the debt of a token bucket.

#include "runtime/core/token_bucket.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// Returns how many requests of 1 ms `bucket` admits at the time `now`.
int count_admitted(token_bucket& bucket, time_point now) {
  int count = 0;
  while (bucket.try_consume(1ms, now)) ++count;
  return count;
}

TEST(TokenBucket, AllowsABurstAndThenTheRate) {
  token_bucket bucket{50ms};
  EXPECT_EQ(count_admitted(bucket, time_point{}), 50);
  EXPECT_EQ(count_admitted(bucket, time_point{3ms}), 3);
}

TEST(TokenBucket, SavesNoMoreThanItsCapacity) {
  token_bucket bucket{50ms, time_point{1s}};
  EXPECT_EQ(count_admitted(bucket, time_point{1s}), 0);
  EXPECT_EQ(count_admitted(bucket, time_point{1h}), 50);
}

TEST(TokenBucket, RepaysADebtOverTime) {
  const time_point start{1h};
  token_bucket bucket{50ms};
  EXPECT_EQ(bucket.delay(start), 0ms);
  bucket.consume(80ms, start);
  EXPECT_EQ(bucket.available_at(), start + 30ms);
  EXPECT_EQ(bucket.delay(start + 10ms), 20ms);
  EXPECT_EQ(bucket.delay(start + 1s), 0ms);
}

}  // namespace
}  // namespace understudy
