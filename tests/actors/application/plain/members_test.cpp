// Tests timers, callbacks, coroutines, the start, and the misuse of a plain actor's members.
#include "actors/client/subscription.hpp"
#include "tests/actors/application/plain/puppet.hpp"
#include "tests/support/simulated_console.hpp"

#include <thread>

namespace plain::obvious {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::ThrowsMessage;
using us::message::Reason;

TEST(Timers, RunInOrderUnlessCancelled) {
  lone_puppet lone;
  us::timer_handle last;
  lone.run([&](puppet& self) {
    const auto logs = [&](auto delay, const char* text) {
      return self.after(delay, [&self, text] { self.log(text); });
    };
    last = logs(us::duration::max(), "never");
    logs(3s, "third");
    logs(1s, "first");
    logs(500ms, "cancelled").cancel();
    self.after(1s, [same_time = logs(1s, "second")] { same_time.cancel(); });
    self.after(2s, [later = logs(2500ms, "cancelled later")] { later.cancel(); });
  });
  lone.it.advance(3s - 1ns);
  EXPECT_THAT(lone.it.log_lines(), ElementsAre("first", "second"));
  lone.it.advance(1ns);
  EXPECT_THAT(lone.it.log_lines(), ElementsAre("first", "second", "third"));
  EXPECT_THROW(last.cancel(), std::logic_error) << "outside the actor";
  lone.it.stop();
  last.cancel();
}

TEST(Timers, ThatAreMovedLeaveNothingBehind) {
  const auto token = std::make_shared<int>();
  const auto events_for = [&](int moves) {
    puppet_cluster puppets;
    puppets.run([&](puppet& self) {
      us::timer_handle idle;
      for (int i = 0; i < moves; ++i) {
        idle.cancel();
        idle = self.after(1s + i * 1us, [token] {});
      }
    });
    EXPECT_EQ(token.use_count(), 2);
    const auto before = puppets.cluster.world().event_count();
    puppets.cluster.advance(2s);
    return puppets.cluster.world().event_count() - before;
  };
  EXPECT_LT(events_for(10'000), events_for(1) + 1000);
}

struct store : us::entity<Add> {
  using requests = us::list<Add, Locate>;
  void on(Add::Reader add) { edit().setAmount(add.getAmount()); }
  void on(Locate::Reader, Location::Builder out) const { out.setEpoch(1); }
};
const us::ref<store> tea{"tea"};

auto amount(int value) {
  return [value](auto add) { add.setAmount(value); };
}

TEST(Callbacks, MayBeMutableAndMoveOnly) {
  lone_puppet lone;
  auto probe = lone.it.probe(tea);
  int runs = 0;
  const auto count = [&] {
    return [&runs, own = std::make_unique<int>()](const auto&...) mutable {
      own.reset();
      ++runs;
    };
  };
  probe.on<Add>(count());
  lone.run([&](puppet& self) {
    self.after(0s, count());
    self.call<Add>(tea).then(count());
    self.run_job(count()).then(count());
    self.watch(tea, count());
    self.watch_nodes(count());
  });
  probe.publish(amount(1));
  EXPECT_EQ(runs, 7);
}

TEST(AloneWatches, OfAQueryReceiveItsReply) {
  lone_puppet lone;
  std::uint64_t seen = 0;
  lone.run([&](puppet& self) {
    self.watch(tea, [](Add::Reader) { ADD_FAILURE(); });
    self.watch<Locate>(
        tea, [](auto) {}, [&](Location::Reader at) { seen = at.getEpoch(); });
  });
  lone.it.probe(tea).publish<Locate>([](Location::Builder at) { at.setEpoch(7); });
  EXPECT_EQ(seen, 7u);
}

/// Replies with the request's amount plus the stored amount, and throws for some sums.
struct adder : us::actor {
  using requests = us::list<Add, Locate, Play>;
  static constexpr unsigned concurrency = 2;
  static constexpr unsigned queued_jobs_max = 0;
  explicit adder(std::vector<std::string>* shared_ends) : ends(shared_ends) {}
  ~adder() override { ends->push_back("object"); }

  us::coroutine<> on(Add::Reader add, Add::Builder sum) {
    if (add.getAmount() == 0) co_return;
    if (add.getAmount() < 0) throw us::rejected{"early"};
    const auto at_end = kj::defer([this] { ends->push_back("coroutine"); });
    if (!stored) stored = read(tea);
    const auto base = (co_await *stored).reply().getAmount();
    auto job = run_job([base = std::make_unique<int>(base)] { return *base; });
    sum.setAmount((co_await job).value() + add.getAmount());
    if (sum.getAmount() == 13) throw us::rejected{"unlucky"};
    if (sum.getAmount() == 666) throw std::runtime_error{"on purpose"};
  }
  us::coroutine<> on(Locate::Reader, us::responder<Location> response) {
    co_await run_job([] {});
    after(1s, [response] { response.reply([](auto at) { at.setEpoch(3); }); });
  }
  us::coroutine<> on(Play::Reader, Location::Builder out) {
    co_await run_job([] {});
    out.initNode(200u << 20);
  }

  std::vector<std::string>* ends;
  std::optional<us::call_result<Add>> stored;
};

struct Coroutines : testing::Test {
  void store_amount(int value) { it.probe(tea).expect<us::no_reply, Add>().reply(amount(value)); }

  std::vector<std::string> ends;
  us::alone<adder> it{{.job_duration = 1s, .is_singleton = true}, &ends};
};

TEST_F(Coroutines, ReplyAtTheirEndWhileOtherRequestsRun) {
  const auto first = it.call<Add>(amount(1));
  const auto second = it.call<Add>(amount(2));
  const auto third = it.call<Add>(amount(4));
  EXPECT_TRUE(it.call<Add>(amount(0)).done());
  EXPECT_EQ(it.call<Add>(amount(-1)).error_message(), "early");
  store_amount(11);
  EXPECT_TRUE(third.rejected());
  EXPECT_EQ(third.reason(), Reason::OVERLOADED);
  EXPECT_FALSE(first.completed());
  it.advance(1s);
  EXPECT_EQ(first.reply().getAmount(), 12);
  EXPECT_TRUE(second.rejected());
  EXPECT_EQ(second.error_message(), "unlucky");
  EXPECT_THAT(ends, ElementsAre("coroutine", "coroutine", "coroutine"));
}

TEST_F(Coroutines, MayLeaveTheReplyToAResponder) {
  EXPECT_EQ(it.call<Locate>().wait().reply().getEpoch(), 3u);
}

TEST_F(Coroutines, StopAtTheLimitOfAReplyWithoutFailingTheActor) {
  const auto large = it.call<Play>().wait();
  EXPECT_TRUE(large.unknown());
  EXPECT_THAT(large.error_message(), HasSubstr("too large"));
  EXPECT_TRUE(it.call<Add>(amount(0)).done());
}

TEST_F(Coroutines, FailTheirActorByAnException) {
  const auto broken = it.call<Add>(amount(666));
  const auto other = it.call<Add>(amount(1));
  store_amount(0);
  EXPECT_THAT([&] { it.advance(1s); }, ThrowsMessage<us::actor_failure>(HasSubstr("on purpose")));
  EXPECT_EQ(broken.reason(), Reason::INTERNAL_ERROR);
  EXPECT_TRUE(broken.unknown() && other.unknown());
  EXPECT_THAT(ends, ElementsAre("coroutine", "coroutine"));
}

TEST_F(Coroutines, OfASingletonFinishAfterItsStop) {
  const auto open = it.call<Add>(amount(1));
  it.stop();
  store_amount(1);
  EXPECT_EQ(open.wait().reply().getAmount(), 2);
}

/// Ends its handler after an awaitable of its own, which a timer resumes.
struct sleeper : us::actor {
  using requests = us::list<Add, Locate>;
  explicit sleeper(std::vector<std::string>* shared_ends) : ends(shared_ends) {}

  struct nap : std::suspend_always {
    void await_suspend(std::coroutine_handle<> suspended) const { self->after(1s, suspended); }
    sleeper* self;
  };
  us::coroutine<> on(Add::Reader add, Add::Builder out) {
    const auto at_end = kj::defer([this] { ends->push_back("coroutine"); });
    co_await nap{{}, this};
    co_await run_job([] {});
    co_await nap{{}, this};
    if (add.getAmount() == 13) throw us::rejected{"unlucky"};
    if (add.getAmount() == 666) throw std::runtime_error{"on purpose"};
    out.setAmount(add.getAmount());
  }
  us::coroutine<> on(Locate::Reader, Location::Builder out) {
    co_await nap{{}, this};
    out.initNode(50u << 20);
  }

  std::vector<std::string>* ends;
};

struct OwnAwaitables : testing::Test {
  std::vector<std::string> ends;
  us::alone<sleeper> it{"a", &ends};
};

TEST_F(OwnAwaitables, LetTheHandlerReplyOrReject) {
  const auto call = it.call<Add>(amount(7)).wait();
  ASSERT_TRUE(call.done()) << call.error_message();
  EXPECT_EQ(call.reply().getAmount(), 7);
  const auto unlucky = it.call<Add>(amount(13)).wait();
  EXPECT_TRUE(unlucky.rejected());
  EXPECT_EQ(unlucky.error_message(), "unlucky");
  EXPECT_THAT(it.call<Locate>().wait().error_message(), HasSubstr("too large"));
}

TEST_F(OwnAwaitables, LetTheHandlerFailItsActorAndEndWithIt) {
  const auto broken = it.call<Add>(amount(666));
  it.advance(500ms);
  it.call<Add>();
  EXPECT_THAT([&] { it.advance(2s); }, ThrowsMessage<us::actor_failure>(HasSubstr("on purpose")));
  EXPECT_EQ(broken.reason(), Reason::INTERNAL_ERROR);
  EXPECT_THAT(ends, ElementsAre("coroutine", "coroutine"));
}

/// Keeps each request for a minute.
struct hoarder : us::actor {
  using requests = us::list<Location, Add>;
  us::coroutine<> on(Location::Reader) {
    const us::submit_options options{.timeout = 1min};
    co_await read(tea, options);
  }
  void on(Add::Reader) {}
};

TEST(SuspendedCoroutines, StayChargedAfterTheirCallersHaveLeft) {
  us::alone<hoarder> it{"a"};
  const auto send = [&] {
    return it.call<Location>([](auto at) { at.initNode(1u << 20); }, {.timeout = 100ms}).wait();
  };
  for (int round = 0; round < 2; ++round) {
    int suspended = 0;
    while (suspended < 100 && send().unknown()) ++suspended;
    EXPECT_EQ(suspended, 32) << "half of the 64 MiB for waiting requests";
    EXPECT_EQ(send().reason(), Reason::OVERLOADED);
    EXPECT_TRUE(it.call<Add>().done());
    it.advance(1min);
  }
}

#if __GNUC__ == 12
template <class Handle>
constexpr bool is_refused = requires(Handle (*make)()) {
  operator co_await(make());
};

TEST(AwaitedTemporaries, AreRefusedIfTheCompilerWouldDestroyThemTwice) {
  lone_puppet{}.run([](puppet& self) {
    auto owning = [text = std::string{}](auto...) {};
    const us::submit_options named;
    const us::service_ref shop{"shop"};
    static_assert(is_refused<decltype(self.call<Add>(tea, {}, {.timeout = 1s}))>);
    static_assert(is_refused<decltype(self.call<Add>(tea, std::move(owning)))>);
    static_assert(is_refused<decltype(self.call<Add, Add>(shop, {}, {}))>);
    static_assert(is_refused<decltype(self.call<Add, Add>(shop, std::move(owning)))>);
    static_assert(is_refused<decltype(self.read(tea, {}))>);
    static_assert(is_refused<decltype(self.resume<Add>(tea, "1", us::principal{"ann"}))>);
    static_assert(is_refused<decltype(self.run_job(std::move(owning)))>);
    static_assert(!is_refused<decltype(self.call<Add>(tea, owning, named))>);
    static_assert(!is_refused<decltype(self.call<Add>(us::ref<store>{"tea"}, amount(1)))>);
    static_assert(!is_refused<decltype(self.run_job(owning))>);
  });
}
#endif

template <class T, class... Args>
us::app_factory shop_with(placement where, Args... args) {
  return [where, args...] {
    us::service shop{"shop"};
    shop.add<store>("store");
    return us::app{.name = "shop",
                   .services = {shop},
                   .actors = {where == placement::one_node ? us::on_one_node<T>("it", args...)
                                                           : us::on_each_node<T>("it", args...)}};
  };
}

TEST(SuspendedCoroutines, EndBeforeTheObjectOfASingletonThatLosesItsLease) {
  std::vector<std::string> ends;
  us::simulated_cluster cluster{{.seed = us::test_seed()},
                                shop_with<adder>(placement::one_node, &ends)};
  cluster.advance(3s);
  const auto home = cluster.singleton_node("it");
  ends.clear();
  cluster.network().isolate({home});
  EXPECT_TRUE(cluster.client_at(home).call<Add>(us::ref<adder>{}, amount(1)).wait().unknown());
  EXPECT_THAT(ends, ElementsAre("coroutine", "object"));
}

struct cache : us::actor {
  using requests = us::list<Add>;
  explicit cache(std::function<void(cache&)> f) : on_start(std::move(f)) {}
  void start() { on_start(*this); }
  void on(Add::Reader add, Add::Builder out) { out.setAmount(shown += add.getAmount()); }

  std::function<void(cache&)> on_start;
  int shown = 0;
};

void watches(cache& self) {
  self.watch(tea, [&self](Add::Reader state) { self.shown = state.getAmount(); });
}
void reads(cache& self) {
  self.read(tea).then([&self](auto state) {
    if (state.done()) self.shown = state.reply().getAmount();
    self.watch(us::ref<store>{"later"}, [](Add::Reader) {});
  });
}

TEST(ActorStart, HoldsRequestsBackAfterARestart) {
  for (const auto on_start : {watches, reads}) {
    us::simulated_cluster cluster{{.seed = us::test_seed()},
                                  shop_with<cache>(placement::each_node, on_start)};
    auto& client = cluster.client_at("a");
    ASSERT_TRUE(client.call<Add>(tea, amount(7)).wait().done());
    cluster.advance(1s);
    ASSERT_TRUE(crash_actor(cluster.node("a"), "it"));
    EXPECT_EQ(client.call<Add>(us::ref<cache>{"a"}).wait().reply().getAmount(), 7);
  }
}

TEST(ActorStart, RejectsARequestThatTimesOutAndKeepsTheOrderOfTheOthers) {
  us::alone<cache> it{"a", watches};
  const auto first = it.call<Add>(amount(1), {.timeout = 1min});
  const auto impatient = it.call<Add>(amount(100));
  const auto second = it.call<Add>(amount(2), {.timeout = 1min});
  EXPECT_TRUE(impatient.wait().rejected());
  EXPECT_THAT(impatient.error_message(), testing::ContainsRegex("watch of .*store \"tea\""));
  it.probe(tea).publish(amount(7));
  EXPECT_EQ(first.reply().getAmount(), 8);
  EXPECT_EQ(second.reply().getAmount(), 10);
}

TEST(ActorStart, DoesNotTakeAStaleWatchForAResult) {
  us::simulated_cluster cluster{{.seed = us::test_seed()},
                                shop_with<cache>(placement::each_node, watches)};
  cluster.advance(3s);
  cluster.network().isolate({"a"});
  ASSERT_TRUE(crash_actor(cluster.node("a"), "it"));
  const auto held =
      cluster.client_at("a").call<Add>(us::ref<cache>{"a"}, amount(0), {.timeout = 30s});
  EXPECT_TRUE(held.wait().rejected());
  EXPECT_THAT(held.error_message(), HasSubstr("watch of"));
}

TEST(ActorStart, LeavesTheNodesReadyWhileAWatchNeverDelivers) {
  for (const auto where : {placement::each_node, placement::one_node}) {
    us::simulated_cluster cluster{{.seed = us::test_seed()}, shop_with<cache>(where, watches)};
    cluster.advance(5s);
    const bool is_singleton = where == placement::one_node;
    auto& home = cluster.node(is_singleton ? cluster.singleton_node("it") : "a");
    auto& registry = *home.context()->registry;
    home.call([&] { registry.remove(us::watch_hub_key(), registry.find(us::watch_hub_key())); });
    ASSERT_TRUE(crash_actor(home, "it"));
    us::simulated_console console{cluster.world(), us::simulated_config("shop")};
    const auto to = is_singleton ? us::ref<cache>{} : us::ref<cache>{"a"};
    for (int round = 0; round < 3; ++round)
      for (const auto* node : {"a", "b", "c"}) {
        const auto held = cluster.client_at(node).call<Add>(to).wait();
        EXPECT_TRUE(held.rejected());
        EXPECT_THAT(held.error_message(), HasSubstr("watch of"));
        EXPECT_EQ(console.unready_reason(node), "");
      }
  }
}

TEST(ActorStart, WaitsNeitherForCallsNorForFailedReadsNorForCancelledOrLaterWatches) {
  us::alone<cache> it{"a", [](cache& self) {
                        self.call<Add>(us::ref<cache>{"b"});
                        self.watch(tea, [](Add::Reader) {}).cancel();
                        reads(self);
                      }};
  const auto held = it.call<Add>();
  EXPECT_FALSE(held.completed());
  it.probe(tea).expect<us::no_reply, Add>().fail("unreachable");
  EXPECT_TRUE(held.done());
}

struct hasty : us::actor {
  hasty() {
    after(1s, [] {});
  }
};

TEST(MisusedMembers, FailOnlyTheActorInItsConstructor) {
  for (const auto where : {placement::each_node, placement::one_node}) {
    us::simulated_cluster cluster{{.seed = us::test_seed()}, shop_with<hasty>(where)};
    cluster.allow_failure("after()");
    cluster.advance(3s);
    EXPECT_TRUE(cluster.client_at("a").call<Add>(tea).wait().done());
    EXPECT_THAT(cluster.world().timeline().text(),
                HasSubstr("after() is available from start() on"));
  }
}

TEST(MisusedMembers, ThrowInAJobOnAnotherThreadAndAfterTheEnd) {
  const auto is_misuse = ThrowsMessage<std::exception>(HasSubstr("is available only in the actor"));
  lone_puppet lone{{.job_duration = 1s}};
  lone.run([&](puppet& self) {
    std::jthread{[&] { EXPECT_THAT([&] { self.read(tea); }, is_misuse); }}.join();
    (void)self.run_job([&self] { self.log("from a job"); });
  });
  EXPECT_THAT([&] { lone.it.advance(1s); }, is_misuse);
  EXPECT_THAT([&] { lone.it->now(); }, is_misuse);
}

/// Starts jobs that use their actor, and so fail it.
struct meddler : us::actor {
  using requests = us::list<Add>;
  explicit meddler(std::vector<std::string>* shared_ends) : ends(shared_ends) {}
  ~meddler() override {
    log("destroyed");
    ends->push_back("object");
  }
  void on(Add::Reader) {
    for (int i = 0; i < 3; ++i)
      after(i * 100ms, [this] {
        (void)run_job([this] {
          ends->push_back(key);
          call<Add>(us::ref<store>{key});
        });
      });
  }

  std::vector<std::string>* ends;
  std::string key = "job";
};

TEST(MisusedMembers, FailOnlyTheActorEvenInAJobThatOutlastsIt) {
  std::vector<std::string> ends;
  us::simulated_cluster cluster{{.seed = us::test_seed()},
                                shop_with<meddler>(placement::each_node, &ends)};
  cluster.allow_failure("is available only in the actor");
  cluster.advance(3s);
  cluster.world().set_job_duration(1s);
  cluster.client_at("a").call<Add>(us::ref<meddler>{"a"});
  cluster.advance(3s);
  EXPECT_THAT(ends, ElementsAre("job", "job", "job", "object"));
}

/// Loads a sum in two steps, and saves it in two steps.
struct saver : us::actor {
  using requests = us::list<Add>;
  explicit saver(us::duration length) : pause(length) {}
  us::coroutine<> start() {
    for (const auto* key : {"first", "second"})
      sum += (co_await read(us::ref<store>{key})).reply().getAmount();
  }
  us::coroutine<> stop() {
    co_await call<Add>(us::ref<store>{"first"}, amount(1));
    co_await after(pause);
    co_await call<Add>(us::ref<store>{"second"}, amount(sum - 1));
  }
  void on(Add::Reader add, Add::Builder out) { out.setAmount(sum += add.getAmount()); }

  us::duration pause;
  int sum = 0;
};

TEST(ActorStop, SavesInSeveralStepsBeforeTheNextInstanceLoads) {
  for (const auto where : {placement::each_node, placement::one_node}) {
    us::simulated_cluster cluster{{.seed = us::test_seed()}, shop_with<saver>(where, 1s)};
    cluster.advance(3s);
    const bool is_singleton = where == placement::one_node;
    const auto home = is_singleton ? cluster.singleton_node("it") : "a";
    const auto it = is_singleton ? us::ref<saver>{} : us::ref<saver>{home};
    auto& client = cluster.client_at(home == "b" ? "c" : "b");
    ASSERT_TRUE(client.call<Add>(it, amount(7)).wait().done());
    ASSERT_TRUE(cluster.node(home).stop());
    cluster.node(home).start();
    EXPECT_EQ(client.call<Add>(it).wait().reply().getAmount(), 7);
    EXPECT_EQ(cluster.world().timeline().count("actor_cut_off"), 0u);
  }
}

/// Replies after a second, and then saves the amount.
struct late_saver : us::actor {
  using requests = us::list<Add>;
  void on(Add::Reader, us::responder<Add> response) {
    after(1s, [this, response] {
      response.reply();
      (void)call<Add>(us::ref<store>{"first"}, amount(7));
    });
  }
};

TEST(ActorStop, SendsTheCallThatFollowsItsLastReply) {
  us::simulated_cluster cluster{{.seed = us::test_seed()},
                                shop_with<late_saver>(placement::each_node)};
  cluster.advance(3s);
  const auto open = cluster.client_at("b").call<Add>(us::ref<late_saver>{"a"});
  cluster.advance(100ms);
  ASSERT_TRUE(cluster.node("a").stop());
  EXPECT_TRUE(open.wait().done());
  EXPECT_EQ(cluster.client_at("b").read(us::ref<store>{"first"}).wait().reply().getAmount(), 7);
}

TEST(ActorStop, IsCutOffAndLoggedIfItTakesTooLong) {
  for (const auto where : {placement::each_node, placement::one_node}) {
    us::simulated_cluster cluster{{.seed = us::test_seed()}, shop_with<saver>(where, 1h)};
    cluster.advance(3s);
    auto& home = cluster.node(where == placement::one_node ? cluster.singleton_node("it") : "a");
    EXPECT_TRUE(home.stop(8s));
    EXPECT_EQ(cluster.world().timeline().count("actor_cut_off"), 1u);
  }
}

TEST(ActorStop, DoesNotOutlastTheLeaseOfASingleton) {
  us::simulated_cluster cluster{{.seed = us::test_seed()},
                                shop_with<saver>(placement::one_node, 4s)};
  cluster.advance(3s);
  const auto home = cluster.singleton_node("it");
  cluster.node(home).request_stop();
  cluster.advance(200ms);
  cluster.network().isolate({home});
  cluster.advance(2s);  // Longer than the lease, and shorter than the pause.
  EXPECT_EQ(cluster.world().timeline().count("actor_cut_off"), 1u);
}

TEST(Poster, RunsTheFunctionsOfAnotherThreadInTheActorUntilItEnds) {
  lone_puppet lone;
  us::shared_function<void(us::shared_function<void()>)> post;
  lone.run([&](puppet& self) { post = self.poster(); });
  const auto post_text = [&](const char* text) {
    std::jthread{[&] { post([&lone, text] { lone.it->log(text); }); }}.join();
  };
  post_text("first");
  post_text("second");
  lone.it.advance({});
  lone.it.stop();
  post_text("late");
  lone.it.advance(1s);
  EXPECT_THAT(lone.it.log_lines(), testing::ElementsAre("first", "second"));
}

TEST(MisusedMembers, AreLoggedInADestructor) {
  lone_puppet lone;
  lone.run([](puppet& self) {
    self.after(1h, [late = kj::defer([&self] { self.after(0s, [] { ADD_FAILURE(); }); })] {});
  });
  lone.it.stop();
  EXPECT_THAT(lone.it.log_lines(), ElementsAre(HasSubstr("after() comes too late")));
}

}  // namespace
}  // namespace plain::obvious
