// Tests open requests, the caller, limited effects, steps, log lines, parking and tables, with
// `alone` and in the simulated cluster.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include "actors/client/subscription.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "actors/entity/node_environment.hpp"
#include "actors/entity/operations/dead_letter_resolver.hpp"
#include "actors/entity/operations/procedures.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "tests/actors/entity/flows.hpp"
#include "tests/runtime/service/map_view.hpp"
#include "tests/support/soak.hpp"

#include <gmock/gmock.h>

#include <random>

namespace flows {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using us::entities::section;
using us::entities::stored_message;
using op = Change::Operation::Kind;

auto text(std::string value) {
  return [value](auto request) { request.setText(value); };
}

class flows_cluster : public us::simulated_cluster {
 public:
  explicit flows_cluster(us::cluster_options options = {},
                         std::function<us::service()> factory = flows_service<>)
      : simulated_cluster(std::move(options), std::move(factory)) {
    allow_failure("has failed: attempt ");  // The effect `outside` fails unless it is a probe.
    if (!wait_for_leader()) throw std::runtime_error{"the cluster has no leader"};
  }

  us::simulated_client& client() {
    for (const auto& name : nodes())
      if (name != leader() && node(name).running()) return client_at(name);
    return client_at(leader());
  }
  template <class T>
  auto state(const std::string& key) {
    const auto result = client().read(us::ref<T>{key}).wait();
    results_.push_back([result] {});
    return result.reply();
  }
  void fail_over() {
    const auto old = leader();
    node(old).crash();
    ASSERT_TRUE(advance_until([&] { return !leader().empty(); }, 10s));
    node(old).start();
  }
  /// Plays the fault plan, while a running node calls `step(client, number)` every 50 ms.
  void run_load(const std::function<void(us::simulated_client&, unsigned)>& step) {
    run_every(50ms, [this, step, count = 0u, end = now() + plan().length]() mutable {
      const auto& name = nodes()[world().random().between(0, nodes().size() - 1)];
      if (node(name).running() && !node(name).paused()) step(client_at(name), ++count);
      return now() < end;
    });
    run_safety_phase();
    world().heal_all();
    advance(7s);
    run_liveness_phase(30s);
  }
  us::entities::outbox_status work() {
    return node(leader()).context()->entity_host->find_service("flows")->index.status();
  }

 private:
  std::vector<std::function<void()>> results_;
};

/// A node's dispatcher on a plain map of records, without a relay and without the reply cache.
class one_partition : public testing::Test {
 protected:
  one_partition() { records_.time_ms = 1'800'000'000'000; }

  us::entities::dispatcher handlers() { return {environment_, records_}; }
  using resolver = us::entities::dead_letter_resolver;
  void resolve(decltype(&resolver::replay) action, us::message::StoredMessage::Reader letter) {
    auto request = handlers();
    (resolver{request}.*action)(letter);
  }
  template <class Request, class Fill = us::detail::no_fill>
  us::message::LateReply::Reader call(us::entities::invoke_parts parts, Fill fill = {}) {
    capnp::MallocMessageBuilder body;
    fill(body.initRoot<Request>());
    parts.type = capnp::typeId<Request>();
    parts.body = body.getRoot<capnp::AnyPointer>().asReader();
    parts.accepts_late_reply = true;
    handlers().invoke(make_invoke(parts)->template getRoot<us::message::Invoke>(),
                      replies_.emplace_back());
    return replies_.back().getRoot<us::message::LateReply>();
  }
  /// Returns the names of the records of any section.
  std::vector<std::string> names(section part) {
    std::vector<std::string> found;
    for (const auto& [key, value] : records_.records)
      if (const auto hidden = us::entities::hidden_key::parse(key);
          hidden && hidden->section == part)
        found.emplace_back(hidden->name);
    return found;
  }
  /// Handles the waiting messages and fires everything that is due, until nothing is left to do.
  void relay() {
    for (bool has_progress = true; std::exchange(has_progress, false);) {
      for (const auto& name : names(section::message)) {
        const std::string bytes{*hidden_.get(section::message, name)};
        if (handlers().reason_to_wait(*stored_message{bytes})) break;
        hidden_.erase(section::message, name);
        handlers().handle(*stored_message{bytes});
        has_progress = true;
      }
      for (const auto part : {section::timer, section::procedure, section::reply})
        for (const auto& name : names(part))
          has_progress |= us::entities::has_run(handlers().fire(scheduled_name(part, name)));
    }
  }
  void finish_effect(const std::string& name, const char* failure = nullptr) {
    capnp::MallocMessageBuilder request;
    auto result = request.initRoot<us::message::OutboxRequest>().initFinishEffect();
    result.setKey(us::data_of(name));
    failure ? result.setFailure(failure)
            : result.setReply(us::data_of(us::entities::serialize<Work>([](auto) {})));
    handlers().effects().finish(result);
  }
  void park(const char* receiver, const char* key = "", bool discards = false) {
    capnp::MallocMessageBuilder message;
    auto rule = message.initRoot<us::message::ParkRule>();
    rule.setService("flows");
    rule.setReceiver(receiver);
    rule.setKey(us::data_of(key));
    rule.setDiscards(discards);
    set_park_rule(hidden_, rule);
  }
  std::string take_dead_letter() {
    const auto name = names(section::dead).at(0);
    std::string bytes{*hidden_.get(section::dead, name)};
    hidden_.erase(section::dead, name);
    return bytes;
  }
  Notes::Reader state(const char* entity, const char* key = "k") {
    const us::entities::stored_record<Notes> stored{
        records_.get(us::entities::stored_entity_key(entity, key))};
    replies_.emplace_back().setRoot(*stored);
    return replies_.back().getRoot<Notes>();
  }

  flows_cluster cluster_{{.nodes = 1}};
  std::shared_ptr<const us::entities::entity_host> host_ =
      cluster_.node("a").context()->entity_host;
  us::entities::node_environment environment_{*host_, *host_->find_service("flows"), 0};
  us::test::map_view records_;
  us::entities::outbox hidden_{environment_, records_};
  std::deque<capnp::MallocMessageBuilder> replies_;
};

// -- Open requests

using OpenRequest = one_partition;

TEST(AloneDesk, RepliesLaterExactlyOnce) {
  us::alone<desk> it{"k"};
  EXPECT_EQ(it.call<Ask>(text("now")).reply().getText(), "at once");
  EXPECT_EQ(it.call<Ask>(text("never")).error_message(), "refused");
  const auto waiting = it.as("ann").call<Ask>(text("log"));
  EXPECT_FALSE(waiting.completed());
  EXPECT_TRUE(it.has_forgotten_request());
  EXPECT_THAT(it.log_lines(), ElementsAre("asked by ann"));
  EXPECT_THAT(it.call<Reset>().error_message(), HasSubstr("while requests are open"));
  EXPECT_THAT(it.call<Release>(text("twice")).error_message(), HasSubstr("is not open"));
  EXPECT_FALSE(waiting.completed());
  EXPECT_TRUE(it.call<Release>(text("yes")).done());
  EXPECT_EQ(waiting.reply().getText(), "yes");
  EXPECT_EQ(it.open_request_count(), 0u);
  EXPECT_TRUE(it.call<Reset>().done());
}

struct alarm_clock : us::entity<Notes> {
  using requests = us::list<Start, Reset, Ask>;
  using messages = us::list<Tick>;
  static constexpr std::uint32_t open_requests_max = 1;

  void on(Start::Reader in) { timer<Tick>(1s, in.getName()); }
  void on(Reset::Reader) {
    timer<Tick>(1s, "before");
    cancel_timers();
    timer<Tick>(1s, "after");
  }
  void on(Tick::Reader) { edit().setCount(read().getCount() + 1); }
  void on(Ask::Reader, us::responder<Notes>) {}
};

TEST(AloneEntity, CancelsAllTimersAndLimitsItsOpenRequests) {
  us::alone<alarm_clock> it{"k"};
  for (int i = 0; i < 600; ++i) it.call<Start>([&](auto in) { in.setName(std::to_string(i)); });
  it.call<Reset>();
  EXPECT_EQ(it.timer_count(), 1u);
  it.advance(1s);
  EXPECT_EQ(it.read().getCount(), 1u);
  EXPECT_FALSE(it.call<Ask>().completed());
  EXPECT_THAT(it.call<Ask>().error_message(), HasSubstr("open_requests_max"));
}

TEST_F(OpenRequest, LeavesAReplyThatIsCountedAndFollowsTheCurrentRetention) {
  call<Ask>({"desk", "k"});
  call<Release>({"desk", "k"}, text("yes"));
  const auto definition = flows_service<>();
  us::entities::work_index index{1, definition.kinds(), {}, /*reply_retention_ms=*/5};
  const auto name = names(section::reply).at(0);
  const us::entities::hidden_key key{0, section::reply, name};
  const std::string value{*records_.get(key.stored())};
  for (int i = 0; i < 2; ++i) index.update(0, key, value, {});
  EXPECT_EQ(index.status().kept_replies, 1u);
  EXPECT_EQ(index.status().kept_reply_bytes, name.size() + value.size());
  EXPECT_EQ(index.with(0, [](auto& work) { return work.timers.next_wake_ms(); }),
            records_.time_ms + 5);
  index.update(0, key, std::nullopt, {});
  EXPECT_EQ(index.status().kept_replies + index.status().kept_reply_bytes, 0u);
}

TEST(OpenRequestOfAnotherService, KeepsThatServiceFromBeingDeleted) {
  capnp::MallocMessageBuilder arena;
  auto request = arena.initRoot<us::message::StoredMessage>();
  request.initSender().setService("billing");
  request.initReceiver().setService("shop");
  request.setWantsAnswer(true);
  const std::string value{us::text_of(capnp::messageToFlatArray(arena).asBytes())};

  const auto definition = flows_service<>();
  us::entities::work_index index{1, definition.kinds(), {}, /*reply_retention_ms=*/5};
  const us::entities::hidden_key key{0, section::request, "desk"};
  index.update(0, key, value, {});
  EXPECT_TRUE(index.may_await("billing"));
  EXPECT_FALSE(index.may_await("audit"));
  index.update(0, key, std::nullopt, {});
  EXPECT_FALSE(index.may_await("billing"));
}

TEST_F(OpenRequest, IsFoundByARetryWithoutTheReplyCache) {
  const us::entities::invoke_parts keyed{.entity = "desk", .key = "k", .idempotency_key = 7};
  const auto first = call<Ask>(keyed);
  EXPECT_TRUE(call<Ask>(keyed).isOpen());
  EXPECT_THROW(call<Ask>(keyed, text("other")), us::rejected);
  call<Release>({"desk", "k"}, text("yes"));
  EXPECT_EQ(us::entities::stored_record<Notes>(call<Ask>(keyed).getReply())->getText(), "yes");
  EXPECT_EQ(state("desk").getCount(), 1u);

  records_.time_ms += 86'400'000;
  relay();
  EXPECT_TRUE(
      call<Ask>({.entity = "desk", .key = "k", .resume = first.getId().cStr()}).isMissing());
  call<Reset>({"desk", "k"});
  relay();
  EXPECT_EQ(names(section::log).size(), 1u) << "one for each node";
  EXPECT_EQ(records_.size(), names(section::serial).size() + 1) << "nothing else remains";
}

TEST_F(OpenRequest, BelongsToItsCaller) {
  const us::principal ann{"ann"}, bob{"bob"};
  const std::string id =
      call<Ask>({.entity = "desk", .key = "k", .user = "web", .caller = &ann}).getId();
  const auto resume = [&](const char* user, const us::principal* as) {
    return call<Ask>({.entity = "desk", .key = "k", .user = user, .caller = as, .resume = id});
  };
  EXPECT_TRUE(resume("web", &ann).isOpen());
  EXPECT_TRUE(resume("web", &bob).isMissing());
  EXPECT_TRUE(resume("other", &ann).isMissing());
  EXPECT_TRUE(resume("", nullptr).isMissing());
}

class OpenRequests : public testing::TestWithParam<us::acknowledgement> {};

// A client waits for an agent, which waits for a desk in another partition.
TEST_P(OpenRequests, GetOneReplyEachUnderFaults) {
  us::sweep({.fault_intensity = us::intensity::brutal,
             .fault_duration = 4s,
             .partitions = 2,
             .acknowledge = GetParam()},
            us::test::soak_seeds(20), [](const us::cluster_options& options) {
              flows_cluster cluster{options};
              std::vector<std::pair<us::ref<agent>, us::call_result<Notes>>> calls;
              cluster.run_load([&](us::simulated_client& client, unsigned number) {
                const us::ref<agent> to{std::to_string(number)};
                calls.emplace_back(to, client.call<Forward>(to, [&](auto in) {
                  in.setTo(std::to_string(number % 3));
                  in.setDelayMs(1 + number * 97 % 6000);
                }));
              });
              cluster.advance(7s);
              std::size_t replies = 0;
              for (auto& [to, call] : calls) {
                if (call.accepted()) call = cluster.client().resume<Forward>(to, call.id()).wait();
                EXPECT_FALSE(call.accepted());
                if (call.done()) {
                  EXPECT_EQ(call.reply().getText(), "due");
                }
                const auto count = cluster.state<agent>(to.key()).getCount();
                EXPECT_THAT(count, testing::AllOf(testing::Ge(call.done() ? 1u : 0u),
                                                  testing::Le(call.rejected() ? 0u : 1u)));
                replies += count;
              }
              for (const auto* key : {"0", "1", "2"})
                replies -= cluster.state<desk>(key).getCount();
              EXPECT_EQ(replies, 0u);
              EXPECT_TRUE(cluster.work().types.empty());
              EXPECT_EQ(cluster.dead_letter_count(), 0u);
            });
}

INSTANTIATE_TEST_SUITE_P(, OpenRequests,
                         testing::Values(us::acknowledgement::quorum, us::acknowledgement::async));

TEST(HandlerLog, AppearsOnceAndOnlyAfterTheCommit) {
  flows_cluster cluster;
  const auto count_lines = [&] {
    const auto all = cluster.world().timeline().text(100'000);
    std::size_t count = 0;
    for (auto at = all.find("asked by"); at != all.npos; at = all.find("asked by", at + 1)) ++count;
    return count;
  };
  const auto leader = cluster.leader();
  ASSERT_TRUE(cluster.client_at(leader).call<Ask>(us::ref<desk>{"k"}, text("now")).wait().done());
  cluster.network().isolate({leader});
  (void)cluster.client_at(leader).call<Ask>(us::ref<desk>{"k"}, text("log"));
  cluster.advance(20ms);
  EXPECT_EQ(count_lines(), 0u);
  cluster.world().heal_all();
  cluster.advance(2s);
  EXPECT_EQ(count_lines(), 1u);
  cluster.fail_over();
  cluster.advance(1s);
  EXPECT_EQ(count_lines(), 1u);
}

// -- Effects that end

using LimitedEffect = one_partition;

TEST(AloneStarter, AbandonsAnEffectAtItsLimits) {
  us::alone<starter> it{"k"};
  const auto system = it.probe(us::ref<outside>{});
  it.call<Start>([](auto in) { in.setAttempts(2); });
  system.expect<Work>().fail("first");
  system.expect<Work>().fail("second");
  EXPECT_TRUE(system.empty());
  EXPECT_EQ(it.read().getText(),
            " abandoned: the effect has failed 2 times; the last error was: second");

  it.call<Start>([](auto in) { in.setWithinMs(1000); });
  it.advance(999ms);
  EXPECT_EQ(it.read().getCount(), 1u);
  it.advance(1ms);
  system.expect<Work>().reply();
  EXPECT_THAT(it.read().getText().cStr(), HasSubstr("time limit"));
  EXPECT_EQ(it.read().getCount(), 2u);
}

TEST_F(LimitedEffect, HasOneAnswerIfItsResultRacesWithTheCancellation) {
  for (const auto* name : {"x", "y"})
    call<Start>({"starter", "k"}, [&](auto in) { in.setName(name), in.setWithinMs(1000); });
  const auto effects = names(section::effect);
  call<Stop>({"starter", "k"}, [](auto in) { in.setName("x"); });
  finish_effect(effects.at(0));
  relay();
  EXPECT_EQ(state("starter").getText(), "x abandoned: the effect was cancelled");
  finish_effect(effects.at(1));
  call<Stop>({"starter", "k"}, [](auto in) { in.setName("y"); });
  relay();
  EXPECT_EQ(state("starter").getText(), "y done");
  EXPECT_EQ(state("starter").getCount(), 2u);
  EXPECT_EQ(names(section::sent).size() + names(section::procedure).size(), 0u);
}

TEST_F(LimitedEffect, KeepsItsAttemptCountAcrossAFailover) {
  flows_cluster cluster;
  const auto system = cluster.probe(us::ref<outside>{});
  system.on<Work>([](auto attempt) { attempt.fail("down"); });
  ASSERT_TRUE(cluster.client()
                  .call<Start>(us::ref<starter>{"k"}, [](auto in) { in.setAttempts(7); })
                  .wait()
                  .done());
  cluster.advance(4s);  // Six attempts. The seventh is due after at least 4.7 s.
  cluster.fail_over();
  cluster.advance(2s);
  EXPECT_THAT(cluster.state<starter>("k").getText().cStr(), HasSubstr("has failed 7 times"));
}

TEST(FailingEffect, LeavesTheStatusOnceItHasEnded) {
  flows_cluster cluster;
  // The status merges failures with the same text.
  cluster.probe(us::ref<outside>{}).on<Work>([](auto) { throw std::runtime_error{"down"}; });
  const auto blocked = [&] {
    return cluster.node(cluster.leader())
        .context()
        ->entity_host->find_service("flows")
        ->index.status()
        .blocked;
  };
  ASSERT_TRUE(cluster.client().call<Start>(us::ref<starter>{"s"}).wait().done());
  cluster.advance(20s);
  EXPECT_THAT(blocked(), testing::HasSubstr("starter[s]"));
  // This effect is retried more often, and so is the last one that the status has named.
  ASSERT_TRUE(cluster.client().call<Start>(us::ref<starter>{"t"}).wait().done());
  cluster.advance(1s);
  ASSERT_TRUE(cluster.client().call<Stop>(us::ref<starter>{"t"}).wait().done());
  cluster.advance(1s);
  EXPECT_NE(blocked(), "");
  ASSERT_TRUE(cluster.client().call<Stop>(us::ref<starter>{"s"}).wait().done());
  cluster.advance(2s);
  EXPECT_EQ(blocked(), "");
}

TEST_F(LimitedEffect, KnowsItsAttempt) {
  ASSERT_TRUE(cluster_.client()
                  .call<Start>(us::ref<starter>{"k"}, [](auto in) { in.setAttempts(3); })
                  .wait()
                  .done());
  cluster_.advance(2s);
  EXPECT_THAT(cluster_.state<starter>("k").getText().cStr(),
              testing::EndsWith("error was: attempt 3"));
}

// -- Cancellations

/// Keeps a Start open until the test's desk replies, or until a cancellation.
struct waiter : us::entity<Page> {
  using requests = us::list<Start, Stop>;
  using messages = us::list<us::answer<Ask>, us::cancelled<Start>>;

  void on(Start::Reader, us::responder<Notes> client) {
    send<Ask>(us::ref<desk>{"d"}, {.name = client.id()});
  }
  void on(Stop::Reader) { edit().setLimit(1); }
  void on(us::cancelled<Start> request) {
    if (read().getLimit() == 1) throw us::rejected{"too late"};
    cancel<Ask>(request.id());
  }
  void on(us::answer<Ask> ask) {
    log(ask.abandoned() ? "abandoned" : "answered");
    reply<Notes>(ask.name());
  }
};

TEST(Cancellation, ReachesTheHandlerWhichMayPassItOnOrRefuse) {
  us::alone<waiter> it{"k"};
  const auto receiver = it.probe(us::ref<desk>{"d"});
  const auto first = it.call<Start>();
  EXPECT_TRUE(it.cancel(first));
  EXPECT_TRUE(first.cancelled());
  const auto asked = receiver.expect<Ask>();
  EXPECT_TRUE(asked.cancelled());
  asked.reply();
  const auto second = it.call<Start>();
  it.call<Stop>();
  EXPECT_FALSE(it.cancel(second));
  receiver.expect<Ask>().reply();
  EXPECT_TRUE(second.done());
  EXPECT_THAT(it.log_lines(), ElementsAre("abandoned", "answered"));
}

// -- Steps

using Steps = one_partition;

TEST_F(Steps, UndoTheFailedStepUnlessItWasRejected) {
  us::alone<saga<false>> it{"k"};
  const auto system = it.probe(us::ref<outside>{});
  system.on<Undo>([](auto) {});
  it.call<Start>();
  EXPECT_THAT(it.call<Start>().error_message(), HasSubstr("already started"));
  EXPECT_THAT(it.call<Release>().error_message(), HasSubstr("not at the step"));
  system.expect<Work>().reject("no");
  EXPECT_EQ(it.read().getText(), "awA work");
  EXPECT_THAT(it.call<Stop>().error_message(), HasSubstr("no step"));

  it.call<Start>();
  it.advance(5s);
  EXPECT_EQ(it.read().getText(), "awA workawWA work");
}

TEST_F(Steps, WaitForTheirTimerAndCancelItWhenTheyEnd) {
  for (const bool is_in_time : {true, false}) {
    us::alone<saga<false>> it{"k"};
    it.probe(us::ref<outside>{}).on<Undo>([](auto) {});
    it.call<Start>();
    it.probe(us::ref<outside>{}).expect<Work>().reply();
    it.advance(is_in_time ? 59min : 60min);
    EXPECT_EQ(it.call<Release>().done(), is_in_time);
    EXPECT_EQ(it.read().getText(), is_in_time ? "awc." : "awcCWA confirm");
    EXPECT_EQ(it.timer_count(), 0u);
  }
}

/// Has one step, whose effect a Release replaces by another.
struct replaced_work : us::steps<replaced_work, Notes> {
  using requests = us::list<Start, Release>;
  static auto plan() { return std::array{step{"work", &replaced_work::work}}; }

  void on(Start::Reader) { start_steps(); }
  void work() { send<Work>(us::ref<outside>{}); }
  void on(Release::Reader) {
    require_step("work");
    send<Undo>(us::ref<outside>{});
    next();
  }
  void finished(const us::ending& end) { edit().setText(end.done() ? "done" : end.reason); }
};

TEST_F(Steps, IgnoreTheAnswerOfASendThatTheyHaveCancelled) {
  us::alone<replaced_work> it{"k"};
  const auto system = it.probe(us::ref<outside>{});
  it.call<Start>();
  it.call<Release>();
  it.advance(1s);
  EXPECT_EQ(it.read().getText(), "");
  system.expect<Work>();
  system.expect<Undo>().reply();
  EXPECT_EQ(it.read().getText(), "done");
}

TEST_F(Steps, WaitForAnOperatorIfTheirTimerIsADeadLetter) {
  call<Start>({"saga", "k"});
  finish_effect(names(section::effect).at(0));
  relay();
  park("saga");
  records_.time_ms += 3'600'000;
  relay();
  call<Reset>({"saga", "k"});
  EXPECT_EQ(state("saga").getText(), "awc");
  // Meanwhile, an upgrade has removed the timer's handler.
  resolve(&resolver::discard,
          *stored_message{us::entities::edited_copy(*stored_message{take_dead_letter()},
                                                    [](auto timer) { timer.setType(1); })});
  relay();
  EXPECT_EQ(state("saga").getText(), "awcCW");
}

TEST_F(Steps, UndoWaitsForTheAnswersOfItsStep) {
  call<Start>({"saga", "k"});
  finish_effect(names(section::effect).at(0));  // The answer is on its way.
  call<Stop>({"saga", "k"});
  EXPECT_EQ(state("saga").getText(), "aw");
  relay();
  EXPECT_EQ(state("saga").getText(), "awW");
  finish_effect(names(section::effect).at(0));
  relay();
  EXPECT_EQ(state("saga").getText(), "awWA work");
}

TEST_F(Steps, WaitForAnOperatorIfAnUndoFails) {
  call<Start>({"saga", "k"});
  call<Stop>({"saga", "k"});
  const auto fail_undo = [&] {
    relay();
    const auto name = names(section::effect).at(0);
    const std::string id = stored_message(hidden_.get(section::effect, name))->getEffectId();
    finish_effect(name, "no");
    relay();
    EXPECT_EQ(state("saga").getText(), "awW");
    return id;
  };
  const auto id = fail_undo();
  resolve(&resolver::replay, *stored_message{take_dead_letter()});
  EXPECT_EQ(fail_undo(), id);
  resolve(&resolver::discard, *stored_message{take_dead_letter()});
  relay();
  EXPECT_EQ(state("saga").getText(), "awWA work");
}

TEST_F(Steps, ThatAnUpgradeInsertsAreUndoneOnlyIfTheyHaveRun) {
  bool is_upgraded = false;
  flows_cluster cluster{
      {}, [&] { return is_upgraded ? flows_service<true>() : flows_service<false>(); }};
  const auto switch_version = [&] {
    is_upgraded = !is_upgraded;
    for (const auto& name : cluster.nodes()) cluster.node(name).crash(), cluster.node(name).start();
    ASSERT_TRUE(cluster.wait_for_leader());
  };
  cluster.probe(us::ref<outside>{});
  ASSERT_TRUE(cluster.client().call<Start>(us::ref<saga<false>>{"old"}).wait().done());
  cluster.advance(1s);
  switch_version();
  for (const auto* key : {"new", "rolled back"})
    ASSERT_TRUE(cluster.client().call<Start>(us::ref<saga<true>>{key}).wait().done());
  cluster.advance(1s);
  for (const auto* key : {"old", "new"})
    ASSERT_TRUE(cluster.client().call<Stop>(us::ref<saga<true>>{key}).wait().done());
  cluster.run_liveness_phase();
  EXPECT_EQ(cluster.state<saga<true>>("old").getText(), "awcCWA confirm");
  EXPECT_EQ(cluster.state<saga<true>>("new").getText(), "aiwcCWIA confirm");
  switch_version();
  EXPECT_THAT(
      cluster.client().call<Stop>(us::ref<saga<false>>{"rolled back"}).wait().error_message(),
      HasSubstr("\"inserted\", which this version of the program lacks"));
}

/// Replies only to the request that starts its flow, and erases itself in the end.
struct forgetful : us::steps<forgetful, Notes> {
  using requests = us::list<Ask, Release>;
  static auto plan() { return std::array{step{"wait", &forgetful::begin}}; }
  void on(Ask::Reader, us::responder<Notes> client) {
    if (exists()) return;
    edit().setText(client.id());
    start_steps();
  }
  void begin() { wait(); }
  void on(Release::Reader) { next(); }
  void finished(const us::ending&) {
    reply<Notes>(read().getText()).setText("shipped");
    erase();
  }
};

TEST(ForgottenRequest, IsEndedByAnOperatorWhileTheFlowKeepsItsCaller) {
  us::simulated_cluster cluster{{.nodes = 1},
                                [] { return us::service{"flows"}.add<forgetful>("it"); }};
  cluster.allow_failure("while requests are open");
  ASSERT_TRUE(cluster.wait_for_leader());
  auto& client = cluster.client_at("a");
  const us::ref<forgetful> it{"k"};
  const auto own = client.call<Ask>(it);
  const auto forgotten = client.call<Ask>(it);
  ASSERT_TRUE(client.call<Release>(it).wait().done());
  const auto fail = [&] {
    return client
        .call<us::message::OperatorRequest, us::message::OperatorReply>(
            us::service_ref{"flows"},
            [](auto request) {
              request.initFail().setEntity("it");
              request.getFail().setKey(us::data_of("k"));
            })
        .wait();
  };
  const auto submit = [&](auto fill) {
    return client
        .call<us::message::OutboxRequest, us::message::OutboxReply>(us::service_ref{"flows"}, fill)
        .wait();
  };
  EXPECT_TRUE(fail().done());
  EXPECT_EQ(forgotten.wait().outcome(), us::outcome_kind::cancelled);
  EXPECT_THAT(fail().error_message(), HasSubstr("only waits for its finished()"));
  const auto letters = submit([](auto request) { request.setListDeadLetters(""); });
  ASSERT_EQ(letters.reply().getIds().size(), 1u);
  EXPECT_TRUE(submit([&](auto request) {
                request.setReplayDeadLetter(letters.reply().getIds()[0]);
              }).done());
  EXPECT_EQ(own.wait().reply().getText(), "shipped");
}

// -- Parking

using Parking = one_partition;

TEST_F(Parking, AnswersTheSenderAndLetsOtherMessagesContinue) {
  call<Start>({"starter", "k"});
  park("desk", "parked");
  park("outside");
  const auto forward = [&](const char* to) {
    return call<Forward>({.entity = "agent", .key = to, .idempotency_key = 1},
                         [&](auto in) { in.setTo(to); });
  };
  forward("parked");
  forward("other");
  relay();
  EXPECT_THAT(us::entities::stored_record<Notes>(forward("parked").getReply())->getText().cStr(),
              HasSubstr("parked"));
  EXPECT_EQ(state("desk", "other").getCount(), 1u);
  EXPECT_THAT(state("starter").getText().cStr(), HasSubstr("abandoned: an operator has parked"));
  call<Start>({"starter", "k"});  // The rule stands.
  EXPECT_TRUE(names(section::effect).empty());
  EXPECT_TRUE(names(section::dead).empty());
}

TEST_F(Parking, TakesATimerOnlyWhenItIsDue) {
  for (const auto* key : {"kept", "discarded"}) {
    call<Ask>({"desk", key}, [](auto in) { in.setDelayMs(1000); });
    park("desk", key, key == std::string_view{"discarded"});
  }
  relay();
  EXPECT_EQ(names(section::timer).size(), 2u);
  records_.time_ms += 1000;
  relay();
  EXPECT_EQ(names(section::dead).size(), 1u);
  resolve(&resolver::replay, *stored_message{take_dead_letter()});
  EXPECT_EQ(names(section::reply).size(), 1u);
}

// -- Tables

struct operation {
  op kind;
  std::string key = {};
  std::uint64_t value = 0;
  std::uint32_t bytes = 0;
};

auto changes(std::vector<operation> all, bool fails = false) {
  return [all, fails](Change::Builder change) {
    change.setFails(fails);
    for (auto each = all.begin();
         auto out : change.initOperations(static_cast<unsigned>(all.size()))) {
      out.setKind(each->kind);
      out.setKey(each->key);
      out.setValue(each->value);
      out.setBytes(each++->bytes);
    }
  };
}

auto fill(unsigned from, unsigned count) {
  return [from, count](Fill::Builder in) { in.setFrom(from), in.setCount(count); };
}

using Table = one_partition;

TEST(SortableKey, OrdersNumbersAndTextsByTheirParts) {
  const std::vector<std::vector<std::string>> ascending{
      {us::key(INT64_MIN), us::key(-3, "z"), us::key(0u), us::key(9, "z"), us::key(10L),
       us::key(UINT64_MAX)},
      {us::key(-1e300), us::key(-0.5), us::key(0.0), us::key(1e-300), us::key(2.5f),
       us::key(HUGE_VAL)},
      {us::key("", 9), us::key("al", 9), us::key(std::string{"al\0", 3}), us::key("al\1"),
       us::key("al b", 1), us::key("\xc3\xa4")}};
  for (const auto& keys : ascending)
    EXPECT_EQ(std::ranges::adjacent_find(keys, std::greater_equal{}), keys.end());
  EXPECT_EQ(us::key(-0.0), us::key(0.0));
  EXPECT_THROW(us::key(std::nan("")), us::rejected);
}

TEST_F(Table, RejectsBadInputAndChangesNothing) {
  us::alone<shelf> it{"k"}, other{"other"};
  const auto error_of = [&](const operation& bad) {
    return it.call<Change>(changes({{op::PUT, "a"}, bad})).error_message();
  };
  EXPECT_THAT(error_of({op::AFTER, "", 0}), HasSubstr("needs a limit of 1 to 10000"));
  EXPECT_THAT(error_of({op::BEFORE, "", 10'001}), HasSubstr("needs a limit"));
  EXPECT_THAT(error_of({op::PUT, ""}), HasSubstr("must have 1 to 1024"));
  EXPECT_THAT(error_of({op::PUT, std::string(1025, 'k')}), HasSubstr("has 1025 bytes"));
  EXPECT_THAT(error_of({op::PUT, "b", 0, 1 << 20}), HasSubstr("the row \"b\" of items has"));
  EXPECT_FALSE(it.exists());
  EXPECT_TRUE(it.rows<Item>("items").empty());

  other.call<Fill>(fill(0, 3));
  EXPECT_TRUE(other.exists());
  const auto first = other.call<Page>([](auto in) { in.setLimit(1); });
  for (const std::string cursor : {first.reply().getCursor().cStr(), "x"})
    EXPECT_THAT(
        it.call<Page>([&](auto in) { in.setCursor(cursor), in.setLimit(1); }).error_message(),
        HasSubstr("does not belong to the table"));
}

TEST_F(Table, KeepsACursorOverAppendedRowsValidAfterAnErase) {
  us::alone<shelf> it{"k"};
  it.call<Change>(changes(std::vector<operation>(6, {op::APPEND, "", 0, 1'000'000})));
  const auto page = it.call<Page>([](auto in) { in.setLimit(100); });
  EXPECT_EQ(page.reply().getItems().size(), 5u) << "a page ends at 4 MiB";
  it.call<Change>(changes({{op::ERASE_ENTITY}}));
  it.call<Change>(changes({{op::APPEND}}));
  EXPECT_EQ(it.call<Page>([&](auto in) { in.setCursor(page.reply().getCursor()), in.setLimit(9); })
                .reply()
                .getItems()
                .size(),
            1u);
}

TEST_F(Table, OfAnErasedEntityStartsEmptyWhileTheOldRowsAreSwept) {
  call<Fill>({"shelf", "k"}, fill(0, 1500));
  const auto puts = records_.puts;
  call<Change>({"shelf", "k"}, changes({{op::ERASE_ENTITY}}));
  EXPECT_LT(records_.puts - puts, 5);
  EXPECT_EQ(names(section::row).size(), 1500u);
  call<Fill>({"shelf", "k"}, fill(7, 2));
  relay();
  EXPECT_EQ(names(section::row).size(), 2u);
  EXPECT_TRUE(names(section::procedure).empty());
}

TEST(FanOut, SeesTheRowsThatItsHandlerClearsAfterwards) {
  us::alone<shelf> it{"k"};
  it.call<Fill>(fill(0, 1));
  it.call<Change>(changes({{op::PUT, "new"}, {op::FAN_OUT}, {op::CLEAR}}));
  EXPECT_EQ(it.probe(us::ref<follower>{"r0"}).size(), 1u);
  EXPECT_EQ(it.probe(us::ref<follower>{"new"}).size(), 1u);
}

// The first post is large, so each of its steps reaches fewer rows than a step of the second post.
TEST(FanOut, ReachesEachRowOnceAndInOrderAcrossFailovers) {
  flows_cluster cluster{{.partitions = 2}, [] { return flows_service().outbox_limit(100'000); }};
  const us::ref<shelf> from{"k"};
  ASSERT_TRUE(cluster.client().call<Fill>(from, fill(0, 700)).wait().done());
  ASSERT_TRUE(
      cluster.client()
          .call<Change>(from,
                        changes({{op::FAN_OUT, "", 0}, {op::FAN_OUT, "", 1}, {op::ERASE_ENTITY}}))
          .wait()
          .done());
  for (int i = 0; i < 2; ++i) {
    cluster.advance(40ms);
    cluster.fail_over();
  }
  cluster.advance(5s);
  cluster.run_liveness_phase();
  std::vector<us::call_result<Item>> reads;
  for (int i = 0; i < 700; ++i)
    reads.push_back(cluster.client().read(us::ref<follower>{"r" + std::to_string(i)}));
  for (const auto& each : reads) ASSERT_EQ(each.wait().reply().getValue(), 2u);
}

TEST_F(Table, QueuesABoundedNumberOfFanOuts) {
  call<Fill>({"shelf", "k"}, fill(0, 1));
  for (int i = 0; i < 1000; ++i) call<Change>({"shelf", "k"}, changes({{op::FAN_OUT}}));
  EXPECT_ANY_THROW(call<Change>({"shelf", "k"}, changes({{op::FAN_OUT}})));
  EXPECT_EQ(names(section::procedure).size(), 1000u);
}

TEST(FanOut, WritesNothingWhileItsChannelIsBlocked) {
  flows_cluster cluster{{}, [] {
                          auto older = flows_service().outbox_limit(10'000);
                          for (auto& each : us::detail::service_access::receivers(older))
                            if (each.name == "follower") each.handlers.clear();
                          return older;
                        }};
  const us::ref<shelf> from{"k"};
  ASSERT_TRUE(cluster.client().call<Fill>(from, fill(0, 2000)).wait().done());
  const auto first = cluster.client().call<Change>(from, changes({{op::FAN_OUT}})).wait();
  cluster.advance(5s);
  EXPECT_LT(cluster.client().call<Fill>(from, fill(0, 1)).wait().index().value,
            first.index().value + 20);
}

TEST(ClearedTable, IsSweptOnAFullNodeWhileAFanOutWaitsForRoom) {
  flows_cluster cluster{{.nodes = 1}};
  const us::ref<shelf> from{"from"}, cleared{"cleared"};
  ASSERT_TRUE(cluster.client().call<Fill>(from, fill(0, 2000)).wait().done());
  ASSERT_TRUE(cluster.client().call<Fill>(cleared, fill(0, 10)).wait().done());
  ASSERT_TRUE(cluster.client().call<Change>(from, changes({{op::FAN_OUT}})).wait().done());
  const auto node = cluster.node("a").context();
  limit_memory(cluster.node("a"), 0);
  (void)node->memory->poll();
  cluster.advance(1s);
  ASSERT_TRUE(cluster.client().call<Change>(cleared, changes({{op::CLEAR}})).wait().done());
  cluster.advance(2s);
  const auto count_procedures = [](const auto& work) { return work.timers.size(); };
  EXPECT_EQ(node->entity_host->find_service("flows")->index.with(0, count_procedures), 1u);
}

/// Collects the values of the rows in a stream, and takes no page while `is_blocked` is true.
struct slow_watcher : us::subscription {
  bool offer(const std::shared_ptr<const us::watched_value>& page) override {
    if (is_blocked) return false;
    was_stale |= page->is_stale;
    if (page->is_stale) return true;
    const us::entities::stored_record<Rows> rows{page->bytes};
    for (const auto each : rows->getItems()) values.push_back(each.getValue());
    return true;
  }
  bool is_closed() const override { return false; }

  bool is_blocked = false;
  bool was_stale = false;
  std::vector<std::uint64_t> values;
};

TEST(QueryWatch, WithAnUnknownFieldMakesNoOtherWatchStale) {
  flows_cluster cluster;
  const auto hub = cluster.node(cluster.leader()).context()->registry->find(us::watch_hub_key());
  const auto valid = std::make_shared<slow_watcher>(), invalid = std::make_shared<slow_watcher>();
  for (const auto& watcher : {valid, invalid}) {
    capnp::MallocMessageBuilder query;
    auto fields = query.getRoot<capnp::AnyPointer>().initAsAnyStruct(2, 2);
    fields.as<Page>().setLimit(2);
    fields.getDataSection()[8] = watcher == invalid;
    us::entities::invoke_parts parts{.entity = "shelf", .key = "k"};
    parts.type = capnp::typeId<Page>();
    parts.body = query.getRoot<capnp::AnyPointer>().asReader();
    us::post(hub, us::start_watch{"flows", us::entities::make_invoke(parts), watcher});
    cluster.advance(1s);
  }
  EXPECT_TRUE(invalid->was_stale);
  EXPECT_FALSE(valid->was_stale);
}

// The two watchers share one read until one of them is blocked, and then must not share its cursor.
TEST(QueryWatch, DeliversEveryRowOnceUnderFaults) {
  flows_cluster cluster;
  const std::string home = cluster.leader() == "a" ? "b" : "a";
  const auto hub = cluster.node(home).context()->registry->find(us::watch_hub_key());
  const auto fast = std::make_shared<slow_watcher>(), slow = std::make_shared<slow_watcher>();
  for (const auto& watcher : {fast, slow}) {
    capnp::MallocMessageBuilder query;
    query.initRoot<Page>().setLimit(2);
    us::entities::invoke_parts parts{.entity = "shelf", .key = "k"};
    parts.type = capnp::typeId<Page>();
    parts.body = query.getRoot<capnp::AnyPointer>().asReader();
    us::post(hub, us::start_watch{"flows", us::entities::make_invoke(parts), watcher});
  }
  for (unsigned round = 0; round < 3; ++round) {
    slow->is_blocked = round == 1;
    if (round == 2) us::post(hub, us::resume_watch{slow});
    ASSERT_TRUE(cluster.client().call<Fill>(us::ref<shelf>{"k"}, fill(3 * round, 3)).wait().done());
    if (round == 1) cluster.fail_over();
    cluster.advance(5s);
  }
  EXPECT_THAT(fast->values, ElementsAre(0, 1, 2, 3, 4, 5, 6, 7, 8));
  EXPECT_EQ(slow->values, fast->values);
}

/// Applies `all` to `model`, and returns what the shelf's reads must have seen.
std::vector<std::string> apply_all(const std::vector<operation>& all,
                                   std::map<std::string, std::uint64_t>& model) {
  std::vector<std::string> seen;
  const auto show = [&](auto each, auto end, std::uint64_t limit) {
    for (; each != end && limit > 0; ++each, --limit)
      seen.push_back(each->first + "=" + std::to_string(each->second));
    seen.emplace_back(each != end ? "..." : "end");
  };
  for (const auto& [kind, key, value, bytes] : all)
    if (kind == op::PUT)
      model[key] = value;
    else if (kind == op::ERASE)
      model.erase(key);
    else if (kind == op::AFTER)
      show(model.upper_bound(key), model.end(), value);
    else if (kind == op::BEFORE)
      show(std::reverse_iterator{key.empty() ? model.end() : model.lower_bound(key)}, model.rend(),
           value);
    else
      model.clear();
  return seen;
}

// Each round is retried under one idempotency key until its outcome is known. The simulator's small
// logs force snapshots, and a node joins and another leaves, which moves the replicas.
TEST(TableSweep, BehavesLikeAMapUnderCrashesSnapshotsAndMoves) {
  us::sweep(
      {.fault_duration = 8s, .replicas = 3}, us::test::soak_seeds(20),
      [](const us::cluster_options& options) {
        flows_cluster cluster{options};
        std::mt19937_64 random{options.seed};
        std::map<std::string, std::uint64_t> model;
        std::vector<operation> all;
        std::optional<us::call_result<Rows>> call;
        std::uint64_t round = 0;
        const auto next_round = [&] {
          all.clear();
          ++round;
          for (auto count = random() % 30; count-- > 0;) {
            const auto dice = random() % 400;
            const auto kind = dice < 200    ? op::PUT
                              : dice < 300  ? op::ERASE
                              : dice < 349  ? op::AFTER
                              : dice < 398  ? op::BEFORE
                              : dice == 398 ? op::CLEAR
                                            : op::ERASE_ENTITY;
            all.push_back({kind,
                           kind > op::ERASE && dice % 4 == 0 ? "" : std::to_string(random() % 120),
                           1 + random() % 12, 2000});
          }
        };
        const auto step = [&](us::simulated_client& client, unsigned) {
          const bool fails = round % 7 == 3;
          if (call && !call->completed()) return;
          if (call && call->done()) {
            std::vector<std::string> keys;
            for (const auto key : call->reply().getKeys()) keys.emplace_back(key.cStr());
            EXPECT_EQ(keys, apply_all(all, model));
            EXPECT_EQ(call->reply().getSize(), model.size());
          }
          if (!call || call->done() || (fails && call->reason() == us::message::Reason::FAILED))
            next_round();
          call = client.call<Change>(us::ref<shelf>{"k"}, changes(all, round % 7 == 3),
                                     {.idempotency_key = round});
        };
        cluster.run_load(step);
        cluster.join("d");
        cluster.set_membership("a", us::node_membership::draining);
        for (const auto end = round + 40; round < end;)
          step(cluster.client_at("b"), 0), call->wait(), cluster.advance(20ms);
        ASSERT_TRUE(cluster.wait_for_moves());
        cluster.request_leadership_transfer("d");
        for (const auto end = round + 10; round < end;)
          step(cluster.client_at("d"), 0), call->wait(), cluster.advance(20ms);
        cluster.run_liveness_phase();
      });
}

TEST(MultiWriterService, RefusesTablesStepsAndResponders) {
  const auto error_of = []<class T>(std::type_identity<T>) {
    try {
      us::simulated_cluster cluster{{.replication = us::replication_pattern::leaderless},
                                    [] { return us::service{"s"}.add<T>("t"); }};
    } catch (const std::exception& e) {
      return std::string{e.what()};
    }
    return std::string{};
  };
  EXPECT_THAT(error_of(std::type_identity<shelf>{}), HasSubstr("t has tables"));
  EXPECT_THAT(error_of(std::type_identity<saga<false>>{}), HasSubstr("t has steps"));
  EXPECT_THAT(error_of(std::type_identity<agent>{}), HasSubstr("responder"));
}

}  // namespace
}  // namespace flows
