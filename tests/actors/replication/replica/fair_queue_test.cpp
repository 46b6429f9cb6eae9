// Tests which subflows of a fair_queue may overtake others. request_scheduler_test.cpp tests the
// turns.
#include "actors/replication/replica/scheduling/fair_queue.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace understudy::test {
namespace {

/// Each run has one request, and is known by its `caller`. The even numbers are preferred.
class FairQueue : public testing::Test {
 protected:
  using callers = std::vector<std::uint64_t>;

  static bool is_even(const request_run& run) { return run.caller % 2 == 0; }

  /// Gives each caller a subflow of its own.
  void push(std::uint64_t user, std::uint64_t flow, const callers& added) {
    for (const auto each : added) queue_.push({user, flow, each}, {nullptr, 0, 1, each}, {});
  }
  callers peek() const {
    callers seen;
    queue_.peek(is_even, [&](const request_run& run) {
      seen.push_back(run.caller);
      return true;
    });
    return seen;
  }
  callers take(std::size_t count) {
    callers taken;
    while (taken.size() < count) {
      queue_.prefer(is_even);
      taken.push_back(queue_.front().caller);
      queue_.pop();
    }
    return taken;
  }

  fair_queue queue_;
};

TEST_F(FairQueue, LetsPreferredSubflowsOvertakeAndKeepsTheOrderOfTheOthers) {
  push(1, 1, {2, 1, 4, 3, 6});
  EXPECT_EQ(peek(), (callers{2, 4, 6}));
  EXPECT_EQ(take(5), (callers{2, 4, 6, 1, 3}));
}

TEST_F(FairQueue, LetsNoSubflowOvertakeAnotherFlowOrUser) {
  push(1, 1, {2, 1});
  push(1, 2, {4, 3});
  push(2, 1, {6});
  EXPECT_EQ(peek(), (callers{2}));
  EXPECT_EQ(take(5), (callers{2, 1, 4, 3, 6}));
}

TEST_F(FairQueue, BeginsTheTurnOfAFlowWithTheSubflowThatHasWaitedLongest) {
  push(1, 1, {2});
  push(1, 2, {4});
  push(1, 3, {1, 6, 3, 8});
  EXPECT_EQ(peek(), (callers{2, 4}));
  EXPECT_EQ(take(4), (callers{2, 4, 1, 6}));
  queue_.end_turn();
  EXPECT_EQ(take(2), (callers{3, 8}));
}

}  // namespace
}  // namespace understudy::test
