// Compares the verdict and /readyz with the truth, and plays an operator who believes both.
#include "runtime/core/coverage.hpp"
#include "tests/actors/cluster/repair/operated_cluster.hpp"
#include "tests/support/soak.hpp"

#include <set>

namespace understudy::repair_test {
namespace {

bool mentions(const std::string& text, std::string_view part) {
  return text.find(part) != std::string::npos;
}

class CutLink : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, CutLink, all_patterns);

TEST_P(CutLink, StopsNoMessage) {
  for (const auto nodes : {3u, 5u}) {
    operated_cluster run{options_for(GetParam(), nodes, 6)};
    run.world.network().split({"a"}, {"b"});
    const auto deadline = run.world.now() + 10s;
    for (int i = 0; i < counters; ++i)
      (void)run.client("c").call<courier::Emit>(ref<courier::source>{"s" + std::to_string(i)},
                                                [i](auto emit) { emit.setTo(std::to_string(i)); });
    run.world.run_for(deadline - run.world.now());
    for (const auto& name : run.world.nodes()) {
      EXPECT_EQ(run.console.unready_reason(name), "") << name;
      for (const auto& each : run.add_to_all(name, 0))
        ASSERT_TRUE(each.done() && each.reply().getCount() >= 2) << name << each.error_message();
    }
    EXPECT_THAT(run.console.status(), StartsWith("degraded: a receives no heartbeats from b"));
  }
}

TEST(CutLinks, MoveASingletonToANodeThatAllNodesReach) {
  operated_cluster run{with_singleton(options_for(raft_pattern, 3, 1))};
  for (const auto& [left, right] : {std::pair{"a", "b"}, {"b", "c"}, {"a", "c"}}) {
    run.world.network().heal();
    run.world.network().split({left}, {right});
    run.world.run_for(10s);
    for (const auto& name : run.world.nodes()) EXPECT_GT(run.singleton_epoch(name), 0u) << name;
  }
}

TEST(Readiness, WaitsForARetiringVoterWithAnEmptyDisk) {
  // The lower size also holds back the cluster view.
  for (const auto held_bytes : {4096, 16'000}) {
    auto options = options_for(raft_pattern, 4, 1);
    options.configure = [](auto& config) { config.moves.bytes_per_second = 64u << 10; };
    operated_cluster run{options};
    run.fill(200);
    run.operations.set_membership("a", node_membership::draining);
    run.world.run_for(2s);
    run.node("a").restart_empty();
    run.world.network().start_burst(fault_kind::hold_large, held_bytes,
                                    10s);  // Delays the catch-up.
    run.world.run_for(3s);
    EXPECT_NE(run.console.unready_reason("a"), "");
    const auto verdict = run.console.verdict();
    EXPECT_EQ(verdict.level, health_level::degraded);
    EXPECT_EQ(verdict.nodes, std::vector<std::string>{"a"}) << verdict.reason;
    ASSERT_EQ(run.await([&] { return run.console.unready_reason("a"); }), "");
    run.node("b").restart_empty();
    ASSERT_EQ(run.settle(), "");
    EXPECT_EQ(run.increment("c", 2), counters);
  }
}

// The next leader may lack the entry that removes a, and then counts a as a voter again.
TEST(Readiness, WaitsForARetiringVoterWithAnEmptyDiskUntilItsRemovalIsCommitted) {
  auto options = options_for(raft_pattern, 4, 1);
  options.configure = [](auto& config) { config.moves.bytes_per_second = 256u << 10; };
  operated_cluster run{options};
  run.fill(200);
  run.operations.set_membership("a", node_membership::draining);
  run.world.run_for(2s);
  run.node("a").restart_empty();
  run.world.run_for(300ms);
  run.node("a").disk().hang();  // Prevents the catch-up.
  const auto has_appended_removal = [&](const std::string& name) {
    return std::ranges::any_of(run.node(name).context()->ports.inspector->replicas(),
                               [](const auto* each) {
                                 const auto state = each->view();
                                 return state.service == "courier" && state.role == "leader" &&
                                        std::ranges::count(state.members, node_id_of("a")) == 0;
                               });
  };
  const std::vector<std::string> others{"b", "c", "d"};
  ASSERT_TRUE(
      run.world.run_until([&] { return std::ranges::any_of(others, has_appended_removal); }, 60s));
  for (const auto& name : others) run.node(name).disk().hang();
  run.world.run_for(300ms);
  const auto unready = find_unready_partition(*snapshot_of(run.node("a")), {{"courier"}});
  EXPECT_TRUE(unready && unready->rule == readiness_rule::votes_current);
}

class StopWait : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, StopWait, all_patterns);
using node_names = std::vector<std::string>;

TEST_P(StopWait, LetsOneOfTwoNodesGoUntilItHasCaughtUpAgain) {
  operated_cluster run{options_for(GetParam(), 3, 3)};
  run.console.signal("b");
  run.world.run_for(10ms);
  run.console.signal("c");
  EXPECT_EQ(run.console.may_stop(), node_names{});
  EXPECT_EQ(run.console.unready_reason("b"), "the node is about to stop");
  run.world.run_for(node_departure::notice_time);
  ASSERT_EQ(run.console.may_stop(), node_names{"b"});
  ASSERT_TRUE(run.node("b").stop());
  run.fill(60);
  EXPECT_EQ(run.console.may_stop(), node_names{});
  run.world.network().start_burst(fault_kind::hold_large, 16'000, 5s);  // Delays the catch-up.
  run.node("b").start();
  run.world.run_for(2s);
  EXPECT_EQ(run.console.may_stop(), node_names{});
  ASSERT_EQ(run.await([&] { return run.console.unready_reason("b"); }), "");
  run.world.run_for(1s);
  EXPECT_EQ(run.console.may_stop(), node_names{"c"});
}

TEST(StopWaits, EndAfterTheNoticeIfNoRunningNodeStays) {
  operated_cluster run{options_for(raft_pattern, 3, 1)};
  ASSERT_TRUE(run.node("a").stop());
  run.console.signal("b");
  run.world.run_for(node_departure::notice_time);
  EXPECT_EQ(run.console.may_stop(), node_names{});
  run.console.signal("c");
  EXPECT_EQ(run.console.may_stop(), node_names{"b"});
  run.world.run_for(node_departure::notice_time);
  EXPECT_EQ(run.console.may_stop(), (node_names{"b", "c"}));
}

TEST(StopWaits, NeedALinkBetweenTheOtherNodes) {
  operated_cluster run{options_for(raft_pattern, 3, 1)};
  run.world.network().split({"a"}, {"b"});
  run.console.signal("c");
  run.world.run_for(node_departure::notice_time);
  EXPECT_EQ(run.console.may_stop(), node_names{});
  run.world.network().heal();
  run.world.run_for(3s);
  EXPECT_EQ(run.console.may_stop(), node_names{"c"});
}

TEST(StopWaits, DelayTheRemovalOfANodeUntilItsClientsHaveLeft) {
  operated_cluster run{options_for(raft_pattern, 4, 1)};
  run.node("d").context()->departure->gives_notice = true;
  run.world.run_for(2s);
  run.operations.set_membership("d", node_membership::leaving);
  run.world.run_for(node_departure::notice_time - 1s);
  EXPECT_EQ(run.console.unready_reason("d"), "the node is about to stop");
  EXPECT_EQ(run.increment("d", 2), counters);
  EXPECT_TRUE(run.world.run_until([&] { return !run.node("d").running(); }, 30s));
}

/// One run of a sweep: a random cluster in which replicas move, and its operator.
class trial {
 public:
  trial(replication_pattern pattern, std::uint64_t seed)
      : run(options_for(pattern, 3 + seed % 3, 3, {.bytes_per_second = 64u << 10})) {
    run.fill(60);
  }

  std::vector<std::string> members() const {
    std::vector<std::string> names;
    for (const auto view = run.operations.view(); const auto& each : view->nodes)
      names.push_back(each.name);
    return names;
  }
  std::string any_member() { return members()[draw(members().size())]; }

  void start_moves() {
    if (const auto choice = draw(3); choice == 0) {
      join();
    } else if (choice == 1 && members().size() > 3 + drains_++) {
      (void)run.console.command([&](auto out) { out.setDrain(any_member()); });
    }
    run.world.run_for(100ms * static_cast<int>(draw(80)));
  }

  void inject_fault() {
    const auto first = any_member();
    auto second = first;
    while (second == first) second = any_member();
    const auto kind = draw(6);
    history += fmt::format("{} s: fault {} on {}", run.world.now() / 1s, kind, first);
    const bool hits_both = kind == 0 || draw(2) == 0;
    history += hits_both ? " and " + second + "\n" : "\n";
    may_lose_quorum_ = kind != 0 && kind != 5 && hits_both;
    if (kind == 0) return run.world.network().split({first}, {second});
    for (const auto& name : hits_both ? std::vector{first, second} : std::vector{first}) {
      auto& node = run.node(name);
      if (kind == 1 || kind == 2) node.crash();
      if (kind == 2) lost_.insert(name);
      if (kind == 3) node.restart_empty();
      if (kind == 4) node.disk().capacity(node.disk().used_bytes() + draw(64u << 10));
      if (kind == 5) limit_memory(node, 0);
    }
  }

  /// Sends requests through every node, and compares their outcomes with the signals. Returns the
  /// first contradiction, or an empty string.
  std::string find_lie() {
    std::set<std::size_t> served;
    bool is_flawless = true;
    for (const auto& name : members()) {
      if (!run.node(name).running()) continue;
      std::string error;
      for (std::size_t i = 0; const auto& each : run.add_to_all(name, 0)) {
        const auto& text = each.error_message();
        is_flawless &= each.done();
        if (each.done() ||
            (each.rejected() && (mentions(text, "space") || mentions(text, "memory"))))
          served.insert(i);
        else
          error = text;
        ++i;
      }
      const auto reason = run.console.unready_reason(name);
      if (!error.empty() && stays_ready_under_load(name)) return name + " is ready, but: " + error;
      if (!reason.empty() && is_flawless && !may_lose_quorum_ && !is_full(name))
        return name + " serves, but: " + reason;
    }
    const auto level = run.console.verdict().level;
    const bool is_available = std::ssize(served) == counters;
    if (!is_available && !may_lose_quorum_) return "a partition has lost its quorum";
    if (level == health_level::unavailable ? is_flawless : !is_available) return "wrong verdict";
    if (level != health_level::healthy) return {};
    return is_flawless ? commit_a_view() : "healthy, but requests fail";
  }

  /// Takes the next step of the verdict. Returns the status, or an empty string if it is healthy.
  std::string follow_advice() {
    const auto verdict = run.console.verdict();
    if (verdict.level == health_level::healthy) return {};
    const auto& step = verdict.next_step;
    history += fmt::format("{} s: {}; {}\n", run.world.now() / 1s, verdict.reason, step);
    std::vector<std::string> lost;
    bool has_started = false;
    for (const auto& name : members()) {
      auto& node = run.node(name);
      if (lost_.contains(name)) {
        lost.push_back(name);
      } else if (mentions(step, "start") && !node.running()) {
        node.start();
        has_started = true;
      }
      if (mentions(step, "free some space")) node.disk().capacity(0);
      if (mentions(step, "memory")) limit_memory(node, std::nullopt);
    }
    if (mentions(step, "network")) run.world.network().heal();
    if (mentions(step, "recover") && !has_started) {
      EXPECT_TRUE(may_lose_quorum_) << history;
      history += run.console.recover(lost) + "\n";
    }
    if (mentions(step, "run --join") && !has_started && joins_ < lost_.size() + 3) join();
    for (const auto& name : mentions(step, "nodes remove") ? lost : std::vector<std::string>{})
      history += run.console.command([&](auto out) { out.setRemove(name); });
    run.world.run_for(15s);
    return verdict.reason;
  }

  /// Returns false if replicas keep moving.
  bool comes_to_rest() {
    for (int i = 0; i < 8; ++i) {
      const auto version = run.operations.view()->version;
      run.world.run_for(15s);
      if (run.operations.view()->version == version) return true;
    }
    return false;
  }

  /// Ends the faults of which the verdict had no reason to complain, such as a drained node that
  /// is down.
  void heal() {
    run.world.network().heal();
    for (const auto& name : members()) {
      run.node(name).disk().capacity(0);
      limit_memory(run.node(name), std::nullopt);
      if (lost_.contains(name))
        run.operations.set_membership(name, node_membership::leaving);
      else
        run.node(name).start();
    }
    may_lose_quorum_ = false;
  }

  operated_cluster run;
  std::string history;  ///< The faults and the operator's steps.

 private:
  std::size_t draw(std::size_t count) { return run.world.random().next() % count; }
  /// A node without a replica notices an outage only while its clients use the partition.
  bool stays_ready_under_load(const std::string& name) {
    for (int i = 0; i < 3 && run.console.unready_reason(name).empty(); ++i) run.add_to_all(name, 0);
    return run.console.unready_reason(name).empty();
  }
  bool is_full(const std::string& name) { return run.node(name).disk().capacity() != 0; }
  void join() {
    run.operations.join("n" + std::to_string(joins_++), {}, false);
    run.world.run_for(1s);
  }
  std::string commit_a_view() {
    const auto paused = run.console.command([](auto out) { out.setPauseMoves(); });
    return paused + run.console.command([](auto out) { out.setResumeMoves(); });
  }

  std::set<std::string> lost_;  ///< The machines that never return.
  std::size_t joins_ = 0;
  std::size_t drains_ = 0;  ///< Three nodes stay active, so that the cluster tolerates a failure.
  bool may_lose_quorum_ = false;
};

class Truth : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, Truth, all_patterns);

TEST_P(Truth, TheDeathOfANodeMakesNoOtherNodeUnready) {
  operated_cluster run{options_for(GetParam(), 4, 4)};
  run.crash({"a"});
  for (int i = 0; i < 100; ++i, run.world.run_for(50ms))
    for (const auto* name : {"b", "c", "d"}) ASSERT_EQ(run.console.unready_reason(name), "") << i;
}

TEST(Readiness, AFollowerThatFallsBehindUnderLoadIsUnreadyOnlyDuringALongSnapshot) {
  auto options = options_for(raft_pattern, 3, 1);
  options.priorities = {{"a", 2}};
  options.configure = [](cluster_config& config) {
    config.log.retain_bytes = 0;
    config.log.snapshot_bytes = config.log.segment_bytes = 64u << 10;
  };
  operated_cluster run{options};
  const auto has_reached = [&](coverage_point mark) {
    return run.world.coverage().count(mark) > 0;
  };
  run.node("c").disk().hang();
  for (int i = 0; i < 2000 && !has_reached(coverage_point::snapshot_transfer_started); ++i)
    ASSERT_EQ(run.change_blob<courier::Add>(i), "");
  ASSERT_TRUE(has_reached(coverage_point::snapshot_transfer_started));
  run.world.run_for(1s);
  // The stalled disk only stands in for a slow transfer.
  const auto is_behind = [&] {
    return find_unready_partition(*snapshot_of(run.node("c")), {{"courier"}}).has_value();
  };
  EXPECT_FALSE(is_behind());
  run.world.run_for(2 * options.timing.request_timeout);
  EXPECT_TRUE(is_behind());
  run.node("c").disk().unhang();
  EXPECT_EQ(run.await([&] { return run.console.unready_reason("c"); }), "");
}

TEST_P(Truth, TheSignalsFollowTheResponsesWhileAllDisksHang) {
  operated_cluster run{options_for(GetParam(), 3, 1)};
  for (const auto& name : run.world.nodes()) run.node(name).disk().hang();
  run.add_to_all("a", 1);
  EXPECT_THAT(run.console.status(), HasSubstr("a request to courier through a has just failed"));
  for (int i = 0; i < 15; ++i, run.world.run_for(1s))
    for (const auto& name : run.world.nodes())
      (void)run.client(name).call<courier::Add>(ref<courier::sink>{"0"},
                                                [](auto add) { add.setAmount(1); });
  EXPECT_THAT(run.console.status(), StartsWith("unavailable"));
  EXPECT_NE(run.console.unready_reason("a"), "");
  for (const auto& name : run.world.nodes()) run.node(name).disk().unhang();
  EXPECT_EQ(run.await_healthy(), "");
  EXPECT_EQ(run.await([&] { return run.console.unready_reason("a"); }), "");
}

/// Writes to all partitions through `nodes` for `length`, without waiting for the outcomes.
void keep_writing(operated_cluster& run, const std::vector<std::string>& nodes, duration length) {
  for (const auto end = run.world.now() + length; run.world.now() < end; run.world.run_for(1s))
    for (const auto& name : nodes)
      for (int i = 0; i < counters; ++i)
        (void)run.client(name).call<courier::Add>(ref<courier::sink>{std::to_string(i)},
                                                  [](auto add) { add.setAmount(1); });
}

// The rolling restart would otherwise stop node b, and with it all writes.
TEST_P(Truth, AVoterWhoseDiskHangsIsNotReady) {
  auto options = options_for(GetParam(), 3, 1);
  options.priorities = {{"a", 2}};
  operated_cluster run{options};
  run.node("c").disk().hang();
  keep_writing(run, {"a"}, 20s);
  EXPECT_NE(run.console.unready_reason("c"), "");
  EXPECT_EQ(run.console.unready_reason("a") + run.console.unready_reason("b"), "");
  EXPECT_EQ(run.console.verdict().code, finding_code::disk_stalled) << run.console.status();
  run.node("c").disk().unhang();
  EXPECT_EQ(run.await([&] { return run.console.unready_reason("c"); }), "");
}

TEST_P(Truth, AVoterThatMissesTheWritesOnAFullDiskIsNotReady) {
  auto options = options_for(GetParam(), 3, 1);
  options.priorities = {{"a", 2}};
  options.configure = [](cluster_config& config) { config.log.segment_bytes = 64u << 10; };
  operated_cluster run{options};
  run.node("c").disk().capacity(run.node("c").disk().used_bytes());
  run.fill(200);
  const auto unready = run.console.find_unreadiness("c");
  ASSERT_TRUE(unready) << run.console.status();
  EXPECT_EQ(unready->condition.cause, condition_cause::DISK_FULL);
  EXPECT_EQ(run.console.unready_reason("a") + run.console.unready_reason("b"), "");
  run.node("c").disk().capacity(0);
  EXPECT_EQ(run.await([&] { return run.console.unready_reason("c"); }), "");
}

// Nodes a and b can store writes, but each of them reaches only node c, which cannot.
TEST_P(Truth, AHangingDiskAndACutLinkComeBeforeTheOutageThatTheyCause) {
  operated_cluster run{options_for(GetParam(), 3, 4)};
  run.node("c").disk().hang();
  run.world.network().split({"a"}, {"b"});
  keep_writing(run, {"a", "b"}, 30s);
  for (const auto& name : run.world.nodes())
    ASSERT_FALSE(
        std::ranges::all_of(run.add_to_all(name, 1), [](auto& each) { return each.done(); }));
  const auto found = run.console.findings();
  SCOPED_TRACE(run.console.status());
  EXPECT_EQ(verdict_of(found).level, health_level::unavailable);
  ASSERT_GE(found.size(), 3u);
  EXPECT_EQ(found[0].code, finding_code::disk_stalled);
  EXPECT_EQ(found[0].nodes, std::vector<std::string>{"c"});
  EXPECT_EQ(found[1].code, finding_code::link_cut);
  EXPECT_LE(found.size(), 8u);
  EXPECT_EQ(run.console.health().recover_command, "");
}

TEST_P(Truth, TheLossOfTheOnlyReplicaIsNoReasonToWait) {
  if (GetParam() == replication_pattern::leader_leader) return;  // Every node has a replica.
  auto options = options_for(GetParam(), 3, 1);
  options.replicas = 1;
  operated_cluster run{options};
  run.node(run.operations.view()->find(run.row().replicas.front())->name).restart_empty();
  run.world.run_for(20s);
  EXPECT_EQ(run.console.verdict().code, finding_code::only_copy_lost) << run.console.status();
}

TEST_P(Truth, BusyPeersLeaveNoPartitionUnserved) {
  operated_cluster run{options_for(GetParam(), 3, 1)};
  for (const auto* name : {"b", "c"}) run.node(name).stall();
  for (int i = 0; i < 3; ++i, run.world.run_for(1s)) run.add_to_all("a", 1);
  const auto context = run.node("a").context();
  const auto failing = context->observed->failures.current(context->ports.clock->now(), 5s);
  ASSERT_EQ(failing.size(), 1u);
  EXPECT_FALSE(failing[0].is_unserved);
}

TEST(RequestFailures, LeaveAGroupUnservedOnlyAfterASeriesWithoutAResponse) {
  request_failures failures;
  const auto is_unserved_after_failure = [&](duration at) {
    failures.record_failure("kv", "timed out", false, time_point{at});
    failures.record_silence("kv", time_point{at}, 5s);
    return failures.current(time_point{at}, 5s).at(0).is_unserved;
  };
  EXPECT_FALSE(is_unserved_after_failure(0s));
  EXPECT_TRUE(failures.current(time_point{5s}, 5s).empty());
  EXPECT_TRUE(is_unserved_after_failure(6s));
  EXPECT_TRUE(failures.current(time_point{16s}, 5s).empty());
  EXPECT_FALSE(is_unserved_after_failure(60s));
  failures.record_response("kv");
  EXPECT_FALSE(is_unserved_after_failure(66s));
}

TEST_P(Truth, TheSignalsAreTrueAndTheirAdviceLeadsToAHealthyCluster) {
  for_each_seed(1, test::soak_seeds(100), [](std::uint64_t seed) {
    trial t{GetParam(), seed};
    const auto story = [&] { return t.history + t.run.console.status(); };
    t.start_moves();
    t.inject_fault();
    t.run.world.run_for(20s);
    // The requests and the signals are not simultaneous, so a contradiction must last.
    ASSERT_EQ(t.run.await([&] { return t.find_lie(); }, 15s), "") << story();
    ASSERT_EQ(t.run.await([&] { return t.follow_advice(); }, 150s), "") << story();
    ASSERT_TRUE(t.comes_to_rest()) << story();
    t.heal();
    ASSERT_EQ(t.run.settle(), "") << story();
    ASSERT_EQ(t.run.await([&] { return t.find_lie(); }, 10s), "") << story();
    ASSERT_EQ(t.run.await_healthy(), "") << story();
    EXPECT_EQ(t.run.increment(t.any_member(), 2), counters) << story();
  });
}

TEST_P(Truth, ResetsThatWaitForReadinessLoseNoQuorumDuringMoves) {
  for_each_seed(1, test::soak_seeds(50), [](std::uint64_t seed) {
    trial t{GetParam(), seed};
    const auto unready = [&] {
      std::string reasons;
      for (const auto& name : t.members()) reasons += t.run.console.unready_reason(name);
      return reasons;
    };
    for (int i = 0; i < 6; ++i) {
      if (i % 3 == 0) t.start_moves();
      ASSERT_EQ(t.run.await(unready), "") << t.run.console.status();
      t.run.node(t.any_member()).restart_empty();
    }
    ASSERT_EQ(t.run.settle(), "");
    ASSERT_EQ(t.run.await_healthy(), "");
    EXPECT_EQ(t.run.increment(t.any_member(), 2), counters);
  });
}

}  // namespace
}  // namespace understudy::repair_test
