// Unit tests for the state of a singleton's proxy: `instance_locator` tracks the running instance,
// and `pending_requests` tracks the requests that have no outcome yet.
#include "actors/singleton/pending_requests.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace understudy::singletons {
namespace {

using namespace std::chrono_literals;
using message::SingletonOutcome;
using testing::ElementsAre;
using testing::IsEmpty;
using reply_action = pending_requests::reply_action;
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

// Tests of instance_locator.

TEST(InstanceLocator, FollowsNewestEpochAndIgnoresOlderEpochs) {
  instance_locator locator{400ms};
  EXPECT_TRUE(locator.live_instance(at(0ms)).none());
  EXPECT_EQ(locator.observe(on_a, true, at(0ms)), change::started);
  EXPECT_EQ(locator.live_instance(at(0ms)), on_a);
  EXPECT_EQ(locator.observe(on_b, true, at(1ms)), change::started);
  EXPECT_EQ(locator.observe(on_a, true, at(2ms)), change::none) << "a delayed announcement";
  EXPECT_EQ(locator.observe(on_a, false, at(3ms)), change::none);
  EXPECT_EQ(locator.live_instance(at(3ms)), on_b);
}

TEST(InstanceLocator, AcceptsOlderEpochAfterNewerEpochExpires) {
  instance_locator locator{400ms};
  (void)locator.observe(on_b, true, at(0ms));
  EXPECT_EQ(locator.observe(on_a, true, at(1999ms)), change::none);
  EXPECT_EQ(locator.observe(on_a, true, at(2000ms)), change::started);
  EXPECT_EQ(locator.live_instance(at(2000ms)), on_a);
}

TEST(InstanceLocator, InstanceIsNotLiveWithoutRecentAnnouncement) {
  instance_locator locator{400ms};
  (void)locator.observe(on_a, true, at(0ms));
  EXPECT_FALSE(locator.live_instance(at(399ms)).none());
  EXPECT_TRUE(locator.live_instance(at(400ms)).none());
  EXPECT_EQ(locator.newest(), on_a);
  EXPECT_EQ(locator.observe(on_a, true, at(500ms)), change::none);
  EXPECT_EQ(locator.live_instance(at(500ms)), on_a);
}

TEST(InstanceLocator, AcceptsNewInstanceInSameEpochAfterStop) {
  instance_locator locator{400ms};
  (void)locator.observe(on_a, true, at(0ms));
  EXPECT_EQ(locator.observe(again_on_a, true, at(1ms)), change::none)
      << "the first instance is still running";
  EXPECT_EQ(locator.observe(on_a, false, at(2ms)), change::stopped);
  EXPECT_TRUE(locator.live_instance(at(2ms)).none());
  EXPECT_EQ(locator.observe(on_a, false, at(3ms)), change::none) << "a duplicate announcement";
  EXPECT_EQ(locator.observe(again_on_a, true, at(4ms)), change::started);
}

TEST(InstanceLocator, InstanceMarkedStoppedIsLiveAfterNextAnnouncement) {
  instance_locator locator{400ms};
  (void)locator.observe(on_a, true, at(0ms));
  locator.mark_stopped(on_b.instance);
  EXPECT_FALSE(locator.live_instance(at(1ms)).none());
  locator.mark_stopped(on_a.instance);
  EXPECT_TRUE(locator.live_instance(at(1ms)).none());
  EXPECT_EQ(locator.observe(on_a, true, at(2ms)), change::started);
}

// Tests of pending_requests.

TEST(PendingRequests, RequestIsQueuedThenSentThenCompleted) {
  pending_requests pending{{}};
  pending.add({1}, at(5s));
  pending.add({2}, at(5s));
  EXPECT_THAT(pending.unsent(), ElementsAre(number(1), number(2)));
  pending.mark_sent({1}, on_a, at(0ms));
  EXPECT_THAT(pending.unsent(), ElementsAre(number(2)));
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::DONE), reply_action::complete);
  pending.erase({1});
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::DONE), reply_action::ignore)
      << "a duplicate reply";
  EXPECT_EQ(pending.first_open({3}), number(2));
  pending.erase({2});
  EXPECT_EQ(pending.first_open({3}), number(3));
}

TEST(PendingRequests, IgnoresReplyFromOtherInstance) {
  pending_requests pending{{}};
  pending.add({1}, at(5s));
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::DONE), reply_action::ignore);
  pending.mark_sent({1}, on_b, at(0ms));
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::DONE), reply_action::ignore);
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::NOT_ACCEPTED),
            reply_action::ignore);
}

TEST(PendingRequests, RequeuesOnlyRequestsThatWereNotAccepted) {
  pending_requests pending{{}};
  pending.add({1}, at(5s));
  pending.mark_sent({1}, on_a, at(0ms));
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::NOT_ACCEPTED),
            reply_action::requeue);
  EXPECT_THAT(pending.unsent(), ElementsAre(number(1)));
  pending.mark_sent({1}, on_b, at(1ms));
  EXPECT_EQ(pending.on_reply({1}, on_a.instance, SingletonOutcome::UNKNOWN), reply_action::ignore);
  EXPECT_EQ(pending.on_reply({1}, on_b.instance, SingletonOutcome::DONE), reply_action::complete);
}

TEST(PendingRequests, DeadlineRejectsUnsentAndMakesSentUnknown) {
  pending_requests pending{{}};
  pending.add({1}, at(1s));
  pending.add({2}, at(1s));
  pending.mark_sent({2}, on_a, at(0ms));
  const auto due = pending.check_timeouts(at(1s), on_a);
  EXPECT_THAT(due.rejected, ElementsAre(number(1)));
  EXPECT_THAT(due.unknown, ElementsAre(number(2)));
}

TEST(PendingRequests, ResendsWithExponentialBackoff) {
  pending_requests pending{{.retry_interval = 100ms}};
  pending.add({1}, at(5s));
  pending.mark_sent({1}, on_a, at(0ms));
  EXPECT_THAT(pending.check_timeouts(at(99ms), on_a).resend, IsEmpty());
  EXPECT_THAT(pending.check_timeouts(at(100ms), on_a).resend, ElementsAre(number(1)));
  pending.mark_sent({1}, on_a, at(100ms));
  EXPECT_THAT(pending.check_timeouts(at(299ms), on_a).resend, IsEmpty());
  EXPECT_THAT(pending.check_timeouts(at(300ms), on_a).resend, ElementsAre(number(1)));
}

TEST(PendingRequests, RequestIsUnknownAfterFailoverGracePeriod) {
  pending_requests pending{{.failover_grace = 500ms}};
  pending.add({1}, at(60s));
  pending.mark_sent({1}, on_a, at(0ms));
  EXPECT_THAT(pending.check_timeouts(at(10s), on_a).unknown, IsEmpty())
      << "no other instance is live";
  EXPECT_THAT(pending.check_timeouts(at(11s), on_b).unknown, IsEmpty())
      << "the old instance may still reply";
  EXPECT_THAT(pending.check_timeouts(at(11s + 500ms), on_b).unknown, ElementsAre(number(1)));
}

TEST(PendingRequests, IsFullAtLimit) {
  pending_requests pending{{.requests_max = 1}};
  EXPECT_FALSE(pending.is_full());
  pending.add({1}, at(1s));
  EXPECT_TRUE(pending.is_full());
  EXPECT_THAT(pending.all(), ElementsAre(std::pair{number(1), false}));
}

}  // namespace
}  // namespace understudy::singletons
