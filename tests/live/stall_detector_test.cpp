// Which handler is blamed for a node whose loop had no turn.
#include "runtime/live/output/live_log_sink.hpp"
#include "runtime/live/stall_detector.hpp"
#include "tests/health/manual_node.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

struct told_lines final : log_sink {
  std::vector<std::string> lines;
  void write(severity level, std::string_view what,
             std::initializer_list<log_field> fields) override {
    lines.push_back(format_log_line({}, level, what, fields));
  }
};

struct LoopWatch : testing::Test {
  LoopWatch() {
    auto context = std::make_shared<node_context>();
    context->name = "a";
    context->ports.clock = time;
    context->ports.log = log;
    context->metrics = std::make_shared<understudy::metrics>();
    node = context;
    watch.on_loop_iteration(time->now());
    look();
  }
  void look(duration after = 50ms) {
    time->move_to(time->now() + after);
    (void)watch.check(*node);
  }
  void look_for(duration length) {
    for (duration passed{0}; passed < length; passed += 50ms) look();
  }

  std::shared_ptr<manual_clock> time = std::make_shared<manual_clock>();
  std::shared_ptr<told_lines> log = std::make_shared<told_lines>();
  node_ptr node;
  stall_detector watch;
};

TEST_F(LoopWatch, NamesTheHandlerThatTakesLong) {
  watch.set_current_handler("Add of kv");
  look_for(1200ms);
  watch.set_current_handler(nullptr);
  watch.set_current_handler("Get of kv");
  watch.set_current_handler(nullptr);
  watch.on_loop_iteration(time->now());
  look_for(200ms);
  ASSERT_EQ(log->lines.size(), 2u);
  EXPECT_THAT(log->lines[0], HasSubstr("a has been at Add of kv for 1"));
  EXPECT_THAT(log->lines[1], HasSubstr("slow_handler handler=\"Add of kv\" took_ms=1"));
}

// The machine was busy and the watching thread late: a handler that it saw by chance took no time.
TEST_F(LoopWatch, BlamesNobodyForItsOwnDelay) {
  watch.set_current_handler("Get of kv");
  look();
  watch.set_current_handler(nullptr);
  watch.set_current_handler("Add of kv");
  watch.on_loop_iteration(time->now());
  look(300ms);
  watch.set_current_handler(nullptr);
  watch.on_loop_iteration(time->now());
  look(300ms);
  EXPECT_THAT(log->lines, IsEmpty());
}

// SIGSTOP, or a virtual machine that was saved: the loop has had no turn, and no work is to blame.
TEST_F(LoopWatch, TellsAStoppedProcessFromWork) {
  look(20s);
  look();
  EXPECT_THAT(log->lines, ElementsAre(HasSubstr("a did not run for 20000 ms")));
  watch.on_loop_iteration(time->now());
  watch.set_current_handler("Add of kv");
  look();
  look(700ms);
  watch.set_current_handler(nullptr);
  look();
  EXPECT_EQ(log->lines.size(), 1u) << log->lines.back();
  watch.set_current_handler("Add of kv");
  look_for(1200ms);
  EXPECT_THAT(log->lines.back(), HasSubstr("a has been at Add of kv for 1"));
}

// One turn of many short requests.
TEST_F(LoopWatch, BlamesNoneOfManyRequests) {
  for (int i = 0; i < 22; ++i) {
    watch.set_current_handler("Get of kv");
    look();
    watch.set_current_handler(nullptr);
  }
  EXPECT_THAT(log->lines, ElementsAre(HasSubstr("a has been at many requests at once for 1")));
}

}  // namespace
}  // namespace understudy::test
