// Seed sweep of the balancer in the simulator, with random faults on two of three nodes and on all
// links. Idempotent requests always succeed, because the third node stays up. Non-idempotent
// requests are never executed twice. UNDERSTUDY_SEED sets the first seed, and UNDERSTUDY_SEEDS sets
// the number of seeds.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/failover/active_active/balancer/routed_cluster.hpp"
#include "tests/support/soak.hpp"

#include <gtest/gtest.h>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

class BalancerSweep : public testing::TestWithParam<intensity> {};

TEST_P(BalancerSweep, SucceedsWithOneHealthyNodeAndNeverExecutesTwice) {
  for_each_seed(1, soak_seeds(100), [](std::uint64_t seed) {
    routed_cluster cluster{seed};
    auto& sim = cluster.sim();
    cluster.load().interval = 5ms;
    sim.run_for(500ms);
    sim.play(make_fault_plan(seed, {"a", "b"}, GetParam(), 4s));
    sim.run_for(4s);
    sim.heal_all();
    sim.run_for(10s);  // Outlasts the longest ejection that 4 s of faults can cause.
    cluster.finish();
    for (const auto& r : cluster.failed())
      ADD_FAILURE() << "request " << r.number << ": " << r.text;
    EXPECT_EQ(cluster.answered_by(sim.now() - 4s).size(), 3u) << "all three answer again";
  });
}

INSTANTIATE_TEST_SUITE_P(All, BalancerSweep, testing::Values(intensity::rough, intensity::brutal),
                         [](const auto& with) {
                           return with.param == intensity::rough ? "Rough" : "Brutal";
                         });

}  // namespace
}  // namespace understudy::test
