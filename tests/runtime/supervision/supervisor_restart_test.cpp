// Tests with a manual clock how a supervisor restarts children under each restart type and
// strategy. supervised_children.hpp explains the trace notation.
#include "tests/runtime/supervision/supervised_children.hpp"

#include <caf/exit_reason.hpp>
#include <caf/send.hpp>
#include <caf/system_messages.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class SupervisorRestart : public testing::Test {
 protected:
  void start(supervisor_spec spec) {
    running = spawn_supervisor(world.system(), world.node(), std::move(spec));
    world.run();
  }
  void start(const std::string& names, strategy kind = strategy::one_for_one) {
    start(make_spec(world.node(), script, names, kind));
  }
  void TearDown() override {
    kill_now(running.root);
    running = {};
    world.run();
  }
  caf::actor child(const std::string& name) { return running.children->find(name); }
  std::string take_trace() { return std::exchange(script->trace, {}); }

  manual_node world;
  child_script_ptr script = std::make_shared<child_script>();
  supervisor_handle running;
};

TEST_F(SupervisorRestart, StartsChildrenInOrder) {
  start("abc");
  EXPECT_EQ(take_trace(), "+a+b+c");
  EXPECT_TRUE(child("a"));
  EXPECT_TRUE(child("c"));
  EXPECT_FALSE(child("d"));
}

TEST_F(SupervisorRestart, ReplacesACrashedChildAfterItsBackoff) {
  start("ab");
  const auto former = child("a");
  crash(former);
  world.run();
  EXPECT_EQ(take_trace(), "+a+b-a");
  EXPECT_FALSE(child("a"));
  world.advance(milliseconds{49});
  EXPECT_EQ(take_trace(), "");
  world.advance(milliseconds{1});
  EXPECT_EQ(take_trace(), "+a");
  EXPECT_TRUE(child("a"));
  EXPECT_NE(child("a"), former);
  EXPECT_EQ(running.children->start_count("a"), 2u);
  EXPECT_EQ(running.children->start_count("b"), 1u);
}

TEST_F(SupervisorRestart, LogsOneLinePerRestartWithItsReason) {
  start("a");
  crash(child("a"), "out of cheese");
  world.advance(seconds{1});
  const auto lines = world.log().matching("child_restarts");
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_THAT(lines[0].fields.at("reason"), testing::HasSubstr("out of cheese"));
  EXPECT_EQ(lines[0].fields.at("child"), "a");
  EXPECT_EQ(lines[0].fields.at("supervisor"), "parent");
  EXPECT_EQ(lines[0].fields.at("delay_ms"), "50");
  EXPECT_THAT(world.node()->metrics->text(),
              testing::HasSubstr(R"(understudy_restarts_total{child="a",supervisor="parent"} 1)"));
}

TEST_F(SupervisorRestart, IncreasesBackoffWithConsecutiveFailures) {
  start("a");
  crash(child("a"));
  world.advance(milliseconds{50});
  crash(child("a"));
  world.advance(milliseconds{99});
  EXPECT_FALSE(child("a"));
  world.advance(milliseconds{1});
  EXPECT_TRUE(child("a"));
}

TEST_F(SupervisorRestart, ForgetsOldFailuresOfAChildThatRestartsWithItsSibling) {
  start("ab", strategy::rest_for_one);
  crash(child("b"));
  world.advance(seconds{60});
  crash(child("a"));
  world.advance(milliseconds{50});
  crash(child("b"));
  world.run();
  EXPECT_EQ(world.log().matching("child_restarts").back().fields.at("attempt"), "1");
}

TEST_F(SupervisorRestart, ReplacesPermanentChildrenThatFinish) {
  start("a");
  finish(child("a"));
  world.advance(seconds{1});
  EXPECT_EQ(take_trace(), "+a-a+a");
}

TEST_F(SupervisorRestart, RestForOneSparesTheEarlierSiblings) {
  start("abcd", strategy::rest_for_one);
  crash(child("b"));
  world.advance(seconds{1});
  EXPECT_EQ(take_trace(), "+a+b+c+d-b~d-d~c-c+b+c+d");
}

TEST_F(SupervisorRestart, RestForOneWidensWhenAnEarlierChildFailsMeanwhile) {
  start("abc", strategy::rest_for_one);
  crash(child("b"));
  world.run();
  take_trace();
  crash(child("a"));
  world.advance(milliseconds{49});
  EXPECT_EQ(take_trace(), "-a");
  world.advance(milliseconds{1});
  EXPECT_EQ(take_trace(), "+a+b+c");
  world.advance(seconds{5});
  EXPECT_EQ(take_trace(), "");
}

TEST_F(SupervisorRestart, RestForOneCountsOneFailureWhenAllCrashTogether) {
  start("abc", strategy::rest_for_one);
  for (const auto* name : {"a", "b", "c"}) crash(child(name));
  world.advance(seconds{1});
  EXPECT_TRUE(child("a") && child("b") && child("c"));
  EXPECT_EQ(world.log().matching("child_restarts").size(), 1u);
}

TEST_F(SupervisorRestart, CountsAFactoryThatThrowsAsARestart) {
  script->failing_starts["a"] = 2;
  start("ab");
  EXPECT_EQ(take_trace(), "!a+b");
  world.advance(seconds{1});
  EXPECT_EQ(take_trace(), "!a+a");
  EXPECT_EQ(world.log().matching("child_restarts").size(), 2u);
  EXPECT_THAT(world.log().matching("child_restarts")[0].fields.at("reason"),
              testing::HasSubstr("cannot start"));
}

TEST_F(SupervisorRestart, CountsFactoryThatReturnsNullAsRestart) {
  auto spec = make_spec(world.node(), script, "a");
  spec.children[0].start = [](caf::actor_system&) { return caf::actor{}; };
  start(std::move(spec));
  EXPECT_EQ(world.log().matching("child_restarts").size(), 1u);
}

TEST_F(SupervisorRestart, RestForOneDelaysLaterChildrenUntilEarlierOneStarts) {
  script->failing_starts["b"] = 1;
  start("abc", strategy::rest_for_one);
  EXPECT_EQ(take_trace(), "+a!b");
  world.advance(seconds{1});
  EXPECT_EQ(take_trace(), "+b+c");
}

TEST_F(SupervisorRestart, IgnoresDownMessagesOfFormerChildrenAndOtherActors) {
  start("ab");
  const auto former = child("a");
  crash(former);
  world.advance(seconds{1});
  take_trace();
  for (int i = 0; i < 3; ++i) {
    caf::anon_send(running.root, caf::down_msg{former.address(), caf::exit_reason::kill});
    caf::anon_send(running.root, caf::down_msg{running.root.address(), caf::exit_reason::kill});
    caf::anon_send(running.root, caf::down_msg{});
  }
  world.advance(seconds{5});
  EXPECT_EQ(take_trace(), "");
  EXPECT_EQ(world.log().matching("child_restarts").size(), 1u);
}

TEST_F(SupervisorRestart, CountsDuplicateDownMessageOnce) {
  start("a");
  const auto former = child("a");
  crash(former);
  world.run();
  caf::anon_send(running.root, caf::down_msg{former.address(), caf::exit_reason::kill});
  world.advance(seconds{5});
  EXPECT_EQ(world.log().matching("child_restarts").size(), 1u);
  EXPECT_EQ(take_trace(), "+a-a+a");
}

TEST_F(SupervisorRestart, ReplacesAKilledChild) {
  start("a");
  script->shutdown_modes["a"] = shutdown_mode::ignores_exit;
  kill_now(child("a"));
  world.advance(seconds{1});
  EXPECT_EQ(take_trace(), "+a-a+a");
}

}  // namespace
}  // namespace understudy::test
