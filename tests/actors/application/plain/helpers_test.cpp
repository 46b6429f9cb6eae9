// Tests the lifetimes in a handler that is a coroutine: of its helpers, of its results, and its
// own.
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "tests/actors/application/plain/puppet.hpp"

#include <deque>

namespace plain::helpers {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;

struct atlas : us::entity<Location> {
  using requests = us::list<Add, Locate>;
  void on(Locate::Reader) {}
  void on(Add::Reader asked, Location::Builder found) const {
    found.setNode("place " + std::to_string(asked.getAmount()));
  }
};
const us::ref<atlas> world_atlas{"world"};

struct performer;
using scene = std::function<us::coroutine<>(performer&)>;

/// Runs the test's coroutine as the handler of Locate.
struct performer : us::actor {
  using requests = us::list<Locate>;
  using actor::after, actor::caller, actor::run_job;
  explicit performer(scene* shared) : script(*shared) {}

  us::coroutine<> on(Locate::Reader) { co_await script(*this); }

  us::coroutine<int> delayed(int seconds) {
    co_await after(std::chrono::seconds{seconds});
    events.push_back(std::to_string(seconds));
    co_return seconds;
  }
  us::coroutine<> pause(int seconds) { co_await delayed(seconds); }
  us::coroutine<> fail_after(int seconds) {
    co_await delayed(seconds);
    throw us::rejected{"failed after " + std::to_string(seconds)};
  }
  us::call_result<Location> look_up(int number) {
    return call<Add>(world_atlas, [number](Add::Builder out) { out.setAmount(number); });
  }
  us::coroutine<Location::Reader> fetch(int number) {
    co_return (co_await look_up(number)).reply();
  }

  scene& script;
  std::vector<std::string> events;
};

class Helpers : public testing::Test {
 protected:
  Helpers() {
    atlas_probe.on<Add>([this](const auto& asked) {
      const auto number = asked.request().getAmount();
      asked.reply([&](Location::Builder found) {
        found.setEpoch(static_cast<std::uint64_t>(number));
        found.setNode("place " + std::to_string(number) + padding);
      });
    });
  }
  us::call_result<us::no_reply> start(scene f, std::chrono::milliseconds timeout = 1min) {
    script = std::move(f);
    return it.call<Locate>([](auto) {}, {.timeout = timeout});
  }
  void expect_done(scene f) {
    const auto ended = start(std::move(f)).wait();
    EXPECT_TRUE(ended.done()) << ended.error_message();
  }

  std::string padding;
  scene script;
  us::alone<performer> it{"a", &script};
  us::probe<atlas> atlas_probe = it.probe(world_atlas);
};

// -- when_all()

TEST_F(Helpers, RunSideBySideAndReturnTheirValuesInOrder) {
  const auto called = start([](performer& self) -> us::coroutine<> {
    const auto [slow, nothing, place] =
        co_await us::when_all(self.delayed(3), self.pause(2), self.fetch(7));
    EXPECT_EQ(slow, 3);
    EXPECT_EQ(place.getNode(), "place 7");

    std::vector<us::coroutine<int>> helpers;
    for (const int seconds : {2, 0, 1}) helpers.push_back(self.delayed(seconds));
    const auto values = co_await us::when_all(std::move(helpers));
    EXPECT_THAT(values, ElementsAre(2, 0, 1));
  });
  it.advance(5s);
  EXPECT_TRUE(called.done());
  EXPECT_THAT(it->events, ElementsAre("2", "3", "0", "1", "2"));
}

TEST_F(Helpers, MayBeNoneOrNeverWaitOrBeNested) {
  expect_done([](performer& self) -> us::coroutine<> {
    std::vector<us::coroutine<>> helpers;
    co_await us::when_all(std::move(helpers));

    const auto at_once = [](int value) -> us::coroutine<int> { co_return value; };
    std::vector<us::coroutine<int>> ready;
    for (int i = 0; i < 100'000; ++i) ready.push_back(at_once(i));
    const auto many = co_await us::when_all(std::move(ready));
    EXPECT_EQ(many.back(), 99'999);

    const auto [inner, outer] =
        co_await us::when_all(us::when_all(self.delayed(1), at_once(5)), at_once(6));
    EXPECT_EQ(std::tuple_cat(inner, std::tuple{outer}), std::tuple(1, 5, 6));
  });
}

TEST_F(Helpers, AllEndBeforeTheFirstExceptionIsRethrown) {
  const auto called = start([](performer& self) -> us::coroutine<> {
    co_await us::when_all(self.fail_after(2), self.fail_after(1), self.pause(3));
  });
  EXPECT_EQ(called.wait().error_message(), "failed after 1");
  EXPECT_THAT(it->events, ElementsAre("1", "2", "3"));
}

TEST_F(Helpers, HideNoBugBehindARejection) {
  const auto called = start([](performer& self) -> us::coroutine<> {
    const auto buggy = [&]() -> us::coroutine<> {
      co_await self.pause(2);
      throw std::runtime_error{"on purpose"};
    };
    co_await us::when_all(self.fail_after(1), buggy());
  });
  EXPECT_THROW(it.advance(3s), us::actor_failure);
  EXPECT_TRUE(called.unknown());
}

// -- Results

TEST_F(Helpers, KeepTheResultOfEachExpressionOfALineOrAMacro) {
#define NODE_OF(number) (co_await self.look_up(number)).reply().getNode()
#define SIX_NODES \
  a = NODE_OF(1), b = NODE_OF(2), c = NODE_OF(3), d = NODE_OF(4), e = NODE_OF(5), f = NODE_OF(6)
  expect_done([](performer& self) -> us::coroutine<> {
    const auto SIX_NODES;
    const auto g = std::get<1>(co_await us::when_all(self.fetch(0), self.fetch(7))).getNode();
    co_await self.after(1s);
    EXPECT_THAT(
        (std::vector<std::string>{a, b, c, d, e, f, g}),
        ElementsAre("place 1", "place 2", "place 3", "place 4", "place 5", "place 6", "place 7"));
  });
#undef SIX_NODES
#undef NODE_OF
}

us::coroutine<> add_reader(performer& self, int number, std::vector<Location::Reader>& to) {
  to.push_back((co_await self.look_up(number)).reply());
}

us::coroutine<> collect_readers(performer& self) {
  std::vector<Location::Reader> of_calls, of_helpers, of_ended_helpers;
  for (int number = 0; number < 20; ++number) {
    of_calls.push_back((co_await self.look_up(number)).reply());
    of_helpers.push_back(co_await self.fetch(number));
    co_await add_reader(self, number, of_ended_helpers);
  }
  for (const auto& each : {of_calls, of_helpers, of_ended_helpers})
    for (std::size_t i = 0; i < each.size(); ++i)
      EXPECT_EQ(each[i].getNode().cStr(), "place " + std::to_string(i));
}

TEST_F(Helpers, KeepTheEarlierRepliesOfALoop) {
  expect_done(collect_readers);
}

TEST(HelpersInACluster, KeepTheEarlierRepliesOfALoop) {
  scene script = collect_readers;
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{.name = "test",
                       .services = {us::service{"maps"}.add<atlas>("atlas")},
                       .actors = {us::on_each_node<performer>("performer", &script)}};
      }}};
  cluster.advance(3s);
  EXPECT_TRUE(cluster.client_at("a").call<Locate>(us::ref<performer>{"a"}).wait().done());
}

TEST_F(Helpers, KeepOnlyTheLastLargeRepliesOfASpawnedLoop) {
  static constexpr std::size_t reply_bytes = 100'000;
  padding.assign(reply_bytes, '.');
  static constexpr auto loop = [](performer& self) -> us::coroutine<> {
    for (int round = 0; round < 20; ++round) (void)(co_await self.look_up(round)).reply();
    self.events.push_back(std::to_string(us::detail::running_actor->coroutine_bytes / reply_bytes));
  };
  expect_done([](performer& self) -> us::coroutine<> {
    self.spawn(loop, self);
    co_await self.after(1s);
    EXPECT_LT(us::detail::running_actor->coroutine_bytes, reply_bytes);
  });
  EXPECT_THAT(it->events, ElementsAre("5"));
}

TEST_F(Helpers, KeepNoEarlierReplyThatWasNeverOpened) {
  constexpr std::size_t reply_bytes = 100'000;
  padding.assign(reply_bytes, '.');
  const auto called = start([&](performer& self) -> us::coroutine<> {
    for (int round = 0; round < 8; ++round) {
      co_await self.look_up(round);
      const std::size_t bytes = us::detail::running_actor->coroutine_bytes;
      EXPECT_THAT(bytes, testing::AllOf(testing::Gt(reply_bytes), testing::Lt(2 * reply_bytes)));
    }
  });
  EXPECT_TRUE(called.wait().done());
}

// -- The end of a handler

TEST_F(Helpers, EndOneRequestTimeoutAfterTheirRequest) {
  bool has_ended = false;
  start(
      [&](performer& self) -> us::coroutine<> {
        const auto at_end = kj::defer([&] { has_ended = true; });
        self.spawn(&performer::pause, 60);
        co_await us::when_all(self.pause(5), self.pause(7));
      },
      /*timeout=*/1s);
  it.advance(5900ms);
  EXPECT_FALSE(has_ended);
  it.advance(600ms);
  EXPECT_TRUE(has_ended);
  it.advance(1min);
  EXPECT_THAT(it->events, ElementsAre("5", "60"));
}

TEST_F(Helpers, AreNotDestroyedWhileAnAwaitableOfTheProgramHoldsThem) {
  struct own_event : std::suspend_always {
    void await_suspend(std::coroutine_handle<> frame) const { *waiting = frame; }
    std::coroutine_handle<>* waiting;
  };
  std::coroutine_handle<> waiting;
  bool has_ended = false;
  start(
      [&](performer& self) -> us::coroutine<> {
        const auto at_end = kj::defer([&] { has_ended = true; });
        self.after(1min, [&] { waiting.resume(); });
        const own_event event{{}, &waiting};
        co_await event;
        self.events.emplace_back("resumed");
        co_await self.pause(0);
      },
      /*timeout=*/1s);
  it.advance(59s);
  EXPECT_FALSE(has_ended);
  it.advance(2s);
  EXPECT_TRUE(has_ended);
  EXPECT_THAT(it->events, ElementsAre("resumed"));
}

/// Resumes the next waiter within unlock(), as most mutexes for coroutines do.
struct own_mutex {
  bool await_ready() { return !std::exchange(is_held, true); }
  void await_suspend(std::coroutine_handle<> frame) { waiters.push_back(frame); }
  void await_resume() {}
  void unlock() {
    is_held = !waiters.empty();
    if (!is_held) return;
    const auto next = waiters.front();
    waiters.pop_front();
    next.resume();
  }

  bool is_held = false;
  std::deque<std::coroutine_handle<>> waiters;
};

TEST_F(Helpers, RunOnAfterTheirTimeWhileAnotherWaitsForTheirLock) {
  own_mutex mutex;
  const auto locked = [&](performer& self, int seconds) -> us::coroutine<> {
    auto& lock = mutex;
    co_await lock;
    const auto unlock = kj::defer([&] { mutex.unlock(); });
    co_await self.pause(seconds);
  };
  start(
      [&](performer& self) -> us::coroutine<> {
        co_await us::when_all(locked(self, 10), locked(self, 20));
      },
      /*timeout=*/1s);
  it.advance(12s);
  EXPECT_FALSE(mutex.is_held);
  EXPECT_THAT(it->events, ElementsAre("10"));
}

TEST_F(Helpers, CountTheCallsAfterAnAwaitableOfTheProgram) {
  own_mutex mutex;
  const auto write_and_fail = [&](performer& self) -> us::coroutine<> {
    auto& lock = mutex;
    co_await lock;
    const auto unlock = kj::defer([&] { mutex.unlock(); });
    co_await self.call<Locate>(world_atlas);
    co_await self.after(1s);
    throw us::unavailable{"too late"};
  };
  atlas_probe.on<Locate>([](const auto&) {});
  script = write_and_fail;
  const auto first = it.call<Locate>();
  const auto second = it.call<Locate>();
  EXPECT_TRUE(first.wait().unknown());
  EXPECT_TRUE(second.wait().unknown());
  EXPECT_EQ(second.error_message(), "too late");
}

TEST_F(Helpers, KeepTheirCallerAndTheirRejectionAfterAnAwaitableOfTheProgram) {
  own_mutex mutex;
  script = [&](performer& self) -> us::coroutine<> {
    co_await mutex;
    const auto unlock = kj::defer([&] { mutex.unlock(); });
    self.events.push_back(self.caller().name);
    if (self.caller().name == "bob") throw us::unavailable{"not for bob"};
    co_await self.call<Locate>(world_atlas);
    co_await self.after(1s);
  };
  atlas_probe.on<Locate>([](const auto& asked) { asked.reply(); });
  std::vector<us::call_result<us::no_reply>> calls;
  for (const auto* name : {"ann", "bob", "cy"}) {
    it.as(name);
    calls.push_back(it.call<Locate>());
  }
  it.advance(3s);
  EXPECT_THAT(it->events, ElementsAre("ann", "bob", "cy"));
  EXPECT_TRUE(calls[0].done() && calls[1].rejected() && calls[2].done());
}

TEST(OwnLock, FailsOnlyTheActorIfAWaiterThrows) {
  struct guard {
    own_mutex* mutex;
    ~guard() { mutex->unlock(); }
  };
  own_mutex mutex;
  std::vector<std::string> holders;
  scene script = [&](performer& self) -> us::coroutine<> {
    co_await mutex;
    const guard held{&mutex};
    holders.push_back(self.caller().name);
    if (holders.back() == "bob") throw std::runtime_error{"a bug"};
    co_await self.after(1s);
  };
  {
    us::alone<performer> it{"a", &script};
    for (const auto* name : {"ann", "bob", "cy", "dan"}) it.as(name).call<Locate>();
    EXPECT_THROW(it.advance(1500ms), us::actor_failure);
  }
  EXPECT_THAT(holders, ElementsAre("ann", "bob", "cy")) << "dan's frame has ended with the actor";
}

// -- Failures that no code checks

TEST_F(Helpers, PassOnAFailureThatTheyHaveNotChecked) {
  atlas_probe.on<Locate>([](const auto& asked) { asked.reject("closed", "late"); });
  const auto ignored =
      start([](performer& self) -> us::coroutine<> { co_await self.call<Locate>(world_atlas); });
  EXPECT_TRUE(ignored.wait().rejected());
  EXPECT_EQ(ignored.error_code(), "late");

  expect_done([](performer& self) -> us::coroutine<> {
    self.call<Locate>(world_atlas);
    const auto checked_later = co_await self.call<Locate>(world_atlas);
    co_await self.after(1s);
    EXPECT_FALSE(checked_later.done());
  });
}

TEST_F(Helpers, CannotClaimAnUndoingThatHasFailedUnchecked) {
  atlas_probe.on<Locate>([count = 0](const auto& asked) mutable {
    if (++count == 2) return asked.reject("closed");
    asked.reply();
  });
  const auto called = start([](performer& self) -> us::coroutine<> {
    co_await self.call<Locate>(world_atlas);
    co_await self.call<Locate>(world_atlas);
    throw us::undone{"taken back"};
  });
  EXPECT_TRUE(called.wait().unknown());
}

TEST(UncheckedFailure, IsLoggedAtADecreasingRate) {
  puppet_cluster puppets;
  const us::ref<puppet> nowhere{"no-such-node"};
  const auto lines = [&] { return puppets.cluster.world().timeline().count("unchecked_failure"); };
  for (int i = 0; i < 5; ++i)
    puppets.run([&](puppet& self) {
      self.call<Locate>(nowhere).then([](auto failed) { (void)failed.done(); });
    });
  puppets.cluster.advance(1s);
  EXPECT_EQ(lines(), 0u);
  for (int i = 0; i < 5; ++i)
    EXPECT_TRUE(puppets.run([&](puppet& self) { self.call<Locate>(nowhere); }).done());
  puppets.cluster.advance(1s);
  EXPECT_EQ(lines(), 3u);
}

struct hasty : us::actor {
  using requests = us::list<Locate>;
  void on(Locate::Reader, us::responder<Location> caller) {
    caller.reply();
    after(1s, [caller] { throw us::unavailable{"nobody would hear this"}; });
  }
};

TEST(ExpectedFailure, FailsTheActorInACallbackAfterTheReply) {
  us::alone<hasty> other{"a"};
  EXPECT_TRUE(other.call<Locate>().done());
  EXPECT_THROW(other.advance(2s), us::actor_failure);
}

TEST(ExpiredHandler, IsLoggedAndCountedAndFreesItsMemory) {
  scene script = [](performer& self) -> us::coroutine<> {
    const auto job = self.run_job([] { return std::string(1u << 20, '.'); });
    co_await job;
    for (;;) co_await self.after(500ms);
  };
  us::simulated_cluster cluster{
      {.nodes = 1, .seed = us::test_seed()},
      us::app{.name = "test", .actors = {us::on_each_node<performer>("performer", &script)}}};
  limit_memory(cluster.node("a"), 1u << 30);
  cluster.node("a").kill();
  cluster.node("a").start();
  cluster.advance(2s);
  const auto context = cluster.node("a").context();
  const auto held = [&] {
    return context->memory->account()->held(us::memory_use::waiting_requests);
  };

  cluster.client_at("a").call<Locate>(us::ref<performer>{"a"}, {}, {.timeout = 1s}).wait();
  EXPECT_GT(held(), 1u << 20);
  cluster.advance(6s);
  EXPECT_EQ(held(), 0u);
  EXPECT_EQ(cluster.world().timeline().count("handler_expired"), 1u);
  EXPECT_EQ(context->metrics
                ->make_counter("understudy_expired_handlers_total", "",
                               {{"handler", "Locate to performer"}})
                .value(),
            1);
}

}  // namespace
}  // namespace plain::helpers
