// The examples of docs/write/actors.md and caf-users.md that no sample has.
#include <understudy/alone.hpp>
#include <understudy/caf.hpp>
#include <understudy/testing.hpp>

#include <iostream>
#include <set>

#include "tests/actors/application/plain/plain.capnp.h"

namespace plain::guide {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

struct listener : us::actor {
  std::set<std::string> live;

  void start() {
    watch_nodes([this](const std::set<std::string>& reachable) { live = reachable; });
  }
};

TEST(Listener, ForgetsANodeThatFails) {
  us::alone<listener> it{{.node = "a", .other_nodes = {"b", "c"}}};
  it.set_reachable("b", false);
  EXPECT_EQ(it->live, (std::set<std::string>{"a", "c"}));
}

struct worker;

struct dispatcher : us::actor {
  using messages = us::list<Register, Locate>;
  std::map<std::string, us::monitor_handle> workers;  // By node.

  void on(Register::Reader registration) {
    const std::string name = registration.getNode();
    if (const auto earlier = workers.extract(name)) earlier.mapped().cancel();
    const auto ended = monitor(us::ref<worker>{name});
    ended.then([this, name](const us::instance_end&) { workers.erase(name); });
    workers.emplace(name, ended);
  }
  void on(Locate::Reader, Location::Builder reply) { reply.setEpoch(workers.size()); }
};

struct worker : us::actor {
  void start() { spawn(&worker::stay_registered); }

  us::coroutine<> stay_registered() {
    const us::ref<dispatcher> boss;
    for (;;) {
      const auto ended = monitor(boss);
      const auto registered =
          co_await call<Register>(boss, [this](auto r) { r.setNode(node().name); });
      if (registered.done()) log((co_await ended).text);
      ended.cancel();
      co_await after(100ms);
    }
  }
};

TEST(RegisteredWorker, RegistersWithEachInstance) {
  us::alone<worker> it{"a"};
  const auto boss = it.probe(us::ref<dispatcher>{});
  boss.expect<Register>().reply();
  boss.end_instance({us::end_reason::failed, "no database"});
  it.advance(100ms);
  EXPECT_EQ(boss.expect<Register>().request().getNode(), "a");
}

TEST(RegisteredWorker, IsKnownToTheDispatcherAfterAllFaults) {
  us::sweep({.fault_duration = 4s}, 4, [](const us::cluster_options& options) {
    us::simulated_cluster cluster{options,
                                  us::app{.name = "workers",
                                          .actors = {us::on_each_node<worker>("worker"),
                                                     us::on_one_node<dispatcher>("dispatcher")}}};
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(10s);
    const auto listed = cluster.client_at("a").call<Locate>(us::ref<dispatcher>{}).wait();
    EXPECT_EQ(listed.reply().getEpoch(), 3u);
  });
}

TEST(RegisteredWorker, IsForgottenDuringAPauseAndRegistersAgain) {
  us::simulated_cluster cluster{{.seed = us::test_seed(), .priorities = {{"a", 100}}},
                                us::app{.name = "workers",
                                        .actors = {us::on_each_node<worker>("worker"),
                                                   us::on_one_node<dispatcher>("dispatcher")}}};
  const auto count_later = [&] {
    cluster.advance(5s);
    return cluster.client_at("a").call<Locate>(us::ref<dispatcher>{}).wait().reply().getEpoch();
  };
  EXPECT_EQ(count_later(), 3u);
  cluster.node("c").pause();
  EXPECT_EQ(count_later(), 2u);
  cluster.node("c").resume();
  EXPECT_EQ(count_later(), 3u);
}

struct scheduler : us::actor {
  using requests = us::list<Locate>;

  void start() {
    if (start_context().reason == us::start_reason::takeover)
      log("took over from " + node().name_of(start_context().previous_node));
  }
  void on(Locate::Reader, Location::Builder reply) {
    reply.setNode(node().name);
    reply.setEpoch(start_context().epoch.value);
  }
};

us::app scheduler_app() {
  return {.name = "scheduler", .actors = {us::on_one_node<scheduler>("scheduler")}};
}

TEST(Scheduler, ReturnsToItsPreferredNode) {
  us::simulated_cluster cluster{{.seed = us::test_seed(), .priorities = {{"a", 100}}},
                                scheduler_app};
  const auto runs_on_a = [&] { return cluster.singleton_node("scheduler") == "a"; };
  ASSERT_TRUE(cluster.advance_until(runs_on_a, 60s));
  cluster.node("a").crash();
  cluster.advance(3s);
  const auto found = cluster.client_at("b").call<Locate>(us::ref<scheduler>{}).wait();
  EXPECT_NE(found.reply().getNode(), "a");
  cluster.node("a").start();
  EXPECT_TRUE(cluster.advance_until(runs_on_a, 60s));
}

TEST(Scheduler, LogsATakeover) {
  us::alone<scheduler> it{
      {.other_nodes = {"b"}, .start = {us::start_reason::takeover, us::node_id_of("b"), {7}}}};
  EXPECT_EQ(it.log_lines().at(0), "took over from b");
  EXPECT_EQ(it.call<Locate>().reply().getEpoch(), 7u);
}

caf::behavior double_it() {
  return {[](us::caf_message<Add> add) {
    return us::caf_message<Add>{[&](auto sum) { sum.setAmount(2 * add->getAmount()); }};
  }};
}

void ask_once(caf::event_based_actor* self, caf::actor buddy) {
  self->request(buddy, 10s, us::caf_message<Add>{[](auto add) { add.setAmount(21); }})
      .then([](us::caf_message<Add> sum) { std::cout << sum->getAmount() << '\n'; });
}

using doubler = us::caf_actor<Add(Add)>;  // Reply(Request), or void(Request), for each request
using asker = us::caf_actor<>;

us::app hello_app() {
  return {.name = "hello",
          .actors = {us::on_one_node<doubler>("doubler", double_it),
                     us::on_each_node<asker>("asker", ask_once, us::ref<doubler>{})}};
}

TEST(CafActors, ReachASingletonFromEachNodeAndMayThenQuit) {
  testing::internal::CaptureStdout();
  us::simulated_cluster cluster{{.seed = us::test_seed()}, hello_app};
  cluster.advance(30s);
  EXPECT_EQ(testing::internal::GetCapturedStdout(), "42\n42\n42\n");
}

}  // namespace
}  // namespace plain::guide
