// Tests a two-level supervision tree with a manual clock: shutdown order and escalation.
// supervised_children.hpp explains the trace notation.
#include "tests/runtime/supervision/supervised_children.hpp"

#include <caf/exit_reason.hpp>
#include <caf/send.hpp>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using std::chrono::seconds;

// The outer supervisor has the children x, inner and y. The inner supervisor has the children a and
// b.
class NestedSupervisors : public testing::Test {
 protected:
  NestedSupervisors() {
    auto spec = make_spec(world.node(), script, "x");
    spec.name = "outer";
    child_spec nested;
    nested.name = "inner";
    nested.start = [this](caf::actor_system& system) {
      inner = spawn_supervisor(system, world.node(), make_spec(world.node(), script, "ab"));
      return inner.root;
    };
    spec.children.push_back(std::move(nested));
    spec.children.push_back(make_child(world.node(), script, "y"));
    outer = spawn_supervisor(world.system(), world.node(), std::move(spec));
    world.run();
  }
  ~NestedSupervisors() override {
    kill_now(outer.root);
    outer = inner = {};
    world.run();
  }
  std::string take_trace() { return std::exchange(script->trace, {}); }

  manual_node world;
  child_script_ptr script = std::make_shared<child_script>();
  supervisor_handle outer;
  supervisor_handle inner;
};

TEST_F(NestedSupervisors, StopInReverseOrderAcrossLevels) {
  take_trace();
  caf::anon_send_exit(outer.root, caf::exit_reason::user_shutdown);
  world.run();
  EXPECT_EQ(take_trace(), "~y-y~b-b~a-a~x-x");
}

TEST_F(NestedSupervisors, HandleAFailureAtTheLowestLevel) {
  take_trace();
  crash(inner.children->find("a"));
  world.advance(seconds{1});
  EXPECT_EQ(take_trace(), "-a+a");
  EXPECT_EQ(outer.children->start_count("inner"), 1u);
}

TEST_F(NestedSupervisors, EscalateToParentWhichRestartsSubtree) {
  for (int i = 0; i < 4; ++i) {
    crash(inner.children->find("a"));
    if (i == 3) take_trace();
    world.advance(seconds{1});
  }
  EXPECT_EQ(take_trace(), "-a~b-b+a+b");
  EXPECT_EQ(outer.children->start_count("inner"), 2u);
  EXPECT_EQ(outer.children->start_count("x"), 1u);
}

TEST_F(NestedSupervisors, AllExitWhenRootIsKilled) {
  take_trace();
  kill_now(outer.root);
  world.run();
  auto ends = take_trace();
  std::sort(ends.begin(), ends.end());
  EXPECT_EQ(ends, "----abxy");
}

}  // namespace
}  // namespace understudy::test
