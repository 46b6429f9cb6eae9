// Tests cluster identity in simulation. A foreign cluster with the same name contacts a node of
// this cluster, a node mounts a foreign disk, or a node's address changes.
#include <understudy/testing.hpp>

#include "runtime/node/context.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/support/record_counter.hpp"

#include <gtest/gtest.h>

#include <set>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using counter::Add;
using counter::Get;
using counter::Total;

std::set<cluster_id> ids_of(simulated_cluster& cluster) {
  std::set<cluster_id> ids;
  for (const auto& name : cluster.nodes())
    if (const auto context = cluster.node(name).context()) ids.insert(context->identity->id());
  return ids;
}

bool agree_on_an_id(simulated_cluster& cluster) {
  const auto ids = ids_of(cluster);
  return ids.size() == 1 && !ids.begin()->is_none();
}

void one_visitor(Add::Builder add) {
  add.setName("visitors");
  add.setAmount(1);
}

/// Sends additions through node c for `length`. Returns the number of acknowledged additions.
std::int64_t adds_at_c(simulated_cluster& cluster, duration length) {
  std::int64_t done = 0;
  const auto until = cluster.now() + length;
  while (cluster.now() < until) {
    auto call = cluster.client_at("c").call<Add, Total>(one_visitor);
    EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 20s));
    done += call.done() ? 1 : 0;
  }
  return done;
}

// Node c leads {a, b, c}. The nodes a and b of a foreign cluster list the same c in their
// configuration file. See hashicorp/consul#843 and hashicorp/nomad#3837.
TEST(ForeignCluster, ReceivesNoRecordsAndDoesNotCountForQuorums) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, record_counter_service()};
  ASSERT_TRUE(cluster.transfer_leadership("c"));
  ASSERT_TRUE(cluster.advance_until([&] { return agree_on_an_id(cluster); }, 5s));
  cluster.world().play({{{0s, 5s, fault_kind::foreign_cluster, {"c"}}}, 5s});
  const auto acknowledged = adds_at_c(cluster, 5s);
  EXPECT_GT(acknowledged, 100);
  EXPECT_EQ(cluster.leader(), "c") << "the foreign nodes must not affect the leader";
  cluster.node("c").crash();
  ASSERT_TRUE(cluster.wait_for_leader_among({"a", "b"}));
  auto total =
      cluster.client_at("a").call<Get, Total>([](Get::Builder get) { get.setName("visitors"); });
  cluster.advance(1s);
  ASSERT_TRUE(total.done());
  EXPECT_EQ(total.reply().getValue(), acknowledged);
}

// Node c starts with a volume that belongs to another cluster.
TEST(ForeignCluster, NodeWithAForeignDiskIsExcluded) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, record_counter_service()};
  ASSERT_TRUE(cluster.advance_until([&] { return agree_on_an_id(cluster); }, 5s));
  cluster.node("c").crash();
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node("c").disk()));
  ASSERT_TRUE(store_cluster_id(*disk, {7}));
  cluster.node("c").start();
  const auto before = cluster.network().stats("c", "a").delivered;
  cluster.advance(5s);
  EXPECT_EQ(cluster.network().stats("c", "a").delivered, before);
}

// The cluster id identifies a node of the cluster, so the node's address may change.
TEST(MovedNode, StillCountsForQuorums) {
  simulated_cluster cluster{{.nodes = 3, .seed = test_seed()}, record_counter_service()};
  ASSERT_TRUE(cluster.transfer_leadership("c"));
  cluster.world().play({{{0s, 3s, fault_kind::change_address, {"a"}}}, 3s});
  cluster.advance(2s);
  cluster.node("b").crash();
  ASSERT_TRUE(cluster.wait_for_leader_among({"a", "c"}));
  EXPECT_GT(adds_at_c(cluster, 500ms), 0);
}

TEST(ForeignCluster, CausesNoLostWritesUnderRandomFaults) {
  sweep({.nodes = 3, .fault_duration = 5s}, 5, [](cluster_options options) {
    generator_options recipe{.level = intensity::rough, .length = options.fault_duration};
    recipe.weights[fault_kind::foreign_cluster] = recipe.weights[fault_kind::change_address] = 8;
    if (!options.plan) options.plan = fault_plan{{}, options.fault_duration, recipe};
    simulated_cluster cluster{options, record_counter_service()};
    std::vector<call_result<Total>> calls;
    cluster.run_every(50ms, [&] {
      const auto& at = cluster.nodes()[calls.size() % cluster.nodes().size()];
      calls.push_back(cluster.client_at(at).call<Add, Total>(one_visitor));
      return calls.size() < 100;
    });
    cluster.run_safety_phase();
    cluster.run_liveness_phase();
    cluster.advance(6s);
    auto total =
        cluster.client_at("a").call<Get, Total>([](Get::Builder get) { get.setName("visitors"); });
    cluster.advance(1s);
    ASSERT_TRUE(total.done()) << total.error_message();
    const auto acknowledged = std::ranges::count_if(calls, [](const auto& c) { return c.done(); });
    EXPECT_GE(total.reply().getValue(), acknowledged);
    EXPECT_LE(total.reply().getValue(), std::ssize(calls));
  });
}

}  // namespace
}  // namespace understudy
