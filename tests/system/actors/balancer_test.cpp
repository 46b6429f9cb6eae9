// Tests calls to any instance against three real processes while one process hangs, is killed or
// shuts down gracefully.
#include "tests/system/actors/live_load.hpp"

#include <gtest/gtest.h>

#include <signal.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

/// Returns a plan with a long request timeout, so that scheduling pauses on a busy machine do not
/// fail the test.
load_plan plan_with_fault(std::function<void()> fault) {
  return {.length = 3s,
          .interval = 5ms,
          .timeout = 20s,
          .charge_every = 4,
          .inject_fault = std::move(fault)};
}

class BalancerOverProcesses : public testing::Test {
 protected:
  live_backends backends{ECHO_ACTOR_PROGRAM};

  void expect_answered(const load_result& result) {
    EXPECT_EQ(result.echoes_failed, 0u) << result.unknown << " unknown of " << result.sent;
    EXPECT_EQ(result.done + result.unknown + result.rejected, result.sent);
    EXPECT_GT(result.sent, 50u);
  }
};

TEST_F(BalancerOverProcesses, IdempotentRequestsSucceedWhenNodeHangs) {
  auto& hung = backends.process("a");
  const auto result = backends.run(plan_with_fault([&] { hung.signal(SIGSTOP); }));
  hung.signal(SIGCONT);
  expect_answered(result);
  EXPECT_EQ(result.answered_by.size(), 3u);
}

TEST_F(BalancerOverProcesses, IdempotentRequestsSucceedWhenNodeIsKilled) {
  const auto result = backends.run(plan_with_fault([&] { backends.process("a").signal(SIGKILL); }));
  expect_answered(result);
  EXPECT_EQ(result.answered_by.size(), 3u);
}

TEST_F(BalancerOverProcesses, AllRequestsSucceedWhenNodeShutsDownGracefully) {
  const auto result = backends.run(plan_with_fault([&] { backends.process("a").signal(SIGTERM); }));
  expect_answered(result);
  EXPECT_EQ(result.done, result.sent);
  EXPECT_EQ(backends.process("a").wait(), 0);
}

}  // namespace
}  // namespace understudy::test
