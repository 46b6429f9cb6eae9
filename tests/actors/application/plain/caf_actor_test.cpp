// Tests <understudy/caf.hpp>. The simulator also fails a run in which an actor outlives its node.
#include <understudy/caf.hpp>

#include "actors/application/singleton/lease.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/crashes/work_scope.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "tests/actors/application/plain/puppet.hpp"
#include "tests/support/outside_call.hpp"

namespace plain::caf_actors {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

using adder = us::caf_actor<Add(Add), void(Locate)>;
using doubler = us::caf_actor<Add(Add)>;
using asker = us::caf_actor<>;
using number = us::caf_message<Add>;

auto amount_of(int value) {
  return [value](Add::Builder add) { add.setAmount(value); };
}

struct relay : caf::event_based_actor {
  relay(caf::actor_config& config, caf::actor to)
      : event_based_actor(config), next(std::move(to)) {}
  caf::behavior make_behavior() override {
    return {[this](number add) { return delegate(next, add); }};
  }
  caf::actor next;
};

TEST(CafActors, PassEachOutcomeOnWhenTheyDelegate) {
  const auto spawn = [](caf::actor_system& system, caf::actor next) {
    return system.spawn<relay>(next);
  };
  us::alone<adder> it{"a", spawn, us::ref<doubler>{}};
  auto next = it.probe(us::ref<doubler>{});
  const std::array calls{it.call<Add>(), it.call<Add>(), it.call<Add>()};
  next.expect<Add>().reply(amount_of(7));
  next.expect<Add>().reject("too much", "limit");
  next.expect<Add>().fail("crashed");
  EXPECT_EQ(calls[0].reply().getAmount(), 7);
  EXPECT_EQ(us::http_status_of(*calls[1].outcome(), calls[1].reason()), 422);
  EXPECT_EQ(calls[1].error_message() + calls[1].error_code(), "too muchlimit");
  EXPECT_EQ(calls[2].outcome(), us::outcome_kind::unknown);
  EXPECT_EQ(calls[2].error_message(), "crashed");
}

TEST(CafActors, PassOnThatARejectionIsTemporary) {
  const auto spawn = [](caf::actor_system& system, caf::actor next) {
    return system.spawn<relay>(next);
  };
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{.name = "relays",
                       .actors = {us::on_each_node<adder>("relay", spawn, us::ref<adder>{"b"})}};
      }}};
  cluster.node("b").crash();
  cluster.advance(5s);
  const auto call =
      cluster.client_at("a").call<Add>(us::ref<adder>{"a"}, amount_of(1), {.timeout = 1min});
  EXPECT_TRUE(call.wait().rejected());
  EXPECT_EQ(us::http_status_of(*call.outcome(), call.reason()), 503);
}

us::sender_id latest_sender = {};

struct sender_recorder : us::actor {
  using requests = us::list<Add>;
  void on(Add::Reader, Add::Builder) { latest_sender = us::current_work().subject.sender; }
};

TEST(CafActors, KeepTheCallerOfTheirRequestInTheCallsOfAHandle) {
  const auto spawn = [](caf::actor_system& system, caf::actor next) {
    return system.spawn<relay>(next);
  };
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{
            .name = "relays",
            .actors = {us::on_each_node<sender_recorder>("recorder"),
                       us::on_each_node<adder>("relay", spawn, us::ref<sender_recorder>{"b"})}};
      }}};
  cluster.advance(3s);
  for (const auto* user : {"ann", "bob"}) {
    const auto call =
        us::test::outside_call{cluster.node("a"), "relay", "a", user, 1}.send<Add, Add>(
            amount_of(1));
    cluster.advance(1s);
    ASSERT_TRUE(call.done()) << call.error_message();
    EXPECT_EQ(latest_sender, us::sender_id_of(user, {}));
  }
}

TEST(CafActors, KeepTheOrderOfTheirCallsAcrossHandles) {
  const auto count = [](caf::event_based_actor* self, us::caf_context context) {
    for (int i = 0; i < 5; ++i)
      self->send(context.handle_of(us::ref<adder>{"b"}), number{amount_of(i)});
  };
  us::alone<asker> it{"a", count, us::caf_context{}};
  auto receiver = it.probe(us::ref<adder>{"b"});
  for (int i = 0; i < 5; ++i) EXPECT_EQ(receiver.expect<Add>().request().getAmount(), i);
}

TEST(CafActors, GetTheReplyToASendFromItsHandle) {
  std::vector<bool> is_from_left;
  const auto ask_both = [&](caf::event_based_actor* self, caf::actor left,
                            caf::actor right) -> caf::behavior {
    self->send(left, number{});
    self->send(right, number{});
    return {[&is_from_left, self, left, right](number) {
      EXPECT_TRUE(self->current_sender() == left || self->current_sender() == right);
      is_from_left.push_back(self->current_sender() == left);
    }};
  };
  us::alone<asker> it{"a", ask_both, us::ref<adder>{"b"}, us::ref<adder>{"c"}};
  it.probe(us::ref<adder>{"c"}).expect<Add>().reply();
  it.probe(us::ref<adder>{"b"}).expect<Add>().reply();
  EXPECT_THAT(is_from_left, ElementsAre(false, true));
}

TEST(CafActors, HaveTimersAndTimeoutsInVirtualTime) {
  std::vector<caf::error> errors;
  const auto wait = [&](caf::event_based_actor* self, caf::actor silent) -> caf::behavior {
    self->delayed_send(self, 1h, true);
    const auto ask = [&errors, self, silent](auto timeout, auto content) {
      self->request(silent, timeout, content)
          .then([](number) {}, [&errors](caf::error& error) { errors.push_back(error); });
    };
    return {[ask](bool) { ask(1s, number{}), ask(1min, number{}), ask(1min, 0.5); }};
  };
  us::alone<asker> it{"a", wait, us::ref<doubler>{}};
  it.advance(1h - 1ms);
  EXPECT_TRUE(errors.empty());
  it.advance(10s);
  EXPECT_EQ(errors, (std::vector<caf::error>{us::call_error::rejected, caf::sec::request_timeout,
                                             us::call_error::unknown}));
}

/// Throws at 1, quits at 2, replies with a wrong type at 3, and drops its promise at 4.
caf::behavior misbehave(caf::event_based_actor* self) {
  return {[self](number add) {
            if (add->getAmount() == 1) throw std::runtime_error{"broken"};
            auto promise = self->make_response_promise();
            if (add->getAmount() == 0) promise.deliver(add);
            if (add->getAmount() == 2) self->quit();
            if (add->getAmount() == 3) promise.deliver(0.5);
          },
          [](us::caf_message<Locate>) {}};
}

TEST(CafActors, AreReplacedAfterAFailureWhoseCallerGetsUnknown) {
  for (const auto& placed :
       {us::on_each_node<adder>("adder", misbehave), us::on_one_node<adder>("adder", misbehave)})
    for (const int act : {1, 2, 3, 4}) {
      us::simulated_cluster cluster{{.seed = us::test_seed()}, us::app_factory{[&] {
                                      return us::app{.name = "adders", .actors = {placed}};
                                    }}};
      if (act < 4) cluster.allow_failure(act == 1 ? "broken" : "the CAF actor has");
      const auto to = placed.is_singleton() ? us::ref<adder>{} : us::ref<adder>{"b"};
      auto& client = cluster.client_at("a");
      ASSERT_TRUE(client.call<Locate>(to).wait().done());
      const auto failed = client.call<Add>(to, amount_of(act));
      const auto behind = client.call<Add>(to, amount_of(0));
      cluster.advance(1s);
      EXPECT_EQ(failed.outcome(), us::outcome_kind::unknown) << act;
      EXPECT_EQ(failed.reason() == us::message::Reason::INTERNAL_ERROR, act == 1 || act == 3);
      EXPECT_TRUE(act == 3 || behind.outcome() != us::outcome_kind::unknown) << act;
      EXPECT_TRUE(client.call<Add>(to, amount_of(0)).wait().done()) << act;
    }
}

struct repeatable_adder : adder {
  using adder::adder;
  using idempotent = us::list<Add>;
};

/// Replies to 0 after a second. Throws at 1, and at 2 after making its promise. Quits at 3, and
/// drops its promise at 4.
caf::behavior reply_later(caf::event_based_actor* self, std::vector<int>* handled) {
  const auto promises = std::make_shared<std::vector<caf::response_promise>>();
  return {[self, handled, promises](number add) {
            handled->push_back(add->getAmount());
            if (add->getAmount() == 1) throw std::runtime_error{"broken"};
            const auto promise = self->make_response_promise();
            if (add->getAmount() == 2) throw std::runtime_error{"broken"};
            if (add->getAmount() == 3) return self->quit();
            if (add->getAmount() == 4) return;
            promises->push_back(promise);
            self->delayed_send(self, 1s, true);
          },
          [promises](bool) {
            for (auto& each : std::exchange(*promises, {})) each.deliver(number{});
          }};
}

TEST(CafActors, LoseOnlyTheRequestThatHasEndedThem) {
  for (const int act : {1, 2, 3, 4}) {
    SCOPED_TRACE(act);
    std::vector<int> handled;
    us::simulated_cluster cluster{{.seed = us::test_seed()}, us::app_factory{[&] {
                                    return us::app{.name = "adders",
                                                   .actors = {us::on_each_node<repeatable_adder>(
                                                       "adder", reply_later, &handled)}};
                                  }}};
    if (act < 4) cluster.allow_failure(act < 3 ? "broken" : "the CAF actor has");
    cluster.advance(3s);
    const auto call = [&](int amount) {
      return cluster.client_at("a").call<Add>(us::ref<repeatable_adder>{}, amount_of(amount));
    };

    // Each instance gets some of these.
    std::vector<us::call_result<Add>> bystanders;
    for (int i = 0; i < 12; ++i) bystanders.push_back(call(0));
    cluster.advance(100ms);
    const auto culprit = call(act);
    cluster.advance(3s);
    EXPECT_TRUE(culprit.unknown());
    EXPECT_EQ(std::ranges::count(handled, act), 1);
    EXPECT_EQ(std::ranges::count(handled, 0) > 12, act < 4);
    for (const auto& each : bystanders) EXPECT_TRUE(each.done()) << each.error_message();
  }
}

TEST(CafActors, MayReportSuccessAsAnEmptyError) {
  const auto succeed = []() -> caf::behavior {
    return {[](us::caf_message<Locate>) { return caf::error{}; }};
  };
  us::alone<adder> it{"a", succeed};
  EXPECT_TRUE(it.call<Locate>().done());
}

TEST(CafActors, EndWhileTheyAwaitAHandleWithoutATimeout) {
  bool has_ended = false;
  const auto wait = [&](caf::event_based_actor* self, caf::actor silent) {
    self->attach_functor([&] { has_ended = true; });
    self->request(silent, caf::infinite, number{}).await([](number) {});
  };
  us::alone<asker> it{"a", wait, us::ref<doubler>{}};
  it.stop();
  it.advance(10s);
  EXPECT_TRUE(has_ended);
}

TEST(CafActors, EndAfterAnAwaitThatOutlastsTheirHost) {
  bool has_ended = false;
  const auto wait = [&](caf::event_based_actor* self) -> caf::behavior {
    self->attach_functor([&] { has_ended = true; });
    // The timer keeps the actor alive, as any other holder of its handle would.
    self->delayed_send(self, 1h, number{});
    self->request(caf::actor{self}, 1s, number{}).await([](number) {}, [](caf::error&) {});
    return {[](number) {}};
  };
  us::alone<asker> it{"a", wait};
  it.stop();
  it.advance(10s);
  EXPECT_TRUE(has_ended);
}

TEST(CafActors, EndWithALostLeaseAfterWhichTheirHandlesReject) {
  std::vector<us::caf_context> started;
  int ended = 0;
  const auto record = [&](caf::event_based_actor* self, us::caf_context context) {
    started.push_back(context);
    self->attach_functor([&ended] { ++ended; });
    return misbehave(self);
  };
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{.name = "adders",
                       .actors = {us::on_one_node<adder>("adder", record, us::caf_context{})}};
      }}};
  ASSERT_TRUE(cluster.advance_until([&] { return !started.empty(); }, 10s));
  const auto old = started[0];
  std::vector<caf::error> errors;
  const auto ask = [&](caf::event_based_actor* self) {
    self->request(old.handle_of(us::ref<adder>{}), 1min, number{})
        .then([](number) {}, [&](caf::error& error) { errors.push_back(error); });
  };
  // The first request finds the instance still there, and the second one finds it gone.
  std::const_pointer_cast<us::singleton_lease>(old.start.lease)->revoke();
  cluster.node(old.node).call([&] { old.link.system->spawn(ask); });
  cluster.network().isolate({old.node});
  ASSERT_TRUE(cluster.advance_until([&] { return started.back().node != old.node; }, 10s));
  cluster.node(old.node).call([&] { old.link.system->spawn(ask); });
  EXPECT_EQ(errors, (std::vector<caf::error>(2, us::call_error::rejected)));
  EXPECT_EQ(ended + 1u, started.size());
  EXPECT_GT(started.back().start.epoch, old.start.epoch);
}

/// A handler takes no virtual time, so a callback actor that answers its pings late plays the slow
/// CAF actor.
TEST(CafActors, GetOneRequestAtATimeAndNoneWhoseCallerHasLeft) {
  struct slow : adder {
    using adder::adder;
    void start() {
      post = poster();
      adder::start();
    }
    us::shared_function<void(us::shared_function<void()>)> post;
  };
  std::vector<int> received;
  us::caf_mail ping;
  bool is_busy = true;
  const auto spawn = [&](caf::actor_system& system) {
    return us::make_callback_actor(system, [&](us::caf_mail mail) {
      const bool was_busy = std::exchange(is_busy, mail.content.match_elements<number>());
      if (is_busy) return received.push_back(mail.content.get_as<number>(0)->getAmount());
      if (was_busy) return void(ping = mail);
      us::send_mail(mail.sender, {nullptr, mail.id.response_id(), {}});
    });
  };
  us::alone<slow> it{"a", spawn};
  const auto release = kj::defer([&] { ping = {}; });
  const auto finish_handler = [&] {
    it->post([&] { us::send_mail(ping.sender, {nullptr, ping.id.response_id(), {}}); });
    it.advance({});
  };
  finish_handler();
  it.call<Add>(amount_of(1));
  const auto impatient = it.call<Add>(amount_of(2), {.timeout = 1s});
  it.advance(2s);
  EXPECT_TRUE(impatient.rejected());
  EXPECT_EQ(impatient.reason(), us::message::Reason::OVERLOADED);
  for (const int each : {3, 4}) it.call<Add>(amount_of(each));
  finish_handler();
  EXPECT_THAT(received, ElementsAre(1, 3));
}

/// Spawns a stand-in for a CAF actor whose handler takes `delay`.
caf::actor slow_echo(caf::actor_system& system, std::chrono::milliseconds delay) {
  const auto is_busy = std::make_shared<bool>();
  return us::make_callback_actor(system, [&system, delay, is_busy](us::caf_mail mail) {
    if (!mail.id.is_request()) return;
    // A ping waits only if it follows a request.
    const bool was_busy = std::exchange(*is_busy, mail.content.match_elements<number>());
    if (!*is_busy && !was_busy)
      return us::send_mail(mail.sender, {nullptr, mail.id.response_id(), {}});
    const auto echo = us::make_callback_actor(system, [mail](const us::caf_mail&) {
      us::send_mail(mail.sender, {nullptr, mail.id.response_id(), mail.content});
    });
    system.spawn(
        [echo, delay](caf::event_based_actor* self) { self->delayed_send(echo, delay, true); });
  });
}

TEST(CafActors, UseTheirCapacityUnderOverloadAndRejectTheRest) {
  for (const auto delay : {900ms, 3000ms}) {
    us::alone<adder> it{"a", slow_echo, delay};
    it.advance(delay);
    std::vector<us::call_result<Add>> calls;
    for (int i = 0; i < 150; ++i, it.advance(delay * 2 / 3)) calls.push_back(it.call<Add>());
    it.advance(5s);
    const auto done = std::ranges::count_if(calls, &us::call_result<Add>::done);
    EXPECT_GE(done, 50) << "half of the capacity";
    EXPECT_EQ(std::ranges::count_if(calls, &us::call_result<Add>::rejected), 150 - done);
  }
}

TEST(CafActors, ServeAnotherUserDuringAFlood) {
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{.name = "adders",
                       .actors = {us::on_each_node<adder>("adder", slow_echo, 100ms)}};
      }}};
  ASSERT_TRUE(cluster.client_at("a").call<Add>(us::ref<adder>{"a"}).wait().done());
  std::vector<us::call_result<Add>> calls;
  for (std::uint64_t id = 1; id <= 101; ++id) {
    const us::test::outside_call connection{cluster.node("a"), "adder", "a",
                                            id <= 100 ? "mallory" : "ann", id};
    calls.push_back(connection.send<Add, Add>(amount_of(1)));
  }
  cluster.advance(1s);
  EXPECT_TRUE(calls.back().done());
  cluster.advance(5s);
  for (const auto& each : calls) EXPECT_TRUE(each.done() || each.rejected());
  EXPECT_TRUE(calls[99].rejected());
}

TEST(CafActors, ChargeWaitingRemoteRequestsToTheNodeAndShareTheRoomAmongUsers) {
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{.name = "adders",
                       .actors = {us::on_each_node<adder>("adder", slow_echo, 500ms)}};
      }}};
  ASSERT_TRUE(cluster.client_at("b").call<Add>(us::ref<adder>{"a"}).wait().done());
  // Other queues leave node a room for about 40 requests.
  constexpr auto use = us::memory_use::waiting_requests;
  constexpr std::size_t room = 8000;
  us::memory_claim others{&*cluster.node("a").context(), use};
  others.set(others.limit() - room);
  const auto charged = [&] { return others.account().held(use) - others.bytes(); };
  std::vector<us::call_result<Add>> calls;
  for (std::uint64_t id = 1; id <= 101; ++id, cluster.advance(1ms)) {
    const us::test::outside_call connection{cluster.node("b"), "adder", "a",
                                            id <= 100 ? "mallory" : "ann", id};
    calls.push_back(connection.send<Add, Add>(amount_of(1)));
  }
  cluster.advance(100ms);
  EXPECT_GT(charged(), room / 2);
  EXPECT_LT(charged(), room);
  EXPECT_TRUE(calls[99].rejected());
  cluster.advance(2s);
  EXPECT_TRUE(calls.back().done());
  cluster.advance(5s);
  EXPECT_EQ(charged(), 0u);
}

TEST(CafActors, GetNoWaitingRequestWhoseClientHasDisconnected) {
  us::simulated_cluster cluster{
      {.seed = us::test_seed()},
      us::app{.name = "adders", .actors = {us::on_each_node<adder>("adder", slow_echo, 1500ms)}}};
  cluster.advance(3s);
  const us::test::outside_call staying{cluster.node("a"), "adder", "a", "ann", 1};
  const us::test::outside_call leaving{cluster.node("a"), "adder", "a", "ann", 2};
  const auto first = staying.send<Add, Add>(amount_of(1));
  const auto second = leaving.send<Add, Add>(amount_of(2));
  cluster.advance(10ms);
  leaving.disconnect();
  cluster.advance(5s);
  EXPECT_TRUE(first.done());
  EXPECT_THAT(second.error_message(), testing::HasSubstr("was busy until the request timed out"));
}

/// Requests that arrive together, so that the CAF actor's own thread takes one after the other.
class CafBursts : public testing::Test {
 protected:
  using hook = std::function<void(caf::event_based_actor*, const us::caf_context&, int amount)>;

  /// Runs `on_request` in each handler. The message `true` runs it with the amount 0.
  static caf::behavior echo(caf::event_based_actor* self, const us::caf_context& context,
                            CafBursts* test) {
    return {[self, context, test](const number& add) {
              test->handled.push_back(add->getAmount());
              test->on_request(self, context, add->getAmount());
              return add;
            },
            [self, context, test](bool) { test->on_request(self, context, 0); }};
  }

  /// Sends the amounts from 1 to `count`, from the singleton's own node.
  void send_burst(int count) {
    cluster.advance(5s);
    const auto burst = [this, count](puppet& self) {
      for (int i = 1; i <= count; ++i)
        calls.push_back(self.call<Add>(us::ref<adder>{}, amount_of(i)));
    };
    const auto node = cluster.singleton_node("adder");
    cluster.client_at(node).call<Play>(us::ref<puppet>{node}, request_for(scripts, burst));
    cluster.advance(10s);
  }
  /// Expects that no request has run twice, and that exactly the others are rejected.
  void expect_true_outcomes() const {
    for (int amount = 1; const auto& each : calls) {
      EXPECT_EQ(std::ranges::count(handled, amount), each.rejected() ? 0 : 1) << amount;
      ++amount;
    }
  }

  std::vector<int> handled;
  hook on_request = [](auto*, const auto&, int) {};
  std::vector<us::call_result<Add>> calls;
  script_list scripts = std::make_shared<std::vector<script>>();
  us::simulated_cluster cluster{
      {.seed = us::test_seed()},
      us::app{.name = "bursts",
              .actors = {us::on_one_node<adder>("adder", echo, us::caf_context{}, this),
                         us::on_each_node<puppet>("puppet", scripts)}}};
};

TEST_F(CafBursts, KeepTheirOrderOverSeveralRounds) {
  send_burst(250);
  EXPECT_EQ(handled.size(), 250u);
  EXPECT_TRUE(std::ranges::is_sorted(handled));
  for (int amount = 1; const auto& each : calls) EXPECT_EQ(each.reply().getAmount(), amount++);
}

TEST_F(CafBursts, BlameEachRequestForItsHandlerAndNoneForTheActorsOwnMessages) {
  std::vector<std::uint64_t> keys;
  on_request = [&](caf::event_based_actor* self, const auto&, int amount) {
    keys.push_back(us::current_work().subject.key);
    if (amount != 0) self->send(self, true);
  };
  send_burst(2);
  ASSERT_THAT(keys, ElementsAre(testing::Ne(0u), 0u, testing::Ne(0u), 0u));
  EXPECT_NE(keys[0], keys[2]);
}

TEST_F(CafBursts, GiveTheUnstartedRequestsBackWhenTheActorEnds) {
  cluster.allow_failure("broken");
  on_request = [](auto*, const auto&, int amount) {
    if (amount == 3) throw std::runtime_error{"broken"};
  };
  send_burst(6);
  EXPECT_TRUE(calls[1].done());
  EXPECT_EQ(std::ranges::count_if(calls, &us::call_result<Add>::unknown), 1);
  expect_true_outcomes();
}

TEST_F(CafBursts, StopAtTheEndOfTheLease) {
  int without_lease = 0;
  std::shared_ptr<const us::singleton_lease> revoked;
  on_request = [&](auto*, const us::caf_context& context, int amount) {
    if (context.start.lease == revoked) ++without_lease;
    if (amount != 2) return;
    revoked = context.start.lease;
    std::const_pointer_cast<us::singleton_lease>(revoked)->revoke();
  };
  send_burst(6);
  EXPECT_EQ(without_lease, 0);
  EXPECT_TRUE(calls[1].unknown()) << "no reply leaves an instance without its lease";
  expect_true_outcomes();
}

}  // namespace
}  // namespace plain::caf_actors
