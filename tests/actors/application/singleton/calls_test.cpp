// Tests the rules that the calls to both placements share: timeouts, the end of an instance,
// at-most-once delivery, bounds, metrics and traces.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "runtime/node/telemetry/telemetry.hpp"
#include "tests/support/outside_call.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <stdexcept>

#include "tests/actors/application/singleton/tickets.capnp.h"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

struct call_desk;

/// What the instances of a `call_desk` share with the test.
struct call_record {
  std::map<std::uint64_t, int> executions;  ///< By Take.request.
  bool fails_to_start = false;
  duration work{};  ///< The time that the handler of Take needs.
  std::vector<span> spans;
  /// If set, replaces the handler of TakeLater.
  std::function<void(call_desk&, responder<Ticket>)> take_later;
  int jobs = 0;  ///< The jobs that have run.
};

struct call_desk : actor {
  using requests = list<Take, TakeLater, Hold, Crash>;
  using messages = list<Decline>;
  explicit call_desk(call_record* shared) : record(shared) {}

  void start() {
    if (record->fails_to_start) throw std::runtime_error{"crashed on purpose"};
  }
  void on(Take::Reader take, Ticket::Builder ticket) {
    ++record->executions[take.getRequest()];
    simulate_work(record->work);
    ticket.setRequest(take.getRequest());
  }
  void on(TakeLater::Reader take, responder<Ticket> response) {
    ++record->executions[take.getRequest()];
    if (record->take_later) return record->take_later(*this, response);
    after(std::chrono::milliseconds{take.getAfterMillis()}, [response] { response.reply(); });
  }
  /// Drops the responder, unless a reply of some size is asked for.
  void on(Hold::Reader hold, responder<Ticket> response) {
    if (const auto bytes = hold.getRejectionBytes(); bytes > 0)
      after(1ms,
            [response, bytes] { response.reply([&](auto ticket) { ticket.initNode(bytes); }); });
  }
  void on(Decline::Reader, responder<Ticket> response) {
    { const auto dropped = std::move(response); }
    throw rejected{"busy"};
  }
  void on(Crash::Reader) { throw std::runtime_error{"crashed on purpose"}; }

  void reply_from_job(const responder<Ticket>& response) {
    run_job([&jobs = record->jobs] { ++jobs; }).then([response](const auto& job) {
      job.done() ? response.reply() : response.reject(job.error_message());
    });
  }

  using actor::after, actor::call, actor::run_job;
  call_record* record;
};

struct call_placement {
  bool is_singleton;
  bool is_local;  ///< True if the caller is on the instance's node.
};

class ActorCalls : public testing::TestWithParam<call_placement> {
 protected:
  ActorCalls() {
    cluster.allow_failure("crashed on purpose");
    cluster.advance(3s);
    host = GetParam().is_singleton ? cluster.singleton_node("desk") : "c";
    if (!GetParam().is_singleton) desk = ref<call_desk>{host};
    home = GetParam().is_local ? host : host == "a" ? "b" : "a";
  }

  app make_app() {
    return {.name = "desk",
            .actors = {GetParam().is_singleton ? on_one_node<call_desk>("desk", &record)
                                               : on_each_node<call_desk>("desk", &record)},
            .on_span = [this](const span& each) { record.spans.push_back(each); }};
  }
  simulated_client& client() { return cluster.client_at(home); }
  call_result<Ticket> take(const submit_options& options = {}) {
    return client().call<Take>(
        desk, [this](auto request) { request.setRequest(++last_request); }, options);
  }
  call_result<Ticket> take_after(std::chrono::milliseconds delay, std::chrono::milliseconds limit) {
    const auto fill = [&](auto request) {
      request.setRequest(++last_request);
      request.setAfterMillis(static_cast<std::uint32_t>(delay.count()));
    };
    return client().call<TakeLater>(desk, fill, {.timeout = limit});
  }
  /// Returns a call that the instance has received, and holds for longer than any test.
  call_result<Ticket> held_call() {
    auto held = take_after(200s, 300s);
    cluster.advance(100ms);
    EXPECT_EQ(record.executions[last_request], 1);
    return held;
  }
  outside_call connect(const std::string& user) {
    return {cluster.node(home), "desk", GetParam().is_singleton ? "" : host, user, ++last_request};
  }
  template <class Request = Take>
  call_result<Ticket> send(const outside_call& from, std::chrono::milliseconds timeout = {}) {
    return from.send<Request, Ticket>([&](auto request) { request.setRequest(from.id); },
                                      {.timeout = timeout});
  }
  static auto count(const std::vector<call_result<Ticket>>& calls, outcome_kind kind) {
    return std::ranges::count_if(calls, [&](const auto& each) { return each.outcome() == kind; });
  }
  bool ends_as_unknown(const call_result<Ticket>& call, duration limit) {
    return cluster.advance_until([&] { return call.completed(); }, limit) &&
           call.outcome() == outcome_kind::unknown && call.reason() != message::Reason::FAILED;
  }

  call_record record;
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, [this] { return make_app(); }};
  std::string host;
  std::string home;
  ref<call_desk> desk;
  std::uint64_t last_request = 0;
};

class RemoteActorCalls : public ActorCalls {};

// -- Timeouts

TEST_P(ActorCalls, WaitForAReplyAsLongAsTheirTimeoutSays) {
  const auto slow = take_after(7s, 20s), slowest = take_after(299s, 300s);
  const auto began = cluster.now();
  EXPECT_EQ(take_after(30s, 20s).wait().outcome(), outcome_kind::unknown);
  EXPECT_EQ((cluster.now() - began + 5ms) / 10ms, 2000);
  EXPECT_TRUE(slow.done()) << slow.error_message();
  EXPECT_TRUE(slowest.wait().done()) << slowest.error_message();
}

TEST_P(ActorCalls, WaitForAnInstanceAsLongAsTheirTimeoutSays) {
  record.fails_to_start = true;
  (void)client().call<Crash>(desk).wait();
  cluster.advance(10ms);
  const auto patient = take({.timeout = 100s});
  const auto usual = take().wait();
  EXPECT_TRUE(usual.rejected());
  EXPECT_THAT(usual.error_message(), HasSubstr("has no running instance"));
  cluster.advance(5s);
  record.fails_to_start = false;
  EXPECT_TRUE(patient.wait().done()) << patient.error_message();
  EXPECT_EQ(record.executions, (std::map<std::uint64_t, int>{{1, 1}}));
}

TEST_P(ActorCalls, AreRefusedWithATimeoutBeyondTheMaximum) {
  const auto refused = take({.timeout = 301s}).wait();
  EXPECT_TRUE(refused.rejected());
  EXPECT_THAT(refused.error_message(), HasSubstr("timeout of a call is 301000 ms"));
}

// -- The end of an instance

TEST_P(ActorCalls, EndAtOnceIfTheActorCrashes) {
  const auto held = held_call();
  (void)client().call<Crash>(desk);
  const auto unread = take();
  EXPECT_TRUE(ends_as_unknown(held, 10ms));
  EXPECT_TRUE(unread.wait().done()) << unread.error_message();
  EXPECT_EQ(record.executions, (std::map<std::uint64_t, int>{{1, 1}, {2, 1}}));
}

TEST_P(ActorCalls, EndAtOnceIfTheResponderIsDropped) {
  EXPECT_TRUE(ends_as_unknown(client().call<Hold>(desk), 10ms));
  EXPECT_EQ(client().call<Decline>(desk).wait().error_message(), "busy");
}

TEST_P(RemoteActorCalls, EndAtOnceIfTheProcessEnds) {
  const auto held = held_call();
  cluster.node(host).kill();
  // The simulator reports the closed port only after the heartbeat timeout.
  EXPECT_TRUE(ends_as_unknown(held, timing{}.heartbeat_timeout + 2 * timing{}.heartbeat));
  const auto next = take({.timeout = 20s});
  cluster.advance(7s);
  cluster.node(host).start();
  EXPECT_TRUE(next.wait().done()) << next.error_message();
}

TEST_P(RemoteActorCalls, EndAtOnceIfTheNodeRestartsUnnoticed) {
  const auto held = held_call();
  cluster.advance(20s);  // The retries have become rare.
  cluster.node(host).crash();
  cluster.node(host).start();
  EXPECT_TRUE(ends_as_unknown(held, 300ms));
}

TEST_P(RemoteActorCalls, EndWhenTheNodeShutsDown) {
  const auto held = held_call();
  ASSERT_TRUE(cluster.node(host).stop());
  EXPECT_TRUE(ends_as_unknown(held, 10ms));
}

TEST_P(RemoteActorCalls, EndWhenASilentNodeIsReplacedOrRemoved) {
  const auto held = held_call();
  cluster.network().isolate({host});
  cluster.advance(5s);
  EXPECT_EQ(held.completed(), GetParam().is_singleton);
  cluster.set_membership(host, node_membership::leaving);
  EXPECT_TRUE(ends_as_unknown(held, 60s));
}

TEST_P(RemoteActorCalls, GetTheirReplyAfterALongOutageOfTheLink) {
  const auto slow = take_after(200ms, 60s);
  cluster.advance(100ms);
  // All links are cut, so that no singleton can move.
  for (const auto& each : cluster.nodes()) cluster.network().isolate({each});
  cluster.advance(20s);
  cluster.network().heal();
  EXPECT_TRUE(slow.wait().done()) << slow.error_message();
  EXPECT_EQ(record.executions[1], 1);
}

// -- At most once

TEST_P(RemoteActorCalls, AreNotExecutedAgainAfterARestart) {
  (void)held_call();
  // The retries are still on their way while the node restarts.
  cluster.network().rules_for(home, host).extra_delay = 1s;
  cluster.advance(900ms);
  cluster.node(host).crash();
  cluster.node(host).start();
  cluster.advance(10s);
  EXPECT_EQ(record.executions[1], 1);
}

TEST_P(RemoteActorCalls, ReachTheNewProcessAfterALateLocationFromTheOldOne) {
  if (GetParam().is_singleton) return;  // A singleton repeats its location.
  for (int round = 0; round < 10; ++round) {
    // The next instance announces its location, and its node restarts before that arrives.
    cluster.network().rules_for(host, home).extra_delay = 300ms;
    cluster.network().set_reordering(1);
    (void)client().call<Crash>(desk);
    cluster.advance(250ms);
    cluster.node(host).crash();
    cluster.network().heal();
    cluster.node(host).start();
    cluster.advance(3s);
    const auto outcome = take().wait();
    ASSERT_TRUE(outcome.done()) << round << ": " << outcome.error_message();
  }
}

TEST_P(RemoteActorCalls, AreExecutedAsOftenAsTheirOutcomesSayUnderFaults) {
  cluster.network().set_duplication(0.5);
  cluster.network().set_reordering(0.5);
  cluster.network().set_loss(0.1);
  std::vector<call_result<Ticket>> calls;
  for (int i = 1; i <= 1000; ++i) {
    calls.push_back(i % 3 == 0 ? take_after(300ms, 5s) : take());
    if (i % 170 == 0) (void)client().call<Crash>(desk);
    if (i % 230 == 0) cluster.node(i % 460 == 0 ? home : host).restart();
    cluster.advance(20ms);
  }
  std::size_t done_count = 0;
  for (std::uint64_t request = 0; const auto& each : calls) {
    const auto count = record.executions[++request];
    done_count += each.wait().done() ? 1u : 0u;
    EXPECT_LE(count, each.rejected() ? 0 : 1) << request;
    EXPECT_GE(record.executions[request], each.done() ? 1 : 0) << request;
  }
  EXPECT_GT(done_count, calls.size() / 2);
}

// -- Bounds

TEST_P(ActorCalls, AreRejectedBeyondTheirLimitUntilOthersEnd) {
  for (int i = 0; i < 10'000; ++i) (void)take_after(100ms, 5s);
  const auto refused = take().wait();
  EXPECT_TRUE(refused.rejected());
  EXPECT_THAT(refused.error_message(), HasSubstr("too many calls to desk"));
  cluster.advance(200ms);
  EXPECT_TRUE(take().wait().done());
}

TEST_P(RemoteActorCalls, ThatWaitForADeadNodeLeaveRoomForOtherCalls) {
  if (GetParam().is_singleton) return;
  cluster.node(host).crash();
  for (int i = 0; i < 10'000; ++i) (void)take();
  EXPECT_TRUE(take().wait().rejected());
  EXPECT_TRUE(client().call<Take>(ref<call_desk>{home}).wait().done());
}

TEST_P(RemoteActorCalls, SendALargeRequestOnceUnlessItIsLost) {
  std::size_t large_frames = 0;
  cluster.network().set_observer(
      [&](const sim::frame_event& sent) { large_frames += sent.bytes > 100'000 ? 1 : 0; });
  cluster.network().cut(home, host);
  const auto call = client().call<TakeLater>(desk,
                                             [](auto request) {
                                               request.setAfterMillis(20'000);
                                               request.initLuggage(100'000);
                                             },
                                             {.timeout = 30s});
  cluster.advance(10ms);
  cluster.network().heal();
  EXPECT_TRUE(call.wait().done()) << call.error_message();
  EXPECT_EQ(large_frames, 2u);
  EXPECT_EQ(record.executions[0], 1);
}

TEST_P(ActorCalls, DoNotRunOnceTheirTimeoutHasPassed) {
  if (!GetParam().is_local) return;
  record.work = 10ms;
  (void)client().call<Crash>(desk).wait();
  cluster.advance(1ms);
  for (int i = 0; i < 100; ++i)
    (void)take({.timeout = 200ms});  // These wait for the next instance.
  cluster.advance(2s);
  EXPECT_GT(record.executions.size(), 0u);
  EXPECT_LE(record.executions.size(), 20u);
}

TEST_P(ActorCalls, AreRefusedWithAnOptionThatNeedsAReplicatedState) {
  EXPECT_THAT(take({.idempotency_key = 7}).wait().error_message(),
              HasSubstr("omit idempotency_key"));
  EXPECT_TRUE(record.executions.empty());
}

TEST_P(ActorCalls, EndAtOnceIfTheReplyIsTooLarge) {
  const auto call = client().call<Hold>(desk, [](auto hold) { hold.setRejectionBytes(41u << 20); });
  EXPECT_TRUE(ends_as_unknown(call, 10ms));
  EXPECT_THAT(call.error_message(), HasSubstr("too large"));
}

struct restless_caller : actor {
  using requests = list<Take>;
  void on(Take::Reader) { (void)call<Take>(ref<restless_caller>{node().name}); }
};

TEST(ActorCallsWithoutAPause, FailASimulationWithAdvice) {
  simulated_cluster cluster{{.nodes = 1},
                            app{.name = "desk", .actors = {on_each_node<restless_caller>("desk")}}};
  cluster.advance(1s);
  EXPECT_THAT(
      [&] { (void)cluster.client_at("a").call<Take>(ref<restless_caller>{"a"}).wait(); },
      testing::ThrowsMessage<simulation_failure>(HasSubstr("call each other without a pause")));
}

// -- Overload

TEST_P(ActorCalls, OfOneUserDoNotWaitBehindTheFloodOfAnother) {
  record.work = 5ms;
  std::vector<call_result<Ticket>> flood;
  for (int i = 0; i < 400; ++i) flood.push_back(send(connect("mallory"), 1s));
  const auto other = send(connect("ann"));
  ASSERT_TRUE(cluster.advance_until([&] { return other.done(); }, 5s));
  EXPECT_LT(record.executions.size(), 10u);
  cluster.advance(3s);
  EXPECT_GT(count(flood, outcome_kind::done), 100);
  EXPECT_EQ(count(flood, outcome_kind::done) + count(flood, outcome_kind::rejected), 400);
  EXPECT_EQ(count(flood, outcome_kind::done) + 1, std::ssize(record.executions));
}

TEST_P(ActorCalls, OfOneUserGetTheirJobsAlthoughAnotherHasFilledTheQueue) {
  record.take_later = &call_desk::reply_from_job;
  cluster.world().set_job_duration(100ms);
  std::vector<call_result<Ticket>> flood, others;
  for (int i = 0; i < 400; ++i) flood.push_back(send<TakeLater>(connect("mallory"), 60s));
  cluster.advance(50ms);
  EXPECT_EQ(count(flood, outcome_kind::rejected), 400 - 4 - 256);
  for (int i = 0; i < 15; ++i) others.push_back(send<TakeLater>(connect("ann"), 60s));
  cluster.advance(1s);
  EXPECT_EQ(count(others, outcome_kind::done), 15);
  EXPECT_GE(count(flood, outcome_kind::done), 15);
  cluster.advance(10s);
  EXPECT_EQ(count(flood, outcome_kind::done), 4 + 256);
}

TEST_P(ActorCalls, RunForAClientThatHasLeftOnlyIfTheNodeKeepsUp) {
  record.work = 5ms;
  for (int i = 0; i < 400; ++i) {
    const auto from = connect("mallory");
    send(from, 60s);
    from.disconnect();
  }
  cluster.advance(5s);
  EXPECT_GT(record.executions.size(), 0u);
  EXPECT_LT(record.executions.size(), 100u);
}

TEST_P(ActorCalls, DoNotReachTheNextInstanceAfterTheirClientHasLeft) {
  record.fails_to_start = true;
  (void)client().call<Crash>(desk).wait();
  const auto from = connect("ann");
  const auto call = send(from, 60s);
  from.disconnect();
  cluster.advance(1s);
  record.fails_to_start = false;
  cluster.advance(10s);
  EXPECT_TRUE(call.rejected());
  EXPECT_TRUE(record.executions.empty());
}

TEST_P(ActorCalls, ThatAreQueuedWhenTheActorCrashesReachTheNextInstance) {
  record.work = 5ms;
  record.take_later = [](auto&, auto) { throw std::runtime_error{"crashed on purpose"}; };
  std::vector<call_result<Ticket>> calls;
  for (int i = 0; i < 50; ++i) calls.push_back(send(connect("ann")));
  send<TakeLater>(connect("mallory"));
  cluster.advance(3s);
  EXPECT_EQ(count(calls, outcome_kind::done), 50);
}

TEST_P(ActorCalls, OfActorsDoNotHoldUpTheQueueOfOutsideCalls) {
  record.work = 5ms;
  std::vector<call_result<Ticket>> outside;
  for (int i = 0; i < 5; ++i) outside.push_back(send(connect("ann")));
  cluster.advance(1ms);
  for (int i = 0; i < 200; ++i) take();
  ASSERT_TRUE(cluster.advance_until([&] { return count(outside, outcome_kind::done) == 5; }, 5s));
  EXPECT_LT(record.executions.size(), 20u);
}

TEST_P(ActorCalls, UseHalfOfAnOverloadedWorkersCapacityAndAreOtherwiseRejected) {
  record.take_later = &call_desk::reply_from_job;
  for (const duration length : {500ms, 3000ms}) {
    cluster.world().set_job_duration(length);
    record.jobs = 0;
    std::vector<call_result<Ticket>> calls;
    for (int i = 0; i < 180; ++i) {
      calls.push_back(take_after({}, 5s));
      cluster.advance(length / 6);  // Four jobs run at a time.
    }
    cluster.advance(5s);
    EXPECT_GE(record.jobs, 60);
    EXPECT_EQ(count(calls, outcome_kind::done), record.jobs);
    EXPECT_EQ(count(calls, outcome_kind::rejected), 180 - record.jobs);
  }
}

TEST_P(RemoteActorCalls, OfActorsUseHalfOfAnOverloadedHandlersCapacityAndAreOtherwiseRejected) {
  record.work = 20ms;
  // A simulated mailbox is emptied at once, so these calls move the backlog to the request queue.
  for (int i = 0; i < 5; ++i) send(connect("ann"));
  std::vector<call_result<Ticket>> calls;
  for (const auto start = cluster.now(); cluster.now() < start + 6s; cluster.advance(10ms))
    calls.push_back(take({.timeout = 1s}));
  cluster.advance(2s);
  EXPECT_GE(count(calls, outcome_kind::done), 150);
  EXPECT_EQ(count(calls, outcome_kind::unknown), 0);
}

TEST_P(ActorCalls, AreNotRejectedBecauseAnEarlierJobWasSlow) {
  record.take_later = &call_desk::reply_from_job;
  cluster.world().set_job_duration(10s);
  EXPECT_TRUE(take_after({}, 60s).wait().done());
  cluster.advance(1ms);
  cluster.world().set_job_duration(300ms);
  std::vector<call_result<Ticket>> calls;
  for (int i = 0; i < 12; ++i) calls.push_back(take_after({}, 5s));
  cluster.advance(5s);
  EXPECT_EQ(count(calls, outcome_kind::done), 12);
}

TEST_P(ActorCalls, DropOnlyTheJobsThatNobodyAwaits) {
  using response = responder<Ticket>;
  const auto from_job = [](call_desk& self, response to) { self.reply_from_job(to); };
  const auto from_callback = [&](call_desk& self, response to) {
    self.call<Take>(desk).then([&self, to](const auto&) { self.reply_from_job(to); });
  };
  const auto from_coroutine = [&](call_desk& host, response to_caller) {
    const auto take_and_reply = [](call_desk& self, ref<call_desk> other,
                                   response to) -> coroutine<> {
      co_await self.call<Take>(other);
      self.reply_from_job(to);
    };
    host.spawn(take_and_reply, host, desk, to_caller);
  };
  const auto from_timer = [](call_desk& self, response to) {
    self.after(1ms, [&self, to] { self.reply_from_job(to); });
  };
  const auto before_reply = [](call_desk& self, response to) {
    self.reply_from_job(to);
    to.reply();
  };
  const auto before_rejection = [](call_desk& self, response to) {
    self.reply_from_job(to);
    to.reject("no");
  };
  const auto after_rejection = [](call_desk& self, response to) {
    to.reject("no");
    self.reply_from_job(to);
  };
  const std::pair<decltype(record.take_later), int> cases[] = {
      {from_job, 0},     {from_callback, 0},    {from_coroutine, 0}, {from_timer, 1},
      {before_reply, 1}, {before_rejection, 0}, {after_rejection, 1}};
  cluster.world().set_job_duration(1s);
  for (const auto& each : cases)
    for (const bool disconnects : {false, true}) {
      record.jobs = 0;
      record.take_later = from_job;
      for (unsigned i = 0; i < call_desk::concurrency; ++i) take_after({}, 5s);
      cluster.advance(100ms);
      record.take_later = each.first;
      const auto from = connect("ann");
      const auto call = send<TakeLater>(from, disconnects ? 60s : 800ms);
      if (disconnects) from.disconnect();
      cluster.advance(2500ms);
      EXPECT_EQ(record.jobs - 4, each.second) << &each - cases << " " << disconnects;
      // After the call of Take, which may have written, the handler's rejection is unknown.
      const bool has_taken = &each == &cases[1] || &each == &cases[2];
      const bool is_refused =
          has_taken ? call.unknown() && call.reason() == message::Reason::FAILED : call.rejected();
      EXPECT_TRUE(each.second == 1 || is_refused) << &each - cases << " " << disconnects;
    }
}

TEST_P(ActorCalls, StartNoJobAfterTheirTimeoutEvenInAFreeSlot) {
  cluster.world().set_job_duration(1s);
  record.take_later = [](call_desk& self, responder<Ticket> to) {
    self.run_job([] {}).then([&self, to](const auto&) { self.reply_from_job(to); });
  };
  take_after({}, 500ms);
  cluster.advance(3s);
  EXPECT_EQ(record.jobs, 0);
}

TEST_P(ActorCalls, FreeTheirBodyAlthoughTheResponderIsKept) {
  if (!GetParam().is_local) return;
  auto body = std::make_shared<capnp::MallocMessageBuilder>();
  body->initRoot<TakeLater>().setAfterMillis(100'000);
  const std::weak_ptr watched = body;
  connect("ann").post_to_gateway(
      execute_batch{{{capnp::typeId<TakeLater>(), std::move(body), [](auto) {}}}, "desk"});
  cluster.advance(6s);
  EXPECT_EQ(record.executions[0], 1);
  EXPECT_TRUE(watched.expired());
}

// One node, so that the singleton cannot move.
TEST(ActorCallsAmongBadOnes, AreRarelyDelayedByTheBackoff) {
  for (const bool is_singleton : {false, true}) {
    call_record record;
    int slow_count = 0;
    simulated_cluster cluster{
        {.nodes = 1, .seed = test_seed()},
        app{.name = "desk",
            .actors = {is_singleton ? on_one_node<call_desk>("desk", &record)
                                    : on_each_node<call_desk>("desk", &record)}}};
    cluster.allow_failure("crashed on purpose");
    cluster.advance(3s);
    const auto desk = is_singleton ? ref<call_desk>{} : ref<call_desk>{"a"};
    for (int i = 0; i < 1200; ++i) {
      if (i % 100 == 0) (void)cluster.client_at("a").call<Crash>(desk);
      cluster.client_at("a").call<Take>(desk).then(
          [&, sent_at = cluster.now()](auto) { slow_count += cluster.now() - sent_at > 1s; });
      cluster.advance(50ms);
    }
    EXPECT_THAT(cluster.world().timeline().text(), HasSubstr(" attempt=12 "))
        << "the failures count";
    cluster.advance(6s);
    EXPECT_LT(slow_count, 120) << is_singleton;
  }
}

// -- Metrics and traces

TEST_P(ActorCalls, AreCountedAndTracedAtTheCallersNode) {
  ASSERT_TRUE(take({.traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"})
                  .wait()
                  .done());
  (void)client().call<Decline>(desk).wait();
  (void)client().call<Hold>(desk).wait();
  auto totals = cluster.node(home).context()->telemetry->totals();
  EXPECT_EQ((totals[{"desk", "Take"}].count(request_result::done)), 1u);
  EXPECT_EQ((totals[{"desk", "Decline"}].count(request_result::rejected)), 1u);
  EXPECT_EQ((totals[{"desk", "Hold"}].count(request_result::unknown)), 1u);
  ASSERT_EQ(record.spans.size(), 3u);
  EXPECT_EQ(record.spans[0].name, "desk.Take");
  EXPECT_EQ(record.spans[0].trace_id, "4bf92f3577b34da6a3ce929d0e0e4736");
}

std::string call_placement_name(const testing::TestParamInfo<call_placement>& with) {
  return std::string{with.param.is_singleton ? "OnOneNode" : "OnEachNode"} +
         (with.param.is_local ? "Local" : "");
}

INSTANTIATE_TEST_SUITE_P(Placements, ActorCalls,
                         testing::Values(call_placement{true, false}, call_placement{false, false},
                                         call_placement{true, true}, call_placement{false, true}),
                         call_placement_name);
INSTANTIATE_TEST_SUITE_P(Placements, RemoteActorCalls,
                         testing::Values(call_placement{true, false}, call_placement{false, false}),
                         call_placement_name);

}  // namespace
}  // namespace understudy::test
