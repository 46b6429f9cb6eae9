// Tests on_each_connection() in the simulator and in alone<T>.
#include "runtime/node/limits/memory_account.hpp"
#include "runtime/node/settings/user_directory.hpp"
#include "tests/actors/application/plain/puppet.hpp"
#include "tests/support/simulated_console.hpp"

namespace plain {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

struct tank : us::entity<Add> {
  using requests = us::list<Add>;
  void on(Add::Reader add) { edit().setAmount(read().getAmount() + add.getAmount()); }
};
const us::ref<tank> shared_tank{"shared"};

/// What the tellers of one test have done.
struct teller_log {
  int objects = 0, stops = 0, calls = 0, calls_max = 0, jobs = 0, notifications = 0;
  bool throws_in_constructor = false;
  bool watches_in_start = false;
  int calls_in_start = 0, calls_in_stop = 0;
  int results = 0, failures = 0;
  std::function<std::string()> padding = {};  ///< Precedes each notification.
};

/// Takes each byte as a command, and echoes the bytes that are none.
struct teller : us::connection {
  explicit teller(teller_log* shared) : seen(*shared) {
    if (seen.throws_in_constructor) throw std::runtime_error{"on purpose"};
    ++seen.objects;
  }
  ~teller() override { --seen.objects; }

  void start() {
    if (seen.watches_in_start) watch(shared_tank, [this](Add::Reader) { write("ready"); });
    for (int i = 0; i < seen.calls_in_start; ++i) spawn(&teller::add);
  }
  void stop() {
    ++seen.stops;
    write("bye");
    for (int i = 0; i < seen.calls_in_stop; ++i) spawn(&teller::add);
    call<Add>(us::ref<tank>{""}, [](auto) {}).then([this](auto) { write("after the goodbye"); });
  }
  void on_bytes(std::string_view bytes) override {
    for (const char command : bytes) switch (command) {
        case 'C': spawn(&teller::add); break;
        case 'J':
          run_job([&jobs = seen.jobs] { ++jobs; }).then([this](auto) { write("j"); });
          break;
        case 'W': watch(shared_tank, [this](Add::Reader state) { show(state); }); break;
        case 'P': pause_reading(), after(1s, [this] { resume_reading(); }); break;
        case 'H': pause_reading(); break;
        case 'T': after(1h, [] {}); break;
        case 'B': write(std::string(8 << 10, '.')); break;
        case 'A': write(peer().address); break;
        case 'L': call<Add>(shared_tank).then([this](auto) { close(); }); break;
        case 'M': after(1ms, [this] { on_bytes(std::string(11'000, 'C')); }); break;
        case 'K': spawn(&teller::keep_result); break;
        case 'U': add_for("ann"); break;
        case 'Q': close(); break;
        case 'X': throw std::runtime_error{"on purpose"};
        default: write({&command, 1});
      }
  }
  us::coroutine<> add() {
    seen.calls_max = std::max(seen.calls_max, ++seen.calls);
    const auto added = call<Add>(shared_tank, [](auto out) { out.setAmount(1); });
    co_await added;
    --seen.calls;
    ++seen.results;
    seen.failures += !added.done();
    write(added.done() ? "c" : "!");
  }
  void add_for(const std::string& name) {
    call<Add>(shared_tank, {}, {.on_behalf_of = us::principal{name}}).then([this](auto added) {
      write(added.done() ? "c" : added.error_message());
    });
  }
  us::coroutine<> keep_result() {
    co_await run_job([] { return std::string(100'000, '.'); });
    co_await after(1h);
  }
  void show(Add::Reader state) {
    ++seen.notifications;
    if (seen.padding) write(seen.padding());
    write("=" + std::to_string(state.getAmount()));
  }

  teller_log& seen;
};

struct Connections : testing::Test {
  Connections() { EXPECT_TRUE(cluster.wait_for_leader()); }

  us::simulated_connection send(std::string_view bytes, const std::string& address = "192.0.2.1") {
    auto client = cluster.connect("b", "teller", address);
    client.send(bytes);
    return client;
  }
  bool receives(const us::simulated_connection& client, std::string_view end) {
    return cluster.advance_until([&] { return client.received().ends_with(end); }, 10s);
  }

  /// Returns how many calls of add() have run.
  std::int64_t total() {
    return cluster.client_at("a").read(shared_tank).wait().reply().getAmount();
  }
  auto losses(const char* kind) {
    return cluster.node("b").context()->metrics->make_counter(
        "understudy_connection_losses_total", "", {{"protocol", "teller"}, {"kind", kind}});
  }

  /// Returns the claim of another port of node b, which holds all that the ports may borrow.
  std::unique_ptr<us::memory_claim> hoard_buffers() {
    limit_memory(cluster.node("b"), 1u << 30);
    cluster.node("b").kill();
    cluster.node("b").restart();
    cluster.advance(3s);
    auto claim = std::make_unique<us::memory_claim>(cluster.node("b").context().get(), buffers);
    claim->set(claim->bound());
    return claim;
  }

  static constexpr auto buffers = us::memory_use::frontend_buffers;
  teller_log seen;
  us::simulated_cluster cluster{{.seed = us::test_seed()}, us::app_factory{[this] {
                                  return us::app{
                                      .name = "tellers",
                                      .services = {us::service{"tanks"}.add<tank>("tank")},
                                      .actors = {us::on_each_connection<teller>("teller", &seen)}};
                                }}};
};

/// Waits in start() and in stop().
struct slow_teller : teller {
  using teller::teller;
  us::coroutine<> start() { co_await call<Add>(shared_tank); }
  us::coroutine<> stop() {
    co_await after(100ms);
    co_await add();
    ++seen.stops;
  }
  void on_bytes(std::string_view bytes) override {
    call<Add>(us::ref<tank>{""});  // Is rejected by a later task.
    teller::on_bytes(bytes);
  }
};

TEST(ConnectionsThatStopInSteps, SurviveTheTasksOfTheirLastCalls) {
  teller_log seen;
  us::simulated_cluster cluster{
      {.seed = us::test_seed()}, us::app_factory{[&] {
        return us::app{.name = "tellers",
                       .services = {us::service{"tanks"}.add<tank>("tank")},
                       .actors = {us::on_each_connection<slow_teller>("teller", &seen)}};
      }}};
  ASSERT_TRUE(cluster.wait_for_leader());
  for (int i = 0; i < 10; ++i) cluster.connect("b", "teller").send("CQ");
  cluster.advance(3s);
  EXPECT_EQ(seen.stops, 10);
  EXPECT_EQ(seen.objects, 0);
  EXPECT_EQ(cluster.client_at("a").read(shared_tank).wait().reply().getAmount(), 20);
}

TEST_F(Connections, CannotCallUnderTheNameOfAUser) {
  EXPECT_TRUE(receives(send("U"), "c"));
  us::user_table users;
  ASSERT_TRUE(users.add({"ann", us::user_role::operate}));
  cluster.node("b").context()->access.users->replace(std::move(users));
  EXPECT_TRUE(receives(send("U"), us::reserved_name_text));
}

TEST_F(Connections, HaveAnActorEachWhichEndsWithThem) {
  const auto ending = send("one"), broken = send("two"), closed = send("threeQ-"), kept = send("k");
  cluster.advance(1s);
  ending.close(/*still_reads=*/true);
  broken.send("WP");
  broken.close();
  cluster.advance(2s);
  EXPECT_EQ(ending.received() + broken.received() + closed.received(), "onetwothree");
  EXPECT_FALSE(ending.is_open() || closed.is_open());
  EXPECT_EQ(seen.objects, 1);
  EXPECT_EQ(seen.stops, 3);
  cluster.node("b").kill();
  EXPECT_FALSE(kept.is_open());
  EXPECT_EQ(kept.received(), "k");
  EXPECT_EQ(seen.objects, 0);
  EXPECT_FALSE(send("refused").is_open());
}

TEST_F(Connections, FinishTheirCallsAndJobsAfterTheInputHasEnded) {
  cluster.world().set_job_duration(20s);
  const auto client = send("CCJ");
  client.close(/*still_reads=*/true);
  ASSERT_TRUE(cluster.advance_until([&] { return !client.is_open(); }, 30s));
  EXPECT_EQ(client.received(), "ccj");
}

TEST_F(Connections, GetTheFirstResultOfAWatchAfterTheInputHasEnded) {
  cluster.network().isolate({"b"});
  const auto client = send("W");
  client.close(/*still_reads=*/true);
  cluster.advance(1s);
  cluster.network().heal();
  ASSERT_TRUE(cluster.advance_until([&] { return !client.is_open(); }, 30s));
  EXPECT_EQ(client.received(), "=0");
}

TEST_F(Connections, WaitForAWatchOnlyAsLongAsForACall) {
  cluster.network().isolate({"b"});
  const auto client = send("W");
  client.close(/*still_reads=*/true);
  EXPECT_TRUE(cluster.advance_until([&] { return !client.is_open(); }, 30s));
}

TEST_F(Connections, EndAfterAResetAlthoughTheyArePausedForGood) {
  const auto quiet = send("H"), unread = send("H"), present = send("H");
  cluster.advance(1s);
  unread.send("-");
  present.send("-");
  cluster.advance(1s);
  quiet.close();
  unread.close();
  cluster.advance(5min - 1s);
  EXPECT_EQ(seen.stops, 0) << "a paused actor may still hold commands of its client";
  cluster.advance(3s);
  EXPECT_EQ(seen.stops, 2);
  EXPECT_TRUE(present.is_open());
}

TEST_F(Connections, FailAloneAndAppearInTheStatus) {
  cluster.allow_failure("on purpose");
  us::simulated_console console{cluster.world(), us::simulated_config("tanks")};
  const auto bystander = send("a"), failing = send("bX");
  cluster.advance(1s);
  EXPECT_EQ(failing.received(), "b");
  EXPECT_FALSE(failing.is_open() || console.finds(us::finding_code::actor_failing));
  send("X");
  cluster.advance(1s);
  seen.throws_in_constructor = true;
  const auto unborn = send("");
  cluster.advance(1s);
  EXPECT_FALSE(unborn.is_open());
  EXPECT_THAT(console.status(), HasSubstr("teller on b keeps failing: on purpose"));
  EXPECT_EQ(seen.stops, 0);
  bystander.send("C");
  EXPECT_TRUE(receives(bystander, "ac"));
  cluster.advance(11s);
  EXPECT_FALSE(console.finds(us::finding_code::actor_failing));
}

TEST_F(Connections, FailTheRunByAnException) {
  send("X");
  EXPECT_THROW(cluster.advance(1s), us::simulation_failure);
}

TEST_F(Connections, HoldBackWatchesAndInputBehindASlowClient) {
  const auto slow = send("W");
  ASSERT_TRUE(receives(slow, "=0"));
  slow.set_reading(false);
  for (int i = 0; i < 4; ++i) {
    slow.send("B");
    cluster.advance(1s);
  }
  slow.send("J");
  const auto other = send("");
  for (int i = 0; i < 20; ++i) {
    other.send("C");
    cluster.advance(100ms);
  }
  EXPECT_EQ(seen.notifications + seen.jobs, 1);
  slow.set_reading(true);
  cluster.advance(1s);
  EXPECT_THAT(slow.received(), HasSubstr("=20"));
  EXPECT_EQ(seen.notifications + seen.jobs, 3);
}

TEST_F(Connections, BoundTheCallsOfAFlood) {
  const auto flood = send(std::string(12'000, 'C') + "-");
  cluster.advance(20ms);
  EXPECT_TRUE(receives(send("C"), "c"));
  ASSERT_TRUE(cluster.advance_until([&] { return flood.received().size() > 12'000; }, 60s));
  EXPECT_EQ(std::ranges::count(flood.received(), 'c'), 12'000);
  EXPECT_LE(seen.calls_max, 128 + 512 + 1);
}

TEST_F(Connections, TakeTurnsAtTheJobs) {
  cluster.world().set_job_duration(1s);
  const auto flood = send(std::string(5000, 'J'));
  cluster.advance(100ms);
  EXPECT_TRUE(receives(send("J"), "j"));
  EXPECT_LE(seen.jobs, 8);
}

TEST_F(Connections, GetATurnAtTheJobsWhileNewConnectionsKeepComing) {
  cluster.world().set_job_duration(1s);
  const auto old = send("");
  for (int i = 0; i < 60; ++i) {
    send("J");
    cluster.advance(100ms);
    if (i == 10) old.send("J");
  }
  EXPECT_EQ(old.received(), "j");
}

TEST_F(Connections, DeliverThePingsOfASlowReader) {
  const auto slow = send("");
  slow.set_reading(false);
  slow.send("B");
  cluster.advance(1s);
  for (int pings = 1; pings <= 10; ++pings) {
    slow.send("J");
    cluster.advance(200ms);
    EXPECT_EQ(seen.jobs, pings);
  }
}

TEST_F(Connections, LeaveRoomForOthersWhenOneNetworkFloods) {
  cluster.network().isolate({"b"});
  for (int i = 1; i <= 200; ++i) send(std::string(1000, 'C'), "2001:db8::" + std::to_string(i));
  cluster.advance(100ms);
  EXPECT_THAT(seen.calls, testing::AllOf(testing::Ge(3750), testing::Lt(3750 + 512)));
  const auto calls_before = seen.calls;
  const auto other = send("CA", "2001:db8:1::1");
  cluster.advance(100ms);
  EXPECT_EQ(seen.calls, calls_before + 1);
  EXPECT_EQ(other.received(), "2001:db8:1::1");
}

TEST_F(Connections, TakeTurnsByAddressAtTheBound) {
  cluster.network().isolate({"b"});
  for (int i = 0; i < 400; ++i) send(std::string(1000, 'C'), "198.51.100." + std::to_string(i % 4));
  cluster.advance(100ms);
  EXPECT_LT(seen.calls_max, 5000 + 512);
  const auto quiet = send("-");
  cluster.network().heal();
  ASSERT_TRUE(receives(quiet, "-"));
  EXPECT_LT(seen.results, 20'000);
}

TEST_F(Connections, CountTheCallsOfEndedActors) {
  cluster.allow_failure("on purpose");
  cluster.network().isolate({"b"});
  seen.calls_in_start = 100;
  for (int i = 0; i < 100; ++i) {
    send(i % 2 == 0 ? "Q" : "X");
    cluster.advance(5ms);
  }
  EXPECT_EQ(seen.calls, 3800);
}

TEST_F(Connections, RejectTheCallsOfTimersBeyondTheBound) {
  cluster.network().isolate({"b"});
  send("M");
  cluster.advance(100ms);
  EXPECT_EQ(seen.calls, 7500);
  EXPECT_EQ(seen.failures, 3500);
  send("C", "192.0.2.2");
  cluster.advance(100ms);
  EXPECT_EQ(seen.calls, 7501);
}

TEST_F(Connections, RunAllCommandsOfAClientThatHangsUp) {
  const auto device = send(std::string(2000, 'C'));
  device.close();
  ASSERT_TRUE(cluster.advance_until([&] { return seen.stops == 1; }, 10s));
  EXPECT_EQ(total(), 2000);
  EXPECT_EQ(losses("input").value(), 0u);
}

TEST_F(Connections, SendAllCallsOfStopWhenManyLeaveTogether) {
  seen.calls_in_stop = 100;
  std::vector<us::simulated_connection> clients;
  while (clients.size() < 240) clients.push_back(send(""));
  cluster.advance(1s);
  for (int i = 0; i < 120; ++i) clients[i].close();
  cluster.advance(2s);
  EXPECT_EQ(total(), 12'000);
  ASSERT_TRUE(cluster.node("b").stop());
  EXPECT_EQ(total(), 24'000);
  EXPECT_EQ(seen.results, 0) << "a callback has run after stop()";
}

TEST_F(Connections, RunNoCallbackAfterClose) {
  for (int i = 0; i < 20; ++i) send("LC");
  cluster.advance(1s);
  EXPECT_EQ(seen.stops, 20);
  EXPECT_EQ(seen.results, 0);
}

TEST_F(Connections, CountTheInputThatAShutdownDrops) {
  const auto paused = send("P");
  cluster.advance(100ms);
  paused.send("C");
  cluster.advance(100ms);
  const auto metrics = cluster.node("b").context()->metrics;  // Outlives the node.
  const auto dropped = losses("input");
  ASSERT_TRUE(cluster.node("b").stop());
  EXPECT_EQ(dropped.value(), 1u);
}

TEST_F(Connections, SurviveAHoarderAtAnotherPort) {
  const auto hoard = hoard_buffers();
  EXPECT_TRUE(receives(send("C"), "c"));
}

TEST_F(Connections, CountTheirWaitingJobsAsMemory) {
  const auto hoard = hoard_buffers();
  cluster.world().set_job_duration(1s);
  const auto client = send("JJ");
  cluster.advance(500ms);
  EXPECT_GT(hoard->account().held(buffers), hoard->bytes());
}

TEST_F(Connections, CountTheResultsThatTheirCoroutinesKeep) {
  const auto hoard = hoard_buffers();
  const auto client = send("K");
  cluster.advance(500ms);
  EXPECT_GE(hoard->account().held(buffers), hoard->bytes() + 100'000);
}

TEST_F(Connections, StayWithinTheBudgetWhenOneChangeReachesManySlowClients) {
  const auto hoard = hoard_buffers();
  const auto budget = hoard->account().guaranteed();
  std::vector<us::simulated_connection> slow;
  while (slow.size() < 24) slow.push_back(send("W"));
  cluster.advance(1s);
  for (const auto& each : slow) each.set_reading(false);
  std::size_t peak = 0;
  seen.padding = [&] {
    peak = std::max(peak, hoard->account().held(buffers) - hoard->bytes());
    return std::string(budget / 8, '.');
  };
  send("C");
  cluster.advance(1s);
  EXPECT_THAT(peak, testing::AllOf(testing::Gt(budget / 2), testing::Le(budget)));
}

TEST_F(Connections, ReplyAndSayGoodbyeWhenTheNodeStops) {
  const auto idle = send(""), busy = send("C");
  ASSERT_TRUE(cluster.advance_until([&] { return seen.calls == 1 && seen.objects == 2; }, 1s));
  ASSERT_TRUE(cluster.node("b").stop());
  EXPECT_EQ(idle.received(), "bye");
  EXPECT_EQ(busy.received(), "cbye");
}

TEST_F(Connections, LeaveNothingBehindForALongTimer) {
  const auto client = send("TQ");
  cluster.advance(2s);
  for (const auto& each : cluster.node("b").context()->ports.inspector->backlogs())
    EXPECT_FALSE(!each.expired() && each.lock()->name == "ended actor teller");
}

struct piece_echo : us::connection {
  void on_bytes(std::string_view bytes) override { write(std::string{bytes} + "|"); }
};

TEST(SimulatedConnection, OftenSplitsAtAGivenPlaceAndOftenDoesNot) {
  us::simulated_cluster cluster{
      {.nodes = 1, .seed = us::test_seed()}, us::app_factory{[] {
        return us::app{.name = "pieces", .actors = {us::on_each_connection<piece_echo>("pieces")}};
      }}};
  cluster.advance(1s);
  int split = 0;
  for (int i = 0; i < 200; ++i) {
    const auto client = cluster.connect("a", "pieces");
    client.send(std::string(88, '.') + "<>");
    ASSERT_TRUE(cluster.advance_until([&] { return client.received().ends_with(">|"); }, 1s));
    split += client.received().ends_with("<|>|");
  }
  EXPECT_GT(split, 80);
  EXPECT_LT(split, 160);
}

TEST(LoneConnection, RejectsAnInvalidKeyAsACluster) {
  struct key_client : us::connection {
    void on_bytes(std::string_view key) override {
      const us::ref<tank> named{key};
      EXPECT_THROW(watch(named, [](Add::Reader) {}), std::invalid_argument);
      call<Add>(named).then([this](auto added) { write(added.error_message()); });
    }
  };
  us::alone<key_client> it{"a"};
  it.send("\xff");
  EXPECT_THAT(it.written(), HasSubstr("the key of an entity must be UTF-8 text"));
}

TEST(LoneConnection, PausesItsInput) {
  teller_log seen;
  us::alone<teller> it{"a", &seen};
  it.send("aP");
  it.send("b");
  it.end_input();
  it.advance(1s - 1ns);
  EXPECT_EQ(it.written(), "a");
  EXPECT_TRUE(it.is_open());
  it.advance(1ns);
  EXPECT_EQ(it.written(), "ab");
  EXPECT_FALSE(it.is_open());
}

TEST(LoneConnection, GetsTheRestOfItsInputAfterALargeReply) {
  teller_log seen;
  us::alone<teller> it{"a", &seen};
  const auto piece = "BB" + std::string(510, '-');
  it.send(piece + piece + piece + "end");
  EXPECT_TRUE(it.written().ends_with("end"));
}

TEST(LoneConnection, GetsNoInputBeforeTheWatchesOfItsStart) {
  teller_log seen{.watches_in_start = true};
  us::alone<teller> it{"a", &seen};
  it.send("a");
  it.probe(shared_tank).publish([](auto) {});
  EXPECT_EQ(it.written(), "readya");
}

TEST(LoneConnection, StopsAndFailsAsInACluster) {
  teller_log seen;
  us::alone<teller> stopped{"a", &seen};
  stopped.send("C");
  stopped.stop();
  stopped.advance(4s);
  EXPECT_EQ(stopped.written(), "") << "the pending call may still end in time";
  stopped.advance(1s);
  EXPECT_THAT(stopped.written(), testing::EndsWith("bye"));
  us::alone<teller> failing{"a", &seen};
  EXPECT_THROW(failing.send("X"), us::actor_failure);
  EXPECT_FALSE(failing.is_open());
}

}  // namespace
}  // namespace plain
