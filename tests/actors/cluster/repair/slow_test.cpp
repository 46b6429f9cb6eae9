// Tests clusters with slow disks, long links and zones, and the signals that name these causes.
#include "tests/actors/cluster/repair/operated_cluster.hpp"

namespace understudy::repair_test {
namespace {

bool is_unknown(const call_result<courier::Receipt>& call) {
  return call.outcome() == outcome_kind::unknown;
}

bool has_logged(operated_cluster& run, std::string_view text) {
  return std::ranges::any_of(run.world.timeline().entries(), [text](const auto& each) {
    return each.message.find(text) != std::string::npos;
  });
}

/// Calls `visit` with the message::ServiceStatus of each replica of `courier` in `snapshot`.
template <class Visit>
void for_each_status(const node_snapshot& snapshot, Visit visit) {
  if (!snapshot.services.contains("courier")) return;
  for (const auto& [partition, status] : snapshot.services.at("courier")) {
    opened_frame opened{status};
    visit(partition, opened.template body<message::ServiceStatus>());
  }
}

// -- Disks

class SlowDisk : public testing::TestWithParam<replication_pattern> {
 protected:
  static cluster_options with_one_copy(replication_pattern pattern) {
    auto options = options_for(pattern, 3, 1);
    if (pattern != raft_pattern) options.acknowledge = acknowledgement::async;
    return options;
  }
  /// Writes through node c for `length`, and returns the time of the last writes, which must work.
  static duration time_of_writes_after(operated_cluster& run, duration length) {
    for (const auto end = run.world.now() + length; run.world.now() < end; run.world.run_for(200ms))
      run.add_to_all("c", 1);
    const auto start = run.world.now();
    for (const auto& each : run.add_to_all("c", 1))
      EXPECT_TRUE(each.done()) << each.error_message();
    return run.world.now() - start;
  }
};
INSTANTIATE_TEST_SUITE_P(Patterns, SlowDisk, all_patterns);

TEST_P(SlowDisk, ThatHasStoppedIsNamedAndDoesNotStopTheClientsOfItsNode) {
  operated_cluster run{with_one_copy(GetParam())};
  run.node("c").disk().hang();
  EXPECT_LT(time_of_writes_after(run, 5s), 100ms);
  EXPECT_EQ(run.await_status("the disk of c has been stalled for", 10s), "");
  run.node("c").disk().unhang();
  EXPECT_EQ(run.await_healthy(), "");
}

TEST_F(SlowDisk, WhoseSyncsOutlastTheRequestTimeoutIsAvoidedByALeader) {
  operated_cluster run{with_one_copy(replication_pattern::leader_leader)};
  run.node("c").disk().set_slowdown(30'000);
  time_of_writes_after(run, 60s);
  for (int i = 0; i < 10; ++i) EXPECT_LT(time_of_writes_after(run, 2s), 100ms);
}

TEST_F(SlowDisk, IsAvoidedByALeaderlessCoordinator) {
  operated_cluster run{with_one_copy(replication_pattern::leaderless)};
  run.node("c").disk().set_slowdown(2500);
  EXPECT_LT(time_of_writes_after(run, 15s), 100ms);
}

// -- Snapshots

/// Makes the logs of a and b grow by 16 KiB every 100 ms, without adding records.
void rewrite_a_blob(operated_cluster& run, const std::function<bool()>& until) {
  for (const auto deadline = run.world.now() + 120s; !until(); run.world.run_for(100ms)) {
    ASSERT_LT(run.world.now(), deadline);
    ASSERT_EQ(run.change_blob<courier::Erase>(0), "");
    ASSERT_EQ(run.change_blob<courier::Add>(0), "");
  }
}

TEST(CatchUp, PinsTheLogOnlyWhileTheReceiverStoresEntries) {
  operated_cluster run{options_for(replication_pattern::leader_leader, 3, 1)};
  run.crash({"c"});
  run.fill(100);
  for (const auto* from : {"a", "b"})
    run.world.network().rules_for(from, "c").bytes_per_second = 400'000;
  run.node("c").start();
  rewrite_a_blob(run, [&] { return has_logged(run, "c installed a snapshot"); });
  run.world.run_for(300ms);
  run.node("c").disk().hang();
  const auto used_bytes_after = [&](duration length) {
    rewrite_a_blob(run, [&, end = run.world.now() + length] { return run.world.now() >= end; });
    return std::max(run.node("a").disk().used_bytes(), run.node("b").disk().used_bytes());
  };
  // Node c then asks for further snapshots, each of which pins the log for a while.
  const auto pinned = used_bytes_after(28s);
  EXPECT_GT(pinned, 8u << 20);
  EXPECT_LT(used_bytes_after(100s), 2 * pinned);
}

// -- Links

TEST(LongLinks, LeaveNoCallUnknownThatFindsItsSingletonJustBeforeTheDeadline) {
  operated_cluster run{with_singleton(options_for(raft_pattern, 3, 1))};
  run.world.network().set_delay(100ms, 100ms);
  ASSERT_GT(run.singleton_epoch("c"), 0u);
  run.world.network().isolate({"c"});
  run.world.run_for(20s);
  std::vector<call_result<courier::Receipt>> calls;
  for (int i = 0; i < 700; ++i, run.world.run_for(10ms))
    calls.push_back(run.client("c").call<courier::Count>(ref<fence>{}));
  run.world.network().heal();
  run.world.run_for(6s);
  EXPECT_TRUE(calls.back().done());
  EXPECT_EQ(std::ranges::count_if(calls, is_unknown), 0);
}

// Readiness ignores a joining replica, but the leader already counts on this one.
TEST(LossyLinks, DoNotLetAVoterWhoseLogLacksItsPromotionPassAsJoining) {
  operated_cluster run{options_for(raft_pattern, 3, 16)};
  run.operations.join("d", {}, false);
  ASSERT_TRUE(run.world.run_until([&] { return run.world.nodes().size() == 4; }, 10s));
  for (const auto* from : {"a", "b", "c"})
    run.world.network().rules_for(from, "d") = {
        .delay_min = 100ms, .delay_max = 100ms, .loss = 0.3};
  run.operations.set_membership("a", node_membership::draining);
  bool is_seen = false;
  for (int i = 0; i < 2000 && !is_seen; ++i, run.world.run_for(30ms))
    if (const auto snapshot = snapshot_of(run.node("d")))
      for_each_status(*snapshot, [&](std::uint32_t partition, auto status) {
        const auto& joining = snapshot->cluster->find_assignment("courier", partition)->joining;
        for (const auto each : status.getMembers())
          is_seen |= each.getName() == "d" && each.getKind() != "voter" &&
                     status.getRole() == message::Role::FOLLOWER &&
                     std::ranges::count(joining, node_id_of("d")) > 0;
      });
  EXPECT_TRUE(is_seen);
}

// -- Zones

/// Returns the options for nodes whose zones are the letters of `zones`.
cluster_options in_zones(replication_pattern pattern, std::string zones, std::uint32_t partitions) {
  auto options = options_for(pattern, zones.size(), partitions);
  if (zones.size() == 3) options.replicas = 0;
  options.configure = [zones](cluster_config& config) {
    for (std::size_t i = 0; i < zones.size(); ++i) config.nodes[i].zone = zones.substr(i, 1);
  };
  return options;
}

class Zones : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, Zones, placed_patterns);

TEST_P(Zones, KeepLocalReads) {
  const std::string zones = "xxyyzz";
  operated_cluster run{in_zones(GetParam(), zones, 12)};
  const auto nodes = run.world.nodes();
  for (std::size_t from = 0; from < nodes.size(); ++from)
    for (std::size_t to = 0; to < nodes.size(); ++to)
      if (zones[from] != zones[to])
        run.world.network().rules_for(nodes[from], nodes[to]) = {.delay_min = 3ms,
                                                                 .delay_max = 3ms};
  run.world.run_for(10s);
  const auto count_distant_reads = [&] {
    int count = 0;
    for (const auto& name : nodes)
      for (int i = 0; i < counters; ++i) {
        const auto start = run.world.now();
        const auto read = run.client(name).read(ref<courier::sink>{std::to_string(i)},
                                                {.reads = {read_policy::kind::local}});
        EXPECT_TRUE(read.wait().done());
        count += run.world.now() - start >= 6ms ? 1 : 0;
      }
    return count;
  };
  count_distant_reads();  // An idle proxy first has to find the replicas.
  EXPECT_LT(count_distant_reads(), 5);
  EXPECT_THAT(run.console.status(), Not(HasSubstr("holds a majority")));
}

TEST_P(Zones, ThatHoldAMajorityAreAWarning) {
  operated_cluster run{in_zones(GetParam(), "xxy", 1)};
  EXPECT_THAT(run.console.status(),
              HasSubstr("healthy: zone x holds a majority of the replicas of courier"));
}

// -- Signals

TEST(Signals, OfAWitnessShowAnElectionOnceItsLeaderHasEnded) {
  auto options = options_for(raft_pattern, 3, 1);
  options.replicas = 0;
  options.witnesses = 1;
  operated_cluster run{options};
  run.crash({"a", "b"});
  run.world.run_for(3s);
  int count = 0;
  for_each_status(*snapshot_of(run.node("c")), [&](std::uint32_t, auto status) {
    ++count;
    EXPECT_EQ(status.getRole(), message::Role::WITNESS);
    EXPECT_STREQ(status.getLeader().cStr(), "");
    EXPECT_TRUE(status.getElecting());
  });
  EXPECT_EQ(count, 1);
}

TEST(Signals, NameAClusterCommandThatHasTimedOut) {
  operated_cluster run{options_for(raft_pattern, 3, 1)};
  for (const auto& name : run.world.nodes()) run.node(name).disk().hang();
  ASSERT_NE(run.console.command([](auto out) { out.setPauseMoves(); }), "");
  EXPECT_THAT(run.console.status(), HasSubstr("through c has just failed: the cluster command"));
}

TEST(Signals, NameTheOptionWithWhichARemovalLosesWrites) {
  operated_cluster run{options_for(replication_pattern::leader_leader, 3, 1)};
  const auto remove_and_keep_writes = [](auto out) {
    out.setRemove("c");
    out.initAwaitedServices(1).set(0, "courier");
  };

  // Node c fails after the command, but before it has passed on its writes.
  ASSERT_EQ(run.console.command([](auto out) { out.setPauseMoves(); }), "");
  ASSERT_EQ(run.console.command(remove_and_keep_writes), "");
  run.crash({"c"});
  run.world.run_for(10s);
  ASSERT_EQ(run.console.command([](auto out) { out.setResumeMoves(); }), "");
  run.world.run_for(20s);
  EXPECT_NE(run.operations.view()->find(node_id_of("c")), nullptr);
  EXPECT_THAT(run.console.command(remove_and_keep_writes), HasSubstr("remove c --lose-writes"));

  ASSERT_EQ(run.console.command([](auto out) { out.setRemove("c"); }), "");
  run.world.run_for(10s);
  EXPECT_EQ(run.operations.view()->find(node_id_of("c")), nullptr);
}

TEST(Signals, NameARemovalThatARecoveryHasLeftWithoutASuccessor) {
  operated_cluster run{options_for(raft_pattern, 4, 4)};
  ASSERT_EQ(run.console.command([](auto out) { out.setPauseMoves(); }), "");
  ASSERT_EQ(run.console.command([](auto out) { out.setRemove("d"); }), "");
  run.crash({"a", "b"});
  run.world.run_for(10s);
  run.console.recover({"a", "b"});
  EXPECT_EQ(run.await_status("d cannot leave: \"courier\" has replicas = 3, but only 1 node would "
                             "remain; join another node first, or run nodes undrain d"),
            "");
}

}  // namespace
}  // namespace understudy::repair_test
