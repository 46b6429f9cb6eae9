// Tests the timer that its owner can cancel.
#include "runtime/core/timer.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <optional>

namespace understudy {
namespace {

TEST(CancellableTimer, RunsOnlyItsLatestCallbackOnce) {
  timer it;
  int runs = 0;
  const auto replaced = it.arm([&] { runs += 10; });
  const auto latest = it.arm([&] { ++runs; });
  replaced();
  EXPECT_TRUE(it.is_running());
  latest();
  latest();
  EXPECT_EQ(runs, 1);
  EXPECT_FALSE(it.is_running());
}

TEST(CancellableTimer, RunsNothingAfterCancelOrItsDestruction) {
  std::optional<timer> it{std::in_place};
  const auto cancelled = it->arm([] { ADD_FAILURE(); });
  it->cancel();
  cancelled();
  const auto orphaned = it->arm([] { ADD_FAILURE(); });
  it.reset();
  orphaned();
}

TEST(CancellableTimer, MayBeArmedOrDestroyedByItsOwnCallback) {
  std::optional<timer> it{std::in_place};
  std::function<void()> next;
  it->arm([&] { next = it->arm([&] { it.reset(); }); })();
  EXPECT_TRUE(it->is_running());
  next();
  EXPECT_FALSE(it);
}

}  // namespace
}  // namespace understudy
