// Tests the command `recover` in simulation. Partition i starts on the nodes i to i + 2, and the
// metadata group on a, b and c.
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/actors/cluster/repair/operated_cluster.hpp"
#include "tests/support/soak.hpp"

namespace understudy::repair_test {
namespace {

class ForcedRecovery : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, ForcedRecovery, all_patterns);

void lose(operated_cluster& run, const std::vector<std::string>& names) {
  run.crash(names);
  run.world.run_for(4s);
}

TEST_P(ForcedRecovery, StopsAReturningMajorityAndGrowsBackToThreeNodes) {
  operated_cluster run{options_for(GetParam(), 3, 2)};
  lose(run, {"a"});
  EXPECT_EQ(run.increment("b", 2), counters);
  run.crash({"b", "c"});
  run.node("a").start();
  ASSERT_EQ(run.await_status("recover --lost b,c", 10s), "");
  ASSERT_THAT(run.console.recover({"b", "c"}),
              HasSubstr("ARE LOST, even if they were acknowledged"));
  EXPECT_EQ(run.increment("a", 2), counters);
  EXPECT_EQ(run.console.recover({"b", "c"}), "no group lacks a majority");
  if (GetParam() != replication_pattern::leader_leader) {
    EXPECT_EQ(run.await_status("degraded: courier has partitions with fewer than 3 replicas", 5s),
              "");
  }

  for (const auto* name : {"b", "c"}) run.node(name).start();
  run.world.run_for(5s);
  for (const auto* name : {"b", "c"})
    ASSERT_THAT(run.node(name).exit_message(), HasSubstr("was removed from the cluster"));
  for (const auto* name : {"d", "e"}) run.operations.join(name, {}, false);
  ASSERT_EQ(run.settle(), "");
  lose(run, {"a"});
  EXPECT_EQ(run.increment("d", 3), counters);
}

TEST_P(ForcedRecovery, KeepsTheDataOfAllSurvivors) {
  operated_cluster run{options_for(GetParam(), 6, 6)};
  lose(run, {"a", "b"});
  const auto plan = run.console.recover({"a", "b"});
  EXPECT_THAT(plan, HasSubstr("The metadata group continues"));
  EXPECT_THAT(plan, Not(HasSubstr("courier/1")));
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(run.await_healthy(), "");
  lose(run, {"c"});
  EXPECT_EQ(run.increment("d", 2), counters);
}

TEST_P(ForcedRecovery, RepairsTheGroupsOfRunningNodesThatLostTheirDisks) {
  for (const auto& wiped : {std::pair{"a", "b"}, {"b", "c"}, {"a", "c"}}) {
    SCOPED_TRACE(std::string{wiped.first} + wiped.second);
    operated_cluster run{options_for(GetParam(), 3, 2)};
    for (const auto* name : {wiped.first, wiped.second}) run.node(name).restart_empty();
    run.world.run_for(20s);
    const auto verdict = run.console.verdict();
    const bool is_raft = GetParam() == raft_pattern;
    EXPECT_EQ(verdict.level, is_raft ? health_level::unavailable : health_level::degraded);
    EXPECT_THAT(verdict.reason, HasSubstr("has lost its quorum"));
    EXPECT_THAT(verdict.next_step, HasSubstr("recover"));
    for (const auto& name : run.world.nodes())
      EXPECT_EQ(run.console.unready_reason(name).empty(), !is_raft) << name;
    ASSERT_THAT(run.console.recover({}), HasSubstr("The metadata group continues"));
    ASSERT_EQ(run.settle(), "");
    ASSERT_EQ(run.await_healthy(), "");
    EXPECT_EQ(run.increment("b", 2), counters);
  }
}

TEST_P(ForcedRecovery, CanBeRepeatedAfterPowerLossesAtRandomMoments) {
  for_each_seed(1, test::soak_seeds(30), [](std::uint64_t) {
    auto options = options_for(GetParam(), 5, 2);
    options.replicas = 0;
    operated_cluster run{options};
    lose(run, {"a", "b", "e"});
    auto& random = run.world.random();
    for (const auto limit_ms : {20u, 400u, 1500u})
      run.world.after(1ms * static_cast<int>(random.next() % limit_ms),
                      [&] { run.node(random.next() % 2 ? "c" : "d").restart(); });
    (void)run.console.start_recovery({"a", "b", "e"});
    run.world.run_for(2s);
    ASSERT_THAT(run.console.recover({"a", "b", "e"}), Not(HasSubstr("ALL RECORDS")));
    ASSERT_EQ(run.settle(), "");
    EXPECT_EQ(run.increment("d", 2), counters);
  });
}

TEST(Recover, RefusesUnknownNamesRunningNodesAndSilentSurvivors) {
  operated_cluster run{options_for(raft_pattern, 4, 1)};
  lose(run, {"a", "b", "d"});
  const auto version = run.operations.view()->version;
  EXPECT_THAT(run.console.recover({"a", "x"}), HasSubstr("no node \"x\""));
  EXPECT_THAT(run.console.recover({"a", "b", "c", "d"}), HasSubstr("c is running"));
  EXPECT_THAT(run.console.recover({"a", "b"}), HasSubstr("no status from d"));
  EXPECT_EQ(run.operations.view()->version, version);
}

cluster_options five_voters() {
  auto options = options_for(raft_pattern, 5, 1);
  options.replicas = 0;
  return options;
}

/// Leaves two survivors, of which a has missed the last increment.
void lose_all_but_a_and(operated_cluster& run, const std::string& survivor) {
  lose(run, {"a"});
  ASSERT_EQ(run.increment("b", 2), counters);
  run.world.run_for(1s);
  for (const auto& name : run.world.nodes())
    if (name != survivor) run.node(name).crash();
  run.world.run_for(4s);
  run.node("a").start();
  run.world.run_for(2s);
}

TEST(Recover, KeepsTheBestLogOfAllSurvivors) {
  operated_cluster run{five_voters()};
  lose_all_but_a_and(run, "b");
  EXPECT_THAT(run.console.recover({"c", "d", "e"}), HasSubstr("continues with the log of b"));
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(run.increment("a", 3), counters);
}

TEST(Recover, NeverKeepsTheLogOfAWitness) {
  auto options = five_voters();
  options.witnesses = 1;
  operated_cluster run{options};
  lose_all_but_a_and(run, "e");
  EXPECT_THAT(run.console.start_recovery({"b", "c", "d"}),
              HasSubstr("continues with the log of a"));
  run.world.run_for(15s);
  EXPECT_EQ(run.increment("a", 2), counters);
  run.operations.join("f", {}, false);
  EXPECT_EQ(run.settle(), "");
}

TEST(Recover, DoesNotKeepADirectoryThatWasEmptiedMeanwhile) {
  operated_cluster run{five_voters()};
  lose_all_but_a_and(run, "b");
  (void)run.console.start_recovery({"c", "d", "e"});
  ASSERT_TRUE(run.world.run_until(
      [&] {
        return run.node("a").context()->view()->find_assignment("courier", 0)->surviving_disk != 0;
      },
      10s));
  run.node("b").restart_empty();
  run.world.run_for(15s);
  EXPECT_THAT(run.console.verdict().next_step, HasSubstr("recover"));
  EXPECT_THAT(run.console.recover({}), HasSubstr("continues with the log of a"));
  EXPECT_EQ(run.increment("a", 2), counters);
}

TEST(Recover, StartsAPartitionWithoutASurvivorEmpty) {
  for (const auto pattern : {raft_pattern, replication_pattern::leaderless}) {
    auto options = options_for(pattern, 4, 4);
    options.replicas = 1;
    operated_cluster run{options};
    lose(run, {"d"});
    EXPECT_EQ(run.console.recover({"d"}),
              "courier/3 has no surviving replica. ALL RECORDS ARE LOST.");
    ASSERT_EQ(run.settle(), "");
    const auto kept = run.increment("c", 2);
    EXPECT_GT(kept, 0);
    EXPECT_LT(kept, counters);
    EXPECT_EQ(run.increment("c", 2), counters - kept);
  }
}

class WipedReplicas : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, WipedReplicas, placed_patterns);

TEST_P(WipedReplicas, StartEmptyAfterARecoveryIfNoneHasData) {
  using name_list = std::vector<std::string>;
  for (const auto& wiped : {name_list{"d"}, name_list{"d", "e"}}) {
    SCOPED_TRACE(wiped.size());
    auto options = options_for(GetParam(), 5, 5);
    options.replicas = static_cast<std::uint32_t>(wiped.size());
    operated_cluster run{options};
    for (const auto& name : wiped) run.node(name).restart_empty();
    EXPECT_EQ(run.await_status("the command recover", 20s), "");
    EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3 has no surviving replica"));
    EXPECT_EQ(run.settle(), "");
    EXPECT_EQ(run.await_healthy(), "");
    const auto kept = run.increment("c", 2);
    EXPECT_GT(kept, 0);
    EXPECT_LT(kept, counters);
    EXPECT_EQ(run.increment("c", 2), counters - kept);
  }
}

// The operator has accepted one loss, and knows nothing of the next.
TEST_P(WipedReplicas, WaitForAnotherRecoveryAfterASecondLoss) {
  using name_list = std::vector<std::string>;
  for (const auto& wiped : {name_list{"d"}, name_list{"d", "e"}}) {
    auto options = options_for(GetParam(), 5, 5);
    options.replicas = static_cast<std::uint32_t>(wiped.size());
    operated_cluster run{options};
    for (const int loss : {1, 2}) {
      SCOPED_TRACE(testing::Message{} << wiped.size() << " replicas, loss " << loss);
      for (const auto& name : wiped) run.node(name).restart_empty();
      run.world.run_for(20s);
      ASSERT_EQ(run.console.verdict().level, health_level::unavailable) << run.console.status();
      EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3 has no surviving replica"));
      ASSERT_EQ(run.settle(), "");
      ASSERT_EQ(run.await_healthy(), "");
      run.add_to_all("c", 1);
    }
  }
}

// Until the end of the recovery is committed, node d would start empty after another loss too.
TEST(Recover, AcknowledgesNoWriteOfANewReplicaBeforeItsEndIsCommitted) {
  auto options = options_for(replication_pattern::leaderless, 5, 5);
  options.replicas = 1;
  operated_cluster run{options};
  run.node("d").restart_empty();
  ASSERT_EQ(run.await_status("the command recover", 20s), "");

  // Node d learns of the recovery, and is cut off before it can report its start.
  const auto is_recovering = [&] {
    return run.node("d").context()->view()->find_assignment("courier", 3)->is_recovering();
  };
  std::function<void()> cut_off = [&] {
    if (is_recovering())
      run.world.network().isolate({"d"});
    else
      run.world.after(1ms, [&] { cut_off(); });
  };
  cut_off();
  ASSERT_THAT(run.console.start_recovery({}), HasSubstr("courier/3"));
  run.world.run_for(2s);
  ASSERT_TRUE(is_recovering());
  for (const auto& each : run.add_to_all("d", 1)) EXPECT_FALSE(each.done());

  run.world.network().heal();
  run.world.run_for(5s);
  EXPECT_EQ(run.await_healthy(), "");
  for (const auto& each : run.add_to_all("d", 1)) EXPECT_TRUE(each.done());
}

TEST(Recover, AcceptsNoLossOfTheSurvivorWhileItsPartitionIsRebuilt) {
  auto options = options_for(replication_pattern::leaderless, 5, 5, {.bytes_per_second = 1u << 16});
  options.replicas = 2;
  operated_cluster run{options};
  run.fill(400);
  lose(run, {"e"});
  ASSERT_THAT(run.console.recover({"e"}), HasSubstr("courier/3 continues with the records of d"));
  run.world.run_for(2s);
  ASSERT_EQ(run.row(3).step, move_phase::copying);
  run.node("d").restart_empty();
  run.world.run_for(20s);
  EXPECT_EQ(run.console.verdict().level, health_level::unavailable) << run.console.status();

  // The joining node has no complete copy, so the operator must accept this loss too.
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3"));
  EXPECT_EQ(run.settle(), "");
  EXPECT_EQ(run.await_healthy(), "");
}

// The joining node sends its part of the entries back, which proves nothing about the others.
TEST(Recover, IsNeededAlthoughAWipedReplicaGetsSomeEntriesFromAJoiningNode) {
  auto options = options_for(replication_pattern::leaderless, 4, 4, {.bytes_per_second = 1u << 16});
  options.replicas = 1;
  options.configure = [base = options.configure](cluster_config& config) {
    base(config);
    config.log = {};  // The default keeps all entries, so that the move needs no snapshot.
  };
  operated_cluster run{options};
  run.fill(200);
  run.operations.set_membership("d", node_membership::draining);
  ASSERT_TRUE(run.world.run_until([&] { return run.row(3).is_moving(); }, 10s));
  run.world.run_for(3s);
  ASSERT_EQ(run.row(3).step, move_phase::copying);
  run.node("d").restart_empty();
  run.world.run_for(20s);
  EXPECT_THAT(run.console.verdict().reason, HasSubstr("no node has a complete copy of courier"));
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3 continues with the records of d"));
  EXPECT_EQ(run.settle(), "");
  EXPECT_EQ(run.await_healthy(), "");
}

TEST_P(WipedReplicas, CountAsNoSurvivorsInThePlan) {
  auto options = options_for(GetParam(), 5, 5);
  options.replicas = 2;
  operated_cluster run{options};
  run.node("d").restart_empty();
  lose(run, {"e"});
  const auto plan = run.console.recover({"e"});
  EXPECT_THAT(plan, HasSubstr("courier/3 has no surviving replica"));
  EXPECT_THAT(plan, HasSubstr("courier/4 continues with"));
  EXPECT_EQ(run.settle(), "");
  EXPECT_EQ(run.await_healthy(), "");
}

// Each of the two replicas would wait for the other's data forever.
TEST(Recover, NeedsTheOperatorIfOneReplicaIsEmptyAndTheOtherDamaged) {
  auto options = options_for(replication_pattern::leaderless, 5, 5);
  options.replicas = 2;
  operated_cluster run{options};
  run.crash({"d", "e"});
  auto& disk = run.node("e").disk();
  const std::string log = "courier/replicas/partitions/3/log";
  ASSERT_THAT(disk.list(log), Not(testing::IsEmpty()));
  ASSERT_TRUE(disk.corrupt_byte(log + "/" + disk.list(log).front(), 300));
  run.node("d").restart_empty();
  run.node("e").start();
  run.world.run_for(20s);
  const auto verdict = run.console.verdict();
  EXPECT_EQ(verdict.code, finding_code::only_copy_lost) << run.console.status();
  EXPECT_THAT(verdict.reason, HasSubstr("e has damaged files: " + log));

  // The operator gives the damaged files up.
  run.node("e").restart_empty();
  run.world.run_for(20s);
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3 has no surviving replica"));
  EXPECT_EQ(run.await_healthy(), "");
}

// Node e has founded the cluster, so only the files that it has set aside show the partition's
// past.
TEST(Recover, IsNeededIfTheSourceOfARepairLosesItsDisk) {
  auto options = options_for(replication_pattern::leaderless, 5, 5);
  options.replicas = 2;
  operated_cluster run{options};
  run.crash({"e"});
  auto& disk = run.node("e").disk();
  const std::string log = "courier/replicas/partitions/3/log";
  ASSERT_THAT(disk.list(log), Not(testing::IsEmpty()));
  ASSERT_TRUE(disk.corrupt_byte(log + "/" + disk.list(log).front(), 300));
  run.node("e").start();
  ASSERT_TRUE(run.world.run_until([&] { return disk.is_directory(log + ".damaged"); }, 10s));
  run.node("d").restart_empty();
  run.world.run_for(20s);
  EXPECT_EQ(run.console.verdict().code, finding_code::only_copy_lost) << run.console.status();

  run.node("e").restart();
  run.world.run_for(20s);
  EXPECT_EQ(run.console.verdict().code, finding_code::only_copy_lost) << run.console.status();
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3"));
  EXPECT_EQ(run.await([&] { return run.row(3).is_bootstrapped ? "" : "no replica has started"; }),
            "");
}

// Node c has founded the cluster, so only the entries that it has copied show the partition's past.
TEST(Recover, IsNeededIfAFounderHasCopiedSomeEntriesButNeverServed) {
  operated_cluster run{options_for(replication_pattern::leaderless, 5, 5)};
  run.fill(40);
  run.crash({"c", "e"});
  auto files = run.node("c").disk().back_up();
  std::erase_if(files, [](const auto& each) {
    return each.first.starts_with("courier/replicas/partitions/2/");
  });
  run.node("c").disk().restore(files, /*copied=*/false);

  // Node c copies from d, and waits for e.
  run.node("c").start();
  run.world.run_for(10s);
  for (const auto* name : {"d", "e"}) {
    run.node(name).restart_empty();
    run.world.run_for(10s);
  }
  EXPECT_EQ(run.await_status("no node has a complete copy of courier", 20s), "");
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/2 continues with the records of"));
  EXPECT_EQ(run.await_healthy(), "");
}

// Node c has founded the cluster and has no entry, so only its peers know the partition's past.
TEST(Recover, IsNeededIfAFounderHasNeverServedAndItsPeersHaveLostTheirLogs) {
  operated_cluster run{options_for(replication_pattern::leaderless, 5, 5)};
  run.fill(40);
  run.crash({"c", "d", "e"});
  const auto restart_without = [&run](const char* name, const std::string& directory) {
    auto files = run.node(name).disk().back_up();
    std::erase_if(files, [&](const auto& each) { return each.first.starts_with(directory); });
    run.node(name).disk().restore(files, /*copied=*/false);
    run.node(name).start();
  };
  restart_without("c", "courier/replicas/partitions/2/");
  restart_without("d", "courier/replicas/partitions/2/log/");
  restart_without("e", "courier/replicas/partitions/2/log/");
  EXPECT_EQ(run.await_status("no node has any data of courier", 20s), "");
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/2"));
  EXPECT_EQ(run.await([&] { return run.row(2).is_bootstrapped ? "" : "no replica has started"; }),
            "");
}

TEST(Recover, WorksAsSoonAsTheReplicasHaveFoundThemselvesEmpty) {
  auto options = options_for(replication_pattern::leaderless, 5, 5);
  options.replicas = 2;
  operated_cluster run{options};
  for (const auto* name : {"d", "e"}) run.node(name).restart_empty();
  ASSERT_EQ(run.await_status("no node has any data", 20s), "");
  EXPECT_THAT(run.console.recover({}), HasSubstr("courier/3 has no surviving replica"));
  EXPECT_EQ(run.await_healthy(), "");
}

// Node d has last heard that e is empty too.
TEST(Recover, LeavesAPartitionWhoseDataHasReturnedBehindACutLink) {
  auto options = options_for(replication_pattern::leaderless, 5, 5);
  options.replicas = 2;
  operated_cluster run{options};
  const auto volume = run.node("e").disk().back_up();
  for (const auto* name : {"d", "e"}) run.node(name).restart_empty();
  ASSERT_EQ(run.await_status("the command recover", 20s), "");

  run.world.network().cut("d", "e");
  run.world.network().cut("e", "d");
  run.node("e").crash();
  run.node("e").disk().restore(volume, /*copied=*/true);
  run.node("e").start();
  run.world.run_for(20s);
  EXPECT_THAT(run.console.status(), Not(HasSubstr("no node has any data")));
  EXPECT_EQ(run.console.recover({}), "no group lacks a majority");
}

TEST(Recover, KeepsOnlyAsManyWitnessesAsCanVote) {
  auto options = five_voters();
  options.witnesses = 2;
  operated_cluster run{options};
  lose(run, {"a"});
  ASSERT_EQ(run.increment("b", 2), counters);
  lose(run, {"b", "c"});
  run.node("a").start();
  run.world.run_for(2s);
  EXPECT_THAT(run.console.recover({"b", "c"}), HasSubstr("continues with the log of a"));
  run.operations.join("f", {}, false);
  ASSERT_EQ(run.settle(), "");
  EXPECT_TRUE(run.row().has_replica(node_id_of("f")));
}

TEST(Recover, HelpsAMajorityThatOnlyHasUncertainVotes) {
  operated_cluster run{options_for(raft_pattern, 3, 1)};
  run.crash({"a", "b", "c"});
  for (const auto* name : {"a", "b"}) {
    run.node(name).disk().restore(run.node(name).disk().back_up(), /*copied=*/true);
    run.node(name).start();
  }
  run.world.run_for(10s);
  EXPECT_THAT(run.console.verdict().next_step, HasSubstr("recover --lost c"));
  EXPECT_THAT(run.console.recover({"c"}), HasSubstr("courier continues with the log"));
  EXPECT_EQ(run.increment("a", 2), counters);
}

TEST(Recover, AddsTheSurvivorsAgainWhileTheMovesArePaused) {
  operated_cluster run{five_voters()};
  ASSERT_EQ(run.console.command([](auto out) { out.setPauseMoves(); }), "");
  run.world.run_for(1s);
  lose_all_but_a_and(run, "b");
  (void)run.console.recover({"c", "d", "e"});
  EXPECT_EQ(run.settle(), "");
}

TEST(Recover, KeepsTheOtherSurvivorsIfOneDiesBeforeItVotesAgain) {
  auto options = five_voters();
  options.nodes = 7;
  operated_cluster run{options};
  lose(run, {"b", "c", "d", "e"});
  (void)run.console.start_recovery({"b", "c", "d", "e"});
  ASSERT_TRUE(run.world.run_until([&] { return run.row().surviving_disk != 0; }, 10s));
  const auto since = run.row().since(node_id_of("f"));
  lose(run, {"g"});
  run.operations.set_membership("g", node_membership::leaving);
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(run.row().since(node_id_of("f")), since) << "f has had to delete its replica";
}

TEST(Recover, ServesFromAJoiningReplicaThatHasCopiedNothing) {
  auto options = options_for(replication_pattern::leaderless, 4, 4);
  options.replicas = 1;
  operated_cluster run{options};
  run.operations.set_membership("d", node_membership::draining);
  ASSERT_TRUE(run.world.run_until([&] { return run.row(3).is_moving(); }, 10s));
  lose(run, {"d"});
  EXPECT_THAT(run.console.recover({"d"}), HasSubstr("courier/3 has no surviving replica"));
  EXPECT_EQ(run.await_healthy(), "");
}

TEST(Recover, WaitsUntilASurvivorKnowsWhetherItHasLostItsData) {
  operated_cluster run{options_for(replication_pattern::leaderless, 5, 5)};
  lose(run, {"e"});
  run.node("d").restart_empty();
  run.world.run_for(2s);
  run.node("d").restart();
  EXPECT_THAT(run.console.recover({"e"}), HasSubstr("courier/2 continues"));
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(run.increment("a", 2), counters);
}

TEST(Recover, RaisesTheFencingTokenOfASingleton) {
  operated_cluster run{with_singleton(options_for(raft_pattern, 3, 1))};
  lose(run, {"a"});
  for (const auto* name : {"b", "c", "b", "c"}) {
    run.node(name).restart();
    run.world.run_for(10s);
  }
  const auto last = run.singleton_epoch("b");
  ASSERT_GT(last, 1u);
  run.crash({"b", "c"});
  run.node("a").start();
  run.world.run_for(1s);
  EXPECT_THAT(run.console.recover({"b", "c"}), HasSubstr("fence continues"));
  run.world.run_for(30s);
  EXPECT_GT(run.singleton_epoch("a"), last);
}

TEST(Recover, ContinuesWithoutAnyMemberOfTheMetadataGroup) {
  operated_cluster run{five_voters()};
  lose(run, {"a", "b", "c"});
  EXPECT_THAT(run.console.recover({"a", "b", "c"}), HasSubstr("authority is lost"));
  run.operations.join("f", {}, false);
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(run.increment("f", 2), counters);
}

}  // namespace
}  // namespace understudy::repair_test
