// Tests the forced recovery in simulation. The tests use `simulation` instead of
// `simulated_cluster`, whose invariants forbid the loss of committed entries.
#include <understudy/testing.hpp>

#include "actors/cluster/forced_recovery.hpp"
#include "actors/node/program.hpp"
#include "runtime/cluster/recovery_marks.hpp"
#include "runtime/node/controller_client.hpp"
#include "tests/support/record_counter.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

TEST(ClusterLineage, OrdersOnlyTheIdsOfOneCluster) {
  for (const cluster_id first : {cluster_id{0x1234'5678'00ab'cdef}, cluster_id{UINT64_MAX}}) {
    const auto second = rules::successor_id(first, UINT64_MAX);
    const auto third = rules::successor_id(second, 0);
    const auto sibling = rules::successor_id(first, 0);
    EXPECT_TRUE(rules::supersedes(second, first));
    EXPECT_TRUE(rules::supersedes(third, first));
    EXPECT_FALSE(rules::supersedes(first, second));
    EXPECT_FALSE(rules::supersedes(first, first));
    EXPECT_NE(sibling, second);
    EXPECT_FALSE(rules::supersedes(sibling, second) || rules::supersedes(second, sibling));
    EXPECT_FALSE(rules::supersedes({second.value ^ 1ull << 40}, first));
    EXPECT_FALSE(rules::supersedes(rules::successor_id({}, 0x0100'0000), {}));
  }
}

class silent_log final : public log_sink {
  void write(severity, std::string_view, std::initializer_list<log_field>) override {}
};

/// Three nodes that have stored the counter "x" with the value 3, and a as the survivor.
class doomed_cluster {
 public:
  explicit doomed_cluster(const cluster_options& options)
      : config_(simulated_config("counter", options)),
        partitions_(options.partitions),
        world({.seed = options.seed}, make_program(program_, config_)) {
    for (int i = 1; i <= 3; ++i) EXPECT_EQ(add("a"), i);
    world.run_for(2s);
  }

  /// Increments "x" at `node`. Returns the new value, or -1 if the request is not done.
  std::int64_t add(const std::string& node, std::int64_t amount = 1) {
    auto& client = clients_[node];
    if (!client)
      client = std::make_unique<simulated_client>(
          world.node(node), "counter", 0, make_partitioning(program_.services[0], partitions_));
    const auto call = client->call<counter::Add, counter::Total>([amount](auto request) {
      request.setName("x");
      request.setAmount(amount);
    });
    return call.wait().done() ? call.reply().getValue() : -1;
  }
  void crash_all() {
    for (const auto& node : world.nodes()) world.node(node).crash();
  }
  /// Recovers the stopped node `node`, whose disk fails after `operations` operations. Returns the
  /// description, or the error.
  result<std::string> recover(const std::string& node, std::uint64_t operations = UINT64_MAX) {
    const auto access = std::make_shared<sim::disk_access>(world.node(node).disk());
    ports offline;
    offline.disk = sim::make_disk_port(access);
    offline.random = std::make_shared<sim::random_stream>(world.random().next());
    offline.log = std::make_shared<silent_log>();
    const forced_recovery recovery{program_, config_, node, offline, 1};
    const auto sentences = recovery.describe();
    if (!sentences) return sentences.error();
    access->fail_after(operations);
    if (const auto id = recovery.run(); !id) return id.error();
    return fmt::format("{}", fmt::join(*sentences, "\n"));
  }
  /// Returns the message with which `node` exits within a few seconds, or an empty string.
  std::string await_exit(const std::string& node) {
    (void)world.run_until([&] { return !world.node(node).running(); }, 10s);
    return world.node(node).exit_message();
  }

 private:
  const app program_ = single_service_app(counter_service)();
  const cluster_config config_;
  std::uint32_t partitions_;

 public:
  simulation world;

 private:
  std::map<std::string, std::unique_ptr<simulated_client>> clients_;
};

class ForcedRecovery : public testing::TestWithParam<cluster_options> {
 protected:
  static cluster_options seeded() {
    auto options = GetParam();
    options.seed = test_seed();
    return options;
  }

  doomed_cluster run{seeded()};
};

TEST_P(ForcedRecovery, StopsAReturningMajorityAndGrowsBackToThreeNodes) {
  run.world.node("a").crash();
  EXPECT_EQ(run.add("b", 100), 103);
  run.crash_all();
  const auto described = run.recover("a");
  ASSERT_TRUE(described) << described.error().text;
  EXPECT_THAT(*described, HasSubstr("ARE LOST, even if they were acknowledged"));

  for (const auto* node : {"b", "c"}) run.world.node(node).start();
  EXPECT_EQ(run.add("b", 100), 203);  // The former members cannot know of the recovery yet.
  run.world.node("a").start();
  for (const auto* node : {"b", "c"})
    ASSERT_THAT(run.await_exit(node), HasSubstr("is a former member"));
  if (GetParam().replication != replication_pattern::leaderless) {
    EXPECT_EQ(run.add("a", 0), 3);
  }

  run.world.node("a").crash();
  run.world.node("b").start();
  EXPECT_THAT(run.await_exit("b"), HasSubstr("move its data directory away"));

  run.world.node("a").start();
  for (const auto* node : {"b", "c"}) run.world.node(node).restart_empty();
  run.world.run_for(10s);
  run.world.node("a").crash();
  EXPECT_EQ(run.add("b"), 4);
}

INSTANTIATE_TEST_SUITE_P(
    Patterns, ForcedRecovery,
    testing::Values(cluster_options{}, cluster_options{.partitions = 3},
                    cluster_options{.replication = replication_pattern::leader_leader},
                    cluster_options{.replication = replication_pattern::leaderless}));

/// Makes a the leader of the only partition.
cluster_options led_by_a() {
  return {.seed = test_seed(), .priorities = {{"b", 0}, {"c", 0}}};
}

TEST(Recover, KeepsUncommittedWritesAndOverridesAnUncommittedConfiguration) {
  doomed_cluster run{led_by_a()};
  run.world.node("b").crash();
  run.world.run_for(1s);
  ASSERT_EQ(run.add("a", 0), 3);
  auto& leader = run.world.node("a");
  leader.call([&] {
    send_cluster_command(
        *leader.context(), [](auto command) { command.setDrain("b"); }, [](auto) {});
  });
  ASSERT_TRUE(run.world.run_until([&] { return leader.replicas()[0]->view().voters == 2; }, 5s));
  run.world.node("c").crash();
  EXPECT_EQ(run.add("a", 10), -1);
  run.crash_all();
  const auto described = run.recover("a");
  ASSERT_TRUE(described) << described.error().text;
  EXPECT_THAT(*described, HasSubstr("take effect, even if they were not acknowledged"));
  EXPECT_THAT(*described, HasSubstr("Members to remove: c."));
  run.world.node("a").start();
  EXPECT_EQ(run.add("a"), 14);
}

TEST(Recover, SurvivesAPowerLossAtEveryStep) {
  doomed_cluster run{{.seed = test_seed(), .partitions = 2}};
  const auto old_id = run.world.node("a").context()->identity->id();
  run.crash_all();
  auto& image = run.world.node("a").disk();
  const auto before = image.back_up();
  const auto port = sim::make_disk_port(std::make_shared<sim::disk_access>(image));
  std::uint64_t operations = 0;
  for (bool finished = false; !finished; operations += 1 + operations / 16) {
    image.restore(before, /*copied=*/false);
    finished = static_cast<bool>(run.recover("a", operations));
    image.lose_unsynced();
    run.world.node("a").start();
    // The node either refuses to start, or leads only under a new id.
    const bool may_start = static_cast<bool>(check_recovery_marks(*port));
    const bool has_new_id = rules::supersedes(load_cluster_id(*port), old_id);
    if (may_start)
      ASSERT_EQ(run.add("a", 0), has_new_id ? 3 : -1) << operations;
    else
      ASSERT_THAT(run.await_exit("a"), HasSubstr("run `recover` on this node again")) << operations;
    run.world.node("a").crash();
    ASSERT_TRUE(run.recover("a")) << operations;
    ASSERT_TRUE(rules::supersedes(load_cluster_id(*port), old_id));
    run.world.node("a").start();
    ASSERT_EQ(run.add("a"), 4) << operations;
    run.world.node("a").crash();
  }
  EXPECT_GT(operations, 20u);
}

TEST(Recover, RefusesAnUnfitSurvivor) {
  doomed_cluster run{{.seed = test_seed(), .witnesses = 1, .priorities = {{"b", 0}}}};
  run.crash_all();
  EXPECT_THAT(run.recover("c").error().text, HasSubstr("c is a witness of counter"));
  EXPECT_THAT(run.recover("b").error().text, HasSubstr("b has priority = 0"));
  run.world.node("a").disk().wipe();
  EXPECT_THAT(run.recover("a").error().text, HasSubstr("holds no data"));
}

TEST(Recover, OnAFormerMemberDoesNotStopTheRecoveredCluster) {
  doomed_cluster run{{.seed = test_seed()}};
  run.crash_all();
  ASSERT_TRUE(run.recover("a"));
  for (const auto* node : {"a", "b"}) run.world.node(node).start();
  ASSERT_THAT(run.await_exit("b"), HasSubstr("b is a former member"));
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(run.recover("b"));
  run.world.node("b").start();
  EXPECT_EQ(run.add("b", 10), 13);
  run.world.run_for(5s);
  EXPECT_EQ(run.add("a"), 4);
}

}  // namespace
}  // namespace understudy
