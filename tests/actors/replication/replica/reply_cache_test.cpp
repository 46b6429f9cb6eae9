// Unit tests for `reply_cache`, which deduplicates the requests of client sessions: request states,
// eviction and limits.
#include "actors/replication/replica/requests/reply_cache.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using request_state = reply_cache::request_state;

reply_cache::cached_reply reply(std::string text) {
  return {message::Outcome::DONE, message::Reason::NONE, {}, std::move(text)};
}

TEST(ReplyCache, KeepsReplyUntilClientAcknowledges) {
  reply_cache cache{100};
  const auto session = cache.open();
  EXPECT_EQ(cache.state_of(session, {1}), request_state::fresh);
  cache.complete(session, {1}, reply("one"));
  EXPECT_EQ(cache.state_of(session, {1}), request_state::completed);
  EXPECT_EQ(cache.find(session, {1})->body, "one");
  cache.advance(session, {2});
  EXPECT_EQ(cache.state_of(session, {1}), request_state::stale);
  EXPECT_EQ(cache.find(session, {1}), nullptr);
  EXPECT_EQ(cache.bytes(), 0u);
}

TEST(ReplyCache, TracksInFlightRequests) {
  reply_cache cache{100};
  const auto session = cache.open();
  cache.start(session, {1});
  EXPECT_EQ(cache.state_of(session, {1}), request_state::in_flight);
  EXPECT_EQ(cache.find(session, {1}), nullptr);
  cache.complete(session, {1}, reply("one"));
  EXPECT_EQ(cache.state_of(session, {1}), request_state::completed);
  cache.advance(session, {2});
  EXPECT_EQ(cache.bytes(), 0u);
}

TEST(ReplyCache, RejectsUnknownSessions) {
  reply_cache cache{100};
  EXPECT_EQ(cache.state_of({7}, {1}), request_state::unknown_session);
  cache.complete({7}, {1}, reply("x"));
  EXPECT_EQ(cache.sessions(), 0u);
}

TEST(ReplyCache, EvictsLeastRecentlyUsedSession) {
  reply_cache cache{100, {.sessions_max = 2}};
  const auto one = cache.open();
  const auto two = cache.open();
  cache.advance(one, {1});
  const auto three = cache.open();
  EXPECT_TRUE(cache.contains(one));
  EXPECT_FALSE(cache.contains(two));
  EXPECT_TRUE(cache.contains(three));
}

TEST(ReplyCache, EvictsWholeSessionsAtByteLimit) {
  reply_cache cache{100, {.bytes_max = 1000}};
  const auto one = cache.open();
  const auto two = cache.open();
  cache.complete(one, {1}, reply(std::string(400, 'x')));
  cache.complete(two, {1}, reply(std::string(400, 'x')));
  EXPECT_FALSE(cache.contains(one))
      << "the whole session must be evicted, so that a retry is rejected and not executed twice";
  EXPECT_TRUE(cache.contains(two));
  cache.complete(two, {2}, reply(std::string(900, 'x')));
  EXPECT_FALSE(cache.contains(two));
  EXPECT_EQ(cache.bytes(), 0u);
}

TEST(ReplyCache, LimitsRequestsPerSession) {
  reply_cache cache{100, {.requests_max = 2}};
  const auto session = cache.open();
  cache.start(session, {1});
  cache.start(session, {2});
  EXPECT_EQ(cache.state_of(session, {3}), request_state::session_full);
  EXPECT_EQ(cache.state_of(session, {2}), request_state::in_flight);
}

TEST(ReplyCache, CheckDecidesBetweenExecutionAndCachedReply) {
  reply_cache cache{100, {.requests_max = 2}};
  const auto session = cache.open();
  EXPECT_TRUE(cache.check(session, {1}).should_execute);
  cache.complete(session, {1}, reply("one"));
  EXPECT_FALSE(cache.check(session, {1}).should_execute);
  EXPECT_EQ(cache.check(session, {1}).cached->body, "one");
  EXPECT_EQ(cache.check({7}, {1}).cached->reason, message::Reason::SESSION_EXPIRED);
  cache.start(session, {2});
  const auto crowded = cache.check(session, {3});
  EXPECT_FALSE(crowded.should_execute);
  EXPECT_EQ(crowded.cached, nullptr)
      << "the request must not be rejected, because a duplicate could still be executed";
}

TEST(ReplyCache, NeverAssignsSessionZero) {
  reply_cache cache{0};
  EXPECT_FALSE(cache.open().is_none());
}

}  // namespace
}  // namespace understudy
