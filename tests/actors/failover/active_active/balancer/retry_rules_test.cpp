// Unit tests for the pure rules that decide whether a call goes to a further instance.
#include "actors/failover/active_active/balancer/retry_rules.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

using enum answer_source;

using namespace std::chrono_literals;

const spread_call ordinary_call{.is_idempotent = false};
const spread_call idempotent_call{.is_idempotent = true};

TEST(RetryRules, PassOnEachCallThatNoHandlerHasSeen) {
  const call_outcome refusal{outcome_kind::rejected, message::Reason::OVERLOADED};
  EXPECT_EQ(effect_of_answer(ordinary_call, refusal, host), answer_effect::goes_on);
  EXPECT_EQ(effect_of_answer(ordinary_call, refusal, handler), answer_effect::ends_call);
  EXPECT_EQ(effect_of_answer(idempotent_call, refusal, handler), answer_effect::goes_on);
}

TEST(RetryRules, NeverPassOnAHandlersRejectionOrAParkedRequest) {
  for (const auto reason : {message::Reason::FAILED, message::Reason::PARKED})
    EXPECT_EQ(effect_of_answer(idempotent_call, {outcome_kind::rejected, reason}, handler),
              answer_effect::ends_call);
}

TEST(RetryRules, RepeatOnlyAnIdempotentCallWhoseInstanceIsGone) {
  for (const auto reason : {message::Reason::STOPPING, message::Reason::SESSION_EXPIRED}) {
    const call_outcome gone{outcome_kind::unknown, reason};
    EXPECT_EQ(effect_of_answer(idempotent_call, gone, handler), answer_effect::repeats);
    EXPECT_EQ(effect_of_answer(ordinary_call, gone, handler), answer_effect::ends_call);
  }
  const call_outcome thrown{outcome_kind::unknown, message::Reason::INTERNAL_ERROR};
  EXPECT_EQ(effect_of_answer(idempotent_call, thrown, handler), answer_effect::ends_call);
}

TEST(RetryRules, CallIsOverdueAfterQuarterOfTimeout) {
  const spread_call sent{.timeout = 1s, .sent_at = time_point{1h}};
  EXPECT_FALSE(is_overdue(sent, sent.sent_at + 249ms));
  EXPECT_TRUE(is_overdue(sent, sent.sent_at + 250ms));
}

}  // namespace
}  // namespace understudy
