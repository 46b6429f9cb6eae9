// Tests the sends of entities to plain actors, and the sends that run in order.
#include <understudy/alone.hpp>
#include <understudy/steps.hpp>

#include "actors/entity/work/stored_record.hpp"
#include "tests/actors/entity/backup_cluster.hpp"

#include <map>

#include "messages/entity.capnp.h"
#include "tests/actors/application/plain/plain.capnp.h"

namespace plain::sends {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;
using testing::ElementsAre, testing::HasSubstr;

struct attempt {
  std::string text;
  std::string node;
  std::string id;
  std::uint64_t number = 0;
};

/// What the receivers have seen, and how they respond.
struct outside {
  void record(attempt seen) {
    attempts.push_back(seen);
    if (respond) respond(seen);
  }
  /// Returns the texts of the attempts, without immediate repetitions.
  std::vector<std::string> texts() const {
    std::vector<std::string> all;
    for (const auto& each : attempts)
      if (all.empty() || all.back() != each.text) all.push_back(each.text);
    return all;
  }

  std::vector<attempt> attempts = {};
  std::function<void(const attempt&)> respond = {};
  us::duration pause{};  ///< How long an actor takes.
};

template <bool InOrder>
struct receiving_actor : us::actor {
  using messages = us::list<Note>;
  static constexpr bool in_order = InOrder;
  explicit receiving_actor(outside* to) : seen(to) {}

  us::coroutine<> on(Note::Reader note, Location::Builder reply) {
    seen->record({note.getText(), node().name, send_id(), sequence_number()});
    if (seen->pause > 0s) co_await after(seen->pause);
    reply.setNode(node().name);
  }

  outside* seen;
};
struct pool : receiving_actor<false> {
  using receiving_actor::receiving_actor;
};
struct ledger : receiving_actor<true> {
  using receiving_actor::receiving_actor;
};
struct backlog : receiving_actor<false> {
  using receiving_actor::receiving_actor;
};

struct mirror : us::effect {
  using messages = us::list<Note>;
  static constexpr bool in_order = true;
  explicit mirror(outside* to) : seen(to) {}

  void on(Note::Reader note, Location::Builder) {
    seen->record({note.getText(), "", id(), sequence_number()});
  }

  outside* seen;
};

/// Passes each Note on to a `To`, and lists the answers in its state.
template <class To>
struct sender : us::entity<Notes> {
  using requests = us::list<Note, Withdraw, Erase>;
  using messages = us::list<us::answer<Note, Location>>;
  static constexpr bool tolerates_repeats = true;

  void on(Note::Reader note) {
    const us::send_options options{.name = note.getText(),
                                   .attempts = note.getText() == "once" ? 1u : 0u,
                                   .within = note.getWithinMillis() * 1ms};
    for (unsigned i = 0; i < note.getCount(); ++i) send(us::ref<To>{note.getNode()}, note, options);
  }
  void on(Withdraw::Reader withdraw) { cancel<Note>(withdraw.getText()); }
  void on(Erase::Reader) { erase(); }
  void on(us::answer<Note, Location> sent) {
    std::string result = sent.abandoned() ? "abandoned" : sent.error_code();
    if (sent.done()) result = "done " + std::string{sent.reply().getNode()};
    if (sent.request().getCount() == 1)
      edit().setText(std::string{read().getText()} + sent.name() + ": " + result + ";");
  }
};

/// Reads no answers, so that a rejection becomes a dead letter.
struct careless : us::entity<Location> {
  using requests = us::list<Note>;
  static constexpr bool tolerates_repeats = true;
  void on(Note::Reader note) { send(us::ref<pool>{note.getNode()}, note); }
};

struct careless_exporter : us::entity<Register> {
  using requests = us::list<Note>;
  void on(Note::Reader note) { send(us::ref<mirror>{}, note); }
};

struct saga : us::steps<saga, Withdraw> {
  using requests = us::list<Locate>;
  static auto plan() {
    return std::array{step{"first", &saga::first, &saga::undo}, step{"second", &saga::second}};
  }
  void on(Locate::Reader) { start_steps(); }
  void first() { send<Note>(us::ref<pool>{}).setText("first"); }
  void undo() { send<Note>(us::ref<ledger>{}).setText("undo"); }
  void second() { send<Note>(us::ref<pool>{"c"}).setText("second"); }
};

auto note(std::string text, std::string node = {}) {
  return [text, node](Note::Builder out) {
    out.setText(text);
    out.setNode(node);
  };
}

us::app sends_app(outside* seen) {
  us::service service{"notes"};
  service.add<sender<pool>>("to-pool").add<sender<ledger>>("to-ledger");
  service.add<sender<mirror>>("to-mirror").add<mirror>("mirror", seen).add<saga>("saga");
  service.add<careless>("careless").add<careless_exporter>("careless-exporter");
  return {
      .name = "notes",
      .services = {service, record_counter_service()},
      .actors = {us::on_each_node<pool>("pool", seen), us::on_one_node<ledger>("ledger", seen)}};
}

struct sending_cluster : courier::backup_cluster {
  explicit sending_cluster(outside& seen, us::cluster_options options = {.seed = us::test_seed()})
      : backup_cluster(std::move(options), [&seen] { return sends_app(&seen); }) {
    allow_failure("on purpose");
    advance(2s);
  }

  template <class To, class Request = Note, class Fill>
  void run(const std::string& key, Fill fill) {
    const auto call = client_at(follower()).call<Request>(us::ref<sender<To>>{key}, fill).wait();
    ASSERT_TRUE(call.done()) << call.error_message();
  }
  template <class To>
  std::string answers(const std::string& key = "k") {
    return state<sender<To>>(key).getText();
  }
};

TEST(SendsToActors, ReachASingletonANamedNodeAndAnyInstance) {
  outside seen;
  sending_cluster cluster{seen};
  cluster.run<ledger>("k", note("one"));
  cluster.run<pool>("k", note("named", "c"));
  cluster.run<pool>("other", note("any"));
  cluster.advance(1s);
  EXPECT_EQ(cluster.answers<ledger>(), "one: done " + cluster.singleton_node("ledger") + ";");
  EXPECT_EQ(cluster.answers<pool>(), "named: done c;");
  EXPECT_THAT(cluster.answers<pool>("other"), HasSubstr("any: done"));
  EXPECT_EQ(seen.attempts.size(), 3u);
}

TEST(SendsToActors, AreRetriedUnderOneIdUnlessTheHandlerRejects) {
  outside seen;
  sending_cluster cluster{seen};
  seen.respond = [&](const attempt& each) {
    if (each.text == "bad") throw us::rejected{"no", "refused"};
    if (seen.attempts.size() == 1) throw us::unavailable{"not now"};
    if (seen.attempts.size() == 2) throw std::runtime_error{"on purpose"};
  };
  cluster.run<pool>("k", note("good", "b"));
  cluster.advance(3s);
  ASSERT_EQ(seen.attempts.size(), 3u);
  EXPECT_NE(seen.attempts[0].id, "");
  EXPECT_EQ(seen.attempts[0].id, seen.attempts[2].id);

  cluster.run<pool>("k", note("bad"));
  cluster.advance(3s);
  EXPECT_EQ(cluster.answers<pool>(), "good: done b;bad: refused;");
  EXPECT_EQ(seen.attempts.size(), 4u);
}

TEST(SendsToActors, WaitForTheirNodeWithoutDelayingThoseToOthers) {
  outside seen;
  sending_cluster cluster{seen};
  const auto gone = cluster.follower();
  cluster.node(gone).crash();
  cluster.run<pool>("k", note("late", gone));
  cluster.run<pool>("k", note("early", cluster.leader()));
  cluster.advance(20s);
  EXPECT_THAT(seen.texts(), ElementsAre("early"));
  EXPECT_TRUE(cluster.has_logged("the effect notes/pool[" + gone + "] waits for its receiver"));
  cluster.node(gone).start();
  EXPECT_TRUE(cluster.advance_until([&] { return seen.attempts.size() == 2; }, 10s));
}

TEST(SendsToActors, LeaveASilentInstanceForAnother) {
  outside seen{.pause = 10s};
  sending_cluster cluster{seen};
  cluster.run<pool>("k", [](auto out) { out.setCount(30); });
  cluster.advance(6s);
  const auto silent = cluster.follower();
  const auto stranded = std::ranges::count(seen.attempts, silent, &attempt::node);
  ASSERT_GT(stranded, 0);
  cluster.node(silent).pause();
  cluster.advance(3s);
  EXPECT_EQ(std::ssize(seen.attempts), 30 + stranded);
}

TEST(SendsToActors, AreOpenByTheThousandAndMayOutlastTheRequestTimeout) {
  outside seen{.pause = 20s};
  sending_cluster cluster{seen};
  cluster.run<pool>("k", [](auto out) { out.setCount(2000); });
  cluster.advance(3s);
  EXPECT_EQ(seen.attempts.size(), 2000u);
  cluster.advance(40s);
  EXPECT_EQ(seen.attempts.size(), 2000u);
}

TEST(SendsToActors, LeaveHalfOfASingletonsRequestsToOtherCallers) {
  outside seen{.pause = 3s};
  const auto configure = [](us::cluster_config& config) {
    config.singletons = {us::default_singleton("backlog", config.timing)};
    config.singletons.front().requests_max = 100;
  };
  us::simulated_cluster cluster{
      {.seed = us::test_seed(), .configure = configure},
      us::app{.name = "notes",
              .services = {us::service{"notes"}.add<sender<backlog>>("to")},
              .actors = {us::on_one_node<backlog>("backlog", &seen)}}};
  cluster.advance(2s);
  cluster.client_at("a").call<Note>(us::ref<sender<backlog>>{"k"},
                                    [](auto out) { out.setCount(500); });
  cluster.advance(2s);
  EXPECT_EQ(seen.attempts.size(), 50u);
}

TEST(SendsToActors, WaitForAParkedHandlerWithoutUsingAnAttempt) {
  outside seen;
  sending_cluster cluster{seen};
  cluster.allow_failure("crash");
  seen.respond = [](const attempt& each) {
    if (each.text != "once") us::simulate_crash();
  };
  for (const auto* text : {"bad", "worse"}) {
    cluster.run<pool>(text, note(text, cluster.follower()));
    cluster.advance(10s);
  }
  seen.respond = nullptr;
  cluster.run<pool>("k", note("once"));
  cluster.advance(10s);
  EXPECT_EQ(cluster.answers<pool>(), "");
  cluster.advance(2min);
  EXPECT_THAT(cluster.answers<pool>(), HasSubstr("once: done"));
}

TEST(SendsToActors, UseAnAttemptIfTheHandlerMeetsAParkedCallee) {
  outside seen;
  sending_cluster cluster{seen};
  seen.respond = [](const attempt&) {
    throw us::call_failure{us::call_outcome::rejected(us::message::Reason::PARKED, "parked", {})};
  };
  cluster.run<pool>("k", note("once"));
  cluster.advance(1min);
  EXPECT_EQ(seen.attempts.size(), 1u);
  EXPECT_EQ(cluster.answers<pool>(), "once: abandoned;");
}

TEST(SendsToActors, AreStepsAndUndosOfAFlow) {
  outside seen;
  sending_cluster cluster{seen};
  seen.respond = [](const attempt& each) {
    if (each.text == "second") throw us::rejected{"no"};
  };
  cluster.client_at("a").call<Locate>(us::ref<saga>{"k"});
  cluster.advance(2s);
  EXPECT_THAT(seen.texts(), ElementsAre("first", "second", "undo"));
}

TEST(SendsToActors, RefuseWhatCannotNameAnInstance) {
  outside seen;
  sending_cluster cluster{seen};
  auto& client = cluster.client_at("a");
  const auto invalid = client.call<Note>(us::ref<sender<pool>>{"k"}, note("x", "a/b")).wait();
  EXPECT_THAT(invalid.error_message(), HasSubstr("not the name of a node"));
  cluster.allow_failure("singleton");
  const auto placed = client.call<Note>(us::ref<sender<ledger>>{"k"}, note("x", "a")).wait();
  EXPECT_EQ(placed.reason(), us::message::Reason::INTERNAL_ERROR);
}

/// Replays the only dead letter.
void replay(sending_cluster& cluster) {
  using us::message::OutboxRequest;
  const auto bytes =
      cluster.submit<OutboxRequest>("notes", [](auto request) { request.setListDeadLetters(""); });
  const us::entities::outbox_reply listed{bytes};
  ASSERT_EQ(listed->getIds().size(), 1u);
  cluster.submit<OutboxRequest>(
      "notes", [&](auto request) { request.setReplayDeadLetter(listed->getIds()[0]); });
  cluster.advance(1s);
}

TEST(SendsToActors, KeepTheirNodeAndIdAsDeadLetters) {
  outside seen;
  sending_cluster cluster{seen};
  seen.respond = [](auto&) { throw us::rejected{"no"}; };
  cluster.client_at("a").call<Note>(us::ref<careless>{"k"}, note("x", "c"));
  cluster.advance(1s);
  seen.respond = nullptr;
  replay(cluster);
  ASSERT_EQ(seen.attempts.size(), 2u);
  EXPECT_EQ(seen.attempts[1].node + seen.attempts[1].id, "c" + seen.attempts[0].id);
  EXPECT_EQ(cluster.dead_letter_count(), 0u);
}

TEST(SendsToActors, WorkWithSeveralWritersUnlessTheyMustKeepTheirOrder) {
  outside seen;
  const auto program = [&](us::service service) {
    return us::app{.name = "notes", .services = {service}, .actors = sends_app(&seen).actors};
  };
  const us::cluster_options options{.replication = us::replication_pattern::leaderless};
  us::simulated_cluster cluster{
      options, program(us::service{"notes"}.add<careless>("careless").last_write_wins<Location>())};
  cluster.advance(3s);
  cluster.client_at("a").call<Note>(us::ref<careless>{"k"}, note("x"));
  EXPECT_TRUE(cluster.advance_until([&] { return !seen.attempts.empty(); }, 3s));

  const auto ordered = program(us::service{"notes"}.add<careless_exporter>("exporter"));
  EXPECT_THAT([&] { us::simulated_cluster(options, ordered); },
              testing::ThrowsMessage<std::invalid_argument>(HasSubstr("in_order")));
}

// -- In order

template <class To>
struct OrderedSends : testing::Test {
  void hold_back(const std::string& text) {
    seen.respond = [text](const attempt& each) {
      if (each.text == text) throw us::unavailable{"on purpose"};
    };
  }
  void expect_growing_numbers() {
    for (std::size_t i = 1; i < seen.attempts.size(); ++i) {
      const auto& [earlier, later] = std::tie(seen.attempts[i - 1], seen.attempts[i]);
      EXPECT_EQ(earlier.number < later.number, earlier.text != later.text) << later.text;
    }
  }

  outside seen;
  sending_cluster cluster{seen};
};
using ordered_receivers = testing::Types<mirror, ledger>;
TYPED_TEST_SUITE(OrderedSends, ordered_receivers);

TYPED_TEST(OrderedSends, WaitOnlyForTheirOwnEntityAlsoAfterARestart) {
  auto& cluster = this->cluster;
  this->hold_back("1");
  for (const auto* text : {"1", "2", "3", "4"}) cluster.template run<TypeParam>("k", note(text));
  cluster.advance(1s);
  for (const auto& name : cluster.nodes()) cluster.node(name).crash();
  for (const auto& name : cluster.nodes()) cluster.node(name).start();
  cluster.advance(8s);
  EXPECT_THAT(this->seen.texts(), ElementsAre("1"));

  cluster.template run<TypeParam>("other", note("other"));
  cluster.advance(1s);
  EXPECT_GT(std::erase_if(this->seen.attempts, [](auto& each) { return each.text == "other"; }),
            0u);
  this->seen.respond = nullptr;
  cluster.advance(30s);
  EXPECT_THAT(this->seen.texts(), ElementsAre("1", "2", "3", "4"));
  this->expect_growing_numbers();
}

TYPED_TEST(OrderedSends, ContinueAfterEachKindOfEnd) {
  auto& cluster = this->cluster;
  this->seen.respond = [](const attempt& each) {
    if (each.text == "rejected") throw us::rejected{"no", "refused"};
    if (each.text != "last") throw us::unavailable{"on purpose"};
  };
  cluster.template run<TypeParam>("k", note("rejected"));
  cluster.template run<TypeParam>("k", [](auto out) {
    out.setText("late");
    out.setWithinMillis(1000);
  });
  for (const auto* text : {"running", "waiting", "last"})
    cluster.template run<TypeParam>("k", note(text));
  cluster.advance(3s);
  for (const auto* text : {"waiting", "running"})
    cluster.template run<TypeParam, Withdraw>("k", [text](auto out) { out.setText(text); });
  cluster.advance(1s);
  EXPECT_THAT(this->seen.texts(), ElementsAre("rejected", "late", "running", "last"));
  EXPECT_THAT(cluster.template answers<TypeParam>(),
              HasSubstr("late: abandoned;waiting: abandoned;running: abandoned;last: done"));
}

TYPED_TEST(OrderedSends, ContinueAfterOneThatHasCrashedTwoNodes) {
  auto& cluster = this->cluster;
  cluster.allow_failure("crash");
  this->seen.respond = [](const attempt& each) {
    if (each.text == "bad") us::simulate_crash();
  };
  for (const auto* text : {"bad", "good"})
    cluster.client_at("a").template call<Note>(us::ref<sender<TypeParam>>{"k"}, note(text));
  EXPECT_TRUE(cluster.advance_until([&] { return this->seen.texts().size() == 2; }, 5min));
  EXPECT_THAT(this->seen.texts(), ElementsAre("bad", "good"));
  EXPECT_EQ(std::ranges::count(this->seen.attempts, "bad", &attempt::text), 2);
  EXPECT_EQ(cluster.dead_letter_count(), 1u);
}

TYPED_TEST(OrderedSends, KeepTheirOrderAndNumbersAcrossEraseAndMorePartitions) {
  auto& cluster = this->cluster;
  for (const auto& name : cluster.nodes()) cluster.node(name).clock().jump(1h);
  cluster.advance(5s);
  this->hold_back("2");
  cluster.template run<TypeParam>("k", note("1"));
  cluster.advance(1s);
  cluster.template run<TypeParam, Erase>("k", [](auto) {});
  for (const auto* text : {"2", "3"}) cluster.template run<TypeParam>("k", note(text));
  const auto file = cluster.backup({.freezes = true});
  ASSERT_TRUE(file);

  // The clock of the new cluster is an hour behind.
  this->seen.respond = nullptr;
  sending_cluster restored{this->seen, {.seed = us::test_seed(), .partitions = 4}};
  ASSERT_EQ(restored.restore(*file), "");
  restored.run<TypeParam>("k", note("4"));
  restored.advance(2min);
  EXPECT_THAT(this->seen.texts(), ElementsAre("1", "2", "3", "4"));
  this->expect_growing_numbers();
}

TEST(OrderedEffects, TakeOneRoundTripEach) {
  constexpr unsigned count = 30;
  constexpr us::duration round_trip = 40ms;
  outside seen;
  sending_cluster cluster{seen};
  std::map<std::string, us::duration> starts;  // By id.
  seen.respond = [&](const attempt& each) { starts.try_emplace(each.id, cluster.now()); };
  cluster.run<mirror>("k", [](auto out) { out.setCount(count); });
  cluster.network().set_delay(round_trip / 2, round_trip / 2);
  cluster.advance(4 * count * round_trip);
  ASSERT_EQ(starts.size(), count);

  // The simulated thread of an attempt takes about half a round trip.
  const auto [first, last] =
      std::ranges::minmax_element(starts, {}, [](const auto& each) { return each.second; });
  EXPECT_LT((last->second - first->second) / (count - 1), 2 * round_trip);
}

// A full node refuses the result, which becomes a dead letter, but still serves the next fetch.
TEST(OrderedEffects, WaitWhileTheEndOfThePreviousOneIsRefused) {
  outside seen;
  seen.respond = [](const attempt& each) {
    if (each.text != "first") return;
    us::simulate_work(1s);
    throw us::rejected{"on purpose" + std::string(1000, '!')};
  };
  sending_cluster cluster{seen};
  const us::ref<careless_exporter> exporter{"k"};
  const std::string large(16u << 10, 'x');  // Uses up the headroom of background work.
  for (const auto& text : {std::string{"first"}, large})
    ASSERT_TRUE(cluster.client_at("a").call<Note>(exporter, note(text)).wait().done());
  for (const auto& name : cluster.nodes()) limit_memory(cluster.node(name), 0);
  cluster.advance(3s);
  EXPECT_EQ(seen.texts().size(), 1u);

  for (const auto& name : cluster.nodes()) limit_memory(cluster.node(name), std::nullopt);
  cluster.advance(5s);
  EXPECT_EQ(seen.texts().size(), 2u);
}

// The sender's node may run a release in which the actor is not `in_order` yet.
TEST(SequenceNumbers, AreTheTimeOfASendThatIsNotInOrder) {
  outside seen;
  sending_cluster cluster{seen};
  const auto before_ms = cluster.node("a").context()->cluster_time_ms();
  cluster.run<pool>("k", note("x"));
  cluster.advance(1s);
  ASSERT_EQ(seen.attempts.size(), 1u);
  EXPECT_NEAR(static_cast<double>(seen.attempts[0].number / 1000), static_cast<double>(before_ms),
              100);
}

TEST(SequenceNumbers, FollowTheTimeAfterARestoreOfAnOlderBackup) {
  outside seen;
  sending_cluster cluster{seen};
  const auto file = cluster.backup();
  cluster.run<mirror>("k", note("lost"));
  cluster.advance(1s);

  sending_cluster restored{seen};
  restored.advance(10s);
  ASSERT_EQ(restored.restore(*file), "");
  restored.run<mirror>("k", note("new"));
  restored.advance(1s);
  ASSERT_THAT(seen.texts(), ElementsAre("lost", "new"));
  EXPECT_LT(seen.attempts.front().number, seen.attempts.back().number);
}

TEST(HeldSends, HaveTheirWholeTimeLimitAfterTheHold) {
  outside seen;
  sending_cluster old{seen};
  sending_cluster restored{seen};
  restored.restore_on_hold(*old.backup());
  const auto send_briefly = [&](auto receiver, const char* text) {
    restored.client_at("a")
        .call<Note>(receiver,
                    [text](auto request) {
                      request.setText(text);
                      request.setWithinMillis(4000);
                    })
        .wait();
  };
  send_briefly(us::ref<sender<pool>>{"k"}, "to an actor");
  send_briefly(us::ref<sender<mirror>>{"k"}, "to an effect");
  restored.advance(6s);
  EXPECT_THAT(seen.texts(), testing::IsEmpty());

  restored.allow_failure("down");
  seen.respond = [](const attempt&) { throw us::unavailable{"down"}; };
  ASSERT_EQ(restored.resume(), "");
  restored.advance(3s);
  EXPECT_THAT(seen.texts(), testing::IsSupersetOf({"to an actor", "to an effect"}));
  EXPECT_EQ(restored.state<sender<mirror>>("k").getText(), "");
  restored.advance(3s);
  EXPECT_EQ(restored.state<sender<mirror>>("k").getText(), "to an effect: abandoned;");
}

TEST(SequenceNumbers, StayWithADeadLetterThatIsReplayedOutOfOrder) {
  outside seen;
  sending_cluster cluster{seen};
  seen.respond = [](const attempt& each) {
    if (each.text == "1") throw us::rejected{"no"};
  };
  for (const auto* text : {"1", "2"})
    cluster.client_at("a").call<Note>(us::ref<careless_exporter>{"k"}, note(text)).wait();
  cluster.advance(1s);
  seen.respond = nullptr;
  replay(cluster);
  ASSERT_THAT(seen.texts(), ElementsAre("1", "2", "1"));
  EXPECT_EQ(seen.attempts.front().number, seen.attempts.back().number);
}

// -- Alone

TEST(SendsAlone, ReachTheProbeOfTheirInstance) {
  us::alone<sender<pool>> it{"k"};
  it.call<Note>(note("x", "b"));
  const auto instance = it.probe(us::ref<pool>{"b"});
  instance.expect<Note>().fail("unknown");
  instance.expect<Note>().reply([](auto out) { out.setNode("b"); });
  EXPECT_EQ(it.read().getText(), "x: done b;");
}

TEST(SendsAlone, ReachTheProbeOneAtATimeIfTheyAreInOrder) {
  us::alone<sender<ledger>> it{"k"};
  for (const auto* text : {"1", "2"}) it.call<Note>(note(text));
  const auto singleton = it.probe(us::ref<ledger>{});
  const auto first = singleton.expect<Note>();
  EXPECT_TRUE(singleton.empty());
  EXPECT_EQ(first.sequence_number(), static_cast<std::uint64_t>(it.now_ms()) * 1000);
  first.reply();
  EXPECT_EQ(singleton.expect<Note>().sequence_number(), first.sequence_number() + 1);
}

TEST(SendsAlone, AreDeliveredToAnActorWithTheirIdAndNumber) {
  outside seen;
  us::alone<ledger> it{"a", &seen};
  it.deliver<Note>("send-1", note("x"), 7);
  it.call<Note>();
  EXPECT_EQ(seen.attempts.at(0).id + std::to_string(seen.attempts.at(0).number), "send-17");
  EXPECT_EQ(seen.attempts.at(1).id + std::to_string(seen.attempts.at(1).number), "0");
}

}  // namespace
}  // namespace plain::sends
