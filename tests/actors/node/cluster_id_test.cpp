// Tests the cluster id in simulation, with nodes that run only the cluster id actor. All nodes
// agree on one id despite faults, and foreign nodes never learn the id.
#include "actors/node/cluster_id_actor.hpp"
#include "runtime/simulation/machine/sim_network.hpp"
#include "runtime/simulation/sim_node.hpp"
#include "runtime/simulation/simulation.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <set>

namespace understudy {
namespace {

using namespace std::chrono_literals;

struct ClusterId : testing::Test {
  std::unique_ptr<simulation> sim = with_seed(1);

  static std::unique_ptr<simulation> with_seed(std::uint64_t seed) {
    simulation_options options;
    options.nodes = {"a", "b", "c"};
    options.seed = seed;
    options.restart_delay = 100ms;
    return std::make_unique<simulation>(options, spawn_cluster_id_actor);
  }
  cluster_id id_of(std::string_view node) {
    const auto context = sim->node(node).context();
    return context ? context->identity->id() : cluster_id{};
  }
  std::set<cluster_id> ids() { return {id_of("a"), id_of("b"), id_of("c")}; }
  bool agree() { return ids().size() == 1 && !ids().begin()->is_none(); }
};

TEST_F(ClusterId, AllNodesAgreeDespiteFaultsDuringTheFirstStart) {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    sim = with_seed(seed);
    sim->run_with_faults(intensity::brutal, 2s);
    const auto before = ids();
    sim->heal_all();
    ASSERT_TRUE(sim->run_until([&] { return agree(); }, 20s));
    for (const auto id : before) EXPECT_TRUE(id.is_none() || ids().contains(id));
  }
}

// The unreachable node might already hold an id from the first node.
TEST_F(ClusterId, IsNotGeneratedWhileANodeIsUnreachable) {
  sim->node("c").pause();
  sim->run_for(5s);
  EXPECT_TRUE(id_of("a").is_none());
  sim->node("c").resume();
  EXPECT_TRUE(sim->run_until([&] { return agree(); }, 5s));
}

TEST_F(ClusterId, SurvivesAFullRestartAndIsRelearnedAfterDiskLoss) {
  ASSERT_TRUE(sim->run_until([&] { return agree(); }, 5s));
  const auto first = ids();
  for (const auto& name : sim->nodes()) sim->node(name).crash();
  for (const auto& name : sim->nodes()) sim->node(name).start();
  EXPECT_EQ(ids(), first);
  sim->node("a").restart_empty();
  EXPECT_TRUE(sim->run_until([&] { return agree(); }, 5s));
  EXPECT_EQ(ids(), first);
}

// The nodes a and b of a foreign cluster list this cluster's node c in their configuration file.
TEST_F(ClusterId, IsNotLearnedByForeignNodes) {
  ASSERT_TRUE(sim->run_until([&] { return agree(); }, 5s));
  const auto first = ids();
  sim->play({{{0s, 5s, fault_kind::foreign_cluster, {"c"}}}, 5s});
  sim->run_for(4s);
  EXPECT_TRUE(id_of("strange-a-to-c").is_none());
  EXPECT_EQ(sim->network().stats("strange-a-to-c", "c").delivered, 0u);
  sim->node("a").restart_empty();
  EXPECT_TRUE(sim->run_until([&] { return agree(); }, 5s)) << "the cluster's own nodes still agree";
  EXPECT_EQ(ids(), first);
}

}  // namespace
}  // namespace understudy
