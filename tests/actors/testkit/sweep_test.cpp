// Tests seed sweeps and fault plan shrinking. A failing sweep reports the seed, a minimal fault
// plan and the command that replays the run.
#include <understudy/testing.hpp>

#include "runtime/simulation/faults/shrink.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest-spi.h>

#include <algorithm>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

fault_plan crashes(const std::vector<std::string>& nodes) {
  fault_plan plan{{}, 10s};
  duration at{0};
  for (const auto& node : nodes)
    plan.faults.push_back({at += 100ms, 1s, fault_kind::crash, {node}});
  return plan;
}

bool crashes_node(const fault_plan& plan, const std::string& node) {
  return std::ranges::any_of(plan.faults, [&](const fault& f) { return f.nodes.front() == node; });
}

TEST(Shrink, RemovesFaultsThatTheFailureDoesNotNeed) {
  const auto plan = crashes({"a", "b", "c", "a", "d", "e", "c", "b", "a", "e"});
  const auto least = shrink(
      plan, [](const fault_plan& p) { return crashes_node(p, "d") && crashes_node(p, "b"); }, 1000);
  ASSERT_EQ(least.faults.size(), 2u) << to_string(least);
  EXPECT_TRUE(crashes_node(least, "b") && crashes_node(least, "d"));
  EXPECT_LE(least.faults.front().lasts, 2ms) << "the fault durations must shrink too";
}

TEST(Shrink, RemovesAllFaultsIfTheRunFailsWithoutFaults) {
  EXPECT_TRUE(shrink(
                  crashes({"a", "b"}), [](const auto&) { return true; }, 1000)
                  .faults.empty());
}

TEST(Shrink, KeepsThePlanIfEveryFaultIsNeeded) {
  const auto plan = crashes({"a", "b", "c"});
  const auto all = [&](const fault_plan& p) { return to_string(p) == to_string(plan); };
  EXPECT_EQ(to_string(shrink(plan, all, 1000)), to_string(plan));
}

TEST(Shrink, RespectsTheRunLimit) {
  std::size_t runs = 0;
  (void)shrink(
      crashes({"a", "b", "c", "d", "e"}), [&](const auto&) { return ++runs % 2 == 0; }, 7);
  EXPECT_EQ(runs, 7u);
}

/// A scenario that fails if the fault plan crashes node c.
void fails_when_c_crashes(const cluster_options& options) {
  simulated_cluster cluster{options, record_counter_service()};
  cluster.world().add_check("c runs", [&]() -> std::optional<std::string> {
    if (cluster.node("c").running()) return std::nullopt;
    return "c is down";
  });
  cluster.run_safety_phase();
}

TEST(Sweep, FindsTheShortestPlanThatFails) {
  cluster_options options;
  options.seed = 5;
  options.plan = crashes({"a", "b", "c", "b", "a"});
  const auto failed = run_seed(options, [](const cluster_options& attempt) {
    return run_scenario(fails_when_c_crashes, attempt);
  });
  ASSERT_TRUE(failed);
  EXPECT_EQ(failed->original_fault_count, 5u);
  ASSERT_EQ(failed->plan.faults.size(), 1u);
  EXPECT_EQ(failed->plan.faults.front().nodes.front(), "c");
  const auto report = failed->report("COMMAND");
  EXPECT_THAT(report, HasSubstr("seed 5 fails"));
  EXPECT_THAT(report, HasSubstr("c is down"));
  EXPECT_THAT(report, HasSubstr("shrunk from 5"));
  EXPECT_THAT(report, HasSubstr("crash c"));
  EXPECT_THAT(report, HasSubstr("replay: COMMAND"));
}

TEST(Sweep, ReportsFailedExpectationsWithAReplayCommand) {
  testing::TestPartResultArray results;
  {
    using reporter = testing::ScopedFakeTestPartResultReporter;
    reporter quiet{reporter::INTERCEPT_ONLY_CURRENT_THREAD, &results};
    sweep({.seed = 3, .fault_duration = 1s}, 2, [](const cluster_options& options) {
      simulated_cluster cluster{options, record_counter_service()};
      cluster.advance(10ms);
      EXPECT_NE(cluster.now(), 10ms) << "so it fails";
    });
  }
  ASSERT_EQ(results.size(), 1) << "one report of the first seed that fails";
  const std::string report = results.GetTestPartResult(0).message();
  EXPECT_THAT(report, HasSubstr("so it fails"));
  EXPECT_THAT(report, HasSubstr("without any fault"));
  EXPECT_THAT(report, HasSubstr("UNDERSTUDY_SEED=3"));
  EXPECT_THAT(report, HasSubstr("UNDERSTUDY_PLAN="));
  EXPECT_THAT(report, HasSubstr("--gtest_filter=Sweep.ReportsFailedExpectations"));
}

TEST(Sweep, RunsEverySeedOfAPassingScenario) {
  std::vector<std::uint64_t> seeds;
  sweep({.seed = 3, .fault_duration = 1s}, 4,
        [&](const cluster_options& options) { seeds.push_back(options.seed); });
  const auto count = sim::number_from_environment("UNDERSTUDY_SEEDS").value_or(4);
  EXPECT_EQ(seeds.size(), sim::number_from_environment("UNDERSTUDY_SEED") ? 1u : count);
}

TEST(Sweep, PlaysThePlanOfItsSeed) {
  sweep({.nodes = 3, .fault_intensity = intensity::brutal, .fault_duration = 3s}, 2,
        [](const cluster_options& options) {
          simulated_cluster cluster{options, record_counter_service()};
          EXPECT_EQ(to_string(cluster.plan()), to_string(fault_plan_of(options)));
          EXPECT_FALSE(cluster.plan().faults.empty());
        });
}

}  // namespace
}  // namespace understudy
