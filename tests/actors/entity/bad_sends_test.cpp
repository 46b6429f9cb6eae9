// Tests what a send that throws, a long send, and a busy or absent actor cost.
#include <understudy/testing.hpp>

#include "actors/application/plain/send_isolation.hpp"
#include "actors/entity/delivery/send_window.hpp"
#include "runtime/simulation/gtest.hpp"

#include <gmock/gmock.h>

#include "tests/actors/application/plain/plain.capnp.h"

namespace plain::bad_sends {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

/// What the actors have seen, and how they behave.
struct workshop {
  us::duration length{};           ///< How long a sound send takes.
  us::duration bad_length = 10ms;  ///< How long a bad send takes to throw.
  bool uses_job = false;
  bool is_fixed = false;                   ///< If true, a bad send throws no more.
  std::map<std::string, unsigned> starts;  ///< By the text of the send.
  std::set<std::string> thrown;            ///< The ids of the sends that have thrown.
  unsigned crowded_retries = 0;            ///< Their retries that have met another send.
  std::map<std::string, unsigned> done;    ///< By text, like `abandoned`.
  std::map<std::string, unsigned> abandoned;
};
workshop* shop = nullptr;

struct carrier : us::effect {
  static constexpr bool in_order = false;
  using messages = us::list<Note>;
  void on(Note::Reader) { throw us::retry_after{1h, "closed"}; }
};

/// Refuses each call once its outbox is full.
struct warehouse : us::entity<Register> {
  using requests = us::list<Note>;
  void on(Note::Reader note) { send(us::ref<carrier>{}, note); }
};

struct craftsman : us::actor {
  using messages = us::list<Note>;
  static constexpr unsigned queued_jobs_max = 16;

  us::coroutine<> on(Note::Reader note) {
    const std::string text = note.getText();
    ++shop->starts[text];
    if (text == "refused") (void)(co_await call<Note>(us::ref<warehouse>{"full"})).reply();
    const bool is_retry = shop->thrown.contains(send_id());
    if (has_open_retry_ || (is_retry && open_count_ > 0)) ++shop->crowded_retries;
    has_open_retry_ = is_retry;
    ++open_count_;

    if (text == "bad" && !shop->is_fixed) {
      co_await after(shop->bad_length);
      shop->thrown.insert(send_id());
      throw std::runtime_error{"on purpose"};
    }
    if (shop->uses_job) {
      auto job = run_job([] { us::simulate_work(shop->length); });
      co_await job;
    } else {
      co_await after(shop->length);
    }
    --open_count_;
    has_open_retry_ = false;
  }

 private:
  unsigned open_count_ = 0;
  bool has_open_retry_ = false;
};
struct guild : craftsman {};
struct master : craftsman {};

template <class To>
struct customer : us::entity<Notes> {
  using requests = us::list<Note>;
  using messages = us::list<us::answer<Note>>;

  void on(Note::Reader note) {
    const us::send_options options{.attempts = note.getText() == "bad" ? 0U : 1U,
                                   .within = note.getWithinMillis() * 1ms};
    for (unsigned i = 0; i < note.getCount(); ++i) send(us::ref<To>{note.getNode()}, note, options);
  }
  void on(us::answer<Note> sent) {
    auto& counts = sent.done() ? shop->done : shop->abandoned;
    ++counts[sent.request().getText()];
  }
};

us::app workshop_app() {
  us::service orders{"orders"};
  orders.add<customer<guild>>("to-guild").add<customer<master>>("to-master");
  us::service stock{"stock"};
  stock.add<warehouse>("warehouse").add<carrier>("carrier").outbox_limit(1);
  return {.name = "workshop",
          .services = {orders, stock},
          .actors = {us::on_each_node<guild>("guild"), us::on_one_node<master>("master")}};
}

template <class To>
struct CostOfSends : testing::Test {
  CostOfSends() {
    shop = &seen;
    cluster.allow_failure("on purpose");
    cluster.advance(2s);
  }

  /// Sends `count` notes from the entity `key`. All but the bad ones have one attempt.
  void order(const std::string& key, const std::string& text, unsigned count,
             std::chrono::milliseconds within = {}, const std::string& node = {}) {
    const auto fill = [&](Note::Builder out) {
      out.setText(text);
      out.setCount(count);
      out.setWithinMillis(static_cast<std::uint32_t>(within.count()));
      out.setNode(node);
    };
    auto& client = cluster.client_at(cluster.leader());
    ASSERT_TRUE(client.template call<Note>(us::ref<customer<To>>{key}, fill).wait().done());
  }
  bool finishes(const std::string& text, unsigned count, us::duration limit) {
    return cluster.advance_until([&] { return seen.done[text] >= count; }, limit);
  }
  void hand_over() {
    for (std::uint32_t partition = 0; partition < 3; ++partition)
      cluster.request_leadership_transfer(cluster.leader(partition) == "a" ? "b" : "a", partition);
  }
  /// Returns the bytes that the nodes send to each other in the next `length`.
  std::uint64_t traffic_of(us::duration length) {
    std::uint64_t bytes = 0;
    cluster.network().set_observer([&bytes](const auto& frame) { bytes += frame.bytes; });
    cluster.advance(length);
    cluster.network().set_observer({});
    return bytes;
  }

  workshop seen;
  us::simulated_cluster cluster{{.seed = us::test_seed(), .partitions = 3}, workshop_app()};
};
using placements = testing::Types<guild, master>;
TYPED_TEST_SUITE(CostOfSends, placements);

TYPED_TEST(CostOfSends, ThatThrowIsABoundedDelayForTheSoundOnes) {
  this->seen.length = 20s;
  for (int i = 0; i < 10; ++i) this->order("bad" + std::to_string(i), "bad", 1);
  ASSERT_TRUE(this->cluster.advance_until([&] { return this->seen.thrown.size() == 10; }, 3min));
  this->cluster.advance(5s);

  this->order("sound", "sound", 12);
  EXPECT_TRUE(this->finishes("sound", 12, 50s));
  EXPECT_EQ(this->seen.starts["sound"], 12U);
  EXPECT_EQ(this->seen.crowded_retries, 0U);

  this->seen.is_fixed = true;
  this->seen.length = 10ms;
  EXPECT_TRUE(this->finishes("bad", 10, 2min));
}

TYPED_TEST(CostOfSends, ThatThrowIsNoAttemptOfTheOthers) {
  this->seen.length = 5s;
  this->order("sound", "sound", 30);
  this->cluster.advance(1s);
  this->order("bad", "bad", 1);
  EXPECT_TRUE(this->finishes("sound", 30, 30s));
  EXPECT_GT(this->seen.starts["sound"], 30U);
}

TYPED_TEST(CostOfSends, ThatThrowStaysLowAfterAFailover) {
  this->order("bad", "bad", 3);
  this->cluster.advance(20s);
  for (const auto& name : this->cluster.nodes()) this->cluster.node(name).crash();
  for (const auto& name : this->cluster.nodes()) this->cluster.node(name).start();
  const auto before = this->seen.starts["bad"];
  this->cluster.advance(1min);
  EXPECT_GT(this->seen.starts["bad"], before);
  EXPECT_EQ(this->seen.crowded_retries, 0U);
}

TYPED_TEST(CostOfSends, ThatHaveThrownLetsThemSucceedUnderSteadyLoad) {
  this->seen.length = 3s;
  this->order("bad", "bad", 1);
  ASSERT_TRUE(this->cluster.advance_until([&] { return this->seen.thrown.size() == 1; }, 5s));
  for (int second = 0; second < 60 && this->seen.done["bad"] == 0; ++second) {
    this->order("sound", "sound", 10);
    this->cluster.advance(1s);
    this->seen.is_fixed = true;
  }
  EXPECT_EQ(this->seen.done["bad"], 1U);
  EXPECT_EQ(this->seen.crowded_retries, 0U);
  EXPECT_EQ(this->seen.abandoned["sound"], 0U);
}

TYPED_TEST(CostOfSends, ThatHaveThrownLetsThemSucceedAmongLongSends) {
  this->seen.length = 45s;
  this->order("bad", "bad", 1, 10min);
  ASSERT_TRUE(this->cluster.advance_until([&] { return this->seen.thrown.size() == 1; }, 5s));
  this->seen.is_fixed = true;
  for (int round = 0; round < 50 && this->seen.done["bad"] == 0; ++round) {
    this->order("sound", "sound", 6, 10min);
    this->cluster.advance(5s);
  }
  EXPECT_EQ(this->seen.done["bad"], 1U);
}

TYPED_TEST(CostOfSends, ThatThrowLateIsASmallShareOfTheTime) {
  this->seen.bad_length = 20s;
  this->order("bad", "bad", 3);
  this->cluster.advance(1min);
  const auto before = this->seen.starts["bad"];
  this->cluster.advance(160s);
  EXPECT_THAT(this->seen.starts["bad"] - before, testing::AllOf(testing::Ge(1U), testing::Le(3U)));
}

TYPED_TEST(CostOfSends, ThatACalleeRefusesIsOnlyTheirOwnAttempt) {
  this->order("first", "refused", 1);
  ASSERT_TRUE(this->finishes("refused", 1, 5s));
  this->order("later", "refused", 20);
  EXPECT_TRUE(
      this->cluster.advance_until([&] { return this->seen.abandoned["refused"] == 20; }, 5s));
}

TYPED_TEST(CostOfSends, ThatAreLongIsOneRunWithinTheirLimit) {
  this->seen.length = 6min;
  this->order("long", "long", 6, 10min);
  this->cluster.advance(1min);
  this->hand_over();
  EXPECT_TRUE(this->finishes("long", 6, 6min));
  EXPECT_EQ(this->seen.starts["long"], 6U);
  EXPECT_EQ(this->cluster.world().timeline().count("has exceeded stall_timeout_ms"), 0U);
}

TYPED_TEST(CostOfSends, ThatAreOpenIsLittleTraffic) {
  const auto idle = this->traffic_of(10s);
  this->seen.length = 25s;
  for (int i = 0; i < 4; ++i) this->order(std::to_string(i), "sound", 500);
  this->cluster.advance(10s);
  EXPECT_LT(this->traffic_of(10s), idle + 2'000'000);
  EXPECT_TRUE(this->finishes("sound", 2000, 15s));
}

TYPED_TEST(CostOfSends, ThatAreOpenIsLittleTrafficAfterAHandover) {
  const auto idle = this->traffic_of(10s);
  this->seen.length = 40s;
  for (int i = 0; i < 4; ++i) this->order(std::to_string(i), "sound", 500, 10min);
  this->cluster.advance(10s);
  this->hand_over();
  this->cluster.advance(5s);
  EXPECT_LT(this->traffic_of(10s), idle + 4'000'000);
  EXPECT_TRUE(this->finishes("sound", 2000, 25s));
  EXPECT_EQ(this->seen.starts["sound"], 2000U);
}

TYPED_TEST(CostOfSends, InABurstIsFewRefusalsAndNoAttempt) {
  this->seen.length = 20ms;
  this->seen.uses_job = true;
  this->order("sound", "sound", 1000);
  // One instance needs 5 s.
  EXPECT_TRUE(this->finishes("sound", 1000, 10s));
  EXPECT_LT(this->seen.starts["sound"], 2500U);
}

struct SendsToAnAbsentNode : CostOfSends<guild> {};

TEST_F(SendsToAnAbsentNode, WaitQuietlyWithoutUsingAnAttempt) {
  cluster.node("c").crash();
  cluster.advance(5s);
  const auto idle = traffic_of(20s);
  order("sound", "sound", 1000, {}, "c");
  cluster.advance(10s);
  EXPECT_LT(traffic_of(20s), idle + 100'000);
  cluster.node("c").start();
  EXPECT_TRUE(finishes("sound", 1000, 10s));
}

TEST(SendWindow, ShrinksToTheOpenSendsAndGrowsAfterAPause) {
  const us::time_point start{1h};
  us::entities::send_window window{5000, 5s};
  window.on_refused(/*open_count=*/80, start);
  window.on_handled(start + 10ms);
  EXPECT_EQ(window.size_at(start + 10ms), 80U);
  window.on_handled(start + 200ms);
  EXPECT_EQ(window.size_at(start + 200ms), 81U);
  EXPECT_EQ(window.size_at(start + 6s), 92U);
  EXPECT_EQ(window.size_at(start + 1h), 5000U);
}

TEST(SendWindow, ProbesAnActorThatTakesNothing) {
  const us::time_point start{1h};
  us::entities::send_window window{5000, 5s};
  window.on_refused(/*open_count=*/0, start);
  EXPECT_EQ(window.size_at(start), 0U);
  EXPECT_EQ(window.size_at(start + 5s), 1U);
  EXPECT_EQ(window.size_at(start + 6s), 8U);
}

TEST(SendIsolation, DrainsOnlyForAWaitingSuspectAndOwesTheOthersATurn) {
  const us::time_point start{1h};
  us::detail::send_isolation instance{{1s, 2s, 30s, 5min}, start};
  EXPECT_FALSE(instance.admit_suspect(std::nullopt, start));
  EXPECT_FALSE(instance.admit_suspect(start + 9s, start + 10s));
  EXPECT_FALSE(instance.admit_suspect(start + 9s, start + 40s));
  EXPECT_TRUE(instance.admit_other(start + 40s));

  // The suspect asks once more, and then runs elsewhere.
  EXPECT_FALSE(instance.admit_suspect(start + 49s, start + 50s));
  EXPECT_FALSE(instance.admit_other(start + 51s));
  EXPECT_TRUE(instance.admit_other(start + 52s));

  EXPECT_TRUE(instance.admit_suspect(std::nullopt, start + 60s));
  EXPECT_FALSE(instance.admit_other(start + 61s));
  instance.on_suspect_ended(start + 70s);
  EXPECT_FALSE(instance.admit_suspect(std::nullopt, start + 79s));
  EXPECT_TRUE(instance.admit_suspect(std::nullopt, start + 80s));
}

}  // namespace
}  // namespace plain::bad_sends
