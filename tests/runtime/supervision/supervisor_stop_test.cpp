// Tests with a manual clock how a supervisor stops: ordered shutdown, drain timeout, kill and
// escalation. supervised_children.hpp explains the trace notation.
#include "tests/runtime/supervision/supervised_children.hpp"

#include <caf/exit_reason.hpp>
#include <caf/scoped_actor.hpp>
#include <caf/send.hpp>
#include <caf/system_messages.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>

namespace understudy::test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class SupervisorStop : public testing::Test {
 protected:
  void start(supervisor_spec spec) {
    running = spawn_supervisor(world.system(), world.node(), std::move(spec));
    running.root->attach_functor([this](const caf::error& reason) { exit_reason = reason; });
    world.run();
  }
  void start(const std::string& names, strategy kind = strategy::one_for_one) {
    start(make_spec(world.node(), script, names, kind));
    take_trace();
  }
  void TearDown() override {
    kill_now(running.root);
    running = {};
    world.run();
  }
  void stop() {
    caf::anon_send_exit(running.root, caf::exit_reason::user_shutdown);
    world.run();
  }
  caf::actor child(const std::string& name) { return running.children->find(name); }
  std::string take_trace() { return std::exchange(script->trace, {}); }

  manual_node world;
  child_script_ptr script = std::make_shared<child_script>();
  supervisor_handle running;
  std::optional<caf::error> exit_reason;
};

TEST_F(SupervisorStop, StopsChildrenSequentiallyInReverseOrder) {
  start("abc");
  stop();
  EXPECT_EQ(take_trace(), "~c-c~b-b~a-a");
  ASSERT_TRUE(exit_reason);
  EXPECT_EQ(*exit_reason, caf::exit_reason::user_shutdown);
  EXPECT_TRUE(world.log().matching("child_restarts").empty());
}

TEST_F(SupervisorStop, ExitsImmediatelyWithoutChildren) {
  start("");
  stop();
  ASSERT_TRUE(exit_reason);
}

TEST_F(SupervisorStop, WaitsForADrainingChildBeforeTheNext) {
  script->shutdown_modes["b"] = shutdown_mode::ignores_exit;
  start("ab");
  stop();
  world.advance(milliseconds{4999});
  EXPECT_EQ(take_trace(), "~b");
  EXPECT_FALSE(exit_reason);
  finish(child("b"));
  world.run();
  EXPECT_EQ(take_trace(), "-b~a-a");
  EXPECT_TRUE(exit_reason);
}

TEST_F(SupervisorStop, KillsAChildThatOutlivesItsDrainTimeout) {
  script->shutdown_modes["b"] = shutdown_mode::ignores_exit;
  start("ab");
  stop();
  world.advance(seconds{5});
  EXPECT_EQ(take_trace(), "~b-b~a-a");
  EXPECT_TRUE(exit_reason);
  EXPECT_EQ(world.log().matching("child_killed").size(), 1u);
}

TEST_F(SupervisorStop, CancelsPendingRestarts) {
  start("ab");
  crash(child("a"));
  world.run();
  stop();
  world.advance(seconds{10});
  EXPECT_EQ(take_trace(), "-a~b-b");
  EXPECT_TRUE(exit_reason);
}

TEST_F(SupervisorStop, ShutdownSupersedesGroupRestartInProgress) {
  script->shutdown_modes["c"] = shutdown_mode::ignores_exit;
  start("abc", strategy::rest_for_one);
  crash(child("b"));
  world.run();
  EXPECT_EQ(take_trace(), "-b~c");
  stop();
  finish(child("c"));
  world.advance(seconds{10});
  EXPECT_EQ(take_trace(), "-c~a-a");
  EXPECT_TRUE(exit_reason);
}

TEST_F(SupervisorStop, IgnoresSecondShutdownAndNormalExitMessages) {
  script->shutdown_modes["a"] = shutdown_mode::ignores_exit;
  start("a");
  caf::anon_send(running.root, caf::exit_msg{caf::actor_addr{}, caf::error{}});
  world.run();
  EXPECT_EQ(take_trace(), "");
  stop();
  stop();
  EXPECT_EQ(take_trace(), "~a");
  world.advance(seconds{5});
  EXPECT_EQ(*exit_reason, caf::exit_reason::user_shutdown);
}

TEST_F(SupervisorStop, ShutdownRightAfterSpawnLeavesNoChildRunning) {
  running = spawn_supervisor(world.system(), world.node(), make_spec(world.node(), script, "a"));
  running.root->attach_functor([this](const caf::error& reason) { exit_reason = reason; });
  stop();
  world.advance(seconds{1});
  EXPECT_TRUE(exit_reason);
  EXPECT_THAT(take_trace(), testing::AnyOf("", "+a~a-a"));
}

TEST_F(SupervisorStop, KillTerminatesAllChildrenImmediately) {
  script->shutdown_modes["a"] = script->shutdown_modes["b"] = shutdown_mode::ignores_exit;
  start("ab");
  kill_now(running.root);
  world.run();
  EXPECT_THAT(take_trace(), testing::AnyOf("-a-b", "-b-a"));
  EXPECT_EQ(*exit_reason, caf::exit_reason::kill);
}

TEST_F(SupervisorStop, EscalatesWhenRestartIntensityIsExceeded) {
  start("ab");
  for (int i = 0; i < 3; ++i) {
    crash(child("a"), "first");
    world.advance(seconds{1});
  }
  EXPECT_FALSE(exit_reason);
  take_trace();
  crash(child("a"), "the last straw");
  world.run();
  EXPECT_EQ(take_trace(), "-a~b-b");
  ASSERT_TRUE(exit_reason);
  EXPECT_TRUE(*exit_reason);
  EXPECT_THAT(exit_reason_text(world.system(), *exit_reason), testing::HasSubstr("the last straw"));
  const auto events = world.log().matching(severity::event);
  ASSERT_EQ(events.size(), 1u);
  EXPECT_THAT(events[0].message,
              testing::HasSubstr("supervisor parent of a gives up after 4 failures in 10000 ms"));
}

TEST_F(SupervisorStop, ToleratesRestartsThatAreFarApart) {
  start("a");
  for (int i = 0; i < 20; ++i) {
    crash(child("a"));
    world.advance(seconds{4});
    ASSERT_TRUE(child("a")) << i;
  }
  EXPECT_FALSE(exit_reason);
}

TEST_F(SupervisorStop, EscalatesWhenOnlyTheBackoffKeepsTheRestartsApart) {
  auto spec = make_spec(world.node(), script, "a");
  spec.policy = {.restarts_max = 3, .backoff_min = seconds{8}, .backoff_max = seconds{8}};
  start(std::move(spec));
  crash(child("a"));
  script->failing_starts["a"] = 100;
  world.advance(seconds{20});
  EXPECT_FALSE(exit_reason);
  world.advance(seconds{60});
  EXPECT_TRUE(exit_reason);
}

TEST_F(SupervisorStop, EscalatesWhenInitialStartFails) {
  script->failing_starts["b"] = 1;
  auto spec = make_spec(world.node(), script, "abc");
  spec.policy.restarts_max = 0;
  start(std::move(spec));
  EXPECT_EQ(take_trace(), "+a!b~a-a");
  ASSERT_TRUE(exit_reason);
  EXPECT_TRUE(*exit_reason);
}

}  // namespace
}  // namespace understudy::test
