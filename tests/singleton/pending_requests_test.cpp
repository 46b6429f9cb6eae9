#include "actors/singleton/pending_requests.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::singletons {
namespace {

using namespace std::chrono_literals;
using message::SingletonOutcome;
using testing::ElementsAre;
using testing::IsEmpty;
using meaning = pending_requests::reply_action;
using change = instance_locator::change;

time_point at(duration since_start) {
  return time_point{1h + since_start};
}
request_sequence number(std::uint64_t n) {
  return {n};
}
const instance_address on_a{{1}, 11, {{1}, {9}}};
const instance_address on_b{{2}, 22, {{2}, {9}}};
const instance_address again_on_a{{1}, 12, {{1}, {9}}};

// -- live_view

TEST(LiveView, KnowsTheNewestEpochAndForgetsNoOlderOneBackIn) {
  instance_locator view{400ms};
  EXPECT_TRUE(view.live_instance(at(0ms)).none());
  EXPECT_EQ(view.observe(on_a, true, at(0ms)), change::started);
  EXPECT_EQ(view.live_instance(at(0ms)), on_a);
  EXPECT_EQ(view.observe(on_b, true, at(1ms)), change::started);
  EXPECT_EQ(view.observe(on_a, true, at(2ms)), change::none) << "a late copy";
  EXPECT_EQ(view.observe(on_a, false, at(3ms)), change::none);
  EXPECT_EQ(view.live_instance(at(3ms)), on_b);
}

TEST(LiveView, AnEpochThatTheClusterHasForgottenIsForgottenInTheEnd) {
  instance_locator view{400ms};
  (void)view.observe(on_b, true, at(0ms));
  EXPECT_EQ(view.observe(on_a, true, at(1999ms)), change::none);
  EXPECT_EQ(view.observe(on_a, true, at(2000ms)), change::started);
  EXPECT_EQ(view.live_instance(at(2000ms)), on_a);
}

TEST(LiveView, OneThatIsNotHeardIsNotTrustedWithMore) {
  instance_locator view{400ms};
  (void)view.observe(on_a, true, at(0ms));
  EXPECT_FALSE(view.live_instance(at(399ms)).none());
  EXPECT_TRUE(view.live_instance(at(400ms)).none());
  EXPECT_EQ(view.newest(), on_a);
  EXPECT_EQ(view.observe(on_a, true, at(500ms)), change::none);
  EXPECT_EQ(view.live_instance(at(500ms)), on_a);
}

TEST(LiveView, AnInstanceThatEndedMakesRoomForAnotherOfItsEpoch) {
  instance_locator view{400ms};
  (void)view.observe(on_a, true, at(0ms));
  EXPECT_EQ(view.observe(again_on_a, true, at(1ms)), change::none) << "the first is there still";
  EXPECT_EQ(view.observe(on_a, false, at(2ms)), change::stopped);
  EXPECT_TRUE(view.live_instance(at(2ms)).none());
  EXPECT_EQ(view.observe(on_a, false, at(3ms)), change::none) << "twice";
  EXPECT_EQ(view.observe(again_on_a, true, at(4ms)), change::started);
}

TEST(LiveView, AHostThatTakesNoMoreIsLostUntilItAnnouncesAgain) {
  instance_locator view{400ms};
  (void)view.observe(on_a, true, at(0ms));
  view.mark_stopped(on_b.instance);
  EXPECT_FALSE(view.live_instance(at(1ms)).none());
  view.mark_stopped(on_a.instance);
  EXPECT_TRUE(view.live_instance(at(1ms)).none());
  EXPECT_EQ(view.observe(on_a, true, at(2ms)), change::started);
}

// -- request_book

TEST(RequestBook, ARequestWaitsIsSentAndEndsWithItsAnswer) {
  pending_requests book{{}};
  book.add({1}, at(5s));
  book.add({2}, at(5s));
  EXPECT_THAT(book.unsent(), ElementsAre(number(1), number(2)));
  book.mark_sent({1}, on_a, at(0ms));
  EXPECT_THAT(book.unsent(), ElementsAre(number(2)));
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::DONE), meaning::complete);
  book.erase({1});
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::DONE), meaning::ignore) << "twice";
  EXPECT_EQ(book.first_open({3}), number(2));
  book.erase({2});
  EXPECT_EQ(book.first_open({3}), number(3));
}

TEST(RequestBook, AnAnswerOfAnInstanceItWasNotSentToMeansNothing) {
  pending_requests book{{}};
  book.add({1}, at(5s));
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::DONE), meaning::ignore);
  book.mark_sent({1}, on_b, at(0ms));
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::DONE), meaning::ignore);
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::NOT_ACCEPTED), meaning::ignore);
}

TEST(RequestBook, OnlyWhatWasNotTakenGoesToAnother) {
  pending_requests book{{}};
  book.add({1}, at(5s));
  book.mark_sent({1}, on_a, at(0ms));
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::NOT_ACCEPTED), meaning::requeue);
  EXPECT_THAT(book.unsent(), ElementsAre(number(1)));
  book.mark_sent({1}, on_b, at(1ms));
  EXPECT_EQ(book.on_reply({1}, on_a.instance, SingletonOutcome::UNKNOWN), meaning::ignore);
  EXPECT_EQ(book.on_reply({1}, on_b.instance, SingletonOutcome::DONE), meaning::complete);
}

TEST(RequestBook, TheDeadlineRejectsWhatNobodyHasAndLeavesTheRestUnknown) {
  pending_requests book{{}};
  book.add({1}, at(1s));
  book.add({2}, at(1s));
  book.mark_sent({2}, on_a, at(0ms));
  const auto due = book.check_timeouts(at(1s), on_a);
  EXPECT_THAT(due.rejected, ElementsAre(number(1)));
  EXPECT_THAT(due.unknown, ElementsAre(number(2)));
}

TEST(RequestBook, AsksAgainLessAndLessOften) {
  pending_requests book{{.retry_interval = 100ms}};
  book.add({1}, at(5s));
  book.mark_sent({1}, on_a, at(0ms));
  EXPECT_THAT(book.check_timeouts(at(99ms), on_a).resend, IsEmpty());
  EXPECT_THAT(book.check_timeouts(at(100ms), on_a).resend, ElementsAre(number(1)));
  book.mark_sent({1}, on_a, at(100ms));
  EXPECT_THAT(book.check_timeouts(at(299ms), on_a).resend, IsEmpty());
  EXPECT_THAT(book.check_timeouts(at(300ms), on_a).resend, ElementsAre(number(1)));
}

TEST(RequestBook, WhoseHostIsSilentAfterAFailoverIsUnknownSoon) {
  pending_requests book{{.failover_grace = 500ms}};
  book.add({1}, at(60s));
  book.mark_sent({1}, on_a, at(0ms));
  EXPECT_THAT(book.check_timeouts(at(10s), on_a).unknown, IsEmpty()) << "no other is live";
  EXPECT_THAT(book.check_timeouts(at(11s), on_b).unknown, IsEmpty()) << "its host may answer yet";
  EXPECT_THAT(book.check_timeouts(at(11s + 500ms), on_b).unknown, ElementsAre(number(1)));
}

TEST(RequestBook, IsFullAtItsBound) {
  pending_requests book{{.requests_max = 1}};
  EXPECT_FALSE(book.is_full());
  book.add({1}, at(1s));
  EXPECT_TRUE(book.is_full());
  EXPECT_THAT(book.all(), ElementsAre(std::pair{number(1), false}));
}

}  // namespace
}  // namespace understudy::singletons
