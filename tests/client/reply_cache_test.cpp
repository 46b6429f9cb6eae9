#include "actors/replica/reply_cache.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using standing = reply_cache::request_state;

reply_cache::cached_reply reply(std::string text) {
  return {message::Outcome::DONE, message::Reason::NONE, {}, std::move(text)};
}

TEST(AnswerTable, KeepsAnAnswerUntilItsClientHasIt) {
  reply_cache table{100};
  const auto session = table.open();
  EXPECT_EQ(table.state_of(session, {1}), standing::fresh);
  table.complete(session, {1}, reply("one"));
  EXPECT_EQ(table.state_of(session, {1}), standing::completed);
  EXPECT_EQ(table.find(session, {1})->body, "one");
  table.advance(session, {2});
  EXPECT_EQ(table.state_of(session, {1}), standing::stale);
  EXPECT_EQ(table.find(session, {1}), nullptr);
  EXPECT_EQ(table.bytes(), 0u);
}

TEST(AnswerTable, KnowsWhatIsUnderWay) {
  reply_cache table{100};
  const auto session = table.open();
  table.start(session, {1});
  EXPECT_EQ(table.state_of(session, {1}), standing::in_flight);
  EXPECT_EQ(table.find(session, {1}), nullptr);
  table.drop(session, {1});
  EXPECT_EQ(table.state_of(session, {1}), standing::fresh);
  EXPECT_EQ(table.bytes(), 0u);
}

TEST(AnswerTable, RefusesSessionsThatItDidNotOpen) {
  reply_cache table{100};
  EXPECT_EQ(table.state_of({7}, {1}), standing::unknown_session);
  table.complete({7}, {1}, reply("x"));
  EXPECT_EQ(table.sessions(), 0u);
}

TEST(AnswerTable, ForgetsTheSessionUsedLongestAgo) {
  reply_cache table{100, {.sessions_max = 2}};
  const auto one = table.open();
  const auto two = table.open();
  table.advance(one, {1});
  const auto three = table.open();
  EXPECT_TRUE(table.contains(one));
  EXPECT_FALSE(table.contains(two));
  EXPECT_TRUE(table.contains(three));
}

TEST(AnswerTable, ForgetsWholeSessionsForWantOfRoom) {
  reply_cache table{100, {.bytes_max = 1000}};
  const auto one = table.open();
  const auto two = table.open();
  table.complete(one, {1}, reply(std::string(400, 'x')));
  table.complete(two, {1}, reply(std::string(400, 'x')));
  EXPECT_FALSE(table.contains(one)) << "better refused than executed twice";
  EXPECT_TRUE(table.contains(two));
  table.complete(two, {2}, reply(std::string(900, 'x')));
  EXPECT_FALSE(table.contains(two));
  EXPECT_EQ(table.bytes(), 0u);
}

TEST(AnswerTable, BoundsTheRequestsOfASession) {
  reply_cache table{100, {.requests_max = 2}};
  const auto session = table.open();
  table.start(session, {1});
  table.start(session, {2});
  EXPECT_EQ(table.state_of(session, {3}), standing::session_full);
  EXPECT_EQ(table.state_of(session, {2}), standing::in_flight);
}

TEST(AnswerTable, SaysWhetherToExecuteOrWhatToAnswer) {
  reply_cache table{100, {.requests_max = 2}};
  const auto session = table.open();
  EXPECT_TRUE(table.check(session, {1}).should_execute);
  table.complete(session, {1}, reply("one"));
  EXPECT_FALSE(table.check(session, {1}).should_execute);
  EXPECT_EQ(table.check(session, {1}).cached->body, "one");
  EXPECT_EQ(table.check({7}, {1}).cached->reason, message::Reason::SESSION_EXPIRED);
  table.start(session, {2});
  const auto crowded = table.check(session, {3});
  EXPECT_FALSE(crowded.should_execute);
  EXPECT_EQ(crowded.cached, nullptr) << "refused now, a copy could be executed later";
}

TEST(AnswerTable, NeverGivesOutSessionZero) {
  reply_cache table{0};
  EXPECT_FALSE(table.open().is_none());
}

}  // namespace
}  // namespace understudy
