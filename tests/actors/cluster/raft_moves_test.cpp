// Tests the moves of leader-follower replicas: the pure rules, and simulated clusters under load.
#include <understudy/testing.hpp>

#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/cluster/partitions/partition_manager.hpp"
#include "actors/replication/leader_follower/election/leader_balancer.hpp"
#include "actors/replication/leader_follower/membership/move_rules.hpp"
#include "actors/replication/replica/snapshots/transfer_budget.hpp"
#include "runtime/core/coverage.hpp"
#include "runtime/simulation/checkers/linearizability.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/quarantine.hpp"
#include "tests/support/manual_controller.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include <set>

#include "tests/support/record_counter.capnp.h"

namespace understudy::raft_moves_test {
namespace {

using namespace std::chrono_literals;
using namespace raft;
using action = raft_move_decision::action;
using names = std::vector<std::string>;

node_id id(char name) {
  return node_id_of(std::string{name});
}

std::vector<node_id> ids(std::string_view letters) {
  std::vector<node_id> all;
  for (const auto each : letters) all.push_back(id(each));
  return all;
}

// -- The pure rules

/// Returns a configuration at index 10. Each letter names one member.
raft::group_configuration config(std::uint64_t version, std::string_view voters,
                                 std::string_view learners = "") {
  std::vector<raft::group_member> members;
  for (const auto& [letters, kind] :
       {std::pair{voters, raft::member_kind::voter}, {learners, raft::member_kind::learner}})
    for (const auto each : letters) members.push_back({id(each), std::string{each}, kind});
  return {{10}, members, version};
}

/// Returns version 5 of the assignment to a, b and c, which replaces a by d.
assignment a_to_d() {
  return *metadata::begin_move(move_protocol::consensus, {.replicas = ids("abc")}, id('d'), id('a'),
                               5);
}

assignment cancelled(const assignment& moving) {
  return *metadata::cancel_move(move_protocol::consensus, moving, moving.version + 1);
}

raft_move_decision next_step(const assignment& target, const raft::group_configuration& latest,
                             char leader = 'b', log_index commit = {10}) {
  return raft::rules::next_move_step(target, latest, {id(leader), commit});
}

TEST(RaftMoveRules, PromoteBeforeTheyRemove) {
  EXPECT_EQ(next_step(a_to_d(), config(0, "abc")),
            (raft_move_decision{action::add_learner, id('d')}));
  EXPECT_EQ(next_step(a_to_d(), config(5, "abc", "d")),
            (raft_move_decision{action::promote, id('d')}));
  EXPECT_EQ(next_step(a_to_d(), config(5, "abcd")), (raft_move_decision{action::remove, id('a')}));
  EXPECT_EQ(next_step(a_to_d(), config(5, "abcd"), 'a').what, action::hand_over);
}

TEST(RaftMoveRules, RemoveAnUnassignedMemberBeforeARetiringOne) {
  EXPECT_EQ(next_step(a_to_d(), config(5, "abcde")), (raft_move_decision{action::remove, id('e')}));
}

TEST(RaftMoveRules, RepeatAFinishedMoveThatADiskRollbackHasUndone) {
  const assignment done{.version = 6, .replicas = ids("bcd")};
  EXPECT_EQ(next_step(done, config(0, "abc")), (raft_move_decision{action::add_learner, id('d')}));
  EXPECT_EQ(next_step(done, config(6, "abcd")), (raft_move_decision{action::remove, id('a')}));
  EXPECT_EQ(next_step(done, config(6, "bcd")).what, action::none);
}

TEST(RaftMoveRules, SkipARemovedNodeUnlessItKeepsTheWitnessesFromAMajority) {
  const auto target =
      *metadata::begin_move(move_protocol::consensus, {.replicas = ids("abcde")}, {}, id('a'), 5);
  const auto replicas_under = [&](const raft::group_configuration& latest) {
    const auto is_removed = [](node_id node) { return node == id('a') || node == id('c'); };
    return raft::rules::without_removed_nodes(target, latest, is_removed).replicas;
  };
  auto members = config(0, "abcde").members();
  EXPECT_EQ(replicas_under({{10}, members, 0}), ids("bde"));
  for (auto& each : members)
    if (each.name == "b" || each.name == "e") each.kind = raft::member_kind::witness;
  EXPECT_EQ(replicas_under({{10}, members, 0}), ids("bcde"));
}

TEST(RaftMoveRules, ReportOnlyACommittedConfiguration) {
  EXPECT_EQ(next_step(a_to_d(), config(5, "bcd"), 'b', {9}).what, action::await_commit);
  EXPECT_EQ(next_step(a_to_d(), config(5, "bcd")).what, action::report_done);
}

TEST(RaftMoveRules, IgnoreAnOlderAssignment) {
  EXPECT_EQ(next_step(a_to_d(), config(6, "abc")).what, action::none);
}

TEST(RaftMoveRules, RecordTheVersionOfACancellationThatChangesNoMember) {
  const auto back = cancelled(a_to_d());
  EXPECT_EQ(next_step(back, config(0, "abc")).what, action::record_version);
  EXPECT_EQ(next_step(back, config(6, "abc")).what, action::report_done);
  EXPECT_EQ(next_step(back, config(5, "abc", "d")), (raft_move_decision{action::remove, id('d')}));
  EXPECT_EQ(next_step(back, config(5, "bcd")), (raft_move_decision{action::add_learner, id('a')}));
}

TEST(RaftMoveRules, ResumeTheMoveWhenTheCancellationIsCancelled) {
  auto again = cancelled(cancelled(a_to_d()));
  EXPECT_EQ(next_step(again, config(6, "bcd", "a")), (raft_move_decision{action::remove, id('a')}));
  again.version = 5;
  EXPECT_EQ(again, a_to_d());
}

TEST(RaftMoveRules, LetOnlyTheInitialReplicasBootstrap) {
  auto target = a_to_d();
  EXPECT_THAT(raft::rules::initial_replicas(target),
              testing::UnorderedElementsAreArray(ids("abc")));
  target.is_bootstrapped = true;
  EXPECT_THAT(raft::rules::initial_replicas(target), testing::IsEmpty());
}

TEST(RaftMoveRules, KeepTheAssignmentVersionInASnapshot) {
  std::string bytes;
  config(first_view_version(1), "abc").save(bytes);
  raft::group_configuration loaded;
  ASSERT_TRUE(loaded.load(bytes));
  EXPECT_EQ(loaded.assignment_version(), first_view_version(1));
}

TEST(RaftMoveRules, OrderLeadersByDepartureThenPriorityThenAssignment) {
  raft::rules::assigned_order assigned{ids("dcba"), {}};
  EXPECT_EQ(raft::rules::leader_order(0, ids("abcd"), {}, assigned), ids("dcba"));
  EXPECT_EQ(raft::rules::leader_order(0, ids("abcd"), {{id('b'), 2}}, assigned), ids("bdca"));
  assigned.departures = {{id('b'), raft::rules::departure::draining},
                         {id('d'), raft::rules::departure::retiring}};
  EXPECT_EQ(raft::rules::leader_order(0, ids("abcd"), {{id('b'), 2}}, assigned), ids("cabd"));
}

TEST(TransferBudget, ChargesAllSendersAndSavesOnlyABurst) {
  transfer_budget budget{1000};
  const time_point now{10s};
  budget.consume(500, now);
  budget.consume(500, now);
  EXPECT_EQ(budget.available_at(), now + 1s - transfer_budget::burst);
}

// -- Simulated clusters

/// A counter whose `add` returns the new value.
struct counter_model {
  using state = std::int64_t;
  state initial() const { return 0; }
  std::optional<state> step(state value, const checkers::operation& op) const {
    const state next = op.f == "add" ? value + 1 : value;
    const bool is_open = op.outcome != checkers::operation_outcome::done;
    return is_open || op.output == checkers::history_value{next} ? std::optional{next}
                                                                 : std::nullopt;
  }
  std::size_t hash(state value) const { return static_cast<std::size_t>(value); }
};

/// Makes snapshots so frequent that a joining replica needs a snapshot.
void use_small_logs(cluster_config& config) {
  config.log.segment_bytes = 4096;
  config.log.snapshot_bytes = config.log.retain_bytes = 3000;
}

/// A cluster of counters with one client on each node, whose history must be linearizable.
class loaded_cluster {
 public:
  explicit loaded_cluster(const cluster_options& options)
      : cluster(options, record_counter_service) {}

  void start_load() {
    cluster.run_every(25ms, [this] {
      for (const auto& name : cluster.nodes())
        if (!is_stopped_ && cluster.node(name).running() && !cluster.node(name).paused() &&
            !busy_.contains(name))
          submit(name, cluster.world().random().bernoulli(0.7) ? "add" : "read",
                 cluster.world().random().between(0, keys - 1));
      return !is_stopped_;
    });
  }

  /// Stops the load, reads every counter through `reader`, and checks the history.
  void expect_linearizable(const std::string& reader) {
    is_stopped_ = true;
    const auto await_replies = [this] {
      return cluster.advance_until([this] { return busy_.empty(); }, 30s);
    };
    ASSERT_TRUE(await_replies());
    const auto failed_before = failures;
    for (std::uint64_t key = 0; key < keys; ++key) {
      submit(reader, "read", key);
      ASSERT_TRUE(await_replies());
    }
    EXPECT_EQ(failures, failed_before);
    const auto result = checkers::check_linearizable(history_, counter_model{});
    EXPECT_EQ(result.verdict, checkers::verdict::linearizable) << result.explanation;
  }

  void expect_linearizable_after_healing() {
    is_stopped_ = true;
    cluster.run_liveness_phase();
    expect_linearizable("b");
  }

  /// Returns the first partition's replica on the node `name`, or null.
  const inspectable* replica_on(const std::string& name) {
    for (const auto* each : cluster.node(name).replicas())
      if (each->view().service == "counter" || each->view().service == "counter/0") return each;
    return nullptr;
  }

  /// Returns the first partition's members according to its leader, with learners in upper case.
  std::string members() {
    const auto leader = cluster.leader();
    if (leader.empty()) return {};
    const auto view = replica_on(leader)->view();
    std::string text;
    for (const auto& name : cluster.nodes())
      if (const auto found = std::ranges::find(view.members, node_id_of(name));
          found != view.members.end())
        text += found - view.members.begin() < std::ptrdiff_t(view.voters)
                    ? name[0]
                    : static_cast<char>(name[0] - 'a' + 'A');
    return text;
  }

  [[nodiscard]] bool reaches(const std::string& expected, duration limit = 10s) {
    return cluster.advance_until([&] { return members() == expected; }, limit);
  }

  std::size_t count_logged(std::string_view text) { return cluster.world().timeline().count(text); }

 private:
  static constexpr std::uint64_t keys = 8;

  void submit(const std::string& name, const std::string& function, std::uint64_t number) {
    const auto key = "counter-" + std::to_string(number);
    busy_.insert(name);
    const auto index = history_.invoke({++processes_, function, key, {}, {}, 0});
    auto& client = cluster.client_at(name);
    const auto add = [&](auto request) {
      request.setName(key);
      request.setAmount(1);
    };
    const auto get = [&](auto request) { request.setName(key); };
    const auto call = function == "add" ? client.call<counter::Add, counter::Total>(add)
                                        : client.call<counter::Get, counter::Total>(get);
    call.then([this, name, index](const auto& reply) {
      using outcome = checkers::operation_outcome;
      busy_.erase(name);
      if (reply.done()) return history_.complete(index, {outcome::done, reply.reply().getValue()});
      failures.push_back(name + ": " + reply.error_message());
      history_.complete(index, {reply.rejected() ? outcome::failed : outcome::open});
    });
  }

  checkers::history history_;
  std::set<std::string> busy_;
  std::int64_t processes_ = 0;
  bool is_stopped_ = false;

 public:
  std::vector<std::string> failures;  ///< The errors of the requests that were not done.
  simulated_cluster cluster;          ///< Destroyed first, because its callbacks use the history.
};

/// Four nodes whose controller the test plays. The test edits the assignment of the only partition,
/// which starts on the first `replicas` nodes, and decides which nodes learn of each version.
class steered_cluster : public loaded_cluster {
 public:
  explicit steered_cluster(std::uint32_t replicas = 3,
                           std::function<void(cluster_config&)> configure = use_small_logs,
                           std::uint32_t partitions = 1)
      : loaded_cluster({.nodes = 4,
                        .seed = test_seed(),
                        .partitions = partitions,
                        .replicas = replicas,
                        .configure = std::move(configure)}) {
    test::bypass_controller(cluster);
    if (!cluster.wait_for_leader()) cluster.world().fail("no leader");
    view_ = *cluster.node("a").context()->view();
    // Name the nodes by their roles in the tests.
    for (const auto& name : cluster.nodes())
      (row().has_replica(node_id_of(name)) ? initial : spare).push_back(name);
  }

  assignment& row() { return view_.placements.at("counter").partitions.at(0); }

  void begin(const std::string& add, const std::string& remove) {
    row() = *metadata::begin_move(move_protocol::consensus, row(), node_id_of(add),
                                  node_id_of(remove), ++view_.version);
  }
  void cancel() {
    row() = *metadata::cancel_move(move_protocol::consensus, row(), ++view_.version);
  }
  void finish() {
    const move_report done{.group = "counter", .is_done = true};
    row() = *metadata::advance_move(move_protocol::consensus, row(), {&done, 1}, ++view_.version);
  }
  /// Passes the view to the running nodes except `skipped`.
  void publish(const std::string& skipped = {}) {
    for (const auto& name : cluster.nodes())
      if (name != skipped) test::give_view(cluster.node(name), view_);
  }
  /// Returns the result of members() for the voters `voters` and the learner `learner`.
  static std::string text_of(names voters, const std::string& learner = {}) {
    if (!learner.empty()) voters.push_back(learner);
    std::ranges::sort(voters);
    std::string text;
    for (const auto& each : voters)
      text += each == learner ? static_cast<char>(each[0] - 'a' + 'A') : each[0];
    return text;
  }

  names initial;
  names spare;

 private:
  cluster_view view_;
};

/// The nodes of a move that replaces `source` by `target`.
struct move_roles {
  explicit move_roles(const steered_cluster& run)
      : source(run.initial[0]),
        target(run.spare[0]),
        bystander(run.initial[1]),
        other(run.initial[2]),
        before(run.text_of(run.initial)),
        copying(run.text_of(run.initial, target)),
        after(run.text_of({bystander, other, target})) {}

  std::string source, target, bystander, other;
  std::string before, copying, after;
};

TEST(RaftMoves, ReplaceTheLeaderWithoutAFailedRequestOrAWarning) {
  steered_cluster run;
  const move_roles move{run};
  ASSERT_TRUE(run.cluster.transfer_leadership(move.source));
  run.start_load();
  run.cluster.advance(1s);
  run.begin(move.target, move.source);
  run.publish();
  ASSERT_TRUE(run.reaches(move.after));
  // Without the final view, the retiring replica must find a leader that it has never followed.
  run.cluster.advance(500ms);
  ASSERT_TRUE(run.cluster.transfer_leadership(move.target));
  run.cluster.advance(1s);
  run.finish();
  run.publish();
  run.cluster.advance(500ms);
  run.expect_linearizable(move.source);
  EXPECT_THAT(run.failures, testing::IsEmpty());
  EXPECT_GT(run.cluster.world().coverage().count(coverage_point::snapshot_transfer_started), 0u);
  EXPECT_EQ(run.count_logged("run --join") + run.count_logged("empty data directory"), 0u);
}

// apache/kafka#21114 and scylladb/scylladb#16527.
TEST(RaftMoves, EndAlthoughABystanderOrTheSourceIsDead) {
  for (const auto victim : {&move_roles::bystander, &move_roles::source}) {
    steered_cluster run;
    const move_roles move{run};
    run.start_load();
    run.cluster.advance(500ms);
    run.cluster.node(move.*victim).crash();
    run.begin(move.target, move.source);
    run.publish();
    ASSERT_TRUE(run.reaches(move.after)) << run.members();
    run.expect_linearizable(move.target);
  }
}

TEST(RaftMoves, KeepTheSourceWhileTheTargetIsDead) {
  steered_cluster run;
  const move_roles move{run};
  run.cluster.node(move.target).crash();
  run.begin(move.target, move.source);
  run.publish();
  run.cluster.advance(2s);
  EXPECT_EQ(run.members(), move.copying);
  run.cancel();
  run.publish();
  EXPECT_TRUE(run.reaches(move.before));
}

// redpanda-data/redpanda#8322.
TEST(RaftMoves, SettleWhenALateCancellationWaitsForADeadNode) {
  steered_cluster run;
  const move_roles move{run};
  run.begin(move.target, move.source);
  run.publish();
  ASSERT_TRUE(run.reaches(move.after));
  run.cluster.node(move.source).crash();
  run.cancel();
  run.publish();
  ASSERT_TRUE(run.reaches(run.text_of({move.bystander, move.other, move.target}, move.source)));
  run.cancel();
  run.publish();
  EXPECT_TRUE(run.reaches(move.after));
}

TEST(RaftMoves, ReturnToTheRetiringReplicaAfterALateCancellation) {
  steered_cluster run;
  const move_roles move{run};
  run.start_load();
  run.begin(move.target, move.source);
  run.publish();
  ASSERT_TRUE(run.reaches(move.after));
  run.cluster.advance(1s);
  run.cancel();
  run.publish();
  ASSERT_TRUE(run.reaches(move.before));
  run.expect_linearizable(move.source);
  EXPECT_THAT(run.failures, testing::IsEmpty());
}

TEST(RaftMoves, AreNotRepeatedByALeaderWithAStaleView) {
  steered_cluster run;
  const move_roles move{run};
  ASSERT_TRUE(run.cluster.transfer_leadership(move.other));
  run.cluster.node(move.target).pause();
  run.begin(move.target, move.source);
  run.publish(move.target);
  ASSERT_TRUE(run.reaches(move.copying));
  run.cancel();
  run.cluster.node(move.target).crash();
  run.publish(move.bystander);
  ASSERT_TRUE(run.reaches(move.before));
  ASSERT_TRUE(run.cluster.transfer_leadership(move.bystander));
  EXPECT_FALSE(run.reaches(move.copying, 2s));
}

TEST(RaftMoves, DoNotPromoteAFormerReplicaThatItsNodeWillDelete) {
  steered_cluster run;
  const move_roles move{run};
  run.start_load();
  run.begin(move.target, move.source);
  run.publish();
  ASSERT_TRUE(run.reaches(move.after));
  run.cluster.advance(200ms);
  run.finish();
  run.begin(move.source, move.target);
  run.publish(move.source);
  run.cluster.advance(2s);
  EXPECT_EQ(run.members(), run.text_of({move.bystander, move.other, move.target}, move.source));
  run.publish();
  ASSERT_TRUE(run.reaches(move.before));
  run.cluster.advance(500ms);
  run.expect_linearizable(move.source);
  EXPECT_EQ(run.cluster.world().coverage().count(coverage_point::disk_rolled_back), 0u);
}

// cockroachdb/cockroach#12768: the source and the target are in the zone that fails.
TEST(RaftMoves, WaitForAFailedZoneOnlyBetweenThePromotionAndTheRemoval) {
  for (std::size_t step = 0; step < 3; ++step) {
    steered_cluster run;
    const move_roles move{run};
    ASSERT_TRUE(run.cluster.transfer_leadership(move.other));
    run.begin(move.target, move.source);
    run.publish();
    ASSERT_TRUE(run.reaches(names{move.copying, "abcd", move.after}[step]));
    run.cluster.network().isolate({move.source, move.target});
    const auto add = [](auto request) { request.setName("x"); };
    const auto added = run.cluster.client_at(move.other).call<counter::Add, counter::Total>(add);
    EXPECT_EQ(added.wait().done(), step != 1) << step;
    run.cluster.network().heal();
    EXPECT_TRUE(run.reaches(move.after));
  }
}

// redpanda-data/redpanda#3055.
TEST(RaftMoves, OfTheOnlyReplicaContinueAfterBothNodesLosePowerInAnyStep) {
  for (std::size_t step = 0; step < 3; ++step) {
    steered_cluster run{1};
    const auto source = run.initial[0], target = run.spare[0];
    run.start_load();
    run.cluster.advance(200ms);
    run.begin(target, source);
    run.publish();
    ASSERT_TRUE(run.reaches(
        names{run.text_of({source}, target), run.text_of({source, target}), target}[step]));
    run.cluster.advance(run.cluster.world().random().between(0ms, 3ms));
    for (const auto& name : {source, target}) run.cluster.node(name).restart();
    run.publish();
    ASSERT_TRUE(run.reaches(target));
    run.expect_linearizable(target);
  }
}

// cockroachdb/cockroach#1865.
TEST(RaftMoves, LeaveFormerReplicasUnableToElectALeader) {
  steered_cluster run{2};
  const auto former = run.initial;
  // The former replicas keep their data, because they never get the view that ends their move.
  for (std::size_t i = 0; i < 2; ++i) {
    run.begin(run.spare[i], former[i]);
    run.publish(i == 1 ? former[0] : "");
    ASSERT_TRUE(run.reaches(run.text_of({run.spare[0], i == 0 ? former[1] : run.spare[1]})));
    run.cluster.advance(100ms);
    run.finish();
  }
  run.cluster.network().split(former, run.spare);
  EXPECT_FALSE(run.cluster.wait_for_leader_among(former, 3s));
}

TEST(RaftMoves, MoveTheOnlyReplicaAndNeverBootstrapAgain) {
  steered_cluster run{1};
  const auto source = run.initial[0], target = run.spare[0];
  run.start_load();
  run.cluster.advance(300ms);
  run.begin(target, source);
  run.publish();
  ASSERT_TRUE(run.reaches(target));
  run.cluster.advance(100ms);
  run.finish();
  run.publish();
  run.expect_linearizable(source);
  EXPECT_THAT(run.failures, testing::IsEmpty());
  run.cluster.node(target).restart_empty();
  run.publish();
  EXPECT_FALSE(run.cluster.wait_for_leader(3s)) << "an empty replica must not serve";
}

TEST(RaftMoves, AnEmptyReplicaWithTheFirstViewDoesNotCreateAMovedGroupAgain) {
  steered_cluster run;
  const move_roles move{run};
  run.cluster.node(move.source).kill();
  run.begin(move.target, move.source);
  run.publish();
  ASSERT_TRUE(run.reaches(move.after));
  run.finish();
  run.publish();
  run.cluster.advance(100ms);
  for (const auto& name : {move.target, move.bystander, move.other}) run.cluster.node(name).kill();
  for (const auto& name : run.initial) {
    auto& node = run.cluster.node(name);
    const auto disk = sim::make_disk_port(std::make_shared<sim::disk_access>(node.disk()));
    ASSERT_TRUE(remove_tree(*disk, "counter"));
    node.start();
  }
  const auto earlier_bytes = run.cluster.world().timeline().text(10'000).size();
  EXPECT_FALSE(run.cluster.wait_for_leader(3s)) << "only " << move.target << " has the log";
  EXPECT_THAT(run.cluster.world().timeline().text(10'000).substr(earlier_bytes),
              testing::Not(testing::HasSubstr("counter begins empty")));
}

TEST(RaftMoves, WakeAQuiescentGroup) {
  steered_cluster run{3, use_small_logs, 2};
  const move_roles move{run};
  run.cluster.advance(3s);
  ASSERT_GE(run.cluster.world().coverage().count(coverage_point::group_quiesced), 2u);
  run.begin(move.target, move.source);
  run.publish();
  EXPECT_TRUE(run.reaches(move.after, 2s));
}

TEST(RaftMoves, StayWithinTheByteBudgetWithASnapshotAndWithTheLog) {
  constexpr std::size_t record_bytes = 32u << 10, records = 48, bytes_per_second = 512u << 10;
  for (const std::uint64_t log_bytes : {128u << 10, 64u << 20}) {
    steered_cluster run{3, [log_bytes](cluster_config& config) {
                          config.log.snapshot_bytes = config.log.retain_bytes = log_bytes;
                          config.moves.bytes_per_second = bytes_per_second;
                        }};
    const move_roles move{run};
    for (std::size_t i = 0; i < records; ++i) {
      const auto name = std::to_string(i) + std::string(record_bytes, 'x');
      const auto add = [&](auto request) { request.setName(name); };
      const auto added = run.cluster.client_at(move.other).call<counter::Add, counter::Total>(add);
      ASSERT_TRUE(added.wait().done()) << added.error_message();
    }
    const auto started_at = run.cluster.now();
    run.begin(move.target, move.source);
    run.publish();
    ASSERT_TRUE(run.reaches(move.after));
    // 1.5 MiB take 3 s, less the last chunk, which is paid for afterwards.
    EXPECT_GT(run.cluster.now() - started_at, 2s) << log_bytes;
    EXPECT_LT(run.cluster.now() - started_at, 5s) << log_bytes;
    EXPECT_EQ(run.cluster.world().coverage().count(coverage_point::snapshot_transfer_started) > 0,
              log_bytes < records * record_bytes);
  }
}

// -- Clusters with a controller

cluster_options elastic_options(std::uint32_t partitions) {
  return {
      .seed = test_seed(), .partitions = partitions, .replicas = 3, .configure = use_small_logs};
}

TEST(RaftMoves, GrowAndDrainWithEvenLeadersAndWithoutAFailedRequest) {
  loaded_cluster run{elastic_options(8)};
  auto& cluster = run.cluster;
  ASSERT_TRUE(cluster.wait_for_moves());
  run.start_load();
  cluster.join("d");
  ASSERT_TRUE(cluster.wait_for_moves());
  const auto count_led_by = [&](const std::string& name) {
    int count = 0;
    for (std::uint32_t i = 0; i < 8; ++i) count += cluster.leader(i) == name ? 1 : 0;
    return count;
  };
  const auto is_even = [&] {
    return std::ranges::all_of(cluster.nodes(), [&](auto name) { return count_led_by(name) == 2; });
  };
  EXPECT_TRUE(cluster.advance_until(is_even, 5s));
  cluster.set_membership("a", node_membership::draining);
  EXPECT_TRUE(cluster.advance_until([&] { return count_led_by("a") == 0; }, 500ms));
  ASSERT_TRUE(cluster.wait_for_moves());
  for (std::uint32_t i = 0; i < 8; ++i) EXPECT_EQ(cluster.members(i), (names{"b", "c", "d"}));
  run.expect_linearizable("a");
  EXPECT_THAT(run.failures, testing::IsEmpty());
}

/// Injects one fault, chosen by the seed, that affects the node `victim` for about a second.
void inject_fault(loaded_cluster& run, const std::string& victim) {
  auto& world = run.cluster.world();
  auto& node = world.node(victim);
  switch (world.random().between(0, 3)) {
    case 0: node.kill(); break;
    case 1: node.crash(); break;
    case 2: world.network().isolate_for({victim}, world.random().between(200ms, 1500ms)); break;
    default:  // The test kit skips the fault if the group cannot lose this disk.
      world.play({.faults = {{0ms, 100ms, fault_kind::replace, {victim}}}});
  }
  world.after(world.random().between(100ms, 1500ms), [&node] { node.start(); });
}

// Each change of the members or of the assignment is a step, after which a fault may follow at
// once. One of the victims is the leader, and the controller fails in some runs (valkey#2724).
TEST(RaftMoveSweep, FaultsAtEveryStepLoseNoWrite) {
  sweep(elastic_options(1), 6, [](const cluster_options& options) {
    loaded_cluster run{options};
    auto& cluster = run.cluster;
    ASSERT_TRUE(cluster.wait_for_moves());
    run.start_load();
    cluster.advance(300ms);
    cluster.join("d");
    cluster.set_membership("a", node_membership::draining);
    const auto current_step = [&] {
      return std::pair{run.members(), cluster.view()->find_assignment("counter", 0)->version};
    };
    auto& random = cluster.world().random();
    for (int faults = 0; faults < 8; ++faults) {
      const auto previous = current_step();
      const auto has_stepped = [&] { return !run.members().empty() && current_step() != previous; };
      if (!cluster.advance_until(has_stepped, 2s)) {
        // Move the replica back, or cancel the move.
        const bool is_a_active =
            cluster.view()->find(id('a'))->membership == node_membership::active;
        cluster.set_membership(is_a_active ? "d" : "a", node_membership::active);
        cluster.set_membership(is_a_active ? "a" : "d", node_membership::draining);
        continue;
      }
      cluster.advance(random.between(0ms, 3ms));
      const auto any = cluster.nodes()[random.between(0, 3)];
      const auto victim =
          random.bernoulli(0.4) && !cluster.leader().empty() ? cluster.leader() : any;
      if (random.bernoulli(0.8) && cluster.node(victim).start_count() > 0)
        inject_fault(run, victim);
    }
    run.expect_linearizable_after_healing();
  });
}

TEST(RaftMoveSweep, RandomFaultsDuringAReplacementLoseNoWrite) {
  auto base = elastic_options(2);
  base.fault_duration = 4s;
  sweep(base, 3, [](const cluster_options& options) {
    loaded_cluster run{options};
    ASSERT_TRUE(run.cluster.wait_for_moves());
    run.start_load();
    run.cluster.join("d");
    run.cluster.set_membership("a", node_membership::draining);
    run.cluster.run_safety_phase();
    run.expect_linearizable_after_healing();
    for (std::uint32_t i = 0; i < 2; ++i) EXPECT_EQ(run.cluster.members(i), (names{"b", "c", "d"}));
  });
}

}  // namespace
}  // namespace understudy::raft_moves_test
