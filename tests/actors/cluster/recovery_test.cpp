// Tests dropped services, old disk images, backup and restore in elastic clusters, and the moves
// among 30 nodes.
#include <understudy/testing.hpp>

#include "actors/cluster/backup/backup_agent.hpp"
#include "actors/cluster/backup/restore_backup.hpp"
#include "actors/cluster/backup/take_backup.hpp"
#include "actors/cluster/metadata/placement/planner.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "actors/node/program.hpp"
#include "actors/testkit/elastic_operator.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/record_counter.hpp"
#include "tests/support/simulated_console.hpp"
#include "tests/support/soak.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

constexpr int numbered_counters = 24;

/// Adds `amount` to the counter `number`. Returns the new value, or -1 if the request is not done.
std::int64_t add_to_numbered(simulated_client& client, int number, std::int64_t amount) {
  const auto call = client.call<counter::Add, counter::Total>([&](auto request) {
    request.setName(std::to_string(number));
    request.setAmount(amount);
  });
  return call.wait().done() ? call.reply().getValue() : -1;
}

/// Increments all numbered counters. Returns how many counters then have the value `expected`.
int increment_numbered(simulated_client& client, std::int64_t expected) {
  int matches = 0;
  for (int i = 0; i < numbered_counters; ++i) matches += add_to_numbered(client, i, 1) == expected;
  return matches;
}

cluster_options three_replicas_of(replication_pattern pattern, std::size_t nodes,
                                  std::uint32_t partitions = 6) {
  return {.nodes = nodes,
          .seed = test_seed(),
          .partitions = partitions,
          .replication = pattern,
          .replicas = pattern == replication_pattern::leader_leader ? 0u : 3u,
          .acknowledge = acknowledgement::quorum};
}

// -- Recovery

/// An elastic cluster without the invariants that forbid the loss of committed entries. All
/// numbered counters have the value 1.
class recoverable_cluster {
 public:
  explicit recoverable_cluster(const cluster_options& options)
      : config_(config_of(options)),
        world({.nodes = names_of(config_), .seed = options.seed}, make_program(program_, config_)),
        operations(world, make_program(program_, config_)) {
    EXPECT_EQ(settle(), "");
    EXPECT_EQ(increment_numbered(client("a"), 1), numbered_counters);
    world.run_for(2s);
  }

  simulated_client& client(const std::string& node) {
    auto& found = clients_[node];
    if (!found)
      found = std::make_unique<simulated_client>(
          world.node(node), "counter", 0,
          make_partitioning(program_.services[0], config_.services[0].partitions));
    return *found;
  }

  /// Waits until all moves have ended. Returns the work that is still pending, or an empty string.
  std::string settle() {
    for (int i = 0; i < 300; ++i) {
      world.run_for(200ms);
      if (operations.describe_pending_work().empty()) break;
    }
    return operations.describe_pending_work();
  }

  std::string recover(const std::vector<std::string>& lost) {
    return simulated_console{world, config_}.recover(lost);
  }

  std::string status() { return simulated_console{world, config_}.status(); }

  /// Restarts `node` with a program that has the counter service, or no service.
  void upgrade(const std::string& node, bool has_counter) {
    auto config = config_;
    if (!has_counter) config.services.clear();
    world.node(node).set_next_program(
        make_program(has_counter ? program_ : app{.name = "counter"}, config));
    world.node(node).upgrade();
    world.node(node).restart();
    world.run_for(1s);
  }

  void upgrade_all(bool has_counter) {
    const auto view = operations.view();
    for (const auto& each : view->nodes) upgrade(each.name, has_counter);
  }

 private:
  static cluster_config config_of(const cluster_options& options) {
    auto config = simulated_config("counter", options);
    for (char name = 'a'; config.nodes.size() < options.nodes; ++name)
      config.nodes.emplace_back().name = {name};
    return config;
  }
  static std::vector<std::string> names_of(const cluster_config& config) {
    std::vector<std::string> names;
    for (const auto& each : config.nodes) names.push_back(each.name);
    return names;
  }

  const app program_ = single_service_app(record_counter_service)();
  const cluster_config config_;

 public:
  simulation world;
  elastic_operator operations;

 private:
  std::map<std::string, std::unique_ptr<simulated_client>> clients_;
};

class ElasticRecovery : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, ElasticRecovery,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leaderless));

// -- Upgrades that drop a service

class DroppedService : public testing::TestWithParam<replication_pattern> {};
INSTANTIATE_TEST_SUITE_P(Patterns, DroppedService,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

TEST_P(DroppedService, DelaysNoRemovalAndIsRepairedAfterARollback) {
  recoverable_cluster run{three_replicas_of(GetParam(), 4, 4)};
  run.upgrade_all(false);
  run.operations.set_membership("d", node_membership::leaving);
  ASSERT_EQ(run.settle(), "");
  run.upgrade_all(true);
  ASSERT_EQ(run.settle(), "");
  const auto view = run.operations.view();
  for (const auto& each : view->placements.at("counter").partitions)
    EXPECT_THAT(each.involved_nodes(),
                testing::UnorderedElementsAre(node_id_of("a"), node_id_of("b"), node_id_of("c")));
  run.world.node("b").crash();
  EXPECT_EQ(increment_numbered(run.client("c"), 2), numbered_counters);
}

TEST_P(DroppedService, KeepsItsReplicasWhileOnlyOneNodeLacksIt) {
  recoverable_cluster run{three_replicas_of(GetParam(), 4, 4)};
  run.upgrade("a", false);
  run.operations.set_membership("d", node_membership::leaving);
  run.world.run_for(5s);
  if (GetParam() != replication_pattern::leader_leader) {
    EXPECT_NE(run.operations.view()->find(node_id_of("d")), nullptr) << "a must first copy from d";
  }
  run.upgrade("a", true);
  ASSERT_EQ(run.settle(), "");
  run.world.node("b").crash();
  EXPECT_EQ(increment_numbered(run.client("c"), 2), numbered_counters);
}

TEST_P(ElasticRecovery, RestoresADroppedServiceWhoseMajorityWasRemoved) {
  recoverable_cluster run{three_replicas_of(GetParam(), 5, 1)};
  run.upgrade_all(false);
  for (const auto* node : {"b", "c"}) run.operations.set_membership(node, node_membership::leaving);
  ASSERT_EQ(run.settle(), "");
  run.upgrade_all(true);
  EXPECT_THAT(metadata::plan_moves(*run.operations.view(), {}).pause_reason,
              HasSubstr("docs/operate/recovery.md"));
  EXPECT_THAT(run.recover({"b", "c"}), HasSubstr("counter continues with the"));
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(increment_numbered(run.client("e"), 2), numbered_counters);
}

TEST_P(ElasticRecovery, RecoversTheOtherGroupsIfTheSurvivorLacksAService) {
  recoverable_cluster run{three_replicas_of(GetParam(), 3, 1)};
  run.upgrade("a", false);
  run.world.run_for(2s);
  for (const auto* node : {"b", "c"}) run.world.node(node).crash();
  run.world.run_for(5s);
  EXPECT_THAT(run.recover({"b", "c"}), HasSubstr("The metadata group continues"));
  run.upgrade("a", true);
  run.world.run_for(5s);
  (void)run.recover({});
  ASSERT_EQ(run.settle(), "");
  EXPECT_EQ(increment_numbered(run.client("a"), 2), numbered_counters);
}

// -- Old disk images

// The image has a view in which the node stores other partitions, and lacks acknowledged writes.
TEST_P(ElasticRecovery, ANodeReturnsWithADiskImageFromBeforeTheMoves) {
  for (const auto* node : {"a", "b"})
    for (const bool is_copied : {false, true}) {
      SCOPED_TRACE(fmt::format("{} {}", node, is_copied));
      recoverable_cluster run{three_replicas_of(GetParam(), 3, 4)};
      const auto image = run.world.node(node).disk().back_up();
      for (const auto* added : {"d", "e"}) run.operations.join(added, {}, false);
      run.operations.set_membership("a", node_membership::draining);
      ASSERT_EQ(run.settle(), "");
      ASSERT_EQ(increment_numbered(run.client("c"), 2), numbered_counters);
      run.world.node(node).crash();
      run.world.node(node).disk().restore(image, is_copied);
      run.world.node(node).start();
      EXPECT_EQ(increment_numbered(run.client(node), 3), numbered_counters);
      run.operations.set_membership("a", node_membership::active);
      run.operations.set_membership("c", node_membership::draining);
      ASSERT_EQ(run.settle(), "");
      run.world.node("d").crash();
      EXPECT_EQ(increment_numbered(run.client("e"), 4), numbered_counters);
    }
}

// The copied logs name node a as the only voter, so it would need nobody else's vote.
TEST(CopiedFiles, OfTheOnlyReplicaElectNoLeaderOnceTheGroupHasGrown) {
  recoverable_cluster run{three_replicas_of(replication_pattern::leader_follower, 1, 1)};
  const auto copy = run.world.node("a").disk().back_up();
  for (const auto* added : {"b", "c"}) run.operations.join(added, {}, false);
  ASSERT_EQ(run.settle(), "");
  ASSERT_EQ(increment_numbered(run.client("a"), 2), numbered_counters);
  const auto view = run.operations.view();

  auto& a = run.world.node("a");
  a.crash();
  a.disk().restore(copy, true);
  // A starting node fetches the view from its peers.
  ASSERT_TRUE(
      store_view(*sim::make_disk_port(std::make_shared<sim::disk_access>(a.disk())), *view));
  run.world.network().isolate({"a"});
  a.start();
  run.world.run_for(5s);
  EXPECT_EQ(add_to_numbered(run.client("a"), 0, 1), -1);
  run.world.network().heal();
  run.world.run_for(5s);
  EXPECT_EQ(increment_numbered(run.client("a"), 3), numbered_counters);
}

/// Returns options under which each partition, and the metadata group, has one voter.
cluster_options two_nodes_with_one_replica() {
  auto options = three_replicas_of(replication_pattern::leader_follower, 2);
  options.replicas = 1;
  return options;
}

/// Restarts node a with the files `copy`, while it cannot reach any other node.
void restore_in_isolation(recoverable_cluster& run, const sim::disk_backup& copy) {
  auto& a = run.world.node("a");
  a.crash();
  a.disk().restore(copy, true);
  run.world.network().isolate({"a"});
  a.start();
  run.world.run_for(5s);
}

// The copied view is as old as the logs, so only another node can tell that the replicas have
// moved.
TEST(CopiedFiles, OfTheOnlyReplicaElectNoLeaderBeforeOtherNodesConfirmTheView) {
  recoverable_cluster run{two_nodes_with_one_replica()};
  const auto copy = run.world.node("a").disk().back_up();
  run.operations.set_membership("a", node_membership::draining);
  ASSERT_EQ(run.settle(), "");
  ASSERT_EQ(increment_numbered(run.client("b"), 2), numbered_counters);
  restore_in_isolation(run, copy);
  for (const auto* replica : run.world.node("a").replicas())
    EXPECT_NE(replica->view().role, "leader") << replica->view().service;
  run.world.network().heal();
  run.world.run_for(5s);
  EXPECT_EQ(increment_numbered(run.client("a"), 3), numbered_counters);
}

TEST(CopiedFiles, OfTheOnlyReplicaServeOnceOtherNodesConfirmTheView) {
  recoverable_cluster run{two_nodes_with_one_replica()};
  restore_in_isolation(run, run.world.node("a").disk().back_up());
  run.world.network().heal();
  run.world.run_for(5s);
  EXPECT_EQ(increment_numbered(run.client("a"), 2), numbered_counters);
}

TEST(CopiedFiles, OfTheOnlyReplicaServeOnceTheOtherNodesAreGivenUp) {
  recoverable_cluster run{two_nodes_with_one_replica()};
  run.world.node("b").kill();
  restore_in_isolation(run, run.world.node("a").disk().back_up());
  const auto status = run.status();
  EXPECT_THAT(status, HasSubstr("recover --lost b"));
  EXPECT_THAT(run.recover({"b"}), HasSubstr("counter/0 continues with the log of a"));
  ASSERT_EQ(run.settle(), "");
  int kept = 0;
  for (int i = 0; i < numbered_counters; ++i) {
    const auto value = add_to_numbered(run.client("a"), i, 1);
    EXPECT_GT(value, 0);
    kept += value == 2;
  }
  EXPECT_GT(kept, 0);
}

// -- Backup and restore

backup::transport agents_of(simulated_cluster& cluster) {
  const auto call = [&cluster](const std::string& at, std::string request,
                               bool) -> result<std::string> {
    const auto reply = std::make_shared<std::optional<std::string>>();
    cluster.advance(3ms);
    auto& node = cluster.node(at);
    if (node.running())
      node.call([&] {
        post(node.context()->registry->find(backup::agent_key()),
             backup::backup_call{request, [reply](std::string body) { *reply = body; }});
      });
    (void)cluster.advance_until([&] { return *reply || !node.running(); }, 15s);
    if (*reply) return **reply;
    return failure{errc::unreachable, "no response"};
  };
  return {cluster.nodes(), call, [&cluster](auto delay) { cluster.advance(delay); }};
}

/// Returns a backup of `cluster`, or an empty string after a test failure.
std::string backup_of(simulated_cluster& cluster) {
  std::string file;
  auto report =
      backup::take_backup(agents_of(cluster), {.backup_id = cluster.world().random().next()},
                          [&file](std::string_view bytes) -> status {
                            file += bytes;
                            return done{};
                          });
  EXPECT_TRUE(report) << "at " << cluster.now().count() << ": " << report.error().text;
  if (!report) return {};
  EXPECT_THAT(report->content.partitions, testing::ElementsAre(testing::Key("counter")));
  return file;
}

void expect_restorable(const std::string& file, cluster_options options, std::int64_t value) {
  simulated_cluster target{std::move(options), record_counter_service};
  ASSERT_TRUE(target.wait_for_moves());
  ASSERT_TRUE(target.wait_for_leader());
  const backup::byte_source source{"the file", file.size(), [&file](auto offset, auto count) {
                                     return file.substr(offset, count);
                                   }};
  const auto restored =
      backup::restore_backup(agents_of(target), source, {1, {record_counter_service()}});
  ASSERT_TRUE(restored) << restored.error().text;
  EXPECT_EQ(increment_numbered(target.client_at("a"), value + 1), numbered_counters);
}

// Each partition would take its own copy of the bytes, until the reader's limit ends the agent.
TEST(BackupAgent, RefusesAWriteToSeveralPartitions) {
  using step = message::BackupRequest::Step;
  simulated_cluster cluster{three_replicas_of(replication_pattern::leader_follower, 3),
                            record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  const auto error_of = [&](step chosen) -> std::string {
    const auto request = entities::serialize<message::BackupRequest>([&](auto out) {
      out.setStep(chosen);
      out.setTotalBytes(out.initBytes(500'000).size() + 1);
      for (auto each : out.initPartitions(100)) each.setService("counter");
    });
    const auto reply = agents_of(cluster).call("a", request, false);
    if (!reply) return reply.error().text;
    return entities::stored_record<message::BackupReply>(*reply)->getError();
  };
  EXPECT_EQ(error_of(step::OPEN), "");
  EXPECT_THAT(error_of(step::WRITE), HasSubstr("number of partitions"));
}

class ElasticBackup : public testing::TestWithParam<replication_pattern> {};

TEST_P(ElasticBackup, RestoresWhileTheReplicasMove) {
  simulated_cluster source{three_replicas_of(GetParam(), 3), record_counter_service};
  ASSERT_TRUE(source.wait_for_moves());
  ASSERT_EQ(increment_numbered(source.client_at("a"), 1), numbered_counters);
  const auto file = backup_of(source);
  simulated_cluster target{three_replicas_of(GetParam(), 4), record_counter_service};
  ASSERT_TRUE(target.wait_for_moves());
  backup::restore_options options{1, {record_counter_service()}};
  options.on_progress = [&, is_drained = false](auto phase, const auto&) mutable {
    if (phase != backup::restore_phase::writing || std::exchange(is_drained, true)) return;
    target.set_membership("a", node_membership::draining);
    EXPECT_TRUE(target.wait_for_moves());
  };
  const auto restored =
      backup::restore_backup(agents_of(target),
                             {"the file", file.size(),
                              [&](auto offset, auto count) { return file.substr(offset, count); }},
                             options);
  ASSERT_TRUE(restored) << restored.error().text;
  EXPECT_EQ(increment_numbered(target.client_at("b"), 2), numbered_counters);
}

TEST_P(ElasticBackup, CoversAClusterThatGrowsAndRestoresUnderAnotherReplicationFactor) {
  simulated_cluster source{three_replicas_of(GetParam(), 3), record_counter_service};
  ASSERT_TRUE(source.wait_for_moves());
  ASSERT_EQ(increment_numbered(source.client_at("a"), 1), numbered_counters);
  for (const auto* node : {"d", "e", "f"}) source.join(node);
  const auto is_moving = [&source] {
    return std::ranges::any_of(source.view()->placements.at("counter").partitions,
                               &assignment::is_moving);
  };
  ASSERT_TRUE(source.advance_until([&] { return is_moving() && source.node("f").running(); }, 10s));
  const auto while_moving = backup_of(source);
  ASSERT_TRUE(source.wait_for_moves());
  ASSERT_EQ(increment_numbered(source.client_at("f"), 2), numbered_counters);
  const auto grown = backup_of(source);
  ASSERT_FALSE(HasFailure());

  auto smaller = three_replicas_of(replication_pattern::leader_follower, 3);
  smaller.replicas = 2;
  expect_restorable(while_moving, smaller, 1);
  expect_restorable(grown, three_replicas_of(GetParam(), 6), 2);
}

INSTANTIATE_TEST_SUITE_P(Patterns, ElasticBackup,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

// -- Thirty nodes

/// Checks that the present nodes store equally many replicas, and returns the count of `node`.
std::size_t check_balance(const cluster_view& view, const std::string& node) {
  std::map<node_id, std::size_t> counts;
  for (const auto& each : view.placements.at("counter").partitions) {
    EXPECT_EQ(each.replicas.size(), 3u);
    for (const auto replica : each.replicas) ++counts[replica];
  }
  for (const auto& [id, count] : counts)
    EXPECT_LE(count, (360 + counts.size() - 1) / counts.size());
  return counts[node_id_of(node)];
}

void join_die_and_return(const cluster_options& options) {
  simulated_cluster cluster{options, record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  std::int64_t rounds = 0;
  const auto write_during_moves = [&] {
    EXPECT_EQ(increment_numbered(cluster.client_at("z"), ++rounds), numbered_counters);
    return cluster.wait_for_moves();
  };
  cluster.join("new");
  ASSERT_TRUE(write_during_moves());
  EXPECT_GE(check_balance(*cluster.view(), "new"), 11u);
  cluster.node("b").crash();  // Also a member of the metadata group.
  const auto is_rebuilt = [&] {
    return std::ranges::none_of(cluster.view()->placements.at("counter").partitions,
                                [](auto& each) { return each.has_replica(node_id_of("b")); });
  };
  for (int i = 0; i < 100 && !is_rebuilt(); ++i) cluster.advance(200ms);
  ASSERT_TRUE(write_during_moves());
  EXPECT_EQ(check_balance(*cluster.view(), "b"), 0u);
  cluster.node("b").start();
  ASSERT_TRUE(write_during_moves());
  EXPECT_GE(check_balance(*cluster.view(), "b"), 11u);
  cluster.run_liveness_phase();
  EXPECT_TRUE(write_during_moves());
}

class ThirtyNodesSweep : public testing::TestWithParam<replication_pattern> {};

TEST_P(ThirtyNodesSweep, AllMovesEndAfterAJoinADeathAndAReturn) {
  auto options = three_replicas_of(GetParam(), 30, 120);
  options.timing = *timing::profile("lan");
  options.plan = fault_plan{};
  options.configure = [](cluster_config& config) { config.moves.rebuild_after = 2s; };
  sweep(options, 1, join_die_and_return);
}

INSTANTIATE_TEST_SUITE_P(Patterns, ThirtyNodesSweep,
                         testing::ValuesIn(test::soak_variants<replication_pattern>(
                             {replication_pattern::leader_follower},
                             {replication_pattern::leaderless})));

}  // namespace
}  // namespace understudy
