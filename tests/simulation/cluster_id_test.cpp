// The cluster's id: everybody finds the same one, whatever fails meanwhile, and strangers never
// learn it. Nodes that do nothing else.
#include "runtime/cluster/cluster_id_actor.hpp"
#include "runtime/simulation/ports/sim_network.hpp"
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
    simulation_options how;
    how.nodes = {"a", "b", "c"};
    how.seed = seed;
    how.restart_delay = 100ms;
    return std::make_unique<simulation>(how, spawn_cluster_id_actor);
  }
  cluster_id id_of(std::string_view node) {
    const auto context = sim->node(node).context();
    return context ? context->identity->id() : cluster_id{};
  }
  std::set<cluster_id> ids() { return {id_of("a"), id_of("b"), id_of("c")}; }
  bool agree() { return ids().size() == 1 && !ids().begin()->is_none(); }
};

TEST_F(ClusterId, IsOneForAllNodesWhateverFailsWhenTheyFirstStart) {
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

// The first node might have told it to the one that is away.
TEST_F(ClusterId, IsNotMadeWhileANodeIsMissing) {
  sim->node("c").pause();
  sim->run_for(5s);
  EXPECT_TRUE(id_of("a").is_none());
  sim->node("c").resume();
  EXPECT_TRUE(sim->run_until([&] { return agree(); }, 5s));
}

TEST_F(ClusterId, OutlivesARestartOfAllAndIsLearntByWhoLostItsDisk) {
  ASSERT_TRUE(sim->run_until([&] { return agree(); }, 5s));
  const auto first = ids();
  for (const auto& name : sim->nodes()) sim->node(name).crash();
  for (const auto& name : sim->nodes()) sim->node(name).start();
  EXPECT_EQ(ids(), first);
  sim->node("a").restart_empty();
  EXPECT_TRUE(sim->run_until([&] { return agree(); }, 5s));
  EXPECT_EQ(ids(), first);
}

// {a, b, c} | {a, b} of a test system whose configuration file has this c.
TEST_F(ClusterId, IsNotLearntByStrangers) {
  ASSERT_TRUE(sim->run_until([&] { return agree(); }, 5s));
  const auto first = ids();
  sim->play({{{0s, 5s, fault_kind::foreign_cluster, {"c"}}}, 5s});
  sim->run_for(4s);
  EXPECT_TRUE(id_of("strange-a-to-c").is_none());
  EXPECT_EQ(sim->network().stats("strange-a-to-c", "c").delivered, 0u);
  sim->node("a").restart_empty();
  EXPECT_TRUE(sim->run_until([&] { return agree(); }, 5s)) << "the members go on";
  EXPECT_EQ(ids(), first);
}

}  // namespace
}  // namespace understudy
