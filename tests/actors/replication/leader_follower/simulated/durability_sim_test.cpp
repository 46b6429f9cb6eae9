// Tests interval syncing (durability = "interval") in a simulated cluster: which failures may lose
// entries, and how replicas regain their place in the quorum.
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <set>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

constexpr duration interval = 50ms;

class Durability : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(cluster_.wait_for_leader(2s));
    cluster_.start_clients();
    sim().run_for(1s);
  }
  simulation& sim() { return cluster_.sim(); }
  std::vector<std::string> followers() {
    std::vector<std::string> all;
    for (const auto& name : sim().nodes())
      if (name != cluster_.leader()) all.push_back(name);
    return all;
  }
  std::uint64_t reached(coverage_point point) { return sim().coverage().count(point); }
  recovery_state recovery_state_of(const std::string& name) {
    auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(sim().node(name).disk()));
    auto found = load_recovery_state(*disk, "lists/MANIFEST");
    if (!found) throw std::runtime_error{found.error().text};
    return *found;
  }
  bool all_count() {
    for (const auto& name : sim().nodes())
      if (!recovery_state_of(name).counts_for_quorum()) return false;
    return true;
  }
  void expect_all_count() {
    EXPECT_TRUE(sim().run_until([&] { return all_count(); }, 5s));
  }

  sim_cluster cluster_{{.seed = test_seed()}, synced_at_intervals(small_segments())};
};

TEST_F(Durability, ProcessCrashLosesNothing) {
  for (const auto& name : sim().nodes()) sim().node(name).kill();
  for (const auto& name : sim().nodes()) sim().node(name).start();
  ASSERT_TRUE(cluster_.wait_for_leader(2s));
  EXPECT_TRUE(all_count());
  EXPECT_EQ(reached(coverage_point::power_lost), 0u);
  cluster_.start_clients();
  sim().run_for(500ms);
  cluster_.finish();
}

TEST_F(Durability, ReplicaCountsAfterPowerLossOnceCaughtUp) {
  const auto away = followers().front();
  sim().node(away).crash();
  sim().run_for(1s);
  sim().node(away).start();
  ASSERT_TRUE(sim().run_until([&] { return reached(coverage_point::admitted) > 0; }, 5s));
  EXPECT_EQ(reached(coverage_point::power_lost), 1u);
  expect_all_count();
  cluster_.start_clients();
  sim().run_for(500ms);
  cluster_.finish();
  EXPECT_FALSE(cluster_.majority_lost_power());
}

TEST_F(Durability, CleanShutdownKeepsReplicaTrustedAfterPowerLoss) {
  const auto away = followers().front();
  ASSERT_TRUE(sim().node(away).stop());
  EXPECT_EQ(recovery_state_of(away).boot_id, 0u);
  sim().node(away).disk().lose_unsynced();
  sim().node(away).start();
  sim().run_for(1s);
  EXPECT_EQ(reached(coverage_point::power_lost), 0u);
  EXPECT_TRUE(recovery_state_of(away).counts_for_quorum());
  cluster_.start_clients();
  cluster_.finish();
}

// The leader and one follower lose power together while the third node is down. Both may have lost
// entries, so an election needs the votes of all three nodes.
TEST_F(Durability, ElectionNeedsAllVotersIfMajorityLostPower) {
  const auto third = followers().front();
  sim().node(third).kill();
  sim().run_for(300ms);
  for (const auto& name : sim().nodes())
    if (name != third) sim().node(name).crash();
  for (const auto& name : sim().nodes())
    if (name != third) sim().node(name).start();
  EXPECT_FALSE(cluster_.wait_for_leader(5s))
      << "the third node may have entries that the others lost";
  sim().node(third).start();
  EXPECT_TRUE(cluster_.wait_for_leader(5s));
  EXPECT_TRUE(cluster_.majority_lost_power());
  expect_all_count();
  cluster_.start_clients();
  sim().run_for(500ms);
  cluster_.finish();
}

// All nodes lose power at once. Writes acknowledged at least one interval plus one sync earlier
// must survive.
TEST_F(Durability, ClusterWidePowerLossLosesAtMostOneInterval) {
  const auto at = sim().now();
  for (const auto& name : sim().nodes()) sim().node(name).crash();
  for (const auto& name : sim().nodes()) sim().node(name).start();
  ASSERT_TRUE(cluster_.wait_for_leader(5s));
  EXPECT_TRUE(cluster_.majority_lost_power());
  expect_all_count();
  cluster_.start_clients();
  sim().run_for(500ms);
  cluster_.finish();
  std::set<std::uint64_t> kept;
  for (const auto& [list, items] : cluster_.final_records())
    kept.insert(items.begin(), items.end());
  std::size_t early = 0;
  for (const auto& o : cluster_.work().history.operations()) {
    const bool appended = o.item != 0 && o.outcome == outcome_kind::done && !o.seen.empty() &&
                          o.seen.back() == o.item;
    if (!appended || *o.ended > at - interval - 10ms) continue;
    ++early;
    EXPECT_TRUE(kept.contains(o.item)) << o.key << ": item " << o.item;
  }
  EXPECT_GT(early, 10u);
}

}  // namespace
}  // namespace understudy::test
