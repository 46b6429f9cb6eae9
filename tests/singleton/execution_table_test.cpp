#include "actors/singleton/execution_table.hpp"

#include <gtest/gtest.h>

namespace understudy::singletons {
namespace {

using standing = execution_table::request_state;
using message::SingletonOutcome;

request_id id(std::uint64_t sequence, std::uint64_t origin = 7) {
  return {{{1}, origin}, {sequence}};
}

TEST(ExecutionBook, ARequestIsFreshOnceThenUnderWayThenEnded) {
  execution_table book;
  ASSERT_EQ(book.lookup(id(1), {1}), standing::unseen);
  book.mark_started(id(1));
  EXPECT_EQ(book.lookup(id(1), {1}), standing::in_progress);
  EXPECT_EQ(book.find_result(id(1)), nullptr);
  EXPECT_TRUE(book.complete(id(1), {.reply = "abc"}));
  ASSERT_EQ(book.lookup(id(1), {1}), standing::completed);
  EXPECT_EQ(book.find_result(id(1))->reply, "abc");
}

TEST(ExecutionBook, EndsARequestOnce) {
  execution_table book;
  (void)book.lookup(id(1), {1});
  book.mark_started(id(1));
  EXPECT_TRUE(book.complete(id(1), {.reply = "first"}));
  EXPECT_FALSE(book.complete(id(1), {.reply = "second"}));
  EXPECT_FALSE(book.complete(id(2), {})) << "never begun";
  EXPECT_EQ(book.find_result(id(1))->reply, "first");
}

TEST(ExecutionBook, WhatTheOriginHasTheOutcomeOfIsLateAndForgotten) {
  execution_table book;
  for (std::uint64_t i = 1; i <= 3; ++i) {
    (void)book.lookup(id(i), {1});
    book.mark_started(id(i));
    book.complete(id(i), {.reply = "1234"});
  }
  EXPECT_EQ(book.bytes(), 12u);
  EXPECT_EQ(book.lookup(id(4), {3}), standing::unseen);
  EXPECT_EQ(book.bytes(), 4u);
  EXPECT_EQ(book.lookup(id(2), {1}), standing::stale) << "an old copy does not open it again";
  EXPECT_EQ(book.lookup(id(3), {1}), standing::completed);
}

TEST(ExecutionBook, OriginsDoNotShareSequences) {
  execution_table book;
  (void)book.lookup(id(1, 7), {1});
  book.mark_started(id(1, 7));
  EXPECT_EQ(book.lookup(id(1, 8), {1}), standing::unseen) << "the proxy of a restarted node";
}

TEST(ExecutionBook, TakesNothingInBeyondItsBounds) {
  execution_table book{{.origins_max = 1, .requests_max = 2, .bytes_max = 100}};
  for (std::uint64_t i = 1; i <= 2; ++i) {
    (void)book.lookup(id(i), {1});
    book.mark_started(id(i));
  }
  EXPECT_EQ(book.lookup(id(3), {1}), standing::full);
  EXPECT_EQ(book.lookup(id(1, 8), {1}), standing::full);
  EXPECT_EQ(book.lookup(id(3), {2}), standing::unseen) << "the first is done with";
}

TEST(ExecutionBook, AnAnswerThatDoesNotFitIsUnknownToACopy) {
  execution_table book{{.bytes_max = 5}};
  (void)book.lookup(id(1), {1});
  book.mark_started(id(1));
  EXPECT_TRUE(book.complete(id(1), {.reply = "123456"}));
  EXPECT_EQ(book.find_result(id(1))->outcome, SingletonOutcome::UNKNOWN);
  EXPECT_EQ(book.bytes(), 0u);
}

}  // namespace
}  // namespace understudy::singletons
