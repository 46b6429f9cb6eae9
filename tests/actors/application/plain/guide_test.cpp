// The examples of docs/write/actors.md that apps/samples/workers does not have.
#include <understudy/alone.hpp>
#include <understudy/testing.hpp>

#include <caf/event_based_actor.hpp>

#include <set>

#include "tests/actors/application/plain/plain.capnp.h"

namespace plain::guide {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

struct listener : us::actor {
  std::set<std::string> live;

  void start() override {
    watch_nodes([this](const std::set<std::string>& reachable) { live = reachable; });
  }
};

TEST(Listener, ForgetsANodeThatFails) {
  us::alone<listener> it{{.node = "a", .other_nodes = {"b", "c"}}};
  it.set_reachable("b", false);
  EXPECT_EQ(it->live, (std::set<std::string>{"a", "c"}));
}

struct scheduler : us::actor {
  using requests = us::list<Locate>;

  void start() override {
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

caf::behavior adder(int fee) {
  return {[fee](int amount) { return std::int64_t{amount} + fee; }};
}

struct accountant : us::actor {
  using requests = us::list<Add>;
  us::child_actor child;
  std::int64_t last_sum = 0;

  void start() override {
    child = spawn_child(
        [](caf::actor_system& system, const caf::actor&) { return system.spawn(adder, 1); },
        {[this](std::int64_t sum) { last_sum = sum; }});
  }
  void on(Add::Reader add) { child.send(add.getAmount()); }
};

TEST(Accountant, GetsTheSumFromItsChild) {
  us::alone<accountant> it{"a"};
  it.call<Add>([](auto add) { add.setAmount(41); });
  EXPECT_EQ(it->last_sum, 42);
  it.call<Add>([](auto add) { add.setAmount(INT32_MAX); });
  EXPECT_EQ(it->last_sum, 2'147'483'648);
}

}  // namespace
}  // namespace plain::guide
