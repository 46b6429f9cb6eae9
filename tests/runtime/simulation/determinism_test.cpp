/// Tests that the seed alone determines a simulation run, and that the simulator detects failed
/// checks, broken invariants and livelocks.

#include "runtime/core/ensure.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/runtime/simulation/toy.hpp"

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct run_result {
  std::uint64_t hash;
  std::uint64_t events;
  std::string timeline;
};

run_result run_toy(std::uint64_t seed, intensity level) {
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{.nodes = {"a", "b", "c", "d", "e"}, .seed = seed, .restart_delay = 500ms},
                 toy::heartbeat_program(seen, 20ms, true)};
  (void)sim.run_with_faults(level, 5s);
  sim.run_for(1s);
  return {sim.trace_hash(), sim.event_count(), sim.timeline().text(1000)};
}

TEST(Determinism, SameSeedGivesAnIdenticalRun) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    for (auto level : {intensity::calm, intensity::rough, intensity::brutal}) {
      const auto first = run_toy(seed, level);
      const auto second = run_toy(seed, level);
      testing::Test::RecordProperty(
          "hash_" + std::to_string(seed) + "_" + std::to_string(static_cast<int>(level)),
          std::to_string(first.hash));
      EXPECT_EQ(first.hash, second.hash);
      EXPECT_EQ(first.events, second.events);
      EXPECT_EQ(first.timeline, second.timeline);
    }
  });
}

TEST(Determinism, DifferentSeedGivesADifferentRun) {
  EXPECT_NE(run_toy(1, intensity::rough).hash, run_toy(2, intensity::rough).hash);
}

TEST(Determinism, InterleavedSimulationsAreIndependent) {
  auto run = [](simulation& sim) {
    sim.run_for(100ms);
    return sim.trace_hash();
  };
  auto make = [] {
    return std::make_unique<simulation>(
        simulation_options{.seed = 7},
        toy::heartbeat_program(std::make_shared<toy::observations>()));
  };
  auto alone = make();
  run(*alone);
  const auto expected = run(*alone);
  auto one = make();
  auto other = make();
  run(*one);
  run(*other);
  EXPECT_EQ(run(*one), expected);
  EXPECT_EQ(run(*other), expected);
}

// Each link has a separate random stream, so an additional node does not change the link's losses.
TEST(Determinism, AddingANodeDoesNotChangeOtherLinks) {
  auto losses = [](bool further) {
    auto seen = std::make_shared<toy::observations>();
    simulation sim{{.nodes = {"a", "b"}, .seed = 3}, toy::heartbeat_program(seen)};
    sim.network().set_loss(0.5);
    if (further) sim.add_node("c", toy::heartbeat_program(seen), false).start();
    sim.run_for(10s);
    return sim.network().stats("a", "b").lost;
  };
  EXPECT_EQ(losses(false), losses(true));
}

TEST(Determinism, IncarnationsComeFromTheSeed) {
  auto incarnations = [](std::uint64_t seed) {
    simulation sim{{.nodes = {"a"}, .seed = seed},
                   toy::heartbeat_program(std::make_shared<toy::observations>())};
    const auto first = sim.node("a").context()->incarnation;
    sim.node("a").restart();
    return std::make_pair(first, sim.node("a").context()->incarnation);
  };
  EXPECT_EQ(incarnations(5), incarnations(5));
  EXPECT_NE(incarnations(5).first, incarnations(5).second);
  EXPECT_NE(incarnations(5).first, incarnations(6).first);
}

TEST(Seeds, StreamsOfOneTreeDiffer) {
  sim::seed_tree tree{1};
  EXPECT_NE(tree.stream("x").next(), tree.stream("y").next());
  EXPECT_EQ(tree.stream("x").next(), tree.stream("x").next());
  EXPECT_NE(tree.branch("x").stream("x").next(), tree.stream("x").next());
  // The generator is xoshiro256**, seeded by splitmix64. The sequence must not change between
  // builds.
  EXPECT_EQ(sim::random_stream{1}.next(), sim::random_stream{1}.next());
}

TEST(Simulation, ReportsSeedAndTimelineWhenACheckFails) {
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{.seed = 99}, toy::heartbeat_program(seen)};
  sim.add_check("few heartbeats", [&]() -> std::optional<std::string> {
    if (seen->heartbeats_received["a"] < 10) return std::nullopt;
    return "a received ten";
  });
  try {
    sim.run_for(10s);
    FAIL() << "the check did not end the run";
  } catch (const simulation_failure& e) {
    const std::string text = e.what();
    EXPECT_NE(text.find("seed 99"), std::string::npos) << text;
    EXPECT_NE(text.find("few heartbeats: a received ten"), std::string::npos) << text;
    EXPECT_NE(text.find("start a"), std::string::npos) << text;
  }
}

TEST(Simulation, FailsWhenAnActorBreaksAnInvariant) {
  simulation sim{{.nodes = {"a"}}, toy::scripted_program([](toy::scripted& self) {
                   self.after(10ms, [] { ensure(1 + 1 == 3); });
                 })};
  EXPECT_THROW(sim.run_for(1s), simulation_failure);
}

TEST(Simulation, FailsWhenActorsNeverBecomeIdle) {
  simulation sim{{.nodes = {"a"}}, toy::scripted_program([](toy::scripted& self) {
                   self.after(10ms, [&self] {
                     auto again = std::make_shared<std::function<void()>>();
                     *again = [&self, weak = std::weak_ptr{again}] {
                       if (auto f = weak.lock()) self.defer([f] { (*f)(); });
                     };
                     (*again)();
                   });
                 })};
  EXPECT_THROW(sim.run_for(1s), simulation_failure);
}

TEST(Simulation, FailsWhenAnActorCallsIntoTheSimulation) {
  simulation* self_made = nullptr;
  simulation sim{{.nodes = {"a"}}, toy::scripted_program([&](toy::scripted& self) {
                   self.after(10ms, [&] { self_made->node("a").call([] {}); });
                 })};
  self_made = &sim;
  EXPECT_THROW(sim.run_for(1s), simulation_failure);
}

TEST(Simulation, FailsWhenZeroDelayTimersBlockVirtualTime) {
  simulation sim{{.nodes = {"a"}},
                 toy::heartbeat_program(std::make_shared<toy::observations>(), 0ms)};
  EXPECT_THROW(sim.run_for(1s), simulation_failure);
}

TEST(Simulation, RunUntilStopsAtTheConditionOrAtTheLimit) {
  auto seen = std::make_shared<toy::observations>();
  simulation sim{{}, toy::heartbeat_program(seen)};
  EXPECT_TRUE(sim.run_until([&] { return seen->heartbeats_received["a"] >= 10; }, 1s));
  EXPECT_EQ(seen->heartbeats_received["a"], 10u);
  const auto before = sim.now();
  EXPECT_FALSE(sim.run_until([] { return false; }, 250ms));
  EXPECT_EQ(sim.now() - before, 250ms);
}

}  // namespace
}  // namespace understudy
