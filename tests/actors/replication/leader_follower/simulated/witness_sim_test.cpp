// Tests witnesses in a simulated cluster. A witness votes and counts towards the quorum but stores
// no records. sweep_test.cpp covers random faults.
#include "actors/replication/leader_follower/open_store.hpp"
#include "actors/replication/leader_follower/recovery/recovery_state.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

cluster_options with_a_witness() {
  return {.seed = test_seed(), .witnesses = 1};
}

// Nodes a and b are full replicas, and node c is the witness.
class Witness : public testing::Test {
 protected:
  explicit Witness(const replica_limits& limits = small_segments(),
                   const cluster_options& how = with_a_witness())
      : cluster{how, limits} {}
  void SetUp() override {
    ASSERT_TRUE(cluster.wait_for_leader(3s));
    other = cluster.leader() == "a" ? "b" : "a";
    cluster.start_clients();
    cluster.sim().run_for(1s);
  }
  call_result<Register> read(const std::string& at, const read_policy& how) {
    return cluster.cluster().client_at(at).call<Read, Register>(
        [](Read::Builder what) { what.setKey("list"); }, {.reads = how});
  }
  void append_one() {
    auto call = cluster.cluster().client_at("c").call<AppendOnce, Register>([](auto what) {
      what.setKey("list");
      what.setItem(77'000);
    });
    cluster.sim().run_for(1s);
    ASSERT_TRUE(call.done()) << call.error_message();
  }
  bool makes_progress(duration limit = 3s) {
    const auto before = cluster.work().history.count(outcome_kind::done);
    return cluster.sim().run_until(
        [&] { return cluster.work().history.count(outcome_kind::done) > before + 20; }, limit);
  }
  const inspectable& replica_of(const std::string& node) {
    return *cluster.sim().node(node).replicas().front();
  }
  std::uint64_t log_bytes(const std::string& node) {
    const auto& log = *open(node).log;
    std::uint64_t sum = 0;
    (void)log.replay(log.first_index(), log.last_index(),
                     [&](const log_entry& entry) { sum += entry.bytes->size(); });
    return sum;
  }
  std::uint64_t records_of(const std::string& node) { return open(node).state->size(); }
  /// Hangs the leader's disk, then crashes and restarts the leader, which loses the entries that
  /// were not yet written.
  void crash_with_unwritten_entries(const std::string& leader) {
    auto& node = cluster.sim().node(leader);
    node.disk().hang();
    cluster.sim().run_for(200ms);
    node.crash();
    node.disk().unhang();
    node.start();
  }
  bool is_marked_as_witness(const std::string& node) {
    auto found = load_recovery_state(*cluster.disk_of(node), "lists/MANIFEST");
    return found && found->witness;
  }
  std::uint64_t reached(coverage_point what) { return cluster.sim().coverage().count(what); }

  sim_cluster cluster;
  std::string other;  ///< The follower that is a full replica.

 private:
  /// Kills the node and opens its store from disk.
  const replica_store& open(const std::string& node) {
    auto& kept = opened_[node];
    if (kept) return *kept;
    auto ports = cluster.sim().node(node).context()->ports;
    cluster.sim().node(node).kill();
    ports.disk = cluster.disk_of(node);
    auto opened = open_store(ports, "lists/log");
    if (!opened) throw std::runtime_error{opened.error().text};
    kept = std::move(*opened);
    kept->commit_up_to(kept->log->last_index());
    return *kept;
  }

  std::map<std::string, std::unique_ptr<replica_store>> opened_;
};

TEST_F(Witness, StoresEveryEntryButNoRecords) {
  cluster.work().stopped = true;
  cluster.sim().run_for(1s);
  EXPECT_TRUE(is_marked_as_witness("c"));
  EXPECT_FALSE(is_marked_as_witness(other));
  EXPECT_EQ(replica_of("c").view().commit_index, replica_of(other).view().commit_index);
  EXPECT_GT(replica_of("c").view().commit_index.value, 20u);
  EXPECT_EQ(records_of("c"), 0u);
  EXPECT_GT(records_of(other), 0u);
  EXPECT_LT(log_bytes("c"), log_bytes(other) / 2);
}

// The leader fails, and the witness elects the other replica. Then that replica fails too.
TEST_F(Witness, HelpsElectRemainingFullReplica) {
  cluster.sim().node(cluster.leader()).kill();
  ASSERT_TRUE(cluster.wait_for_leader(3s));
  EXPECT_EQ(cluster.leader(), other);
  EXPECT_TRUE(makes_progress());
  cluster.sim().node(other).kill();
  cluster.sim().run_for(10s);
  EXPECT_EQ(cluster.leader(), "") << "a witness must never lead";
  cluster.heal_and_expect_progress();
  cluster.finish();
}

// The other replica is down and misses entries that the leader commits with the witness.
TEST_F(Witness, DoesNotVoteForReplicaLackingCommittedEntries) {
  const auto leader = cluster.leader();
  cluster.sim().node(other).kill();
  ASSERT_TRUE(makes_progress());
  cluster.sim().node(leader).kill();
  cluster.sim().node(other).start();
  cluster.sim().run_for(10s);
  EXPECT_EQ(cluster.leader(), "");
  cluster.sim().node(leader).start();
  ASSERT_TRUE(cluster.wait_for_leader(3s));
  EXPECT_EQ(cluster.leader(), leader);
  cluster.heal_and_expect_progress();
  cluster.finish();
}

// The other replica is down. If the witness received an entry before the entry was durable on the
// leader, a crash would leave no electable replica. Found by seed 11 of FiveStormEverything.
TEST_F(Witness, ReceivesEntryOnlyOnceDurableOnFullReplica) {
  const auto leader = cluster.leader();
  cluster.sim().node(other).kill();
  ASSERT_TRUE(makes_progress());
  crash_with_unwritten_entries(leader);
  EXPECT_TRUE(cluster.wait_for_leader(3s));
  cluster.heal_and_expect_progress();
  cluster.finish();
}

// A witness has no records, so it cannot serve even stale reads.
TEST_F(Witness, ForwardsReads) {
  append_one();
  for (const auto& how : {read_policy{.mode = read_policy::kind::local},
                          read_policy{.mode = read_policy::kind::bounded, .staleness = 10s}}) {
    auto asked = read("c", how);
    cluster.sim().run_for(200ms);
    ASSERT_TRUE(asked.done()) << asked.error_message();
    EXPECT_EQ(asked.reply().getItems().size(), 1u);
  }
  cluster.sim().node(cluster.leader()).kill();
  cluster.sim().node(other).kill();
  auto alone = read("c", {.mode = read_policy::kind::local});
  cluster.sim().run_for(6s);
  EXPECT_EQ(alone.outcome(), outcome_kind::rejected) << "no full replica is up";
}

// A node with an empty disk does not yet know that it is a witness. Found by seed 1 of
// FiveStormWitnessReads.
TEST_F(Witness, DoesNotServeReadReceivedBeforeLearningItsRole) {
  append_one();
  cluster.sim().node("c").restart_empty();
  std::vector<call_result<Register>> all;
  for (int i = 0; i < 500; ++i) {
    all.push_back(read("c", {.mode = read_policy::kind::bounded, .staleness = 15ms}));
    cluster.sim().run_for(1ms);
  }
  ASSERT_TRUE(is_marked_as_witness("c"));
  cluster.sim().run_for(6s);
  std::size_t answered = 0;
  for (auto& each : all) {
    if (!each.done()) continue;
    ++answered;
    ASSERT_EQ(each.reply().getItems().size(), 1u);
  }
  EXPECT_GT(answered, 100u);
}

// A witness's log has the same indexes and epochs as a full replica's log, so log matching alone
// cannot detect the missing data.
TEST_F(Witness, DirectoryCannotBeReusedForFullReplica) {
  auto& replica = cluster.sim().node(other);
  auto& witness = cluster.sim().node("c");
  replica.kill();
  witness.kill();
  replica.disk().restore(witness.disk().back_up(), /*copied=*/false);
  for (auto* each : {&replica, &witness}) each->start();
  EXPECT_TRUE(cluster.sim().run_until(
      [&] { return reached(coverage_point::witness_directory_mismatch) > 0; }, 5s));
  EXPECT_TRUE(is_marked_as_witness(other));
}

TEST_F(Witness, IsReplacedByANodeThatJoinsAsAWitness) {
  auto& nodes = cluster.cluster();
  nodes.node("c").crash();
  nodes.join("d", {}, /*as_witness=*/true);
  nodes.set_membership("c", node_membership::leaving);
  ASSERT_TRUE(nodes.wait_for_moves());
  EXPECT_EQ(nodes.members(), (std::vector<std::string>{"a", "b", "d"}));
  EXPECT_TRUE(is_marked_as_witness("d"));
  nodes.node(cluster.leader()).kill();
  ASSERT_TRUE(cluster.wait_for_leader(3s));
  EXPECT_TRUE(makes_progress());
  EXPECT_EQ(records_of("d"), 0u);
}

TEST_F(Witness, IsReplacedByAFullReplicaThatGetsTheRecords) {
  auto& nodes = cluster.cluster();
  nodes.join("d");
  nodes.set_membership("c", node_membership::leaving);
  ASSERT_TRUE(nodes.wait_for_moves());
  EXPECT_EQ(nodes.members(), (std::vector<std::string>{"a", "b", "d"}));
  EXPECT_GT(records_of("d"), 0u);
}

class WitnessWithCompactedLog : public Witness {
 protected:
  WitnessWithCompactedLog() : Witness(tiny_snapshots()) {}
};

// The leader has compacted the entries that the witness lacks. The witness must receive a snapshot
// without the records.
TEST_F(WitnessWithCompactedLog, CatchesUpFromSnapshotWithoutRecords) {
  cluster.sim().node("c").kill();
  cluster.sim().run_for(5s);
  cluster.sim().node("c").start();
  ASSERT_TRUE(cluster.sim().run_until(
      [&] { return reached(coverage_point::witness_snapshot_sent) > 0; }, 3s));
  cluster.work().stopped = true;
  cluster.sim().run_for(2s);
  EXPECT_EQ(replica_of("c").view().commit_index, replica_of(other).view().commit_index);
  EXPECT_EQ(records_of("c"), 0u);
}

}  // namespace
}  // namespace understudy::test
