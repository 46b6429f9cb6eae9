// Tests calls to any instance of an actor on each node, in whole simulated nodes. The faults of
// nodes and links are in tests/actors/failover/active_active/balancer.
#include <understudy/app.hpp>
#include <understudy/caf.hpp>
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/admin/status/instance_status.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"

#include <gmock/gmock.h>

#include "tests/actors/failover/active_active/balancer/echo.capnp.h"

namespace understudy::any_instance {
namespace {

using namespace std::chrono_literals;
using test::Charge;
using test::Echo;
using test::Echoed;

struct pool_script {
  std::vector<std::string> runs;  ///< The node of each handler that has started.
  std::function<void()> in_handler = [] {};
  std::function<void()> in_job = [] {};
};

/// Runs one job at a time, and queues none.
struct pool_member : actor {
  using requests = list<Echo, Charge>;
  using idempotent = list<Echo>;
  static constexpr unsigned concurrency = 1;
  static constexpr unsigned queued_jobs_max = 0;

  explicit pool_member(pool_script* shared) : script(*shared) {}

  coroutine<> on(Echo::Reader, Echoed::Builder reply) {
    begin(reply);
    (void)(co_await run_job(script.in_job)).value();
  }
  coroutine<> on(Charge::Reader, Echoed::Builder reply) {
    begin(reply);
    (void)(co_await run_job(script.in_job)).value();
  }
  void begin(Echoed::Builder reply) {
    script.runs.push_back(node().name);
    script.in_handler();
    reply.setNode(node().name);
  }

  pool_script& script;
};

class AnyInstance : public testing::Test {
 protected:
  AnyInstance() {
    cluster.allow_failure("fails on purpose");
    cluster.advance(2s);
    cluster.world().set_job_duration(1s);
  }

  template <class Request>
  call_result<Echoed> call_any() {
    return cluster.client_at("a").call<Request>(ref<pool_member>{});
  }
  /// Fills the only slot for jobs on each of `nodes`, and forgets these handlers.
  void occupy(const std::vector<std::string>& nodes) {
    for (const auto& each : nodes)
      (void)cluster.client_at("a").call<Charge>(ref<pool_member>{each});
    cluster.advance(10ms);
    script.runs.clear();
  }
  /// Starts a call, and returns once the job of an instance other than node a's holds it.
  template <class Request>
  call_result<Echoed> call_remote() {
    while (true) {
      script.runs.clear();
      const auto started = call_any<Request>();
      cluster.advance(10ms);
      if (script.runs.at(0) != "a") return started;
      (void)started.wait();
    }
  }
  /// Returns the summary of the statuses of the running nodes.
  std::vector<instance_summary> summary() {
    capnp::MallocMessageBuilder arena;
    std::vector<message::NodeStatus::Reader> statuses;
    for (unsigned i = 0;
         auto each :
         arena.initRoot<capnp::AnyPointer>().initAs<capnp::List<message::NodeStatus>>(3)) {
      auto& host = cluster.node(cluster.nodes()[i++]);
      if (!host.running()) continue;
      each.setNode(host.name());
      add_instance_status(*host.context(), each);
      statuses.push_back(each);
    }
    return summarize_instances(cluster.nodes(), statuses);
  }

  pool_script script;
  simulated_cluster cluster{
      {.seed = test_seed()},
      app{.name = "pool", .actors = {on_each_node<pool_member>("member", &script)}}};
};

TEST_F(AnyInstance, PassesAnIdempotentCallOnIfTheQueueOfJobsIsFull) {
  for (int round = 0; round < 5; ++round) {
    occupy({"a", "b"});
    const auto echoed = call_any<Echo>().wait();
    ASSERT_TRUE(echoed.done()) << echoed.error_message();
    EXPECT_EQ(echoed.reply().getNode(), "c");
  }
}

TEST_F(AnyInstance, RejectsAtOnceIfEachInstanceIsOverloaded) {
  occupy({"a", "b", "c"});
  const auto echoed = call_any<Echo>().wait();
  EXPECT_TRUE(echoed.rejected());
  EXPECT_THAT(echoed.error_message(), testing::HasSubstr("its queue of jobs is full"));
  EXPECT_THAT(script.runs, testing::UnorderedElementsAre("a", "b", "c"));
}

TEST_F(AnyInstance, NeverRunsTheHandlerOfAnotherCallTwice) {
  occupy({"a", "b", "c"});
  EXPECT_TRUE(call_any<Charge>().wait().rejected());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, TakesAHandlersRejectionAsFinal) {
  script.in_handler = [] { throw rejected{"no", "declined"}; };
  EXPECT_EQ(call_any<Echo>().wait().error_code(), "declined");
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, RepeatsOnlyAnIdempotentCallWhenItsNodeRestarts) {
  const auto echoed = call_remote<Echo>();
  cluster.node(script.runs[0]).restart();
  EXPECT_TRUE(echoed.wait().done()) << echoed.error_message();
  EXPECT_EQ(script.runs.size(), 2u);

  cluster.advance(3s);
  const auto charged = call_remote<Charge>();
  cluster.node(script.runs[0]).restart();
  EXPECT_TRUE(charged.wait().unknown());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, RepeatsAnIdempotentCallWhenItsInstanceStops) {
  const auto echoed = call_remote<Echo>();
  ASSERT_TRUE(cluster.node(script.runs[0]).stop());
  EXPECT_TRUE(echoed.wait().done()) << echoed.error_message();
}

TEST_F(AnyInstance, DoesNotRepeatACallToANamedNode) {
  const auto echoed = cluster.client_at("a").call<Echo>(ref<pool_member>{"b"});
  cluster.advance(10ms);
  cluster.node("b").restart();
  EXPECT_TRUE(echoed.wait().unknown());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, DoesNotRepeatACallWhoseHandlerThrows) {
  script.in_handler = [] { throw std::runtime_error{"fails on purpose"}; };
  EXPECT_TRUE(call_any<Echo>().wait().unknown());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, DoesNotRepeatACallWhoseJobThrows) {
  script.in_job = [] { throw std::runtime_error{"fails on purpose"}; };
  EXPECT_TRUE(call_any<Echo>().wait().unknown());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, DoesNotRepeatACallWhoseInstanceHasReportedACrash) {
  const auto echoed = call_remote<Echo>();
  const auto& caller = *cluster.node("a").context();
  const crash_record crash{.node = node_id_of(script.runs[0]),
                           .incarnation = 1,
                           .handler = "Charge to member",
                           .subject = {.key = 1},
                           .at = caller.ports.clock->now()};
  caller.crashes->add({&crash, 1}, crash.at);
  cluster.node(script.runs[0]).restart();
  EXPECT_TRUE(echoed.wait().unknown());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, DoesNotHedgeASlowCall) {
  cluster.world().set_job_duration(4s);
  EXPECT_TRUE(call_any<Echo>().wait().done());
  EXPECT_EQ(script.runs.size(), 1u);
}

TEST_F(AnyInstance, DoesNotRejectACallThatAnEarlierAttemptMayHaveExecuted) {
  const auto echoed = call_remote<Echo>();
  script.in_handler = [] { throw rejected{"no"}; };
  cluster.node(script.runs[0]).kill();
  EXPECT_TRUE(echoed.wait().unknown());
  EXPECT_EQ(echoed.error_message(), "no; an earlier attempt may have been executed");
}

TEST_F(AnyInstance, ReportsTheHealthAndTheShareOfEachInstance) {
  cluster.world().set_job_duration(0s);
  cluster.node("c").kill();
  cluster.advance(1s);
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(call_any<Echo>().wait().done());
  cluster.advance(100ms);
  const auto instances = summary();
  ASSERT_EQ(instances.size(), 3u);
  EXPECT_EQ(instances[0].health, "healthy");
  EXPECT_EQ(instances[0].requests + instances[1].requests, 200u);
  EXPECT_NEAR(instances[1].percent, 50, 20);
  EXPECT_EQ(instances[2].health, "unreachable");
  EXPECT_EQ(instances[2].percent, 0);
}

struct warm_source : entity<Echoed> {
  using requests = list<Charge>;
  void on(Charge::Reader) {}
};

/// On node b, start() reads an entity, which takes until the timeout without a majority.
struct warm_member : actor {
  using requests = list<Echo>;
  void start() {
    if (node().name == "b") (void)read(ref<warm_source>{"key"});
  }
  void on(Echo::Reader, Echoed::Builder reply) { reply.setNode(node().name); }
};

TEST(StartingInstance, GetsNoCallUntilItsStartHasItsResults) {
  service source{"source"};
  source.add<warm_source>("warm");
  simulated_cluster cluster{
      {.nodes = 5, .seed = test_seed()},
      app{.name = "warm", .services = {source}, .actors = {on_each_node<warm_member>("member")}}};
  cluster.advance(3s);
  for (const auto* each : {"c", "d", "e"}) cluster.node(each).kill();
  cluster.advance(1s);
  ASSERT_TRUE(crash_actor(cluster.node("b"), "member"));
  const auto answering_nodes = [&] {
    std::set<std::string> nodes;
    for (int i = 0; i < 30; ++i)
      nodes.insert(cluster.client_at("a").call<Echo>(ref<warm_member>{}).wait().reply().getNode());
    return nodes;
  };
  cluster.advance(2s);
  EXPECT_THAT(answering_nodes(), testing::ElementsAre("a"));
  cluster.advance(6s);
  EXPECT_THAT(answering_nodes(), testing::ElementsAre("a", "b"));
}

caf::behavior tell_own_node(caf::event_based_actor*, const caf_context& context) {
  return {[name = context.node](const caf_message<Echo>&) {
    return caf_message<Echoed>{[&](Echoed::Builder out) { out.setNode(name); }};
  }};
}

caf::behavior pass_to(caf::event_based_actor* self, const caf::actor& next) {
  return {[self, next](const caf_message<Echo>& echo) { return self->delegate(next, echo); }};
}

struct caf_teller : caf_actor<Echoed(Echo)> {
  using caf_actor::caf_actor;
};
struct caf_front : caf_actor<Echoed(Echo)> {
  using caf_actor::caf_actor;
};

TEST(CafHandle, ReachesAnyInstanceOfACafActor) {
  simulated_cluster cluster{
      {.seed = test_seed()},
      app{.name = "caf",
          .actors = {on_each_node<caf_teller>("teller", tell_own_node, caf_context{}),
                     on_each_node<caf_front>("front", pass_to, ref<caf_teller>{})}}};
  cluster.advance(2s);
  std::set<std::string> nodes;
  for (int i = 0; i < 60; ++i)
    nodes.insert(cluster.client_at("a").call<Echo>(ref<caf_front>{"a"}).wait().reply().getNode());
  EXPECT_EQ(nodes.size(), 3u);
}

}  // namespace
}  // namespace understudy::any_instance
