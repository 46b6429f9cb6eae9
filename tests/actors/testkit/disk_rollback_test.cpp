// Tests an undetectable disk rollback of a majority in simulation: two of three disks are restored
// from older backups. The missing entries are lost, unless the third node is contacted first and
// restores the entries. The cluster must stay available in both cases.
#include <understudy/testing.hpp>

#include "actors/node/program.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/support/record_counter.hpp"

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Total;

/// A cluster without the invariant checks of simulated_cluster, because replicas in this scenario
/// commit different entries at the same index.
class unchecked_cluster {
 public:
  explicit unchecked_cluster(std::uint64_t seed, const cluster_config& config = simulated_config())
      : sim_{{.seed = seed}, program(config)} {}

  /// Retries an addition until the addition succeeds. Returns the new total, or 0 after `limit`.
  std::int64_t add(const std::string& node, duration limit = 20s) {
    simulated_client client{sim_.node(node), "counter", ++clients_};
    for (const auto end = sim_.now() + limit; sim_.now() < end;) {
      const auto call = client.call<Add, Total>([](Add::Builder to) {
        to.setName("x");
        to.setAmount(1);
      });
      (void)sim_.run_until([&] { return call.completed(); }, limit);
      if (call.done()) return call.reply().getValue();
      sim_.run_for(100ms);
    }
    return 0;
  }
  void stop_all() {
    for (const auto& name : sim_.nodes()) EXPECT_TRUE(sim_.node(name).stop());
  }
  void start(std::initializer_list<const char*> some) {
    for (const auto* name : some) sim_.node(name).start();
  }
  simulation& sim() { return sim_; }

 private:
  static node_program program(const cluster_config& config) {
    app all{.name = "counter"};
    all.services.push_back(record_counter_service());
    return make_program(all, config);
  }

  simulation sim_;
  unsigned clients_ = 0;
};

TEST(DiskRollback, ClusterStaysAvailableAfterAMajorityRollsBack) {
  std::uint64_t overruled = 0;
  for_each_seed(1, 60, [&](std::uint64_t seed) {
    unchecked_cluster cluster{seed};
    auto& sim = cluster.sim();
    ASSERT_EQ(cluster.add("a"), 1);
    cluster.stop_all();
    const auto b = sim.node("b").disk().back_up();
    const auto c = sim.node("c").disk().back_up();
    cluster.start({"a", "b", "c"});
    for (int i = 2; i < 20; ++i) ASSERT_EQ(cluster.add("a"), i);
    cluster.stop_all();
    sim.node("b").disk().restore(b, false);
    sim.node("c").disk().restore(c, false);
    cluster.start({"b", "c"});
    // May fail, because a delayed message can reveal the rollback to b or c.
    (void)cluster.add("b", 3s);
    cluster.start({"a"});
    sim.run_for(5s);
    for (const auto* node : {"a", "b", "c"}) EXPECT_GT(cluster.add(node), 0) << "seed " << seed;
    overruled += sim.coverage().count(coverage_point::committed_log_diverged);
  });
  EXPECT_GT(overruled, 0u) << "the replicas never disagreed about what was committed";
}

TEST(DiskRollback, AFollowerNoticesALeaderWhoseLogEndsBeforeItsOwnBegins) {
  auto config = simulated_config();
  config.log.segment_bytes = config.log.snapshot_bytes = 4096;
  config.log.retain_bytes = 0;
  unchecked_cluster cluster{1, config};
  auto& sim = cluster.sim();
  ASSERT_EQ(cluster.add("a"), 1);
  cluster.stop_all();
  const auto b = sim.node("b").disk().back_up();
  const auto c = sim.node("c").disk().back_up();
  cluster.start({"a", "b", "c"});
  for (int i = 2; i < 200; ++i) ASSERT_EQ(cluster.add("a"), i);
  cluster.stop_all();
  sim.run_for(1s);  // No delayed message reveals the rollback.
  sim.node("b").disk().restore(b, false);
  sim.node("c").disk().restore(c, false);
  cluster.start({"b", "c"});
  // Further elections take b and c beyond the epoch of a.
  for (int i = 2; i < 6; ++i) {
    for (const auto* name : {"b", "c"}) EXPECT_TRUE(sim.node(name).stop());
    cluster.start({"b", "c"});
    ASSERT_EQ(cluster.add("b"), i);
  }
  cluster.start({"a"});
  sim.run_for(5s);
  // The metadata group diverges too if it has elected a leader since the backups.
  const bool has_metadata_diverged =
      sim.timeline().text().find("role_crashed service=_metadata") != std::string::npos;
  EXPECT_EQ(sim.coverage().count(coverage_point::committed_log_diverged),
            has_metadata_diverged ? 2u : 1u);
  EXPECT_TRUE(sim.node("b").stop());
  EXPECT_EQ(cluster.add("a"), 6) << "a is part of the quorum again";
}

}  // namespace
}  // namespace understudy
