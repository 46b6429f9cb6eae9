// Unit tests for the pure rules of Erlang-style supervision: restart types, strategies, exponential
// backoff and restart intensity.
#include "runtime/supervision/supervision_rules.hpp"

#include <gtest/gtest.h>

namespace understudy::supervision {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::uint64_t no_jitter = 0;

restart_policy policy() {
  return {.restarts_max = 3,
          .window = seconds{10},
          .backoff_min = milliseconds{100},
          .backoff_max = milliseconds{1000}};
}

TEST(BackoffRules, DoubleUntilTheMaximum) {
  const std::vector<int> expected_half_ms{50, 100, 200, 400, 500, 500};
  for (std::size_t i = 0; i < expected_half_ms.size(); ++i)
    EXPECT_EQ(restart_delay(policy(), i + 1, no_jitter), milliseconds{expected_half_ms[i]}) << i;
}

TEST(BackoffRules, JitterStaysBetweenHalfAndFullDelay) {
  for (std::uint64_t random : {0ull, 1ull, 49'999'999ull, 50'000'000ull, 50'000'001ull, ~0ull}) {
    EXPECT_GE(restart_delay(policy(), 1, random), milliseconds{50}) << random;
    EXPECT_LE(restart_delay(policy(), 1, random), milliseconds{100}) << random;
  }
  EXPECT_EQ(restart_delay(policy(), 1, 50'000'000), milliseconds{100});
}

TEST(BackoffRules, HandleExtremeAttemptsAndPolicies) {
  EXPECT_EQ(restart_delay(policy(), 1'000'000, no_jitter), milliseconds{500});
  auto huge = policy();
  huge.backoff_max = duration::max();
  EXPECT_LE(restart_delay(huge, 1'000'000, ~0ull), duration::max());
  EXPECT_GE(restart_delay(huge, 1'000'000, ~0ull), duration::max() / 2);
  auto none = policy();
  none.backoff_min = none.backoff_max = duration{0};
  EXPECT_EQ(restart_delay(none, 1'000'000, ~0ull), duration{0});
  none.backoff_min = milliseconds{-1};
  EXPECT_EQ(restart_delay(none, 2, ~0ull), duration{0});
}

TEST(RestartWindow, ToleratesTheMaximumWithinItsWindow) {
  restart_window window{policy()};
  const time_point start{seconds{100}};
  EXPECT_TRUE(window.record_restart(start));
  EXPECT_TRUE(window.record_restart(start + seconds{1}));
  EXPECT_TRUE(window.record_restart(start + seconds{2}));
  EXPECT_FALSE(window.record_restart(start + seconds{9}));
}

TEST(RestartWindow, EvictsRestartsOlderThanWindow) {
  restart_window window{policy()};
  const time_point start{seconds{100}};
  for (int i = 0; i < 100; ++i) EXPECT_TRUE(window.record_restart(start + i * seconds{4})) << i;
  EXPECT_LE(window.count(), 3u);
}

TEST(RestartWindow, AllowsNoRestartWhenMaximumIsZero) {
  auto none = policy();
  none.restarts_max = 0;
  restart_window window{none};
  EXPECT_FALSE(window.record_restart(time_point{seconds{1}}));
}

TEST(FailureStreak, CountsConsecutiveFailures) {
  failure_streak streak;
  const time_point start{seconds{100}};
  EXPECT_EQ(streak.record_failure(policy(), start, start), 1u);
  EXPECT_EQ(streak.record_failure(policy(), start, start + seconds{9}), 2u);
  EXPECT_EQ(streak.record_failure(policy(), start + seconds{10}, start + seconds{11}), 3u);
}

TEST(FailureStreak, ResetsAfterChildRanForFullWindow) {
  failure_streak streak;
  const time_point start{seconds{100}};
  EXPECT_EQ(streak.record_failure(policy(), start, start), 1u);
  EXPECT_EQ(streak.record_failure(policy(), start, start + seconds{10}), 1u);
}

}  // namespace
}  // namespace understudy::supervision
