// Unit tests for `execution_table`, which deduplicates the requests to a singleton instance.
#include "actors/singleton/execution_table.hpp"

#include <gtest/gtest.h>

namespace understudy::singletons {
namespace {

using request_state = execution_table::request_state;
using message::SingletonOutcome;

request_id id(std::uint64_t sequence, std::uint64_t origin = 7) {
  return {{{1}, origin}, {sequence}};
}

TEST(ExecutionTable, RequestIsUnseenThenInProgressThenCompleted) {
  execution_table table;
  ASSERT_EQ(table.lookup(id(1), {1}), request_state::unseen);
  table.mark_started(id(1));
  EXPECT_EQ(table.lookup(id(1), {1}), request_state::in_progress);
  EXPECT_EQ(table.find_result(id(1)), nullptr);
  EXPECT_TRUE(table.complete(id(1), {.reply = "abc"}));
  ASSERT_EQ(table.lookup(id(1), {1}), request_state::completed);
  EXPECT_EQ(table.find_result(id(1))->reply, "abc");
}

TEST(ExecutionTable, CompletesRequestOnlyOnce) {
  execution_table table;
  (void)table.lookup(id(1), {1});
  table.mark_started(id(1));
  EXPECT_TRUE(table.complete(id(1), {.reply = "first"}));
  EXPECT_FALSE(table.complete(id(1), {.reply = "second"}));
  EXPECT_FALSE(table.complete(id(2), {})) << "the request was never started";
  EXPECT_EQ(table.find_result(id(1))->reply, "first");
}

TEST(ExecutionTable, EvictsAcknowledgedRequestsAndReportsThemStale) {
  execution_table table;
  for (std::uint64_t i = 1; i <= 3; ++i) {
    (void)table.lookup(id(i), {1});
    table.mark_started(id(i));
    table.complete(id(i), {.reply = "1234"});
  }
  EXPECT_EQ(table.bytes(), 12u);
  EXPECT_EQ(table.lookup(id(4), {3}), request_state::unseen);
  EXPECT_EQ(table.bytes(), 4u);
  EXPECT_EQ(table.lookup(id(2), {1}), request_state::stale)
      << "a delayed duplicate must not reopen the request";
  EXPECT_EQ(table.lookup(id(3), {1}), request_state::completed);
}

TEST(ExecutionTable, OriginsDoNotShareSequences) {
  execution_table table;
  (void)table.lookup(id(1, 7), {1});
  table.mark_started(id(1, 7));
  EXPECT_EQ(table.lookup(id(1, 8), {1}), request_state::unseen) << "the proxy of a restarted node";
}

TEST(ExecutionTable, ReportsFullAtLimits) {
  execution_table table{{.origins_max = 1, .requests_max = 2, .bytes_max = 100}};
  for (std::uint64_t i = 1; i <= 2; ++i) {
    (void)table.lookup(id(i), {1});
    table.mark_started(id(i));
  }
  EXPECT_EQ(table.lookup(id(3), {1}), request_state::full);
  EXPECT_EQ(table.lookup(id(1, 8), {1}), request_state::full);
  EXPECT_EQ(table.lookup(id(3), {2}), request_state::unseen)
      << "request 1 is acknowledged, which frees a slot";
}

TEST(ExecutionTable, DuplicateGetsUnknownIfReplyWasTooLargeToCache) {
  execution_table table{{.bytes_max = 5}};
  (void)table.lookup(id(1), {1});
  table.mark_started(id(1));
  EXPECT_TRUE(table.complete(id(1), {.reply = "123456"}));
  EXPECT_EQ(table.find_result(id(1))->outcome, SingletonOutcome::UNKNOWN);
  EXPECT_EQ(table.bytes(), 0u);
}

}  // namespace
}  // namespace understudy::singletons
