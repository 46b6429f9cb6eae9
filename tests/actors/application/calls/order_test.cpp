// Tests that the calls of one actor to one receiver start in the order of sending.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/client/batch_encoding.hpp"
#include "tests/actors/application/plain/puppet.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/actors/application/singleton/tickets.capnp.h"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

/// Numbers the requests in the order in which their handlers start, across all instances.
struct numbering_actor : actor {
  using requests = list<TakeLater, Take, Decline, Crash>;
  numbering_actor(std::uint64_t* shared_count, const bool* fails)
      : count(shared_count), fails_to_start(fails) {}

  void start() {
    if (*fails_to_start) throw std::runtime_error{"on purpose"};
  }
  void on(TakeLater::Reader take, responder<Ticket> response) {
    const auto reply = [response, number = ++*count] {
      response.reply([&](auto ticket) { ticket.setNumber(number); });
    };
    if (take.getAfterMillis() == 0) return reply();
    after(std::chrono::milliseconds{take.getAfterMillis()}, reply);
  }
  void on(Take::Reader, Ticket::Builder ticket) { ticket.setNumber(*count); }
  void on(Decline::Reader, Ticket::Builder) { throw rejected{"declined"}; }
  void on(Crash::Reader) { throw std::runtime_error{"on purpose"}; }

  std::uint64_t* count;
  const bool* fails_to_start;
};

struct numbering_entity : entity<Ticket> {
  using requests = list<TakeLater, Take, Decline>;

  void on(TakeLater::Reader take, Ticket::Builder ticket) {
    simulate_work(std::chrono::microseconds{take.getRequest()});
    edit().setNumber(read().getNumber() + 1);
    ticket.setNumber(read().getNumber());
    // An entity replies at once, so this field sets the size of a message instead.
    if (take.getAfterMillis() > 0) timer<TakeLater>(1h).initLuggage(take.getAfterMillis());
  }
  void on(Take::Reader, Ticket::Builder ticket) const { ticket.setNumber(read().getNumber()); }
  /// Succeeds only once the entity has issued a ticket.
  void on(Decline::Reader, Ticket::Builder) {
    if (read().getNumber() == 0) throw rejected{"declined"};
  }
};

enum class order_receiver { local_actor, remote_actor, singleton, entity };

class CallOrder : public testing::TestWithParam<order_receiver> {
 protected:
  CallOrder() {
    cluster.allow_failure("on purpose");
    cluster.advance(3s);
    host = is_entity() ? cluster.leader() : is_singleton() ? cluster.singleton_node("desk") : "c";
    home = GetParam() == order_receiver::local_actor ? host : host == "a" ? "b" : "a";
    run([&] { write(); });  // Opens the session.
    await_calls();
    calls.clear();
  }

  static bool is_entity() { return GetParam() == order_receiver::entity; }
  static bool is_singleton() { return GetParam() == order_receiver::singleton; }
  app make_app() {
    service tickets{"tickets"};
    tickets.add<numbering_entity>("ticket");
    return {.name = "order",
            .services = {tickets},
            .actors = {on_each_node<plain::puppet>("puppet", scripts),
                       is_singleton()
                           ? on_one_node<numbering_actor>("desk", &count, &fails_to_start)
                           : on_each_node<numbering_actor>("desk", &count, &fails_to_start)}};
  }

  /// Runs `f` in one handler of the calling actor.
  void run(const std::function<void()>& f) {
    const auto script = plain::request_for(scripts, [&](plain::puppet& self) {
      sender = &self;
      f();
    });
    ASSERT_TRUE(
        cluster.client_at(home).call<plain::Play>(ref<plain::puppet>{home}, script).wait().done());
  }
  ref<numbering_actor> desk() const {
    return is_singleton() ? ref<numbering_actor>{} : ref<numbering_actor>{host};
  }
  template <class Request, class Fill = detail::no_fill>
  void send(const submit_options& options = {}, Fill fill = {}) {
    calls.push_back({is_entity() ? sender->call<Request>(ref<numbering_entity>{key}, fill, options)
                                 : sender->call<Request>(desk(), fill, options),
                     std::is_same_v<Request, TakeLater>});
  }
  void write(const submit_options& options = {}, unsigned bytes = 0, unsigned reply_after_ms = 0) {
    send<TakeLater>(options, [&](TakeLater::Builder take) {
      take.initLuggage(bytes);
      take.setAfterMillis(reply_after_ms);
      take.setRequest(work_micros);
    });
  }
  /// Makes one call every 10 ms, without waiting for any.
  void stream(int length) {
    for (int i = 0; i < length; ++i, cluster.advance(10ms))
      run([&] { i % 3 == 2 ? send<Take>() : write(); });
  }
  void make_unavailable() {
    if (is_entity()) return cluster.network().isolate({home});
    fails_to_start = true;
    (void)cluster.client_at(home).call<Crash>(desk()).wait();
    cluster.advance(10ms);
  }
  void make_available() {
    fails_to_start = false;
    cluster.network().heal();
  }

  /// Returns the time until all calls have an outcome.
  duration await_calls() {
    const auto start = cluster.now();
    const auto has_ended = [](const sent_call& each) { return each.result.completed(); };
    EXPECT_TRUE(cluster.advance_until([&] { return std::ranges::all_of(calls, has_ended); }, 60s));
    return cluster.now() - start;
  }
  /// Checks the order of the calls that are done, and returns their number.
  std::size_t count_done_in_order() {
    await_calls();
    std::size_t done_count = 0;
    for (std::uint64_t last = 0; const auto& [result, is_write] : calls) {
      if (!result.done()) continue;
      const auto before = std::exchange(last, result.reply().getNumber());
      if (last < before + is_write) {
        ADD_FAILURE() << "done call " << done_count << " has " << last << " after " << before;
        return 0;
      }
      ++done_count;
    }
    return done_count;
  }
  /// Returns a letter for each outcome: done, rejected or unknown.
  std::string outcomes() {
    await_calls();
    std::string letters;
    for (const auto& each : calls)
      letters += each.result.done() ? 'd' : each.result.rejected() ? 'r' : 'u';
    return letters;
  }

  struct sent_call {
    call_result<Ticket> result;
    bool is_write;
  };
  std::uint64_t count = 0;
  bool fails_to_start = false;
  plain::script_list scripts = std::make_shared<std::vector<plain::script>>();
  simulated_cluster cluster{{.seed = test_seed()}, [this] { return make_app(); }};
  std::string host, home, key = "first";
  std::uint64_t work_micros = 0;
  plain::puppet* sender = nullptr;
  std::vector<sent_call> calls;
};

class RemoteCallOrder : public CallOrder {};
class ActorCallOrder : public CallOrder {};
class EntityCallOrder : public CallOrder {};

// -- Order

TEST_P(RemoteCallOrder, HoldsBetweenLargeAndSmallCalls) {
  cluster.network().rules_for(home, host).bytes_per_second = 20'000'000;
  std::size_t sent_bytes = 0;
  cluster.network().set_observer([&](const sim::frame_event& sent) {
    if (cluster.nodes()[sent.from] == home) sent_bytes += sent.bytes;
  });
  const auto epoch = cluster.latest_leadership()->epoch;
  run([&] {
    for (int i = 0; i < 100; ++i) write({}, i % 2 == 0 ? 200'000 : 0);
  });
  EXPECT_EQ(count_done_in_order(), 100u);
  EXPECT_LT(sent_bytes, 11'000'000u);  // Nothing is sent twice.
  EXPECT_EQ(cluster.latest_leadership()->epoch, epoch);
  cluster.network().set_observer({});
}

TEST_P(RemoteCallOrder, CostsNoRoundTripForEachCall) {
  cluster.network().set_delay(10ms, 10ms);
  for (int step = 0; step < 100; ++step, cluster.advance(100us))
    run([&] {
      write();
      send<Take>(is_entity() ? submit_options{.reads = {read_policy::kind::linearizable}}
                             : submit_options{});
    });
  EXPECT_LT(await_calls(), 150ms);
  EXPECT_EQ(count_done_in_order(), 200u);
}

TEST_P(RemoteCallOrder, KeepsUpWithAStreamWhoseTimeoutIsAFewRoundTrips) {
  cluster.network().set_delay(10ms, 10ms);
  for (int i = 0; i < 100; ++i, cluster.advance(10ms)) run([&] { write({.timeout = 150ms}); });
  EXPECT_EQ(count_done_in_order(), 100u);
}

TEST_P(RemoteCallOrder, HoldsAcrossACutLink) {
  stream(10);
  cluster.network().cut_for(home, host, 50ms);
  stream(50);
  EXPECT_EQ(count_done_in_order(), 60u);
}

TEST_P(RemoteCallOrder, HoldsAcrossAFailover) {
  stream(10);
  cluster.network().cut(host, home);
  stream(3);
  cluster.node(host).crash();
  stream(100);
  cluster.network().heal();
  cluster.node(host).start();
  stream(300);
  EXPECT_GE(count_done_in_order(), is_entity() ? 413u : 200u);
  EXPECT_TRUE(calls.back().result.done());
}

TEST_P(RemoteCallOrder, HoldsIfFramesAreLostRepeatedAndReordered) {
  cluster.network().set_loss(0.05);
  cluster.network().set_duplication(0.3);
  cluster.network().set_reordering(0.3);
  stream(200);
  EXPECT_GT(count_done_in_order(), 100u);
}

TEST_P(EntityCallOrder, HoldsWhileTheCallsWaitForTheirTurnAtTheLeader) {
  work_micros = 2000;
  run([&] {
    // An end user's request with a key belongs to another user of the scheduler.
    for (std::uint64_t i = 0; i < 60; ++i)
      write({.idempotency_key = i % 4 < 2 ? 0 : i, .on_behalf_of = principal{"ann"}});
  });
  EXPECT_EQ(count_done_in_order(), 60u);
}

// Calls of several entities share a batch, and the leader's scheduler takes turns among its parts.
TEST_P(EntityCallOrder, RejectsNoCallThatAnotherEntitysCallHasOvertaken) {
  work_micros = 2000;
  run([&] {
    for (int i = 0; i < 60; ++i) write();
    key = "second";
    work_micros = 0;
    write({.idempotency_key = 1, .on_behalf_of = principal{"ann"}});
  });
  EXPECT_EQ(outcomes(), std::string(61, 'd'));
}

TEST_P(EntityCallOrder, HoldsIfTheNextLeaderHasOnlyALaterCallOfTheBatch) {
  key = "second";
  cluster.network().cut(host, home);
  run([&] {
    send<Decline>();
    send<Take>();
    write();
  });
  cluster.advance(20ms);
  cluster.node(host).crash();
  EXPECT_LT(await_calls(), 4s);
  ASSERT_EQ(outcomes(), "rdd");
  EXPECT_EQ(calls[1].result.reply().getNumber(), 0u);
}

TEST_P(EntityCallOrder, SettlesTheNextLeadersRejectionOnceALaterCallHasRun) {
  key = "second";
  cluster.network().cut(home, host);
  run([&] {
    send<Decline>();
    write();
  });
  cluster.node(host).crash();
  EXPECT_EQ(outcomes(), "rd");
  EXPECT_EQ(calls[0].result.error_message(), "declined");
}

TEST(CallOrderOfARetry, MarksTheRequestsWhoseFollowerHasAnOutcome) {
  pending_batch batch{{1}, 5};
  const auto fill = [](std::size_t i, message::Request::Builder request) {
    request.setFollowers(static_cast<std::uint16_t>(i == 0 ? 0 : 4 - i));
  };
  batch.encoded = encode_batch({}, batch, {}, {}, fill, 128);
  batch.mark_completed({3});
  opened_frame retry{reencode_batch(batch, {1}, 0)};
  std::vector<bool> marks;
  for (const auto each : retry.body<message::SubmitBatch>().getRequests())
    marks.push_back(each.getIsOvertaken());
  EXPECT_THAT(marks, testing::ElementsAre(false, true, false, false));
}

// -- Failures

TEST_P(CallOrder, IsNotStoppedByTheHandlersOwnRejection) {
  key = "second";
  run([&] { send<Decline>(); });
  run([&] { write({.timeout = 4s}); });
  EXPECT_EQ(outcomes(), "rd");
}

TEST_P(EntityCallOrder, RejectsTheCallsBehindAWriteAboveALimit) {
  for (const unsigned stored_bytes : {2'000'000u, 50'000'000u}) {
    calls.clear();
    run([&] {
      write({}, 1'100'000, stored_bytes);
      write();
    });
    EXPECT_EQ(outcomes(), "rr") << stored_bytes;
    EXPECT_EQ(calls[0].result.http_status(), 422) << calls[0].result.error_message();
  }
}

TEST_P(CallOrder, RejectsTheCallsBehindACallWithInvalidOptions) {
  run([&] {
    write();
    write({.timeout = 1h});
    calls.back().result.then([&](auto) { write(); });
    write();
  });
  EXPECT_EQ(outcomes(), "drrd");
  EXPECT_EQ(calls[2].result.reason(), message::Reason::OUT_OF_ORDER);
}

TEST_P(CallOrder, RejectsTheUnsentCallsBehindAFailedCall) {
  make_unavailable();
  run([&] {
    write({.timeout = 200ms});
    write({.timeout = 30s});
  });
  run([&] { write({.timeout = 30s}); });
  cluster.advance(400ms);
  make_available();
  EXPECT_EQ(outcomes(), is_entity() ? "urr" : "rrr");
  EXPECT_EQ(calls[2].result.reason(), message::Reason::OUT_OF_ORDER);
  run([&] { write({.timeout = 30s}); });
  EXPECT_EQ(outcomes().back(), 'd');
}

TEST_P(CallOrder, KeepsTheTimeoutOfAWaitingCall) {
  make_unavailable();
  run([&] {
    write({.timeout = 30s});
    write({.timeout = 200ms});
    write({.timeout = 30s});
  });
  cluster.advance(220ms);
  EXPECT_TRUE(calls[1].result.rejected());
  make_available();
  EXPECT_EQ(outcomes(), "drr");
}

TEST_P(CallOrder, BoundsABurstAndRejectsItsRest) {
  make_unavailable();
  run([&] {
    for (int i = 0; i < 40; ++i) write({.timeout = 60s}, 1'000'000);
    write({.timeout = 60s});
  });
  cluster.advance(10ms);
  EXPECT_TRUE(calls.back().result.rejected());
  make_available();
  EXPECT_THAT(outcomes(), testing::MatchesRegex("d+r+"));
}

TEST_P(ActorCallOrder, DoesNotWaitForALateReply) {
  run([&] { write({.timeout = 1s}, 0, 2000); });
  stream(20);
  EXPECT_TRUE(calls.back().result.done());
  stream(100);
  EXPECT_EQ(outcomes(), "u" + std::string(120, 'd'));
}

TEST_P(ActorCallOrder, RejectsTheCallsThatAFailedInstanceHasLeftUnread) {
  run([&] {
    write();
    (void)sender->call<Crash>(desk());
    write();
    write();
  });
  EXPECT_EQ(outcomes(), "drr");
}

TEST_P(ActorCallOrder, HoldsAcrossARestartThatAnotherCallerCauses) {
  stream(5);
  (void)cluster.client_at(host).call<Crash>(desk());
  stream(50);
  EXPECT_EQ(count_done_in_order(), 55u);
}

TEST_P(EntityCallOrder, ExemptsStaleReadsOtherEndUsersAndOtherEntities) {
  make_unavailable();
  run([&] {
    write({.timeout = 200ms});
    send<Take>({.reads = {read_policy::kind::local}});
    write({.on_behalf_of = principal{"ann"}, .timeout = 30s});
    key = "second";
    write({.timeout = 30s});
  });
  cluster.advance(100ms);
  EXPECT_TRUE(calls[1].result.done());
  cluster.advance(300ms);
  make_available();
  EXPECT_EQ(outcomes(), "uddd");
}

INSTANTIATE_TEST_SUITE_P(, CallOrder,
                         testing::Values(order_receiver::local_actor, order_receiver::remote_actor,
                                         order_receiver::singleton, order_receiver::entity));
INSTANTIATE_TEST_SUITE_P(, RemoteCallOrder,
                         testing::Values(order_receiver::remote_actor, order_receiver::singleton,
                                         order_receiver::entity));
INSTANTIATE_TEST_SUITE_P(, ActorCallOrder,
                         testing::Values(order_receiver::local_actor, order_receiver::remote_actor,
                                         order_receiver::singleton));
INSTANTIATE_TEST_SUITE_P(, EntityCallOrder, testing::Values(order_receiver::entity));

}  // namespace
}  // namespace understudy::test
