// Unit tests for `check_history`, which applies the rise and fall thresholds to health check
// results.
#include "runtime/health_checks/health_check.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

TEST(CheckHistory, IsUnknownBeforeFirstResult) {
  EXPECT_EQ((check_history{2, 3}).state(), check_state::unknown);
}

TEST(CheckHistory, IsDecidedByTheFirstResult) {
  check_history good{2, 3};
  EXPECT_TRUE(good.record(true));
  EXPECT_EQ(good.state(), check_state::up);
  check_history bad{2, 3};
  EXPECT_TRUE(bad.record(false));
  EXPECT_EQ(bad.state(), check_state::down);
}

TEST(CheckHistory, GoesDownAfterFallConsecutiveFailures) {
  check_history h{2, 3};
  h.record(true);
  EXPECT_FALSE(h.record(false));
  EXPECT_FALSE(h.record(false));
  EXPECT_FALSE(h.record(true));  // A success resets the count of failures.
  EXPECT_FALSE(h.record(false));
  EXPECT_FALSE(h.record(false));
  EXPECT_TRUE(h.record(false));
  EXPECT_EQ(h.state(), check_state::down);
  EXPECT_FALSE(h.record(false));
}

TEST(CheckHistory, GoesUpAfterRiseConsecutiveSuccesses) {
  check_history h{2, 1};
  h.record(false);
  EXPECT_FALSE(h.record(true));
  EXPECT_FALSE(h.record(false));
  EXPECT_FALSE(h.record(true));
  EXPECT_TRUE(h.record(true));
  EXPECT_EQ(h.state(), check_state::up);
  EXPECT_TRUE(h.record(false));
}

}  // namespace
}  // namespace understudy
