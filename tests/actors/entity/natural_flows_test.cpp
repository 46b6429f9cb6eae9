// Tests that the natural code of a flow or an effect ends with a true outcome.
#include <understudy/alone.hpp>
#include <understudy/steps.hpp>
#include <understudy/testing.hpp>

#include "tests/actors/entity/backup_cluster.hpp"

#include <gmock/gmock.h>

#include <set>
#include <thread>

#include "tests/actors/entity/natural.capnp.h"

namespace natural {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

struct bank : us::effect {
  using messages = us::list<Charge>;
  static constexpr bool in_order = false;

  void on(Charge::Reader charge) {
    const std::string url = "https://bank.example.com/charges";
    const auto decline_on_another_thread = [&] {
      us::http::response declined;
      std::jthread{[&] { declined = http().post(url, "decline"); }}.join();
      return declined;
    };
    if (charge.getHow() == Charge::How::UNCHECKED) return (void)decline_on_another_thread().body;
    if (charge.getHow() == Charge::How::TOLERATED) return (void)decline_on_another_thread().ok();
    if (!http().post(url, charge.getHow() == Charge::How::DECLINED ? "decline" : "5").ok())
      throw us::rejected{"declined"};
    switch (charge.getHow()) {
      case Charge::How::TWICE: (void)http().post("https://BANK.example.com:443/mails", "5"); break;
      case Charge::How::TWICE_WITH_KEYS:
        (void)http().send(
            {.method = "POST", .url = url, .headers = {{"Idempotency-Key", id() + "-again"}}});
        break;
      case Charge::How::THEN_INVALID: (void)http().post("mailto:ann", "5"); break;
      case Charge::How::THEN_UNDONE: throw us::undone{"refunded"};
      default: break;
    }
  }
};

struct catalog : us::entity<Price> {
  using requests = us::list<Quote>;
  void on(Quote::Reader, Price::Builder) { throw us::rejected{"no such item", "unknown_item"}; }
};

struct purchase : us::steps<purchase, Order> {
  using requests = us::list<Place, Approve, Confirm>;
  using messages = us::list<us::answer<Quote, Price>, us::answer<Charge>, Expire>;
  static constexpr bool public_state = true;

  static auto plan() {
    return std::array{step{"quote", &purchase::quote}, step{"approve", &purchase::ask},
                      step{"charge", &purchase::charge}.within(10min),
                      step{"confirm", &purchase::ask}};
  }
  void on(Place::Reader) { start_steps(); }
  void on(Approve::Reader) { next(); }
  void on(Confirm::Reader) {
    log("confirmed at " + current_step());
    next();
  }
  void on(us::answer<Charge> charged) {
    if (charged.error_code() != "try_later") return;
    timer<Expire>(1min);
    retry();
  }
  void on(Expire::Reader) { charge(); }
  void on(us::answer<Quote, Price> price) { edit().setPrice(price.reply().getCents()); }
  void quote() {
    if (key() != "without a quote") send<Quote>(us::ref<catalog>{"tea"});
  }
  void ask() { wait(); }
  void charge() { send<Charge>(us::ref<bank>{}); }
  void finished(const us::ending& end) { edit().setEnd(end.done() ? "done" : end.code); }
};

class NaturalFlow : public testing::Test {  // NOLINT(readability-identifier-naming)
 protected:
  void reach_approval() {
    ASSERT_TRUE(it.call<Place>().done());
    prices.expect<Quote>().reply();
    ASSERT_EQ(it.current_step(), "approve");
  }

  us::alone<purchase> it{"o-1"};
  us::probe<catalog> prices = it.probe(us::ref<catalog>{"tea"});
  us::probe<bank> charges = it.probe(us::ref<bank>{});
};

TEST_F(NaturalFlow, EndsOneStepForTwoClicks) {
  reach_approval();
  EXPECT_TRUE(it.call<Approve>().done());
  EXPECT_TRUE(it.call<Approve>().rejected());
  EXPECT_TRUE(it.call<Confirm>().rejected()) << "the charge waits for no request";
  charges.expect<Charge>().reply();

  EXPECT_TRUE(it.call<Approve>().rejected());
  EXPECT_EQ(it.current_step(), "confirm");
  EXPECT_TRUE(it.call<Confirm>().done());
  EXPECT_STREQ(it.read().getEnd().cStr(), "done");
}

TEST_F(NaturalFlow, DoesNotTakeThePauseBeforeARetryForAWait) {
  reach_approval();
  ASSERT_TRUE(it.call<Approve>().done());
  charges.expect<Charge>().reject("declined", "try_later");
  EXPECT_TRUE(it.call<Confirm>().rejected());
  EXPECT_EQ(it.current_step(), "charge");
}

TEST_F(NaturalFlow, FailsAStepAtItsTimeLimit) {
  reach_approval();
  ASSERT_TRUE(it.call<Approve>().done());
  it.advance(10min - 1ms);
  EXPECT_EQ(it.current_step(), "charge");
  it.advance(1ms);
  EXPECT_STREQ(it.read().getEnd().cStr(), "time_limit");
}

TEST_F(NaturalFlow, DoesNotWaitForTheTimeLimitOfAStepThatHasSucceeded) {
  reach_approval();
  ASSERT_TRUE(it.call<Approve>().done());
  charges.expect<Charge>().reply();
  EXPECT_EQ(it.timer_count(), 0U);
  it.advance(1h);
  EXPECT_EQ(it.current_step(), "confirm");
}

TEST_F(NaturalFlow, FailsAStepThatReadsTheReplyOfARejection) {
  ASSERT_TRUE(it.call<Place>().done());
  prices.expect<Quote>().reject("no such item", "unknown_item");
  EXPECT_STREQ(it.read().getEnd().cStr(), "unknown_item");
}

struct payer : us::entity<Order> {
  using requests = us::list<Charge, Quote>;
  using messages = us::list<us::answer<Charge>, us::answer<Quote, Price>>;
  static constexpr bool public_state = true;

  void on(Charge::Reader charge) { send(us::ref<bank>{}, charge); }
  void on(us::answer<Charge> charge) {
    const auto* kind = charge.abandoned() ? "abandoned: " : "rejected: ";
    edit().setEnd(charge.done() ? "done" : kind + charge.error_message());
  }
  void on(Quote::Reader) { send<Quote>(us::ref<catalog>{"tea"}); }
  void on(us::answer<Quote, Price> price) { edit().setPrice(price.reply().getCents()); }
};

TEST(NaturalAnswer, BecomesADeadLetterIfItsHandlerReadsTheReplyOfARejection) {
  us::alone<payer> it{"k"};
  auto prices = it.probe(us::ref<catalog>{"tea"});
  ASSERT_TRUE(it.call<Quote>().done());
  EXPECT_THROW(prices.expect<Quote>().reject("no such item"), std::runtime_error);
  EXPECT_FALSE(it.exists());
}

struct careless_payer : us::entity<Order> {
  using requests = us::list<Charge>;
  using messages = us::list<us::answer<Charge>>;
  void on(Charge::Reader charge) { send(us::ref<bank>{}, charge); }
  void on(us::answer<Charge>) { edit().setEnd("paid"); }
};

TEST(NaturalAnswer, BecomesADeadLetterIfItsHandlerGoesOnWithoutALook) {
  us::alone<careless_payer> it{"k"};
  auto charges = it.probe(us::ref<bank>{});
  ASSERT_TRUE(it.call<Charge>().done());
  EXPECT_THROW(charges.expect<Charge>().reject("declined"), std::runtime_error);
  EXPECT_FALSE(it.exists());
}

/// One node, whose effects call a bank that collects the idempotency keys.
struct shop_with_bank {
  explicit shop_with_bank(std::uint64_t seed)
      : cluster{{.nodes = 1,
                 .seed = seed,
                 .answer_http = std::bind_front(&shop_with_bank::answer, this)},
                program()} {}

  static us::service program() {
    us::service shop{"shop"};
    shop.add<payer>("payer").add<purchase>("purchase").add<catalog>("catalog").add<bank>("bank");
    return shop;
  }
  us::http::response answer(const us::http::request& request) {
    if (request.body == "decline") return {402};
    keys.insert(request.headers.at("Idempotency-Key"));
    return {};
  }
  std::string end_of(Charge::How how) {
    const us::ref<payer> ann{"ann"};
    auto& client = cluster.client_at("a");
    EXPECT_TRUE(client.call<Charge>(ann, [how](auto out) { out.setHow(how); }).wait().done());
    cluster.advance(1s);
    return client.read(ann).wait().reply().getEnd();
  }

  std::set<std::string> keys;
  us::simulated_cluster cluster;
};

TEST(NaturalEffect, IsRejectedOnlyIfItHasWrittenNothing) {
  shop_with_bank shop{1};
  EXPECT_EQ(shop.end_of(Charge::How::DECLINED), "rejected: declined");
  EXPECT_EQ(shop.end_of(Charge::How::THEN_UNDONE), "rejected: refunded");
  EXPECT_THAT(shop.end_of(Charge::How::THEN_INVALID),
              testing::StartsWith("abandoned: invalid HTTP request"));
}

TEST(NaturalEffect, IsRejectedIfItDoesNotLookAtAFailedResponse) {
  shop_with_bank shop{1};
  EXPECT_THAT(shop.end_of(Charge::How::UNCHECKED),
              testing::StartsWith("rejected: POST to bank.example.com: status 402"));
  EXPECT_EQ(shop.end_of(Charge::How::TOLERATED), "done");
}

TEST(NaturalEffect, NeedsAKeyOfItsOwnForASecondWrite) {
  shop_with_bank shop{1};
  EXPECT_THAT(shop.end_of(Charge::How::TWICE),
              testing::StartsWith("abandoned: POST to https://bank.example.com was not sent"));
  EXPECT_EQ(shop.end_of(Charge::How::TWICE_WITH_KEYS), "done");
  EXPECT_EQ(shop.keys.size(), 3U);
}

/// Charges once a second.
struct subscriber : us::entity<Order> {
  using requests = us::list<Expire>;
  void on(Expire::Reader) {
    if (exists()) send<Charge>(us::ref<bank>{});
    edit();
    timer<Expire>(1s);
  }
};

TEST(NaturalEffect, HasTheSameIdOnlyIfItsTimerFiresAgainAfterARestore) {
  const auto program = [] {
    return us::app{
        .name = "shop",
        .services = {us::service{"shop"}.add<subscriber>("subscriber").add<bank>("bank")}};
  };
  const auto collect_into = [](std::set<std::string>& keys) {
    return [&keys](const us::http::request& request) {
      keys.insert(request.headers.at("Idempotency-Key"));
      return us::http::response{};
    };
  };
  std::set<std::string> first;
  courier::backup_cluster source{{.nodes = 1, .answer_http = collect_into(first)}, program};
  ASSERT_TRUE(source.client_at("a").call<Expire>(us::ref<subscriber>{"ann"}).wait().done());
  const auto file = source.backup();
  source.advance(20s);

  std::set<std::string> second;
  courier::backup_cluster target{{.nodes = 1, .seed = 2, .answer_http = collect_into(second)},
                                 program};
  target.advance(30s);
  ASSERT_EQ(target.restore(*file), "");
  target.advance(5s);

  // Only the timer of the backup repeats a charge. The timers that it sets are due at new times.
  EXPECT_GE(second.size(), 3U);
  EXPECT_EQ(std::ranges::count_if(second, [&](auto& key) { return first.contains(key); }), 1);
}

TEST(NaturalEffect, HasARandomPartInItsId) {
  std::set<std::string> last_parts;
  for (const std::uint64_t seed : {1U, 2U}) {
    shop_with_bank shop{seed};
    auto& client = shop.cluster.client_at("a");
    const us::ref<purchase> order{"without a quote"};
    ASSERT_TRUE(client.call<Place>(order).wait().done());
    ASSERT_TRUE(client.call<Approve>(order).wait().done());
    ASSERT_EQ(shop.end_of(Charge::How::ONCE), "done");
    for (const auto& each : shop.keys) last_parts.insert(each.substr(each.rfind('-')));
  }
  EXPECT_EQ(last_parts.size(), 4U);
}

}  // namespace
}  // namespace natural
