// Unit tests for the pure rules that decide the router's next step for a call: send, hedge, retry,
// resend, wait or expire.
#include "actors/failover/active_active/router/call.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

constexpr time_point call_start{1h};
constexpr call_timing times{.attempt_timeout = 200ms,
                            .hedge_delay = 5ms,
                            .budget_poll_interval = 10ms,
                            .unsent_retry_interval = 50ms};

call make_call(bool idempotent) {
  call c;
  c.idempotent = idempotent;
  c.submitted_at = call_start;
  c.deadline = call_start + 1s;
  return c;
}

call sent_to(std::size_t target, bool idempotent) {
  auto c = make_call(idempotent);
  c.attempts.push_back({.target = target, .session = {1}, .sequence = {1}, .sent_at = call_start});
  return c;
}

TEST(Call, IsSentWhenNoAttemptIsOpen) {
  EXPECT_EQ(next_step(make_call(false), call_start, times), call_step::send);
  EXPECT_EQ(next_step_at(make_call(false), call_start, times), call_start + 50ms);
  auto rejected_call = sent_to(0, false);
  rejected_call.attempts[0].rejected = true;
  EXPECT_EQ(next_step(rejected_call, call_start, times), call_step::send)
      << "a rejected attempt was certainly not executed";
}

TEST(Call, IsHedgedThenRetriedIfIdempotent) {
  auto c = sent_to(0, true);
  EXPECT_EQ(next_step(c, call_start + 4ms, times), call_step::wait);
  EXPECT_EQ(next_step_at(c, call_start, times), call_start + 5ms);
  EXPECT_EQ(next_step(c, call_start + 5ms, times), call_step::hedge);
  c.hedged = true;
  EXPECT_EQ(next_step(c, call_start + 5ms, times), call_step::wait);
  EXPECT_EQ(next_step_at(c, call_start + 5ms, times), call_start + 200ms);
  EXPECT_EQ(next_step(c, call_start + 200ms, times), call_step::retry);
}

TEST(Call, WaitsForTheNewestAttemptBeforeTheNextRetry) {
  auto c = sent_to(0, true);
  c.hedged = true;
  c.attempts[0].timed_out = true;
  c.attempts.push_back(
      {.target = 1, .session = {2}, .sequence = {1}, .sent_at = call_start + 200ms});
  EXPECT_EQ(next_step(c, call_start + 399ms, times), call_step::wait);
  EXPECT_EQ(next_step(c, call_start + 400ms, times), call_step::retry);
}

TEST(Call, IsRetriedOnceBudgetAllowsIfAllAttemptsTimedOut) {
  auto c = sent_to(0, true);
  c.attempts[0].timed_out = true;
  EXPECT_EQ(next_step(c, call_start + 1ms, times), call_step::retry);
  EXPECT_EQ(next_step_at(c, call_start + 1ms, times), call_start + 11ms);
}

TEST(Call, IsResentOnlyToSameNodeIfNotIdempotent) {
  auto c = sent_to(0, false);
  EXPECT_EQ(next_step(c, call_start + 199ms, times), call_step::wait);
  EXPECT_EQ(next_step(c, call_start + 200ms, times), call_step::resend);
  c.attempts[0].sent_at = call_start + 200ms;
  c.attempts[0].send_count = 2;
  EXPECT_EQ(next_step(c, call_start + 599ms, times), call_step::wait)
      << "the timeout doubles with each resend";
  EXPECT_EQ(next_step(c, call_start + 600ms, times), call_step::resend);
}

TEST(Call, ExpiresAtDeadline) {
  EXPECT_EQ(next_step(sent_to(0, true), call_start + 1s, times), call_step::expire);
  EXPECT_EQ(next_step(make_call(false), call_start + 1s, times), call_step::expire);
  EXPECT_EQ(next_step_at(sent_to(0, false), call_start + 950ms, times), call_start + 960ms);
  EXPECT_EQ(next_step_at(sent_to(0, false), call_start + 995ms, times), call_start + 1s);
}

TEST(Call, IsOverdueAfterQuarterOfTimeout) {
  EXPECT_FALSE(is_overdue(make_call(true), call_start + 249ms));
  EXPECT_TRUE(is_overdue(make_call(true), call_start + 250ms));
  auto c = sent_to(0, true);
  c.attempts.push_back(
      {.target = 1, .session = {2}, .sequence = {1}, .sent_at = call_start + 300ms});
  EXPECT_FALSE(is_overdue(c, call_start + 549ms));
  EXPECT_TRUE(is_overdue(c, call_start + 550ms));
}

TEST(Call, LimitsNumberOfAttempts) {
  auto c = sent_to(0, true);
  for (std::size_t i = 1; i < attempts_max; ++i) c.attempts.push_back(c.attempts[0]);
  EXPECT_EQ(next_step(c, call_start + 500ms, times), call_step::wait);
}

TEST(Call, TracksTriedAndPendingTargets) {
  auto c = sent_to(0, true);
  c.attempts.push_back({.target = 1, .session = {2}, .sequence = {1}, .sent_at = call_start});
  c.attempts[0].timed_out = true;
  EXPECT_FALSE(c.is_waiting_for(0));
  EXPECT_TRUE(c.is_waiting_for(1));
  EXPECT_TRUE(c.has_tried(0));
  EXPECT_FALSE(c.has_tried(2));
  EXPECT_EQ(c.latest_open_attempt()->target, 1u);
}

}  // namespace
}  // namespace understudy
