// Tests what the test kit sees of an application: its exceptions, exits, actors and calls.
#include <understudy/testing.hpp>

#include "runtime/node/context.hpp"

#include <gmock/gmock.h>

#include <set>

#include "tests/support/record_counter.capnp.h"

namespace understudy::application_test {
namespace {

using namespace std::chrono_literals;
using ::counter::Add;
using ::counter::Total;
using testing::HasSubstr;
using testing::Not;

enum class place { nowhere, constructor, start, stop, handler, timer, callback, job };

/// Throws at one place.
class faulty : public actor {
 public:
  using requests = list<Add>;
  explicit faulty(place where) : where_(where) { pass(place::constructor); }
  void start() {
    pass(place::start);
    after(10ms, [this] { pass(place::timer); });
  }
  void stop() { pass(place::stop); }
  void on(Add::Reader add, Total::Builder total) {
    pass(place::handler);
    total.setValue(add.getAmount());
    call<Add, Total>(service_ref{"none"}, detail::no_fill{}, {.timeout = 10ms})
        .then([this](const auto&) { pass(place::callback); });
    (void)run_job([where = where_] { throw_if(where == place::job); });
  }

 private:
  static void throw_if(bool is_here) {
    if (is_here) throw std::runtime_error{"a planted bug"};
  }
  void pass(place here) const { throw_if(here == where_); }

  place where_;
};

app actor_app(bool is_singleton, place where = place::nowhere) {
  return {.name = "test",
          .actors = {is_singleton ? on_one_node<faulty>("worker", where)
                                  : on_each_node<faulty>("worker", where)}};
}

/// Returns the message of the simulation_failure that `f` throws, or an empty string.
std::string failure_of(const std::function<void()>& f) {
  try {
    f();
    return {};
  } catch (const simulation_failure& e) {
    return e.summary;
  }
}

std::optional<seed_failure> first_failure(
    cluster_options options, std::uint64_t seeds,
    const std::function<void(const cluster_options&)>& scenario) {
  for (; options.seed <= seeds; ++options.seed)
    if (auto failed = run_seed(options, std::bind_front(run_scenario, scenario))) return failed;
  return std::nullopt;
}

/// The parameter is true for a singleton.
struct Placement : testing::TestWithParam<bool> {
  ref<faulty> worker() const { return GetParam() ? ref<faulty>{} : ref<faulty>{"b"}; }
};
INSTANTIATE_TEST_SUITE_P(Both, Placement, testing::Bool());

TEST_P(Placement, PassesASweepWithoutAService) {
  sweep({.fault_duration = 4s}, 3, [](const cluster_options& options) {
    simulated_cluster cluster{options, actor_app(GetParam())};
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
  });
}

TEST_P(Placement, FailsTheLivenessPhaseIfTheActorNeverRuns) {
  simulated_cluster cluster{{}, actor_app(GetParam(), place::start)};
  cluster.allow_failure("a planted bug");
  EXPECT_THAT(failure_of([&] { cluster.run_liveness_phase(3s); }),
              HasSubstr("the actor worker does not run on"));
}

TEST_P(Placement, FailsTheRunAtAnExceptionUnlessTheTestAllowsIt) {
  using enum place;
  for (const auto where : {constructor, start, stop, handler, timer, callback, job}) {
    const auto run = [&](const std::string& allowed) {
      return failure_of([&] {
        simulated_cluster cluster{{}, actor_app(GetParam(), where)};
        cluster.allow_failure(allowed);
        cluster.advance(2s);
        (void)cluster.client_at("a").call<Add>(worker());
        cluster.advance(500ms);
        for (const auto& name : cluster.nodes()) cluster.node(name).request_stop();
        cluster.advance(500ms);
      });
    };
    SCOPED_TRACE(static_cast<int>(where));
    EXPECT_THAT(run("another bug"), testing::ContainsRegex("worker.* has failed: a planted bug"));
    EXPECT_EQ(run("a planted bug"), "");
    EXPECT_EQ(run("worker"), "");
  }
}

TEST_P(Placement, ShowsTheCallsInTheTimeline) {
  simulated_cluster cluster{{}, actor_app(GetParam())};
  cluster.advance(2s);
  ASSERT_TRUE(
      cluster.client_at("a").call<Add>(worker(), [](auto add) { add.setAmount(7); }).wait().done());
  const auto timeline = cluster.world().timeline().text();
  EXPECT_THAT(timeline, HasSubstr("of the test: Add(amount = 7) to faulty"));
  EXPECT_THAT(timeline, HasSubstr("of the test: done (value = 7)"));
  EXPECT_THAT(timeline, HasSubstr("of worker: Add(amount = 0) to service \"none\""));
}

struct careless_effect : effect {
  using messages = list<Add>;
  static constexpr bool in_order = false;
  void on(Add::Reader add) {
    if (add.getAmount() == 2) throw std::runtime_error{"a bug of the effect"};
    if (add.getAmount() == 3) throw retry_after{1s};
    if (add.getAmount() == 4) (void)http().get("http://unreachable/");
    throw rejected{"no"};
  }
};

struct careless_entity : entity<Total> {
  using requests = list<Add>;
  void on(Add::Reader add) {
    if (add.getAmount() == 1) throw std::runtime_error{"a bug of the entity"};
    if (add.getAmount() == 5) simulate_work(forever);
    send<Add>(ref<careless_effect>{}).setAmount(add.getAmount());
  }
};

std::string failure_after_adding(std::int64_t amount) {
  return failure_of([&] {
    simulated_cluster cluster{
        {.timing = {.stall_timeout = 2s}},
        service{"shop"}.add<careless_entity>("entity").add<careless_effect>("effect")};
    (void)cluster.client_at("a").call<Add>(ref<careless_entity>{"k"},
                                           [&](auto add) { add.setAmount(amount); });
    cluster.advance(4s);
  });
}

TEST(Application, FailsTheRunAtAnExceptionOfAnEntityOrAnEffect) {
  EXPECT_THAT(failure_after_adding(1), HasSubstr("a bug of the entity"));
  EXPECT_THAT(failure_after_adding(2), HasSubstr("a bug of the effect"));
}

TEST(Application, MayRejectAskForARetryAndMeetAnUnreachableServer) {
  for (const auto amount : {0, 3, 4}) EXPECT_EQ(failure_after_adding(amount), "");
}

TEST(Application, FailsTheRunIfANodeAborts) {
  EXPECT_THAT(failure_after_adding(5), HasSubstr("aborts, because the handler"));
}

TEST(Application, FailsTheRunIfANodeExits) {
  int calls = 0;
  simulated_cluster cluster{{}, app_factory{[&] {
                              if (++calls == 5) throw std::runtime_error{"no licence"};
                              return actor_app(false);
                            }}};
  cluster.advance(1s);
  cluster.node("b").restart();
  EXPECT_THAT(failure_of([&] { cluster.advance(1s); }), HasSubstr("node b has exited: no licence"));
}

TEST(Application, MayExitOnlyInTheProcessThatMeetsADiskFault) {
  bool refuses = false;
  simulated_cluster cluster{{}, app_factory{[&] {
                              if (refuses) throw std::runtime_error{"no licence"};
                              return actor_app(false);
                            }}};
  auto& b = cluster.node("b");
  b.disk().fail_writes();
  ASSERT_TRUE(cluster.advance_until([&] { return b.disk().stats().errors > 0; }, 1s));
  cluster.run_liveness_phase();
  b.restart();
  cluster.advance(1s);
  refuses = true;
  b.restart();
  EXPECT_THAT(failure_of([&] { cluster.advance(1s); }), HasSubstr("no licence"));
}

/// Makes ids that are unique only if the actor lives as long as its process.
struct id_maker : actor {
  using id = std::tuple<std::string, std::uint64_t, std::uint64_t>;
  explicit id_maker(std::multiset<id>* made) : ids(made) {}
  void start() { ids->emplace(node().name, context_of(node()).incarnation, 1); }
  std::multiset<id>* ids;
};

void make_ids(const cluster_options& options) {
  std::multiset<id_maker::id> ids;
  simulated_cluster cluster{options,
                            app{.name = "ids", .actors = {on_each_node<id_maker>("maker", &ids)}}};
  cluster.run_safety_phase();
  cluster.run_liveness_phase();
  if (std::ranges::adjacent_find(ids) != ids.end()) cluster.world().fail("an id is repeated");
}

TEST(ActorCrash, IsGeneratedShrunkAndReplayed) {
  const auto failed = first_failure({.fault_intensity = intensity::calm}, 20, make_ids);
  ASSERT_TRUE(failed);
  ASSERT_EQ(failed->plan.faults.size(), 1u);
  EXPECT_EQ(failed->plan.faults[0].kind, fault_kind::crash_actor);
  const auto report = failed->report("COMMAND");
  EXPECT_THAT(report, Not(HasSubstr("the replay may pass")));
  const auto line = report.find("crash the actor maker on");
  ASSERT_NE(line, report.npos);
  EXPECT_EQ(report.rfind("crash the actor maker on"), line) << "the timeline is printed once";
  const auto plan = read_fault_plan(to_toml(failed->plan), "plan.toml");
  EXPECT_THAT(run_scenario(make_ids, {.seed = failed->seed, .plan = *plan}).value_or(""),
              HasSubstr("an id is repeated"));
}

TEST(ActorCrash, HitsTheActorAndTheNodeThatAPlanNames) {
  const auto plan = read_fault_plan(
      "length = '2s'\n[[fault]]\nat = '1s'\nkind = 'crash_actor'\nnodes = ['b']\nactor = 'maker'",
      "");
  ASSERT_TRUE(plan) << plan.error().text;
  EXPECT_EQ(*read_fault_plan(to_toml(*plan), ""), *plan);
  std::multiset<id_maker::id> ids;
  auto application = actor_app(false);
  application.actors.push_back(on_each_node<id_maker>("maker", &ids));
  simulated_cluster cluster{{.plan = *plan}, application};
  cluster.run_safety_phase();
  EXPECT_EQ(cluster.world().timeline().count("crash the actor"), 1u);
  EXPECT_EQ(ids.count({"b", cluster.node("b").context()->incarnation, 1}), 2u);
  EXPECT_FALSE(
      read_fault_plan("[[fault]]\nat = '1s'\nkind = 'kill'\nnodes = ['b']\nactor = 'x'", ""));
}

TEST(Application, RefusesTheNamesOfActorsAndNodesThatItLacks) {
  const fault_plan plan{{{1s, {}, fault_kind::crash_actor, {}, 0, "wroker"}}, 2s};
  simulated_cluster cluster{{.plan = plan}, actor_app(true)};
  EXPECT_FALSE(crash_actor(cluster.node("b"), "worker")) << "no instance runs yet";
  EXPECT_THROW(crash_actor(cluster.node("b"), "wroker"), std::invalid_argument);
  EXPECT_THROW((void)cluster.singleton_node("wroker"), std::invalid_argument);
  EXPECT_THROW(cluster.run_safety_phase(), std::invalid_argument);
  EXPECT_THROW((simulated_cluster{{.priorities = {{"z", 2}}}, actor_app(true)}),
               std::invalid_argument);
}

TEST(ActorCrash, LeavesTheOtherFaultsOfAPlanUnchanged) {
  generator_options recipe{.length = 60s};
  auto with = make_fault_plan(1, {"a", "b", "c"}, recipe);
  recipe.weights[fault_kind::crash_actor] = 0;
  EXPECT_GT(
      std::erase_if(with.faults, [](auto& each) { return each.kind == fault_kind::crash_actor; }),
      0u);
  EXPECT_EQ(with, make_fault_plan(1, {"a", "b", "c"}, recipe));
}

TEST(Replay, IsFlaggedIfTheFailingRunDoesNotRepeat) {
  std::int64_t outside = 0;
  const auto failed = first_failure({.fault_duration = 0s}, 1, [&](const cluster_options& options) {
    simulated_cluster cluster{options, actor_app(false)};
    cluster.client_at("a")
        .call<Add>(ref<faulty>{"a"}, [&](auto add) { add.setAmount(++outside); })
        .wait();
    cluster.world().fail("always");
  });
  ASSERT_TRUE(failed);
  EXPECT_THAT(failed->report("COMMAND"), HasSubstr("two runs with this seed have differed"));
}

}  // namespace
}  // namespace understudy::application_test
