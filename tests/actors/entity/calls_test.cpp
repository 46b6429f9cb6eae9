// Tests what a caller can pass and learn: Readers, timeouts and the codes of rejections. Also tests
// the checks of a class's lists.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "actors/node/program.hpp"
#include "tests/actors/entity/flows.hpp"

#include <gmock/gmock.h>

namespace flows::calls {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

struct stock : us::entity<Item> {
  using requests = us::list<Item, Page, Stop>;
  static constexpr bool tolerates_repeats = true;

  void on(Item::Reader) { throw us::rejected{"none is left", "sold_out"}; }
  void on(Page::Reader) const { throw us::forbidden{"not yours", "foreign"}; }
  void on(Stop::Reader) { throw us::rejected{"swapped", "the text comes first"}; }
};

struct bank : us::effect {
  using messages = us::list<Work>;
  static constexpr bool in_order = false;
  void on(Work::Reader) { throw us::rejected{"402", "declined"}; }
};

/// Fails in the way that its key names.
struct child : us::steps<child, Notes> {
  using requests = us::list<Start>;
  static auto plan() { return std::array{step{"only", &child::act}}; }

  void on(Start::Reader, us::responder<Notes> sender) {
    edit().setText(sender.id());
    start_steps();
  }
  void act() {
    if (key() == "message") send<Item>(us::ref<stock>{"k"});
    if (key() == "effect") send<Work>(us::ref<bank>{});
    if (key() == "throw") throw us::rejected{"no", "thrown"};
    if (key() == "fail") fail("no", "failed");
    if (key() == "plain") fail("no");
  }
  void finished(const us::ending& end) { reply<Notes>(read().getText()).setText(end.code); }
};

/// Replies with the code of a child's answer.
struct parent : us::entity<Notes> {
  using requests = us::list<Forward>;
  using messages = us::list<us::answer<Start>>;

  void on(Forward::Reader forward, us::responder<Notes> client) {
    send<Start>(us::ref<child>{forward.getTo()}, {.name = client.id()});
  }
  void on(us::answer<Start> ended) { reply<Notes>(ended.name()).setText(ended.error_code()); }
};

template <bool IsSingleton>
struct clerk : us::actor {
  using requests = us::list<Item, Ask, Stop>;

  void on(Item::Reader) { throw us::forbidden{"no", "at_once"}; }
  void on(Ask::Reader, us::responder<Notes> client) {
    after(10ms, [client] { client.reject("no", "later"); });
  }
  void on(Stop::Reader, us::responder<Notes> client) { unanswered_.push_back(client); }

 private:
  std::vector<us::responder<Notes>> unanswered_;
};

us::app shop() {
  us::service service{"shop"};
  service.add<stock>("stock").add<bank>("bank").add<child>("child").add<parent>("parent").add<desk>(
      "desk");
  return {.name = "shop",
          .services = {service},
          .actors = {us::on_each_node<clerk<false>>("each"), us::on_one_node<clerk<true>>("one")}};
}

TEST(RejectionCode, ReachesTheCallerInEveryPattern) {
  using enum us::replication_pattern;
  for (const auto pattern : {leader_follower, leader_leader, leaderless}) {
    us::simulated_cluster cluster{{.seed = us::test_seed(), .replication = pattern},
                                  us::service{"shop"}.add<stock>("stock").last_write_wins<Item>()};
    cluster.allow_failure("the handler Stop");
    cluster.advance(3s);
    for (const auto& name : cluster.nodes()) {
      auto& client = cluster.client_at(name);
      const us::ref<stock> tea{"tea"};
      for (const auto key : {0u, 7u, 7u})
        EXPECT_EQ(client.call<Item>(tea, [](auto) {}, {.idempotency_key = key}).wait().error_code(),
                  "sold_out");
      const us::submit_options local{.reads = {.mode = us::read_policy::kind::local}};
      EXPECT_EQ(client
                    .call<Page>(
                        tea, [](auto) {}, local)
                    .wait()
                    .error_code(),
                "foreign");
      EXPECT_EQ(client.call<Stop>(tea).wait().reason(), us::message::Reason::INTERNAL_ERROR);
    }
  }
}

TEST(RejectionCode, ReachesTheCallerOfAPlainActorAlsoInALateReply) {
  us::simulated_cluster cluster{{.seed = us::test_seed()}, shop()};
  cluster.advance(3s);
  auto& client = cluster.client_at("a");
  EXPECT_EQ(client.call<Item>(us::ref<clerk<false>>{"b"}).wait().error_code(), "at_once");
  EXPECT_EQ(client.call<Ask>(us::ref<clerk<false>>{"b"}).wait().error_code(), "later");
  EXPECT_EQ(client.call<Item>(us::ref<clerk<true>>{}).wait().error_code(), "at_once");
  EXPECT_EQ(client.call<Ask>(us::ref<clerk<true>>{}).wait().error_code(), "later");
}

TEST(RejectionCode, PassesThroughAFlowToItsEndingAndItsParent) {
  us::simulated_cluster cluster{{.seed = us::test_seed(), .partitions = 2}, shop()};
  cluster.advance(3s);
  auto& client = cluster.client_at("a");
  for (const auto& [key, code] : std::map<std::string, const char*>{{"message", "sold_out"},
                                                                    {"effect", "declined"},
                                                                    {"throw", "thrown"},
                                                                    {"fail", "failed"},
                                                                    {"plain", ""}}) {
    EXPECT_EQ(client.call<Start>(us::ref<child>{key}).wait().reply().getText(), code);
    const auto forward = [to = key](auto out) { out.setTo(to); };
    for (int attempt = 0; attempt < 2; ++attempt)
      EXPECT_EQ(client.call<Forward>(us::ref<parent>{key}, forward, {.idempotency_key = 1})
                    .wait()
                    .reply()
                    .getText(),
                code);
  }
}

TEST(RejectionCode, ComesFromAProbe) {
  us::alone<child> sending{"message"};
  const auto by_entity = sending.call<Start>();
  sending.probe(us::ref<stock>{"k"}).expect<Item>().reject("no", "probed");
  EXPECT_EQ(by_entity.reply().getText(), "probed");
  us::alone<child> charging{"effect"};
  const auto by_effect = charging.call<Start>();
  charging.probe(us::ref<bank>{}).expect<Work>().reject("no", "probed");
  EXPECT_EQ(by_effect.reply().getText(), "probed");
}

TEST(CallTimeout, EndsEachKindOfCallOnTime) {
  us::simulated_cluster cluster{{.seed = us::test_seed()}, shop()};
  cluster.advance(3s);
  auto& client = cluster.client_at(cluster.leader());
  const auto expect = [&](const auto& call, us::outcome_kind kind, us::duration after) {
    const auto started = cluster.now();
    EXPECT_EQ(call.wait().outcome(), kind) << call.error_message();
    EXPECT_LE(std::chrono::abs(cluster.now() - started - after) / 1ms, 10) << call.error_message();
  };
  using enum us::outcome_kind;
  const auto nothing = [](auto) {};
  const us::ref<desk> counter{"k"};
  expect(client.call<Ask>(counter, nothing, {.timeout = 70ms}), accepted, 70ms);
  expect(client.call<Ask>(counter, nothing, {.timeout = 90s}), accepted, 90s);
  expect(client.call<Stop>(us::ref<clerk<false>>{"b"}, nothing, {.timeout = 70ms}), unknown, 70ms);
  expect(client.call<Stop>(us::ref<clerk<true>>{}, nothing, {.timeout = 70ms}), unknown, 70ms);
  expect(client.call<Item, Item>(us::service_ref{"absent"}, nothing, {.timeout = 70ms}), rejected,
         70ms);
  expect(client.call<Ask>(counter, nothing, {.timeout = -1ms}), rejected, 0ms);
  const auto leader = cluster.leader();
  for (const auto& name : cluster.nodes())
    if (name != leader) cluster.node(name).crash();
  expect(client.call<Release>(counter, nothing, {.timeout = 1ms}), unknown, 1ms);
  expect(client.read(counter, {.timeout = 333ms}), rejected, 333ms);
  expect(client.read(counter, {.timeout = 20s}), rejected, 20s);
  const auto patient = client.call<Release>(counter, nothing, {.timeout = 20s});
  cluster.advance(10s);
  for (const auto& name : cluster.nodes())
    if (name != leader) cluster.node(name).start();
  EXPECT_TRUE(patient.wait().done()) << patient.error_message();
}

struct copier : us::entity<Notes> {
  using requests = us::list<Item>;
  using tables = us::list<us::table<Item, "items">>;

  void on(Item::Reader item) {
    rows<Item>().edit("a").initPadding(3);
    const auto earlier = rows<Item>().read("a");
    rows<Item>().edit("a", item).setValue(item.getValue() + 1);
    rows<Item>().edit("a", rows<Item>().read("a"));
    rows<Item>().edit("b", earlier);
    edit().setCount(static_cast<std::uint32_t>(rows<Item>().size()));
  }
};

TEST(Readers, ServeAsARequestAndAsARow) {
  capnp::MallocMessageBuilder memory;
  memory.initRoot<Item>().setValue(4);
  us::alone<copier> entity{"k"};
  for (int round = 0; round < 2; ++round) {
    ASSERT_TRUE(entity.call<Item>(memory.getRoot<Item>().asReader()).done());
    EXPECT_EQ(entity.read().getCount(), 2u);
    const auto rows = entity.rows<Item>();
    EXPECT_EQ(rows[0].value.getValue(), 5u);
    EXPECT_FALSE(rows[0].value.hasPadding());
    EXPECT_EQ(rows[1].value.getPadding().size(), 3u);
  }
}

TEST(Printers, ShowTheValuesOfFields) {
  EXPECT_EQ(testing::PrintToString(capnp::Text::Reader{"tea"}), "\"tea\"");
  EXPECT_EQ(testing::PrintToString(capnp::Data::Reader{kj::StringPtr{"a\n"}.asBytes()}),
            "0x\"610a\"");
  EXPECT_EQ(testing::PrintToString(Change::Operation::Kind::FAN_OUT), "fanOut");
}

// Each of these classes has a state struct of its own.
struct with_unlisted_timer : us::entity<Stop> {
  using requests = us::list<Start>;
  void on(Start::Reader) { timer<Tick>(1s); }
};
struct with_unlisted_table : us::entity<Due> {
  using requests = us::list<Start>;
  void on(Start::Reader) const { (void)rows<Item>(); }
};

template <class T>
std::string start_error() try {
  (void)us::make_program({.name = "shop", .services = {us::service{"shop"}.add<T>("careless")}},
                         us::simulated_config("shop"));
  return {};
} catch (const std::invalid_argument& e) {
  return e.what();
}

TEST(Lists, MustHaveEachTimerAndTableForTheProgramToStart) {
  EXPECT_THAT(start_error<with_unlisted_timer>(), HasSubstr("does not list Tick in `messages`"));
  EXPECT_THAT(start_error<with_unlisted_table>(), HasSubstr("does not list Item in `tables`"));
}

}  // namespace
}  // namespace flows::calls
