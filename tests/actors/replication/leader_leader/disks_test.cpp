// Tests recovery from disk loss, disk rollback and log corruption, and catch-up by snapshot after
// log compaction.
#include "runtime/node/cluster/cluster_identity.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"
#include "tests/support/simulated_console.hpp"
#include "tests/support/soak.hpp"

#include <gmock/gmock.h>

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

// Node b's disk is rolled back to before writes 3 to 5, which a and c have applied. Node b must
// write under a new origin, because the next sequence numbers of the old origin are already in use.
TEST(LeaderLeaderDisks, NodeRecoversOwnWritesFromPeersAfterDiskRollback) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 1; i <= 2; ++i) add_now(cluster, "b", std::to_string(i));
    cluster.advance(1s);
    const auto then = cluster.node("b").disk().back_up();
    for (int i = 3; i <= 5; ++i) add_now(cluster, "b", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("b").crash();
    cluster.node("b").disk().restore(then, seed % 2 == 0);
    cluster.node("b").start();
    ASSERT_TRUE(all_lead(cluster));
    add_now(cluster, "b", "6");
    ASSERT_TRUE(agree(cluster));
    for (int i = 1; i <= 6; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
  });
}

// Node b restarts after a disk rollback while isolated. The new writes of b must not reuse the dots
// of writes 3 to 5, which the rollback removed from b's disk.
TEST(LeaderLeaderDisks, NodeWritesUnderAnotherOriginAfterDiskRollback) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  for (int i = 1; i <= 2; ++i) add_now(cluster, "b", std::to_string(i));
  const auto then = cluster.node("b").disk().back_up();
  for (int i = 3; i <= 5; ++i) add_now(cluster, "b", std::to_string(i));
  ASSERT_TRUE(agree(cluster));
  cluster.node("b").crash();
  cluster.node("b").disk().restore(then, false);
  cluster.network().isolate({"b"});
  cluster.node("b").start();
  ASSERT_TRUE(all_lead(cluster));
  for (int i = 6; i <= 7; ++i) add_now(cluster, "b", std::to_string(i));
  cluster.network().heal();
  ASSERT_TRUE(agree(cluster));
  for (int i = 1; i <= 7; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
}

// A node with an empty data directory serves no requests until the node has caught up with the
// peers. Otherwise clients would see existing records as missing.
TEST(LeaderLeaderDisks, EmptyNodeServesOnlyAfterCatchingUp) {
  for_each_seed(1, 20, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 10; ++i) add_now(cluster, "a", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.network().isolate({"c"});
    cluster.node("c").restart_empty();
    cluster.advance(5s);
    EXPECT_FALSE(leads(cluster, "c")) << "an empty node must not serve before catching up";
    cluster.network().heal();
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 10; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
  });
}

// While c is down, the peers write far more than the change logs retain, so c must catch up from a
// snapshot. Node c then restarts with an empty disk and needs a second snapshot.
TEST(LeaderLeaderDisks, NodeBehindTheRetainedLogCatchesUpFromASnapshot) {
  for_each_seed(1, test::soak_seeds(3), [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    add_now(cluster, "c", "before");
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    writers clients{cluster, 10ms, 2000};
    cluster.advance(15s);
    cluster.node("c").start();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "c"); }, 5s));
    cluster.advance(2s);
    clients.end();
    ASSERT_TRUE(agree(cluster, 10s));
    cluster.node("c").restart_empty();
    ASSERT_TRUE(all_lead(cluster, 10s));
    ASSERT_TRUE(agree(cluster, 10s));
    clients.expect_all_at("c");
    cluster.node("c").restart();  // Recovers from the installed snapshot.
    ASSERT_TRUE(all_lead(cluster));
    ASSERT_TRUE(agree(cluster));
    EXPECT_EQ(value_at(cluster, "c", "before"), 1);
  });
}

// The disk of an empty node is too small for the snapshot. The node serves no requests, and catches
// up once space is available.
TEST(LeaderLeaderDisks, NodeWaitsForDiskSpaceToInstallASnapshot) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  writers clients{cluster, 10ms, 2000};
  cluster.advance(10s);
  clients.end();
  cluster.advance(6s);
  cluster.node("c").disk().capacity(1u << 20);
  cluster.node("c").restart_empty();
  cluster.advance(20s);
  EXPECT_FALSE(leads(cluster, "c"));
  cluster.node("c").disk().heal();
  ASSERT_TRUE(all_lead(cluster, 20s));
  ASSERT_TRUE(agree(cluster, 10s));
  EXPECT_LT(cluster.node("c").disk().used_bytes(), 64u << 20)
      << "disk usage suggests that the snapshot was stored repeatedly";
  clients.expect_all_at("c");
}

// While the disk of node a is full, its clients write through a peer, and node a misses the writes.
TEST(LeaderLeaderDisks, ClientsReturnToAFullDiskOnlyOnceItHasCaughtUp) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.node("a").disk().capacity(1);
  writers clients{cluster, 10ms, 2000};
  cluster.advance(3s);
  clients.end();
  add_now(cluster, "a", "x");
  cluster.node("a").disk().heal();
  for (int i = 0; i < 3000; ++i, cluster.advance(1ms)) ASSERT_EQ(value_at(cluster, "a", "x"), 1);
  cluster.network().isolate({"a"});
  add_now(cluster, "a", "x");
}

// Node d joins under write load.
TEST(LeaderLeaderDisks, AddedNodeCatchesUpAndAcceptsWrites) {
  for_each_seed(1, test::soak_seeds(10), [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    writers clients{cluster};
    cluster.advance(1s);
    cluster.join("d");
    ASSERT_TRUE(cluster.wait_for_moves());
    ASSERT_TRUE(all_lead(cluster));
    add_now(cluster, "d", "by d");
    clients.end();
    cluster.advance(6s);
    ASSERT_TRUE(agree(cluster));
    clients.expect_all_at("d");
    EXPECT_EQ(value_at(cluster, "a", "by d"), 1);
  });
}

// Node a writes while isolated and restarts, and then the network partition heals. The previous
// incarnation of a produces no more entries, so the peers request the missing entries as soon as
// the peers detect the gap.
TEST(LeaderLeaderDisks, EntriesOfAPreviousIncarnationAreFetchedImmediately) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    cluster.network().isolate({"a"});
    add_now(cluster, "a", "x");
    cluster.node("a").restart();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "a"); }, 5s));
    cluster.network().heal();
    EXPECT_TRUE(agree(cluster, 250ms));
  });
}

TEST(LeaderLeaderDisks, TheVerdictHasTheErrorOfAFailingReplica) {
  simulated_cluster cluster{leaders(1, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  add_now(cluster, "a", "x");
  cluster.node("a").disk().fail_writes();
  (void)add(cluster, "a", "x");
  simulated_console console{cluster.world(), simulated_config("counter")};
  for (int i = 0; i < 500 && !console.finds(finding_code::actor_failing); ++i)
    cluster.advance(10ms);
  EXPECT_THAT(console.status(), testing::ContainsRegex("on a keeps failing: .*input/output error"));
}

/// Overwrites the cluster id on the disk of `node`, as if a volume from another cluster with the
/// same name had been mounted.
void put_into_another_cluster(simulated_cluster& cluster, const std::string& node) {
  auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(node).disk()));
  ASSERT_TRUE(store_cluster_id(*disk, {7}));
}

// Node c has the data directory of another cluster. Once c can reach a and b, c must not serve that
// data, regardless of the order in which the nodes start.
TEST(LeaderLeaderDisks, DataOfAnotherClusterIsNotServed) {
  for (const bool before : {false, true}) {
    simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    cluster.advance(5s);
    cluster.node("c").crash();
    put_into_another_cluster(cluster, "c");
    if (before)
      for (const auto* node : {"a", "b"}) cluster.node(node).crash();
    cluster.node("c").start();
    cluster.advance(5s);
    EXPECT_EQ(leads(cluster, "c"), before) << "c can detect the mismatch only if a peer is running";
    for (const auto* node : {"a", "b"}) cluster.node(node).start();
    cluster.advance(5s);
    EXPECT_FALSE(leads(cluster, "c"));
    for (const auto* node : {"a", "b"}) EXPECT_TRUE(leads(cluster, node));
  }
}

// When two nodes have different cluster ids, either node could be the foreign node.
TEST(LeaderLeaderDisks, ForeignNodeDoesNotStopAServingNode) {
  simulated_cluster cluster{leaders(2, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.advance(5s);
  cluster.node("b").crash();
  put_into_another_cluster(cluster, "b");
  cluster.node("b").start();
  cluster.advance(5s);
  EXPECT_TRUE(leads(cluster, "a"));
  cluster.node("a").restart();
  cluster.advance(5s);
  EXPECT_TRUE(leads(cluster, "a"));
}

// The files of a test cluster name the address of c, whose own peers are down.
TEST(LeaderLeaderDisks, AForeignMajorityThatConnectsDoesNotStopANode) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  cluster.advance(5s);
  for (const auto* node : {"a", "b"}) cluster.node(node).crash();
  cluster.world().play({{{0s, 20s, fault_kind::foreign_cluster, {"c"}}}, 20s});
  cluster.advance(1s);
  cluster.node("c").restart();
  cluster.advance(10s);
  EXPECT_TRUE(leads(cluster, "c"));
}

// The change log of c is corrupt. Node c sets the corrupt files aside and recovers as after a disk
// loss.
TEST(LeaderLeaderDisks, CorruptLogIsRebuiltFromPeers) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, i % 2 == 0 ? "a" : "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    damage_log(cluster, "c");
    cluster.node("c").start();
    ASSERT_TRUE(all_lead(cluster));
    EXPECT_TRUE(set_aside(cluster, "c"));
    ASSERT_TRUE(agree(cluster));
    for (int i = 0; i < 20; ++i) EXPECT_EQ(value_at(cluster, "c", std::to_string(i)), 1) << i;
  });
}

// Network partition {a, b} | {c}: the latest writes of c exist only in c's change log, in which
// older entries are corrupt. Recovery must preserve the latest writes.
TEST(LeaderLeaderDisks, UnreplicatedWritesAreRecoveredFromACorruptLog) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.network().isolate({"c"});
    cluster.advance(1s);
    for (int i = 10; i < 30; ++i) add_now(cluster, "c", std::to_string(i));
    cluster.node("c").crash();
    damage_log(cluster, "c");
    cluster.network().heal();
    if (seed % 2 == 0) cluster.node("b").crash();  // Node b restarts after c has recovered.
    cluster.node("c").start();
    ASSERT_TRUE(cluster.advance_until([&] { return leads(cluster, "c"); }, 5s));
    if (seed % 3 == 0) cluster.node("c").restart();
    cluster.advance(2s);
    for (int i = 0; i < 30; ++i)
      EXPECT_EQ(value_at(cluster, "a", std::to_string(i)), i < 10 || i >= 20 ? 1 : 2) << i;
    if (seed % 2 == 0) cluster.node("b").start();
    ASSERT_TRUE(all_lead(cluster));
    ASSERT_TRUE(agree(cluster));
    EXPECT_TRUE(set_aside(cluster, "c"));
  });
}

// The writes that only c had are lost with the start of its log. The second log has no such writes.
TEST(LeaderLeaderDisks, ARepairDeletesOnlyTheLogsThatThePeersHaveReplaced) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  auto& disk = cluster.node("c").disk();
  const auto write_and_repair = [&] {
    for (int i = 0; i < 20; ++i) add_now(cluster, "c", "x");
    cluster.advance(1s);
    cluster.node("c").crash();
    damage_log(cluster, "c");
    cluster.network().heal();
    cluster.node("c").start();
    cluster.advance(10s);
  };
  cluster.network().isolate({"c"});
  write_and_repair();
  const auto first = disk.list(std::string{log_files} + ".damaged");
  write_and_repair();
  write_and_repair();
  EXPECT_EQ(disk.list(std::string{log_files} + ".damaged"), first);
  EXPECT_TRUE(disk.is_directory(std::string{log_files} + ".damaged-2"));
  EXPECT_FALSE(disk.is_directory(std::string{log_files} + ".damaged-3"));
}

// All change logs are corrupt, so no node can send a snapshot. No node sets a log aside until one
// peer has an intact log again.
TEST(LeaderLeaderDisks, CorruptLogsAreKeptUntilAPeerHasAnIntactLog) {
  simulated_cluster cluster{leaders(3, test_seed()), record_counter_service};
  ASSERT_TRUE(all_lead(cluster));
  for (int i = 0; i < 20; ++i) add_now(cluster, "a", std::to_string(i));
  ASSERT_TRUE(agree(cluster));
  for (const auto& node : cluster.nodes()) cluster.node(node).crash();
  const auto sound = cluster.node("a").disk().back_up();
  for (const auto& node : cluster.nodes()) damage_log(cluster, node);
  for (const auto& node : cluster.nodes()) cluster.node(node).start();
  cluster.advance(60s);
  for (const auto& node : cluster.nodes()) {
    EXPECT_FALSE(leads(cluster, node));
    EXPECT_FALSE(set_aside(cluster, node));
  }
  cluster.node("a").crash();
  cluster.node("a").disk().restore(sound, true);
  cluster.node("a").start();
  ASSERT_TRUE(all_lead(cluster));
  ASSERT_TRUE(agree(cluster));
  EXPECT_EQ(value_at(cluster, "c", "7"), 1);
}

// Simulates a faulty bus: every read returns flipped bits at a different position, but the data on
// disk is intact.
TEST(LeaderLeaderDisks, TransientReadErrorsDoNotDiscardTheLog) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(3, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    for (int i = 0; i < 20; ++i) add_now(cluster, "c", std::to_string(i));
    ASSERT_TRUE(agree(cluster));
    cluster.node("c").crash();
    cluster.node("c").disk().flip_bits_on_read();
    cluster.node("c").start();
    cluster.advance(5s);
    EXPECT_FALSE(set_aside(cluster, "c"));
    cluster.node("c").disk().heal();
    ASSERT_TRUE(all_lead(cluster, 30s));
    ASSERT_TRUE(agree(cluster));
  });
}

// If the sender crashes during a snapshot transfer, the receiver must discard the partial snapshot.
TEST(LeaderLeaderDisks, ReceiverSurvivesSenderCrashDuringSnapshotTransfer) {
  for_each_seed(1, test::soak_seeds(10), [](std::uint64_t seed) {
    simulated_cluster cluster{leaders(2, seed), record_counter_service};
    ASSERT_TRUE(all_lead(cluster));
    cluster.node("b").crash();
    writers clients{cluster, 10ms, 2000};
    cluster.advance(10s);
    cluster.node("b").start();
    cluster.advance(300ms + seed * 20ms);
    cluster.node("a").crash();
    cluster.advance(3s);
    EXPECT_TRUE(leads(cluster, "b")) << "b must continue to serve from local state";
    cluster.node("a").start();
    cluster.advance(3s);
    clients.end();
    ASSERT_TRUE(all_lead(cluster));
    ASSERT_TRUE(agree(cluster, 10s));
    clients.expect_all_at("b");
  });
}

}  // namespace
}  // namespace understudy::leader_leader
