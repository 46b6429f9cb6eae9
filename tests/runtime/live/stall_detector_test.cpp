// Unit tests for the stall detector, with a manual clock. The tests check which handler the
// detector reports when the event loop stalls.
#include "runtime/live/output/live_log_sink.hpp"
#include "runtime/live/posix/stall_detector.hpp"
#include "tests/actors/heartbeat/monitored_node.hpp"

#include <capnp/message.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

struct captured_log_lines final : log_sink {
  std::vector<std::string> lines;
  void write(severity level, std::string_view what,
             std::initializer_list<log_field> fields) override {
    lines.push_back(format_log_line({}, level, what, fields));
  }
};

struct StallDetector : testing::Test {
  StallDetector() {
    auto context = std::make_shared<node_context>();
    context->name = "a";
    context->ports.clock = time;
    context->ports.log = log;
    node = context;
    detector.on_loop_iteration(time->now());
    advance_and_check();
  }
  void advance_and_check(duration after = 50ms) {
    time->move_to(time->now() + after);
    (void)detector.check(*node);
  }
  void begin_handler(const char* label, std::string_view key = {}) {
    running = running_work::of_request(label, key, sender_id::program);
    detector.begin_handler(running);
  }
  void check_repeatedly_for(duration length) {
    for (duration passed{0}; passed < length; passed += 50ms) advance_and_check();
  }

  std::shared_ptr<movable_clock> time = std::make_shared<movable_clock>();
  std::shared_ptr<captured_log_lines> log = std::make_shared<captured_log_lines>();
  node_ptr node;
  running_work running;
  unsigned aborts = 0;
  std::uint64_t resident_mib = 100;
  std::uint64_t mib_of_other_threads = 0;
  stall_detector detector{[this] { ++aborts; },
                          {},
                          {1024u << 20, [this] { return resident_mib << 20; },
                           [this](pid_t) { return (resident_mib - mib_of_other_threads) << 20; }}};
};

TEST_F(StallDetector, ReportsTheSlowHandler) {
  begin_handler("Add of kv");
  check_repeatedly_for(1200ms);
  detector.end_handler(nullptr);
  begin_handler("Get of kv");
  detector.end_handler(nullptr);
  detector.on_loop_iteration(time->now());
  check_repeatedly_for(200ms);
  ASSERT_EQ(log->lines.size(), 2u);
  EXPECT_THAT(log->lines[0], HasSubstr("a has been busy with Add of kv for 1"));
  EXPECT_THAT(log->lines[1], HasSubstr("slow_handler handler=\"Add of kv\" took_ms=1"));
}

TEST_F(StallDetector, NamesTheContentOfASlowRequestWithoutAKey) {
  capnp::MallocMessageBuilder message;
  message.getRoot<capnp::AnyPointer>().setAs<capnp::Text>("poison");
  const auto body = message.getRoot<capnp::AnyPointer>().asReader();
  const request_content content{body};
  const auto work = running_work::of_content("Add of kv", sender_id::program, content);
  detector.begin_handler(work);
  check_repeatedly_for(1s);

  const auto blocking = detector.find_blocking_handler(*node);
  detector.end_handler(nullptr);
  ASSERT_TRUE(blocking);
  EXPECT_EQ(blocking->subject.key, running_work::of_request("", {}, {}, body).subject.key);
}

TEST_F(StallDetector, AbortsAHandlerJustBeforeItHasUsedUpTheMemory) {
  begin_handler("Add of kv");
  for (; aborts == 0 && resident_mib < 1024; resident_mib += 10) {
    advance_and_check(5ms);
    if (resident_mib != 500) continue;
    EXPECT_EQ(detector.time_until_next_check(), 5ms);
  }
  EXPECT_THAT(resident_mib, testing::AllOf(testing::Gt(720u), testing::Lt(820u)));
  EXPECT_THAT(log->lines, ElementsAre(HasSubstr("the handler Add of kv keeps allocating")));
}

TEST_F(StallDetector, DoesNotAbortANodeThatIsMerelyFull) {
  // Many handlers fill the node, and then one builds the largest reply.
  for (; resident_mib < 860; resident_mib += 40) {
    begin_handler("Add of kv");
    advance_and_check();
  }
  begin_handler("Get of kv");
  for (; resident_mib <= 1020; resident_mib += 40) advance_and_check();
  EXPECT_EQ(aborts, 0u);
}

TEST_F(StallDetector, DoesNotBlameAHandlerForTheMemoryOfAJob) {
  begin_handler("Add of kv");
  for (; resident_mib < 1024; resident_mib += 10) {
    advance_and_check(5ms);
    mib_of_other_threads += 10;
  }
  EXPECT_EQ(aborts, 0u);
}

TEST_F(StallDetector, AbortsALoopOfShortMergesAndBlamesItsHandler) {
  const running_work merge{.handler = "merge of Cart", .is_subroutine = true};
  begin_handler("on_commit");
  for (int i = 0; aborts == 0 && i < 150; ++i) {
    detector.begin_handler(merge);
    advance_and_check();
    begin_handler("on_commit");
    advance_and_check();
  }
  EXPECT_THAT(log->lines, testing::Contains(HasSubstr("the handler on_commit has not returned")));
}

TEST_F(StallDetector, BlamesAMergeThatHangsAndNotItsHandler) {
  const running_work merge{.handler = "merge of Cart", .is_subroutine = true};
  begin_handler("on_commit");
  advance_and_check();
  detector.begin_handler(merge);
  check_repeatedly_for(11s);
  EXPECT_THAT(log->lines, testing::Contains(HasSubstr("merge of Cart has not returned")));
}

TEST_F(StallDetector, NamesTheKeyOfASlowEntity) {
  for (const auto& key : {std::string{"lot-7"}, std::string(65, 'k')}) {
    begin_handler("Bid to auction", key);
    check_repeatedly_for(200ms);
  }
  detector.end_handler(nullptr);
  advance_and_check();
  ASSERT_EQ(log->lines.size(), 2u);
  EXPECT_THAT(log->lines[0], HasSubstr("auction\" key=lot-7 took_ms="));
  EXPECT_THAT(log->lines[1], HasSubstr(" key=" + std::string(64, 'k') + "... took_ms="));
}

// On a busy machine, the detector's own thread runs late. A short handler that happens to be
// running at that time must not be reported.
TEST_F(StallDetector, DoesNotBlameAHandlerForItsOwnDelay) {
  begin_handler("Get of kv");
  advance_and_check();
  detector.end_handler(nullptr);
  begin_handler("Add of kv");
  detector.on_loop_iteration(time->now());
  advance_and_check(300ms);
  detector.end_handler(nullptr);
  detector.on_loop_iteration(time->now());
  advance_and_check(300ms);
  EXPECT_THAT(log->lines, IsEmpty());
}

// After SIGSTOP or a suspended virtual machine, the loop has not run, but no handler caused the
// stall.
TEST_F(StallDetector, DistinguishesAProcessPauseFromASlowHandler) {
  advance_and_check(20s);
  advance_and_check();
  EXPECT_THAT(log->lines, ElementsAre(HasSubstr("a did not run for 20000 ms")));
  detector.on_loop_iteration(time->now());
  begin_handler("Add of kv");
  advance_and_check();
  advance_and_check(700ms);
  detector.end_handler(nullptr);
  advance_and_check();
  EXPECT_EQ(log->lines.size(), 1u) << log->lines.back();
  begin_handler("Add of kv");
  check_repeatedly_for(1200ms);
  EXPECT_THAT(log->lines.back(), HasSubstr("a has been busy with Add of kv for 1"));
}

TEST_F(StallDetector, EndsTheProcessWhenOneHandlerReachesItsTimeout) {
  begin_handler("Add of kv");
  check_repeatedly_for(9s);
  begin_handler("Add of kv");  // The next invocation starts from zero.
  check_repeatedly_for(9s);
  EXPECT_EQ(aborts, 0u);
  check_repeatedly_for(2s);
  EXPECT_EQ(aborts, 1u);
  EXPECT_THAT(log->lines, testing::Contains(HasSubstr("the handler Add of kv has not returned")));
}

TEST_F(StallDetector, DoesNotEndTheProcessForAPauseASlowDiskOrItsOwnWork) {
  check_repeatedly_for(40s);
  begin_handler("Add of kv");
  check_repeatedly_for(5s);
  advance_and_check(60s);
  {
    const disk_wait_scope reading;
    check_repeatedly_for(60s);
  }
  check_repeatedly_for(4s);
  EXPECT_EQ(aborts, 0u);
  check_repeatedly_for(2s);
  EXPECT_EQ(aborts, 1u);
}

TEST_F(StallDetector, ChargesReadsThatTakeCpuTimeInsteadOfWaiting) {
  std::const_pointer_cast<node_context>(node)->timing.stall_timeout = 50ms;
  begin_handler("Sweep of kv");
  const disk_wait_scope reading;
  for (int i = 0; i < 15; ++i) {
    const auto until = std::clock() + CLOCKS_PER_SEC / 80;
    while (std::clock() < until) continue;
    advance_and_check(10ms);
  }
  EXPECT_EQ(aborts, 1u);
}

// A single loop iteration runs many short handlers.
TEST_F(StallDetector, ReportsManyShortHandlersWithoutNamingOne) {
  for (int i = 0; i < 22; ++i) {
    begin_handler("Get of kv");
    advance_and_check();
    detector.end_handler(nullptr);
  }
  EXPECT_THAT(log->lines, ElementsAre(HasSubstr("a has been busy with many short handlers for 1")));
}

}  // namespace
}  // namespace understudy::test
