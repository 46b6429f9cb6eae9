// Tests the moves of leaderless and leader-leader replicas: first with scripted views, in which
// each node learns of a step when the test says so, and then with the real controller.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/cluster/partitions/partition_manager.hpp"
#include "actors/node/program.hpp"
#include "actors/replication/losses/loss_files.hpp"
#include "actors/replication/multi_writer/moves/move_rules.hpp"
#include "tests/support/manual_controller.hpp"
#include "tests/support/record_counter.hpp"

#include <caf/actor_system.hpp>
#include <gmock/gmock.h>

#include <algorithm>
#include <map>

#include "messages/multi_writer.capnp.h"
#include "messages/replica_routing.capnp.h"
#include "tests/support/record_counter.capnp.h"

namespace understudy::multi_writer {
namespace {

using namespace std::chrono_literals;
using counter_call = call_result<counter::Total>;
using node_names = std::vector<std::string>;

constexpr auto leaderless = replication_pattern::leaderless;
constexpr auto leader_leader = replication_pattern::leader_leader;
const submit_options local_write{.acknowledge = acknowledgement::async,
                                 .reads = {read_policy::kind::local}};
const submit_options blind_write{.reads = {read_policy::kind::local}};

counter_call begin_add(simulated_cluster& cluster, const std::string& node, const std::string& name,
                       const submit_options& options = {}) {
  return cluster.client_at(node).call<counter::Add, counter::Total>(
      [&](counter::Add::Builder request) {
        request.setName(name);
        request.setAmount(1);
      },
      options);
}

counter_call begin_get(simulated_cluster& cluster, const std::string& node, const std::string& name,
                       const read_policy& reads = {}) {
  return cluster.client_at(node).call<counter::Get, counter::Total>(
      [&](counter::Get::Builder request) { request.setName(name); },
      {.reads = reads, .read_only = true});
}

/// Waits for `call`. Returns the value of the counter, or -1 unless the call is done.
std::int64_t value_of(simulated_cluster& cluster, const counter_call& call) {
  EXPECT_TRUE(cluster.advance_until([&] { return call.completed(); }, 10s));
  return call.done() ? call.reply().getValue() : -1;
}

/// Returns the role of the first replica of the counter service on `node`, or "none".
std::string role_at(simulated_cluster& cluster, const std::string& node) {
  for (const auto* each : cluster.node(node).replicas())
    if (each->view().service.starts_with("counter")) return std::string{each->view().role};
  return "none";
}

bool wait_for_role(simulated_cluster& cluster, const std::string& node, const std::string& role) {
  return cluster.advance_until([&] { return role_at(cluster, node) == role; }, 20s);
}

std::shared_ptr<disk> disk_of(simulated_cluster& cluster, const std::string& node) {
  return sim::make_disk_port(std::make_shared<sim::disk_access>(cluster.node(node).disk()));
}

// -- The pure rules

TEST(MultiWriterMoveRules, AMergeNeedsPreviousReplicasThatIntersectEveryMajority) {
  crdt::version_vector missing;
  missing.advance_to({{7}, 1});
  const assignment of_three{.replicas = {{2}, {3}, {4}}, .previous = {{1}, {2}, {3}}};
  const auto merges = [](const assignment& nodes, const std::vector<replica_entries>& known) {
    return has_merged_with_previous(nodes, {}, known);
  };
  EXPECT_TRUE(merges(of_three, {{{1}}, {{3}}}));
  EXPECT_FALSE(merges(of_three, {{{1}}, {{9}}}));
  EXPECT_FALSE(merges(of_three, {{{1}}, {{3}, missing}}));
  EXPECT_TRUE(merges({.replicas = {{2}, {3}}, .previous = {{1}, {2}}}, {{{2}}}));
}

TEST(MultiWriterMoveRules, ASwitchIsGivenUpUnlessOnlyTheRetiringNodeHasTheRecords) {
  const auto cancelled_after_switch = [](std::vector<node_id> replicas) {
    constexpr auto kind = move_protocol::merge;
    const auto copying = metadata::begin_move(kind, {.replicas = std::move(replicas)}, {9}, {1}, 2);
    const move_report copied{.group = {}, .node = {9}, .is_done = true, .disk_id = 5};
    return metadata::cancel_move(kind, *metadata::advance_move(kind, *copying, {&copied, 1}, 3), 4);
  };
  const auto given_up = cancelled_after_switch({{1}, {2}, {3}});
  ASSERT_TRUE(given_up);
  EXPECT_FALSE(given_up->is_moving());
  EXPECT_EQ(given_up->replicas, (std::vector<node_id>{{9}, {2}, {3}}));
  EXPECT_EQ(given_up->retiring, std::vector<node_id>{{1}});
  EXPECT_FALSE(cancelled_after_switch({{1}}));
}

// -- Scripted views

/// Takes the place of the view agent, and records the reports of moves.
class report_recorder final : public node_actor {
 public:
  report_recorder(caf::actor_config& config, node_ptr context,
                  std::shared_ptr<std::vector<move_report>> reports)
      : node_actor(config, std::move(context)), reports_(std::move(reports)) {}

 private:
  caf::behavior make_behavior() override {
    return serve({}, {[this](const move_report& report) { reports_->push_back(report); },
                      [](const newer_view_seen&) {}});
  }

  std::shared_ptr<std::vector<move_report>> reports_;
};

/// A leaderless cluster with one partition on the first nodes. The test plays the controller.
class scripted_cluster {
 private:
  node_program recording_program(const cluster_options& options) {
    const auto program = make_program({.name = "counter", .services = {record_counter_service()}},
                                      simulated_config("counter", options));
    return [this, program](caf::actor_system& system, const starting_node_ptr& node) {
      auto root = program(system, node);
      const auto recorder = system.spawn<report_recorder>(node, reports_);
      recorders_[node->name] = caf::actor_cast<caf::weak_actor_ptr>(recorder);
      root->attach_functor([recorder] { kill_now(recorder); });
      return root;
    };
  }

  std::shared_ptr<std::vector<move_report>> reports_ = std::make_shared<std::vector<move_report>>();
  std::map<std::string, caf::weak_actor_ptr> recorders_;
  cluster_view view_;

 public:
  explicit scripted_cluster(const cluster_options& options)
      : cluster{options, recording_program(options), "counter"} {
    test::bypass_controller(cluster, [this](const std::string& name) {
      return caf::actor_cast<caf::actor>(recorders_[name]);
    });
    cluster.advance(1s);
    view_ = *cluster.node("a").context()->view();
  }

  /// Starts a move. An empty name stands for no node.
  void begin(const std::string& add, const std::string& remove) {
    const auto id_of = [](const std::string& name) {
      return name.empty() ? node_id{} : node_id_of(name);
    };
    current() = metadata::begin_move(move_protocol::merge, current(), id_of(add), id_of(remove),
                                     ++view_.version)
                    .value();
  }

  /// Takes the next step once the reports allow that. Returns false if `limit` is reached first.
  bool step(duration limit = 2s) {
    return cluster.advance_until(
        [this] {
          std::erase_if(*reports_, [this](const move_report& each) {
            return !each.is_done || each.assignment_version != current().version;
          });
          const auto next =
              metadata::advance_move(move_protocol::merge, current(), *reports_, view_.version + 1);
          if (!next) return false;
          ++view_.version;
          current() = *next;
          return true;
        },
        limit);
  }

  /// Passes the newest view to `nodes`, or to all running nodes.
  void tell(const node_names& nodes = {}) {
    for (const auto& name : nodes.empty() ? cluster.nodes() : nodes)
      test::give_view(cluster.node(name), view_);
  }

  /// Copies the partition to d, and decides the switch from a to d without telling any node.
  void copy_from_a_to_d() {
    begin("d", "a");
    tell();
    ASSERT_TRUE(step());
  }

  assignment& current() { return view_.placements.at("counter").partitions[0]; }

  simulated_cluster cluster;
};

cluster_options scripted_options(std::size_t nodes, std::uint32_t replicas) {
  return {.nodes = nodes, .seed = test_seed(), .replication = leaderless, .replicas = replicas};
}

TEST(MultiWriterMove, AWriteInProgressCountsOnlyAcknowledgementsUnderItsOwnAssignment) {
  for (const bool clients_coordinate : {false, true}) {
    auto options = scripted_options(4, 3);
    options.clients_coordinate = clients_coordinate;
    scripted_cluster run{options};
    ASSERT_EQ(value_of(run.cluster, begin_add(run.cluster, "a", "x")), 1);
    run.begin("", "a");
    run.tell({"b", "c", "d"});
    ASSERT_TRUE(run.step());
    const auto write = begin_add(run.cluster, "a", "x", blind_write);
    run.cluster.advance(500ms);
    EXPECT_FALSE(write.completed()) << "a still counts itself and one of b and c";
    run.tell();
    EXPECT_EQ(value_of(run.cluster, write), 2) << "the retiring replica finishes the write";
    EXPECT_EQ(role_at(run.cluster, "a"), "retiring");
    EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "a", "x")), 2);
  }
}

// Compare apache/kafka#21114: a sick replica that does not move must not block the move.
TEST(MultiWriterMove, TheJoiningReplicaCountsOnceItHasMergedWithAPreviousMajority) {
  scripted_cluster run{scripted_options(4, 3)};
  run.copy_from_a_to_d();
  run.cluster.network().split({"a", "b"}, {"c", "d"});
  ASSERT_EQ(value_of(run.cluster, begin_add(run.cluster, "a", "x")), 1);
  run.cluster.node("b").crash();
  run.tell();
  ASSERT_FALSE(run.step());
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "c", "x")), -1);

  run.cluster.network().heal();
  ASSERT_TRUE(run.step());
  run.tell();
  ASSERT_TRUE(run.step(8s));
  EXPECT_TRUE(run.current().retiring.empty());
  run.tell();
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "c", "x")), 1);
}

TEST(MultiWriterMove, AJoiningReplicaThatLosesItsDiskMayNotMergeWithThePreviousReplicas) {
  scripted_cluster run{scripted_options(4, 3)};
  run.copy_from_a_to_d();
  run.tell();
  ASSERT_TRUE(wait_for_role(run.cluster, "d", "leader"));
  run.cluster.network().split({"b", "d"}, {"a", "c"});
  ASSERT_EQ(value_of(run.cluster, begin_add(run.cluster, "b", "x")), 1);
  run.cluster.node("d").restart_empty();
  run.cluster.network().heal();
  run.cluster.network().isolate({"b"});
  run.tell();
  run.cluster.advance(3s);
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "c", "x")), -1);
  run.cluster.network().heal();
  ASSERT_TRUE(wait_for_role(run.cluster, "d", "leader"));
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "d", "x")), 1);
}

TEST(MultiWriterMove, AReplicaThatLosesItsDiskDuringTheSwitchWaitsForTheRetiringReplica) {
  scripted_cluster run{scripted_options(4, 3)};
  run.copy_from_a_to_d();
  run.cluster.network().split({"a", "b"}, {"c", "d"});
  ASSERT_EQ(value_of(run.cluster, begin_add(run.cluster, "a", "x")), 1);
  run.cluster.node("b").restart_empty();
  run.cluster.network().heal();
  run.cluster.network().isolate({"a"});
  run.tell();
  run.cluster.advance(3s);
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "c", "x")), -1);
  run.cluster.network().heal();
  ASSERT_TRUE(wait_for_role(run.cluster, "b", "leader"));
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "b", "x")), 1);
}

TEST(MultiWriterMove, ARetiringReplicaStaysUntilAMajorityHasItsWrites) {
  scripted_cluster run{scripted_options(4, 3)};
  run.cluster.network().isolate({"a"});
  ASSERT_EQ(value_of(run.cluster, begin_add(run.cluster, "a", "x", local_write)), 1);
  run.copy_from_a_to_d();
  run.tell();
  ASSERT_TRUE(run.step());
  run.tell();
  ASSERT_FALSE(run.step());
  run.cluster.network().heal();
  ASSERT_TRUE(run.step());
  run.tell();
  ASSERT_TRUE(wait_for_role(run.cluster, "a", "none"));
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "a", "x")), 1);
}

TEST(MultiWriterMove, SuccessiveRemovalsKeepAWriteOnEveryMajority) {
  scripted_cluster run{scripted_options(5, 5)};
  run.cluster.network().isolate({"d", "e"});
  ASSERT_EQ(value_of(run.cluster, begin_add(run.cluster, "a", "x")), 1);
  run.begin("", "a");
  run.tell();
  ASSERT_FALSE(run.step()) << "without b, only c of c, d and e would have the write";
  run.cluster.network().heal();
  ASSERT_TRUE(run.step());
  run.cluster.network().isolate({"a", "b", "c"});
  run.begin("", "b");
  run.tell();
  run.cluster.advance(1s);
  EXPECT_EQ(value_of(run.cluster, begin_get(run.cluster, "d", "x")), 1);
}

TEST(MultiWriterMove, APartitionThatHasNotStartedMovesOnceItsReplicasHaveMet) {
  scripted_cluster run{scripted_options(4, 3)};
  for (const auto* name : {"a", "b", "c"}) run.cluster.node(name).crash();
  run.cluster.network().isolate({"c"});
  for (const auto* name : {"a", "b", "c"}) run.cluster.node(name).restart_empty();
  run.begin("d", "c");
  run.tell();
  ASSERT_FALSE(run.step());
  EXPECT_EQ(run.cluster.leader(), "");
  run.cluster.network().heal();
  ASSERT_TRUE(run.step());
  run.tell();
  ASSERT_TRUE(run.step());
}

// -- With the controller

cluster_options elastic_options(replication_pattern pattern, std::size_t nodes,
                                std::uint32_t replicas = 0) {
  return {.nodes = nodes,
          .seed = test_seed(),
          .replication = pattern,
          .replicas = replicas,
          .acknowledge = acknowledgement::quorum,
          .configure = [](cluster_config& config) { config.moves.rebuild_after = 3s; }};
}

const assignment& first_assignment(simulated_cluster& cluster) {
  return *cluster.view()->find_assignment("counter", 0);
}

std::string name_in(simulated_cluster& cluster, node_id node) {
  return cluster.view()->find(node)->name;
}

bool wait_for_step(simulated_cluster& cluster, move_phase step) {
  return cluster.advance_until([&] { return first_assignment(cluster).step == step; }, 20s);
}

/// Returns true if `node` runs, and has not been asked to leave the cluster.
bool takes_requests(simulated_cluster& cluster, const std::string& node) {
  const auto* found = cluster.view()->find(node_id_of(node));
  return cluster.node(node).running() && found && found->membership != node_membership::leaving;
}

/// Increments a new counter at each node in every interval, reads earlier counters, and checks that
/// each write is executed as often as its outcome says.
class checked_load {
 public:
  /// If `reads_see_writes` is true, each read must see the writes that were acknowledged before.
  checked_load(simulated_cluster& cluster, duration interval, bool reads_see_writes)
      : cluster_(cluster), reads_see_writes_(reads_see_writes) {
    cluster.run_every(interval, [this] {
      for (const auto& node : cluster_.nodes())
        if (is_active_ && takes_requests(cluster_, node)) submit(node);
      return is_active_;
    });
  }

  /// Stops the load, waits for the replicas to agree, and reads every counter at `node`.
  void verify_at(const std::string& node) {
    is_active_ = false;
    const auto is_completed = [](const counter_call& each) { return each.completed(); };
    ASSERT_TRUE(
        cluster_.advance_until([&] { return std::ranges::all_of(writes_, is_completed); }, 10s));
    cluster_.run_liveness_phase();
    reads_see_writes_ = true;
    std::vector<counter_call> reads;
    for (std::size_t i = 0; i < writes_.size(); ++i) reads.push_back(read(node, i));
    for (std::size_t i = 0; i < writes_.size(); ++i) {
      const auto value = value_of(cluster_, reads[i]);
      ASSERT_NE(value, -1) << reads[i].error_message();
      ASSERT_FALSE(value > 0 && writes_[i].outcome() == outcome_kind::rejected) << i;
    }
    EXPECT_GT(std::ranges::count_if(writes_, &counter_call::done), 20);
    if (!violation_.empty()) cluster_.world().fail(violation_);
  }

  /// Describes the first request that has failed, or returns an empty string.
  const std::string& first_error() const { return first_error_; }

 private:
  void submit(const std::string& node) {
    const auto index = writes_.size();
    writes_.push_back(begin_add(cluster_, node, std::to_string(index)));
    writes_.back().then([this, node](const counter_call& call) { record_error(node, call); });
    for (const std::size_t distance : {5u, 23u})
      if (distance <= index) read(node, index - distance);
  }

  counter_call read(const std::string& node, std::size_t index) {
    const bool must_see = reads_see_writes_ && writes_[index].done();
    auto result = begin_get(cluster_, node, std::to_string(index));
    result.then([this, node, index, must_see](const counter_call& call) {
      record_error(node, call);
      if (!call.done() || !violation_.empty()) return;
      const auto value = call.reply().getValue();
      if (value > 1 || (value == 0 && must_see))
        violation_ = node + " read " + std::to_string(value) + " in the counter " +
                     std::to_string(index) + " at " + std::to_string(cluster_.now() / 1ms) + " ms";
    });
    return result;
  }

  void record_error(const std::string& node, const counter_call& call) {
    if (!call.done() && first_error_.empty())
      first_error_ =
          node + " at " + std::to_string(cluster_.now() / 1ms) + " ms: " + call.error_message();
  }

  simulated_cluster& cluster_;
  bool reads_see_writes_;
  bool is_active_ = true;
  std::vector<counter_call> writes_;
  std::string first_error_;
  std::string violation_;
};

struct service_shape {
  const char* name;
  replication_pattern pattern;
  std::uint32_t replicas = 0;
  bool clients_coordinate = false;

  cluster_options options(std::size_t nodes) const {
    auto made = elastic_options(pattern, nodes, replicas);
    made.clients_coordinate = clients_coordinate;
    made.partitions = replicas == 0 ? 1 : 2;
    return made;
  }
};

const service_shape service_shapes[]{{"ThreeReplicas", leaderless, 3},
                                     {"ClientCoordinator", leaderless, 3, true},
                                     {"OneReplica", leaderless, 1},
                                     {"AllNodes", leaderless},
                                     {"LeaderLeader", leader_leader}};

std::string shape_name(const testing::TestParamInfo<service_shape>& shape) {
  return shape.param.name;
}

class MultiWriterResize : public testing::TestWithParam<service_shape> {};
INSTANTIATE_TEST_SUITE_P(Shapes, MultiWriterResize, testing::ValuesIn(service_shapes), shape_name);

TEST_P(MultiWriterResize, ThreeToSixToThreeNodesFailsNoRequest) {
  simulated_cluster cluster{GetParam().options(3), record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  ASSERT_TRUE(cluster.wait_for_leader());
  checked_load load{cluster, 37ms, GetParam().pattern == leaderless};
  for (const auto* name : {"d", "e", "f"}) cluster.join(name);
  ASSERT_TRUE(cluster.wait_for_moves());
  for (const auto* name : {"a", "b", "c"}) cluster.set_membership(name, node_membership::draining);
  ASSERT_TRUE(cluster.wait_for_moves());
  cluster.advance(1500ms);
  load.verify_at("a");
  EXPECT_EQ(load.first_error(), "");
  for (const auto* name : {"a", "b", "c"}) EXPECT_EQ(role_at(cluster, name), "none") << name;
}

TEST(MultiWriterBudget, LimitsTheSnapshotAndTheLogOfAJoiningReplica) {
  constexpr std::size_t record_bytes = 32u << 10, records = 48;
  const auto join_time = [](std::uint64_t log_bytes, std::uint64_t bytes_per_second) {
    auto options = elastic_options(leaderless, 1);  // Each further sender has its own budget.
    options.configure = [log_bytes, bytes_per_second](cluster_config& config) {
      config.log.segment_bytes = config.log.snapshot_bytes = config.log.retain_bytes = log_bytes;
      config.moves.bytes_per_second = bytes_per_second;
    };
    simulated_cluster cluster{options, record_counter_service};
    EXPECT_TRUE(cluster.wait_for_moves());
    for (std::size_t i = 0; i < records; ++i)
      EXPECT_EQ(value_of(cluster, begin_add(cluster, "a",
                                            std::to_string(i) + std::string(record_bytes, 'x'))),
                1);
    const auto started_at = cluster.now();
    cluster.join("d");
    EXPECT_TRUE(cluster.wait_for_moves());
    return (cluster.now() - started_at) / 1ms;
  };
  // The snapshot has 1.5 MiB. The log has 3 MiB, because each entry includes a copy of its request.
  for (const auto& [log_bytes, expected_ms] : {std::pair{128u << 10, 6000}, {64u << 20, 12'000}}) {
    EXPECT_LT(join_time(log_bytes, 64u << 20), 2000) << log_bytes;
    const auto limited_ms = join_time(log_bytes, 256u << 10);
    EXPECT_GT(limited_ms, expected_ms * 6 / 10) << "only the last frame is paid for afterwards";
    EXPECT_LT(limited_ms, expected_ms + 2000) << log_bytes;
  }
}

// Each entry depends on an entry of another writer, which the budget may delay for a long time.
TEST(MultiWriterBudget, CopiesALogInWhichTheWritersAlternate) {
  for (const auto& [nodes, is_writer_down] : {std::pair{2u, true}, {3u, true}, {3u, false}}) {
    auto options = elastic_options(leader_leader, nodes);
    options.configure = [](cluster_config& config) {
      config.log.segment_bytes = config.log.snapshot_bytes = config.log.retain_bytes = 64u << 20;
      config.moves.bytes_per_second = 64u << 10;
    };
    simulated_cluster cluster{options, record_counter_service};
    ASSERT_TRUE(cluster.wait_for_moves());
    // The log has about 3 MiB, which one node sends in 48 s.
    for (std::size_t i = 0; i < 384; ++i) {
      const std::string writer{"abc"[i % nodes]};
      const auto name = std::to_string(i) + std::string(4u << 10, 'x');
      ASSERT_EQ(value_of(cluster, begin_add(cluster, writer, name)), 1);
      cluster.advance(10ms);
    }
    if (is_writer_down) cluster.node("b").crash();
    cluster.join("d");
    EXPECT_TRUE(cluster.advance_until(
        [&] { return first_assignment(cluster).has_replica(cluster.node("d").id()); }, 100s))
        << nodes << " nodes, b is " << (is_writer_down ? "down" : "up");
  }
}

// Compare scylladb/scylladb#16527: a move must cope with a node that dies for good.
TEST(MultiWriterRebuild, ReplacesAJoiningNodeThatDiesInAnyStep) {
  for (const auto step : {move_phase::copying, move_phase::switching}) {
    simulated_cluster cluster{elastic_options(leaderless, 7, 3), record_counter_service};
    ASSERT_TRUE(cluster.wait_for_moves());
    ASSERT_EQ(value_of(cluster, begin_add(cluster, "a", "x")), 1);
    const auto source = name_in(cluster, first_assignment(cluster).replicas.front());
    cluster.set_membership(source, node_membership::draining);
    ASSERT_TRUE(wait_for_step(cluster, step));
    const auto victim = first_assignment(cluster).joining.front();
    cluster.node(name_in(cluster, victim)).crash();
    cluster.advance(1s);
    EXPECT_EQ(value_of(cluster, begin_add(cluster, source, "x")), 2);
    cluster.advance(4s);
    ASSERT_TRUE(cluster.wait_for_moves());
    EXPECT_FALSE(first_assignment(cluster).has_replica(victim));
    EXPECT_EQ(role_at(cluster, source), "none");
    EXPECT_EQ(value_of(cluster, begin_get(cluster, source, "x", {read_policy::kind::all})), 2);
  }
}

// Compare cockroachdb/cockroach#24067: a node returns after all of its peers have moved.
TEST(MultiWriterRebuild, ANodeThatReturnsAfterSeveralMovesHandsOverItsCompactedWrites) {
  auto options = elastic_options(leaderless, 7, 3);
  options.configure = [](cluster_config& config) {
    config.moves.rebuild_after = 3s;
    config.log.segment_bytes = config.log.snapshot_bytes = config.log.retain_bytes = 16u << 10;
  };
  simulated_cluster cluster{options, record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  ASSERT_EQ(value_of(cluster, begin_add(cluster, "a", "x")), 1);
  const auto first = first_assignment(cluster).replicas;
  const auto absent = name_in(cluster, first[0]);
  cluster.network().isolate({absent});
  for (int i = 1; i <= 100; ++i)
    ASSERT_EQ(value_of(cluster, begin_add(cluster, absent, std::string(900, 'y'), local_write)), i);
  cluster.node(absent).crash();
  cluster.network().heal();
  cluster.advance(5s);
  for (const auto each : {first[1], first[2]})
    cluster.set_membership(name_in(cluster, each), node_membership::draining);
  ASSERT_TRUE(cluster.wait_for_moves());
  for (const auto each : first) ASSERT_FALSE(first_assignment(cluster).has_replica(each));

  cluster.node(absent).start();
  ASSERT_TRUE(cluster.wait_for_moves());
  EXPECT_TRUE(first_assignment(cluster).retiring.empty());
  EXPECT_EQ(value_of(cluster, begin_get(cluster, absent, std::string(900, 'y'))), 100);
  EXPECT_EQ(value_of(cluster, begin_get(cluster, absent, "x")), 1);
}

/// Returns a service whose record has no merge annotation, so concurrent additions conflict.
service conflicting_counter() {
  service made{"counter"};
  made.last_write_wins<counter::Add>();
  made.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<counter::Add>& kept, counter::Add::Reader add, counter::Total::Builder reply) {
        kept.edit().setAmount(kept.read().getAmount() + add.getAmount());
        reply.setValue(kept.read().getAmount());
      });
  return made;
}

TEST(MultiWriterDrain, TheLossJournalOfARetiredLeaderListsItsLastLostWrite) {
  auto options = elastic_options(leader_leader, 4);
  options.acknowledge = acknowledgement::async;
  options.configure = {};
  simulated_cluster cluster{options, conflicting_counter};
  ASSERT_TRUE(cluster.wait_for_moves());
  ASSERT_EQ(value_of(cluster, begin_add(cluster, "d", "x")), 1);
  cluster.advance(500ms);
  cluster.network().isolate({"d"});
  ASSERT_EQ(value_of(cluster, begin_add(cluster, "d", "x")), 2);
  cluster.advance(500ms);
  ASSERT_EQ(value_of(cluster, begin_add(cluster, "a", "x")), 2);
  cluster.set_membership("d", node_membership::draining);
  cluster.advance(3s);
  cluster.network().heal();
  ASSERT_TRUE(wait_for_role(cluster, "d", "none"));
  cluster.advance(1s);
  const auto disk = disk_of(cluster, "d");
  EXPECT_TRUE(disk->list("counter/leaders/log")->empty());
  std::size_t losses = 0;
  ASSERT_TRUE(read_loss_files(*disk, "counter/leaders/losses",
                              {[&](const loss&) { ++losses; }, [](const loss_update&) {}}));
  EXPECT_EQ(losses, 1u);
}

service ticking_counter() {
  auto made = record_counter_service();
  made.every(100ms, [](records<counter::Total>& totals) {
    totals["ticks"].edit().setValue(totals["ticks"].read().getValue() + 1);
  });
  return made;
}

TEST(MultiWriterDrain, PeriodicTasksContinueOnOneReplica) {
  for (const auto pattern : {leaderless, leader_leader}) {
    simulated_cluster cluster{elastic_options(pattern, 4, pattern == leaderless ? 3 : 0),
                              ticking_counter};
    ASSERT_TRUE(cluster.wait_for_moves());
    const auto first = name_in(cluster, first_assignment(cluster).replicas.front());
    cluster.set_membership(first, node_membership::draining);
    ASSERT_TRUE(cluster.wait_for_moves());
    cluster.advance(1s);
    const auto before = value_of(cluster, begin_get(cluster, first, "ticks"));
    cluster.advance(1s);
    const auto runs = value_of(cluster, begin_get(cluster, first, "ticks")) - before;
    EXPECT_THAT(runs, testing::AllOf(testing::Ge(9), testing::Le(11)));
  }
}

TEST(MultiWriterRebuild, AnIdlePartitionCausesNoTrafficAtProxiesAndQuiescesWithoutItsDeadNode) {
  simulated_cluster cluster{elastic_options(leaderless, 6, 3), record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  for (const auto& name : cluster.nodes())
    ASSERT_GT(value_of(cluster, begin_add(cluster, name, "x")), 0);
  cluster.node(name_in(cluster, first_assignment(cluster).replicas.front())).crash();
  cluster.advance(5s);
  ASSERT_TRUE(cluster.wait_for_moves());
  cluster.advance(3s);
  std::map<std::uint64_t, int> frames;
  cluster.network().set_observer([&](const sim::frame_event& sent) {
    frames[sent.type] += sent.result == sim::frame_event::outcome::delivered ? 1 : 0;
  });
  cluster.advance(3s);
  cluster.network().set_observer({});
  EXPECT_EQ(frames[capnp::typeId<message::WatchReplica>()], 0);
  EXPECT_EQ(frames[capnp::typeId<message::ReplicaAvailability>()], 0);
  EXPECT_LE(frames[capnp::typeId<message::SyncStatus>()], 3 * 3 * 4);
}

TEST(MultiWriterFirstStart, ANodeThatIsMisconfiguredAsTheOnlyReplicaStartsNoSecondStore) {
  simulated_cluster cluster{elastic_options(leaderless, 3, 3), record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  ASSERT_EQ(value_of(cluster, begin_add(cluster, "b", "x")), 1);
  cluster.advance(1s);
  cluster.network().isolate({"a"});
  cluster.node("a").set_next_program(
      make_program({.name = "counter", .services = {record_counter_service()}},
                   simulated_config("counter", elastic_options(leaderless, 3, 1))));
  cluster.node("a").upgrade();
  cluster.node("a").restart_empty();
  EXPECT_EQ(value_of(cluster, begin_add(cluster, "a", "x")), -1);
  EXPECT_EQ(role_at(cluster, "a"), "none");
}

// -- Sweeps

/// Injects a fault at a node of the partition whenever an assignment changes. A run loses at most
/// one disk.
class step_faults {
 public:
  step_faults(simulated_cluster& cluster, std::uint64_t seed, bool may_lose_disk)
      : cluster_(cluster), random_(seed), may_lose_disk_(may_lose_disk) {
    cluster.run_every(2ms, [this] {
      const auto& group = cluster_.view()->placements.at("counter");
      for (const auto& each : group.partitions)
        if (is_active_ && each.version > version_) {
          version_ = each.version;
          const auto nodes = each.involved_nodes();
          const auto victim = name_in(cluster_, nodes[random_.next() % nodes.size()]);
          cluster_.world().after(up_to(30ms), [this, victim] { inject(victim); });
        }
      return is_active_;
    });
  }

  void stop() { is_active_ = false; }

 private:
  duration up_to(std::chrono::milliseconds limit) {
    return std::chrono::milliseconds{random_.next() % static_cast<std::uint64_t>(limit.count())};
  }

  void inject(const std::string& name) {
    auto& victim = cluster_.node(name);
    if (!is_active_ || !victim.running()) return;
    const auto other = cluster_.nodes()[random_.next() % cluster_.nodes().size()];
    switch (random_.next() % 6) {
      case 0: victim.kill(); break;
      case 1: victim.crash(); break;
      case 2: return cluster_.network().isolate_for({name}, up_to(1500ms));
      case 3: return cluster_.network().isolate_for({name, other}, up_to(1500ms));
      case 4:
        return name == other ? void() : cluster_.network().cut_for(other, name, up_to(1500ms));
      default: return std::exchange(may_lose_disk_, false) ? victim.restart_empty() : void();
    }
    cluster_.world().after(up_to(1000ms), [&victim] {
      if (!victim.running()) victim.start();
    });
  }

  simulated_cluster& cluster_;
  sim::random_stream random_;
  bool may_lose_disk_;
  bool is_active_ = true;
  std::uint64_t version_ = 1;
};

class MultiWriterMoveSweep : public testing::TestWithParam<service_shape> {};
INSTANTIATE_TEST_SUITE_P(Shapes, MultiWriterMoveSweep, testing::ValuesIn(service_shapes),
                         shape_name);

TEST_P(MultiWriterMoveSweep, KeepsEveryAcknowledgedWriteUnderFaultsInEveryStep) {
  auto first = GetParam().options(3);
  first.plan = fault_plan{};
  sweep(first, 2, [](const cluster_options& options) {
    simulated_cluster cluster{options, record_counter_service};
    ASSERT_TRUE(cluster.wait_for_moves());
    ASSERT_TRUE(cluster.wait_for_leader());
    cluster.advance(500ms);
    checked_load load{cluster, 97ms, options.replication == leaderless};
    step_faults faults{cluster, options.seed, /*may_lose_disk=*/options.replicas != 1};
    for (const auto* name : {"d", "e"}) cluster.join(name);
    cluster.advance(3s);
    for (const auto* name : {"a", "b"}) cluster.set_membership(name, node_membership::draining);
    cluster.advance(7s);
    faults.stop();
    cluster.advance(1500ms);
    ASSERT_TRUE(cluster.wait_for_moves());
    load.verify_at("a");
    for (const auto* name : {"a", "b"}) EXPECT_EQ(role_at(cluster, name), "none") << name;
  });
}

}  // namespace
}  // namespace understudy::multi_writer
