// Tests durability, and replicas whose disks are lost, restored from a backup, or full.
#include "tests/actors/replication/leaderless/cluster_fixture.hpp"

namespace understudy::leaderless {
namespace {

using namespace std::chrono_literals;

TEST(LeaderlessDisks, AcknowledgedWritesSurviveAPowerLossOfAllNodes) {
  for_each_seed(1, 10, [](std::uint64_t seed) {
    simulated_cluster cluster{leaderless_options(5, seed), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    increment_load load{cluster, cluster.nodes()};
    cluster.advance(50ms + seed * 450us);
    for (const auto& node : cluster.nodes()) cluster.node(node).crash();
    load.stop();
    for (const auto* node : {"b", "c", "e"}) cluster.node(node).start();
    load.expect_total_at("e");
  });
}

TEST(LeaderlessDisks, AnEntryInAPeersMemoryDoesNotCountForTheWriteQuorum) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  const auto write = begin_add(cluster, "a", "x");
  cluster.advance(1s);
  EXPECT_FALSE(write.completed());
  cluster.node("b").disk().unhang();
  EXPECT_EQ(value_of(cluster, write), 1);
}

TEST(LeaderlessDisks, AGracefulStopWaitsUntilThePeersHaveStoredTheLastEntry) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().hang();
  add(cluster, "a", "x", one_replica);
  cluster.node("a").request_stop();
  const auto stopped = [&] { return !cluster.node("a").running(); };
  EXPECT_FALSE(cluster.advance_until(stopped, 200ms));
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().unhang();
  EXPECT_TRUE(cluster.advance_until(stopped, 300ms));
  EXPECT_EQ(get(cluster, "c", "x"), 1);
}

/// Stores the counter "x" on a and b only, and then cuts the power of both nodes.
void write_without_c_and_crash(simulated_cluster& cluster) {
  cluster.network().isolate({"c"});
  add(cluster, "a", "x");
  for (const auto* node : {"a", "b"}) cluster.node(node).crash();
  cluster.network().heal();
}

/// Expects that b, which has lost "x", forms no quorum with c until a has returned.
void expect_b_to_wait_for_a(simulated_cluster& cluster) {
  cluster.advance(2s);
  EXPECT_FALSE(is_serving(cluster, "b"));
  EXPECT_EQ(outcome_of(cluster, begin_get(cluster, "c", "x")),
            "rejected: 2 of 3 replicas needed, 1 reachable");
  cluster.node("a").start();
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.node("a").crash();
  EXPECT_EQ(get(cluster, "c", "x"), 1);
}

TEST(LeaderlessDisks, AnEmptyReplicaCountsOnlyAfterMergingWithBothPeers) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  write_without_c_and_crash(cluster);
  cluster.node("b").restart_empty();
  expect_b_to_wait_for_a(cluster);
}

// Node a may have last heard that c is new, and then hears the same from b.
TEST(LeaderlessDisks, AnOldReplyFromTheFirstStartFormsNoEmptyQuorum) {
  int writes = 0;
  for (auto cut_at = 0ms; cut_at < 100ms; cut_at += 4ms) {
    simulated_cluster cluster{leaderless_options(3), record_counter_service};
    cluster.advance(cut_at);
    cluster.network().isolate({"a"});
    if (outcome_of(cluster, begin_add(cluster, "b", "x")) != "done") continue;
    ++writes;
    cluster.node("c").crash();
    cluster.node("b").restart_empty();
    cluster.network().heal();
    cluster.advance(2s);
    EXPECT_NE(outcome_of(cluster, begin_get(cluster, "a", "x")), "done") << cut_at.count();
  }
  EXPECT_GT(writes, 0);
}

// Node c has never seen the newer state of b, so only the file metadata reveals the restore.
TEST(LeaderlessDisks, FilesFromABackupCountAsALostDisk) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "a", "before");
  ASSERT_TRUE(converges(cluster));
  const auto backup = cluster.node("b").disk().back_up();
  write_without_c_and_crash(cluster);
  cluster.node("b").disk().restore(backup, /*copied=*/true);
  cluster.node("b").start();
  expect_b_to_wait_for_a(cluster);
}

// The restored image looks intact, but a and c remember that b had stored "x".
TEST(LeaderlessDisks, PeersDetectARolledBackDisk) {
  int detected = 0;
  for_each_seed(1, 10, [&detected](std::uint64_t seed) {
    simulated_cluster cluster{leaderless_options(3, seed), record_counter_service};
    ASSERT_TRUE(wait_until_serving(cluster));
    const auto backup = cluster.node("b").disk().back_up();
    add(cluster, "a", "x");
    cluster.advance(200ms);
    cluster.node("b").crash();
    cluster.node("b").disk().restore(backup, /*copied=*/false);
    cluster.network().isolate({"b"});
    cluster.node("b").start();
    cluster.advance(1s);
    cluster.network().heal();
    cluster.advance(1s);
    ASSERT_TRUE(wait_until_serving(cluster));
    EXPECT_EQ(get(cluster, "b", "x", {read_policy::kind::local}), 1);
    detected += was_logged(cluster, "b may have lost durable entries") ? 1 : 0;
  });
  EXPECT_GT(detected, 0) << "b may catch up before the report arrives, but not in every run";
}

TEST(LeaderlessDisks, TheLossOfAMajorityOfTheDisksIsLogged) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  add(cluster, "a", "x");
  cluster.advance(50ms);
  EXPECT_FALSE(was_logged(cluster, "a majority of the disks"));
  for (const auto* node : {"a", "b"}) cluster.node(node).crash();
  for (const auto* node : {"a", "b"}) cluster.node(node).restart_empty();
  ASSERT_TRUE(wait_until_serving(cluster, 3, 10s));
  EXPECT_TRUE(was_logged(cluster, "a majority of the disks"));
}

TEST(LeaderlessDisks, AReplicaThatInstallsASnapshotFailsNoRequest) {
  simulated_cluster cluster{leaderless_options(4), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.node("a").kill();
  for (int i = 0; i < 100; ++i) add(cluster, "b", std::string(20'000, 'n'));
  cluster.advance(1s);
  increment_load load{cluster, {"d"}};
  cluster.node("a").start();
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.advance(1s);
  load.stop();
  EXPECT_TRUE(was_logged(cluster, "a installed a snapshot"));
  EXPECT_EQ(load.first_error(), "");
  load.expect_total_at("a");
}

TEST(LeaderlessDisks, RestoredReplicasWithCompactedLogsExchangeSnapshots) {
  simulated_cluster cluster{leaderless_options(2), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster, 2));
  cluster.network().isolate({"a"});
  for (const auto& node : cluster.nodes()) {
    add(cluster, node, "x", one_replica);
    for (int i = 0; i < 100; ++i) add(cluster, node, std::string(20'000, 'n'), one_replica);
    cluster.advance(1s);
    cluster.node(node).crash();
    cluster.node(node).disk().restore(cluster.node(node).disk().back_up(), /*copied=*/true);
    cluster.node(node).start();
  }
  cluster.network().heal();
  ASSERT_TRUE(wait_until_serving(cluster, 2, 20s));
  EXPECT_TRUE(was_logged(cluster, "installed a snapshot"));
  EXPECT_EQ(get(cluster, "a", "x"), 2);
}

TEST(LeaderlessDisks, AReplicaThatOnePeerCannotHearFetchesNoSnapshot) {
  simulated_cluster cluster{leaderless_options(3), record_counter_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.world().play({{{0s, 1h, fault_kind::cut_one_way, {"b", "a"}}}});
  for (int i = 0; i < 100; ++i) add(cluster, "c", std::string(20'000, 'n'));
  cluster.advance(10s);
  EXPECT_FALSE(was_logged(cluster, "cannot fetch the snapshot"));
}

TEST(LeaderlessDisks, OneFullDiskRejectsWritesOnlyIfTheQuorumNeedsThatDisk) {
  simulated_cluster cluster{leaderless_options(3), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  cluster.node("b").disk().capacity(1);
  for (int i = 0; i < 300; ++i)
    ASSERT_EQ(run_command(cluster, "a", {"SET", "k", std::string(2000, '.')}), "OK");
  EXPECT_EQ(run_command(cluster, "b", {"SET", "k", "1"}), "OK");
  cluster.node("c").kill();
  cluster.advance(1s);
  EXPECT_THAT(run_command(cluster, "a", {"SET", "k", "2"}), testing::HasSubstr("no space left"));
}

TEST(LeaderlessDisks, DeletesWorkOnFullDisksUntilTheReserveIsExhausted) {
  simulated_cluster cluster{leaderless_options(3), kv::make_service};
  ASSERT_TRUE(wait_until_serving(cluster));
  std::vector<std::string> command{"MSET"};
  for (int i = 0; i < 1000; ++i) command.insert(command.end(), {"k" + std::to_string(i), "1"});
  ASSERT_EQ(run_command(cluster, "a", command), "OK");
  for (const auto* node : {"b", "c"}) cluster.node(node).disk().capacity(1);
  const std::string padding(1000, '.');
  std::string reply;  // The first write that finds no space may have an unknown outcome.
  for (int i = 0; i < 1000 && !reply.starts_with("no space left"); ++i)
    reply = run_command(cluster, "a", {"SET", "k", padding});
  EXPECT_THAT(reply, testing::HasSubstr("reads and deletes still work"));
  int deleted = 0;
  for (; deleted < 999; ++deleted) {
    reply = run_command(cluster, "a", {"DEL", "k" + std::to_string(deleted), padding});
    if (reply != "1") break;
  }
  EXPECT_GT(deleted, 0);
  EXPECT_THAT(reply, testing::HasSubstr("not even for deletes"));
  EXPECT_EQ(run_command(cluster, "a", {"GET", "k999"}), "1");
}

}  // namespace
}  // namespace understudy::leaderless
