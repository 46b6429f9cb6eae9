// Tests a partitioned service in a simulated cluster. Each partition is a separate Raft group, and
// clients see one service.
#include <understudy/testing.hpp>

#include "runtime/core/records/partition.hpp"
#include "tests/support/record_counter.hpp"

#include <map>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Get;
using counter::Total;

constexpr std::uint32_t partitions = 4;

std::string name_of(std::uint64_t counter) {
  return "counter-" + std::to_string(counter);
}

/// The outcomes of the increments of one counter.
struct outcome_counts {
  std::int64_t done = 0;
  std::int64_t unknown = 0;
  std::int64_t open = 0;
};

/// Increments a random counter every 10 ms through a random node that is not paused.
class adding_load {
 public:
  explicit adding_load(simulated_cluster& cluster) : cluster_(cluster) {
    cluster_.run_every(10ms, [this] { return add(); });
  }
  void stop() { stopped_ = true; }
  const std::map<std::string, outcome_counts>& counters() const { return counters_; }
  bool idle() const {
    return std::ranges::all_of(counters_, [](const auto& each) { return each.second.open == 0; });
  }

 private:
  bool add() {
    if (stopped_) return false;
    auto& random = cluster_.world().random();
    const auto& nodes = cluster_.nodes();
    const auto& at = nodes[random.between(0, nodes.size() - 1)];
    if (cluster_.node(at).paused()) return true;
    const auto name = name_of(random.between(1, 12));
    auto& counts = counters_[name];
    ++counts.open;
    cluster_.client_at(at)
        .call<Add, Total>([&](Add::Builder to) {
          to.setName(name);
          to.setAmount(1);
        })
        .then([&counts](const call_result<Total>& call) {
          --counts.open;
          if (call.done()) ++counts.done;
          if (call.outcome() == outcome_kind::unknown) ++counts.unknown;
        });
    return true;
  }

  simulated_cluster& cluster_;
  std::map<std::string, outcome_counts> counters_;
  bool stopped_ = false;
};

std::int64_t read(simulated_cluster& cluster, const std::string& at, const std::string& name) {
  auto got = cluster.client_at(at).call<Get, Total>([&](Get::Builder get) { get.setName(name); });
  EXPECT_TRUE(cluster.advance_until([&] { return got.completed(); }, 10s));
  EXPECT_TRUE(got.done()) << name << ": " << got.error_message();
  return got.done() ? got.reply().getValue() : -1;
}

TEST(Partitions, EachPartitionElectsALeaderAndServesItsKeys) {
  simulated_cluster cluster{{.seed = test_seed(), .partitions = partitions},
                            record_counter_service()};
  ASSERT_TRUE(cluster.wait_for_leader());
  adding_load load{cluster};
  cluster.advance(2s);
  load.stop();
  ASSERT_TRUE(cluster.advance_until([&] { return load.idle(); }, 10s));
  for (const auto& [name, counts] : load.counters())
    for (const auto& node : cluster.nodes()) EXPECT_EQ(read(cluster, node, name), counts.done);
  cluster.advance(1s);
  EXPECT_EQ(cluster.describe_divergence(), "");
}

// The partitions that the crashed node led elect new leaders. The other partitions keep their
// epoch.
TEST(Partitions, NodeCrashAffectsOnlyThePartitionsThatTheNodeLed) {
  simulated_cluster cluster{{.seed = test_seed(), .partitions = partitions},
                            record_counter_service()};
  ASSERT_TRUE(cluster.wait_for_leader());
  adding_load load{cluster};
  cluster.advance(1s);
  const auto gone = cluster.leader(2);
  std::map<std::uint32_t, epoch> elsewhere;
  for (std::uint32_t i = 0; i < partitions; ++i)
    if (cluster.leader(i) != gone) elsewhere[i] = cluster.latest_leadership(i)->epoch;
  cluster.node(gone).crash();
  cluster.advance(1s);
  for (std::uint32_t i = 0; i < partitions; ++i) EXPECT_NE(cluster.leader(i), gone) << i;
  for (const auto& [partition, epoch] : elsewhere)
    EXPECT_EQ(cluster.latest_leadership(partition)->epoch, epoch) << partition;
  load.stop();
  cluster.run_liveness_phase();
}

// The client's requests make the simulator check the paused node's replicas, which cannot learn of
// their successors.
TEST(Partitions, PausedLeaderWithALocalClientIsNotReportedAsStale) {
  simulated_cluster cluster{{.seed = test_seed(), .partitions = partitions},
                            record_counter_service()};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  // One of the three nodes leads two of the four partitions. The client reads from one of the two.
  std::map<std::string, std::vector<std::uint32_t>> led;
  for (std::uint32_t i = 0; i < partitions; ++i) led[cluster.leader(i)].push_back(i);
  const auto& [paused, led_partitions] =
      *std::ranges::find_if(led, [](const auto& each) { return each.second.size() > 1; });
  std::uint64_t counter = 0;
  while (partition_of(name_of(counter), partitions) != led_partitions[0]) ++counter;
  cluster.node(paused).pause();
  // Only the first read of a client reaches the paused replica, so each read has its own client.
  for (unsigned i = 0; i < 100; ++i) {
    (void)cluster.client_at(paused, i).call<Get, Total>(
        [&](Get::Builder get) { get.setName(name_of(counter)); });
    cluster.advance(50ms);
  }
  EXPECT_NE(cluster.latest_leadership(led_partitions[1])->node, paused);
  cluster.node(paused).resume();
  cluster.advance(1s);
  EXPECT_EQ(read(cluster, paused, name_of(counter)), 0);
}

// Under random faults, every acknowledged increment is counted exactly once in every partition.
TEST(Partitions, KeepAcknowledgedWritesUnderFaults) {
  sweep({.nodes = 3,
         .fault_intensity = intensity::rough,
         .fault_duration = 5s,
         .partitions = partitions},
        12, [](const cluster_options& options) {
          simulated_cluster cluster{options, record_counter_service()};
          adding_load load{cluster};
          cluster.run_safety_phase();
          cluster.run_liveness_phase();
          load.stop();
          ASSERT_TRUE(cluster.advance_until([&] { return load.idle(); }, 30s));
          for (const auto& [name, counts] : load.counters()) {
            const auto value = read(cluster, "a", name);
            EXPECT_GE(value, counts.done) << name;
            EXPECT_LE(value, counts.done + counts.unknown) << name;
          }
        });
}

// A node that is configured with a different partition count uses different actor keys, so the
// groups ignore the node's messages.
TEST(Partitions, ReplicaKeyDependsOnThePartitionCount) {
  EXPECT_NE(replica_key("counter", {0, 4}), replica_key("counter", {0, 8}));
  EXPECT_NE(replica_key("counter", {0, 4}), replica_key("counter"));
  EXPECT_EQ(replica_key("counter", {0, 1}), replica_key("counter"));
}

}  // namespace
}  // namespace understudy
