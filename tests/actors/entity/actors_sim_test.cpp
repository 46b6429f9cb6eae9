// Tests watches, plain actors, calls from singletons, and the test harness for one entity or actor.
#include <understudy/alone.hpp>

#include "actors/client/subscription.hpp"
#include "actors/entity/builtin_requests.hpp"
#include "runtime/caf/post.hpp"
#include "runtime/node/context.hpp"
#include "tests/actors/entity/courier_cluster.hpp"

namespace courier {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

auto add_one(courier_cluster& cluster, const std::string& node, const char* key = "k") {
  return cluster.client_at(node).call<Add>(us::ref<sink>{key}, [](auto add) { add.setAmount(1); });
}

/// Records what a watch reports: the count, -1 for an absent entity, and -2 for a stale state.
struct watch_log {
  watch_log(us::caller& from, const char* key = "k")
      : handle(from.watch(us::ref<sink>{key}, [this](const us::update<Sink>& changed) {
          seen.push_back(changed.is_stale() ? -2
                         : changed.exists() ? static_cast<int>(changed.state().getCount())
                                            : -1);
        })) {}
  ~watch_log() { handle.cancel(); }

  std::vector<int> seen;
  us::watch_handle handle;
};

TEST(Watch, ReportsTheCurrentStateAndEachChangeUntilItIsCancelled) {
  courier_cluster cluster{{.partitions = 2}};
  watch_log log{cluster.client_at("b")};
  const auto step = [&](auto call) {
    cluster.advance(100ms);
    call().wait();
    cluster.advance(100ms);
  };
  step([&] { return add_one(cluster, "a"); });
  step([&] { return add_one(cluster, "a", "other"); });
  step([&] { return cluster.client_at("c").call<Erase>(us::ref<sink>{"k"}); });
  log.handle.cancel();
  step([&] { return add_one(cluster, "a"); });
  EXPECT_THAT(log.seen, ElementsAre(-1, 1, -1));
}

TEST(Watch, ReportsAStaleStateWhileItsNodeIsCutOff) {
  courier_cluster cluster;
  const auto node = cluster.follower();
  add_one(cluster, node).wait();
  watch_log log{cluster.client_at(node)};
  cluster.advance(100ms);
  cluster.network().isolate({node});
  add_one(cluster, cluster.leader()).wait();
  cluster.advance(8s);
  EXPECT_THAT(log.seen, ElementsAre(1, -2));
  cluster.run_liveness_phase();
  cluster.advance(2s);
  EXPECT_THAT(log.seen, ElementsAre(1, -2, 2));
}

TEST(Watch, NeverShowsAnAsyncWriteThatAFailoverUndoes) {
  courier_cluster cluster{{.acknowledge = us::acknowledgement::async}};
  const auto leader = cluster.leader();
  add_one(cluster, leader).wait();
  cluster.advance(100ms);
  cluster.network().isolate({leader});
  ASSERT_TRUE(add_one(cluster, leader).wait().done());
  watch_log log{cluster.client_at(leader)};
  cluster.advance(2s);
  cluster.run_liveness_phase();
  cluster.advance(2s);
  EXPECT_THAT(log.seen, ElementsAre(1));
}

TEST(Watch, WorksOnNodesWithoutAReplica) {
  for (const us::cluster_options& options :
       {us::cluster_options{.witnesses = 1},
        us::cluster_options{.replication = us::replication_pattern::leaderless, .replicas = 1},
        us::cluster_options{.replication = us::replication_pattern::leader_leader}}) {
    courier_cluster cluster{options};
    std::deque<watch_log> logs;
    for (const auto& name : cluster.nodes()) logs.emplace_back(cluster.client_at(name));
    cluster.advance(1500ms);
    ASSERT_TRUE(add_one(cluster, "a").wait().done());
    cluster.advance(200ms);
    for (const auto& each : logs) EXPECT_THAT(each.seen, ElementsAre(-1, 1));
  }
}

TEST(Watch, SkipsStatesForManyWatchersButEndsAtTheNewest) {
  courier_cluster cluster;
  std::deque<watch_log> logs;
  for (int i = 0; i < 400; ++i) logs.emplace_back(cluster.client_at("a"));
  watch_log lone{cluster.client_at("a"), "other"};
  for (int i = 0; i < 50; ++i) {
    (void)add_one(cluster, "a");
    (void)add_one(cluster, "a", "other");
    cluster.advance(30ms);
  }
  cluster.advance(1s);
  EXPECT_LE(logs.back().seen.size(), 20u);
  EXPECT_GE(lone.seen.size(), 45u);
  for (const auto& each : logs) {
    EXPECT_TRUE(std::ranges::is_sorted(each.seen));
    EXPECT_EQ(each.seen.back(), 50);
  }
}

TEST(Watch, NeverStartsWithAReadFromBeforeAnAcknowledgedWrite) {
  courier_cluster cluster{{.witnesses = 1}};
  const auto leader = cluster.leader();
  const auto witness = cluster.nodes().back();
  add_one(cluster, witness).wait();

  // The result of the first watcher's read is on its way while the second watch starts.
  cluster.network().clog(leader, witness, 200ms);
  watch_log first{cluster.client_at(witness)};
  cluster.advance(50ms);
  ASSERT_TRUE(add_one(cluster, leader).wait().done());
  watch_log second{cluster.client_at(witness)};
  cluster.advance(2s);
  EXPECT_THAT(first.seen, ElementsAre(1, 2));
  EXPECT_THAT(second.seen, ElementsAre(2));
}

/// Counts the values that it takes, and takes none unless it `is_ready`.
struct slow_watcher : us::subscription {
  bool offer(const std::shared_ptr<const us::watched_value>&) override {
    taken += is_ready ? 1 : 0;
    return is_ready;
  }
  bool is_closed() const override { return false; }

  bool is_ready = false;
  int taken = 0;
};

TEST(Watch, GivesASlowWatcherTheLastStateOnceItIsReady) {
  courier_cluster cluster;
  auto& node = cluster.node(cluster.leader());
  const auto tell_hub = [&](auto message) {
    node.call([&] { us::post(node.context()->registry->find(us::watch_hub_key()), message); });
    cluster.advance(50ms);  // Less than the period in which the hub repeats a read anyway.
  };
  const auto watcher = std::make_shared<slow_watcher>();
  add_one(cluster, "a").wait();
  tell_hub(us::start_watch{"courier", us::entities::make_invoke({"sink", "k"}), watcher});
  watcher->is_ready = true;
  EXPECT_EQ(watcher->taken, 0);
  tell_hub(us::resume_watch{watcher});
  EXPECT_EQ(watcher->taken, 1);
}

// -- Plain actors

struct greeter : us::actor {
  using requests = us::list<Ping, Lookup>;
  explicit greeter(std::vector<std::string>* shared_log) : log(shared_log) {}

  void start() {
    watch(us::ref<sink>{"k"}, [this](Sink::Reader state) { watched = state.getCount(); });
    after(1s, [this] { ++ticks; });
    if (node().name == "a")
      call<Ping>(us::ref<greeter>{"b"}).then([this](auto pong) {
        log->push_back(pong.done() ? pong.reply().getNode().cStr() : pong.error_message());
      });
  }
  void on(Ping::Reader ping, Pong::Builder pong) {
    if (ping.getNumber() == 13) throw us::rejected{"unlucky"};
    if (ping.getNumber() == 666) throw std::runtime_error{"broken"};
    pong.setNumber(++pings);
    pong.setNode(node().name);
  }
  void on(Lookup::Reader lookup, us::responder<Receipt> response) {
    read(us::ref<sink>{lookup.getKey()}).then([response](auto state) {
      if (!state.done()) return response.reject(state.error_message());
      response.reply([&](auto receipt) { receipt.setCount(state.reply().getCount()); });
    });
  }

  std::vector<std::string>* log;
  unsigned pings = 0;
  unsigned ticks = 0;
  std::uint64_t watched = 0;
};

class PlainActor : public testing::Test {
 protected:
  auto ping(const char* node, unsigned number = 0) {
    return cluster_.client_at("a")
        .call<Ping>(us::ref<greeter>{node}, [&](auto request) { request.setNumber(number); })
        .wait();
  }

  std::vector<std::string> log_;
  courier_cluster cluster_{{.partitions = 4}, [this] {
                             auto application = courier_app();
                             application.actors = {us::on_each_node<greeter>("greeter", &log_)};
                             return application;
                           }};
};

TEST_F(PlainActor, ReachesAnotherNodeFromItsStart) {
  cluster_.advance(100ms);
  EXPECT_THAT(log_, ElementsAre("b"));
}

TEST_F(PlainActor, RepliesAfterACallOfItsOwn) {
  add_one(cluster_, "b", "x").wait();
  const auto found = cluster_.client_at("a").call<Lookup>(us::ref<greeter>{"c"},
                                                          [](auto lookup) { lookup.setKey("x"); });
  EXPECT_EQ(found.wait().reply().getCount(), 1u);
}

TEST_F(PlainActor, HandlesADuplicatedRequestOnce) {
  cluster_.network().set_duplication(1);
  for (unsigned i = 1; i <= 5; ++i) EXPECT_EQ(ping("c").reply().getNumber(), i);
}

TEST_F(PlainActor, ReportsEachKindOfFailure) {
  cluster_.allow_failure("broken");
  EXPECT_EQ(ping("c", 13).error_message(), "unlucky");
  EXPECT_THAT(ping("z").error_message(), HasSubstr("no node named \"z\""));
  const auto broken = ping("c", 666);
  EXPECT_EQ(broken.outcome(), us::outcome_kind::unknown);
  EXPECT_EQ(broken.reason(), us::message::Reason::INTERNAL_ERROR);
  EXPECT_THAT(broken.error_message(), testing::Not(HasSubstr("broken")));
  EXPECT_TRUE(cluster_.has_logged("Ping to greeter"));
  EXPECT_EQ(ping("c").reply().getNumber(), 1u);  // The supervisor has started a new object.
  cluster_.node("c").crash();
  cluster_.advance(1s);
  EXPECT_TRUE(ping("c").rejected());
}

/// Returns the notices of `node`, one on each line.
std::string notices_of(courier_cluster& cluster, const char* node) {
  const auto& context = *cluster.node(node).context();
  std::string text;
  for (const auto& each : context.notices->all(context.ports.clock->now()))
    text += each.reason + "\n";
  return text;
}

TEST_F(PlainActor, FailsOnEveryRequestWithoutAffectingItsNode) {
  cluster_.allow_failure("broken");
  for (int i = 0; i < 120; ++i) {
    (void)ping("c", 666);
    cluster_.advance(500ms);
  }
  EXPECT_FALSE(cluster_.has_logged("gives up"));
  EXPECT_TRUE(add_one(cluster_, "c").wait().done());
  EXPECT_EQ(notices_of(cluster_, "c"), "greeter on c keeps failing: broken\n");
  cluster_.advance(5s);
  EXPECT_TRUE(ping("c").done());
  cluster_.advance(10s);
  EXPECT_EQ(notices_of(cluster_, "c"), "");
}

/// Needs an outside database, in its constructor or in start().
struct importer : us::actor {
  using requests = us::list<Count>;
  importer(const bool* is_database_up, bool connects_early) : is_up(is_database_up) {
    if (connects_early) start();
  }
  void start() {
    if (!*is_up) throw std::runtime_error{"the database is down"};
  }
  void on(Count::Reader, Receipt::Builder) {}

  const bool* is_up;
};

TEST(PlainActorThatCannotStart, StartsOnceItCanWhileTheServicesServe) {
  for (const bool connects_early : {false, true}) {
    bool is_up = false;
    courier_cluster cluster{
        {},
        [&] {
          auto application = courier_app();
          application.actors = {us::on_each_node<importer>("importer", &is_up, connects_early)};
          return application;
        },
        "the database is down"};
    cluster.advance(60s);
    ASSERT_TRUE(cluster.node("a").running());
    EXPECT_TRUE(add_one(cluster, "a").wait().done());
    EXPECT_EQ(notices_of(cluster, "a"), "importer on a keeps failing: the database is down\n");
    is_up = true;
    cluster.advance(5s);
    EXPECT_TRUE(cluster.client_at("b").call<Count>(us::ref<importer>{"a"}).wait().done());
  }
}

struct clerk : us::actor {
  using requests = us::list<Count>;

  void start() {
    call<Lookup, Receipt>(us::service_ref{"courier"}, [](auto lookup) {
      lookup.setKey("x");
    }).then([this](auto found) {
      call<Add>(us::ref<sink>{"k"}, [&](auto add) { add.setAmount(found.reply().getCount()); });
    });
  }
  void on(Count::Reader, Receipt::Builder reply) { reply.setCount(9); }
};

TEST(Singleton, CallsAnEntityAndAPartitionedRecordLevelService) {
  courier_cluster cluster{
      {.partitions = 4}, [] {
        auto application = courier_app();
        application.services[0].on<Lookup, Receipt>(
            [](Lookup::Reader lookup) { return lookup.getKey(); },
            [](us::record<Pong>&, Lookup::Reader, Receipt::Builder reply) { reply.setCount(5); });
        application.actors = {us::on_one_node<clerk>("clerk")};
        return application;
      }};
  EXPECT_EQ(cluster.client_at("c").call<Count>(us::ref<clerk>{}).wait().reply().getCount(), 9u);
  cluster.advance(1s);
  EXPECT_EQ(cluster.state<sink>("k").getCount(), 5u);
}

// -- One entity or actor alone

TEST(Alone, FiresTimersAtExactlyTheirDueTime) {
  us::alone<source> it{"k"};
  it.call<Arm>([](auto arm) { arm.setDelayMs(1000); });
  it.advance(999ms);
  EXPECT_EQ(it.timer_count(), 1u);
  it.advance(1h);
  EXPECT_EQ(it.read().getRings(), 1u);
  EXPECT_EQ(it.read().getLateMs(), 0);
}

TEST(Alone, PassesMessagesToProbesAndResponsesToTheAnswerHandler) {
  us::alone<source> it{"k"};
  it.call<Emit>([](auto emit) {
    emit.setTo("to");
    emit.setCount(2);
  });
  const auto receiver = it.probe(us::ref<sink>{"to"});
  EXPECT_THROW(receiver.expect<Note>(), std::runtime_error);
  const auto first = receiver.expect<Item>();
  first.reply([](auto receipt) { receipt.setCount(7); });
  EXPECT_EQ(it.read().getLastReply(), 7u);
  EXPECT_THROW(first.reject("twice"), std::logic_error);
  receiver.expect<Item>().reject("no");
  EXPECT_EQ(it.read().getLastError(), "no");
  EXPECT_THROW(receiver.expect<Item>(), std::runtime_error);
}

TEST(Alone, UndoesARejectedCallAndReportsDeadLetters) {
  us::alone<source> it{"k"};
  EXPECT_TRUE(it.call<Emit>([](auto emit) {
                  emit.setTo("to");
                  emit.setFailAfterSending(true);
                }).rejected());
  EXPECT_FALSE(it.exists());
  EXPECT_TRUE(it.probe(us::ref<sink>{"to"}).empty());
  it.call<Arm>([](auto arm) { arm.setBehavior(Behavior::REJECT); });
  EXPECT_THROW(it.advance(0s), std::runtime_error);
}

struct extremist : us::entity<Source> {
  using requests = us::list<Arm, Add, Count>;
  void on(Arm::Reader) { timer<Count>(std::chrono::hours::max()); }
  void on(Add::Reader add) { edit().initLastError(static_cast<unsigned>(add.getAmount())); }
  void on(Count::Reader) { timer<Count>(0s); }
};

TEST(Alone, AppliesTheLimitsOfACluster) {
  us::alone<extremist> it{"k"};
  it.call<Arm>();
  it.advance(24h * 365'000);
  EXPECT_EQ(it.timer_count(), 1u);
  EXPECT_THAT(it.call<Add>([](auto add) { add.setAmount(17u << 20); }).error_message(),
              HasSubstr("the limit is 16777216"));
  it.call<Count>();
  EXPECT_THROW(it.advance(1s), std::runtime_error);
}

TEST(Alone, RunsAPlainActorWithProbesInVirtualTime) {
  std::vector<std::string> log;
  us::alone<greeter> it{"a", &log};
  it.probe(us::ref<greeter>{"b"}).expect<Ping>().reply([](auto pong) { pong.setNode("probe"); });
  EXPECT_THAT(log, ElementsAre("probe"));
  const auto early = it.call<Ping>();
  EXPECT_FALSE(early.completed()) << "the watch of start() has no result yet";
  it.probe(us::ref<sink>{"k"}).publish([](auto state) { state.setCount(4); });
  EXPECT_EQ(early.reply().getNode(), "a");
  EXPECT_EQ(it->watched, 4u);
  const auto found = it.call<Lookup>([](auto lookup) { lookup.setKey("x"); });
  it.probe(us::ref<sink>{"x"}).expect<us::no_reply, Sink>().reply([](auto state) {
    state.setCount(3);
  });
  EXPECT_EQ(found.reply().getCount(), 3u);
  it.advance(2s);
  EXPECT_EQ(it->ticks, 1u);
  EXPECT_THROW(it.call<Ping>([](auto ping) { ping.setNumber(666); }), std::runtime_error);
}

/// Holds a token in a coroutine that awaits a read, and crashes at a Ping.
struct awaiter : us::actor {
  using requests = us::list<Ping>;
  explicit awaiter(std::shared_ptr<int> held) : token(std::move(held)) {}

  void start() {
    after(0s, [this] { spawn(&awaiter::hold, std::move(token)); });
  }
  void on(Ping::Reader) { throw std::runtime_error{"broken"}; }
  us::coroutine<> hold([[maybe_unused]] std::shared_ptr<int> held) { co_await read(awaited); }

  std::shared_ptr<int> token;
  us::ref<sink> awaited{"k"};
};

TEST(Alone, DestroysASuspendedCoroutineWithItsActor) {
  const auto token = std::make_shared<int>();
  {
    us::alone<awaiter> it{"a", token};
    EXPECT_EQ(token.use_count(), 2);
  }
  EXPECT_EQ(token.use_count(), 1);
  us::alone<awaiter> it{"a", token};
  EXPECT_THROW(it.call<Ping>(), std::runtime_error);
  EXPECT_EQ(token.use_count(), 1);
}

}  // namespace
}  // namespace courier
