// Tests `init` and the nodes that wait for it, in simulation.
#include <understudy/simulated_cluster.hpp>

#include "actors/cluster/metadata/founder.hpp"
#include "actors/node/program.hpp"
#include "runtime/config_file/config_origin.hpp"
#include "runtime/core/users/user_table.hpp"
#include "tests/support/record_counter.hpp"
#include "tests/support/soak.hpp"

#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

cluster_options manual(cluster_options options = {}) {
  options.configure = [](cluster_config& config) { config.auto_init = false; };
  return options;
}

std::string obstacle_of(const status& outcome) {
  return outcome ? "" : outcome.error().text;
}

bool is_waiting(simulated_cluster& cluster, const std::string& node) {
  return cluster.node(node).context()->view()->is_provisional;
}

cluster_id id_of(simulated_cluster& cluster, const std::string& node) {
  return cluster.node(node).context()->identity->id();
}

/// Sends the command to `node` if the node runs, and does not wait for the outcome.
void start_init(simulated_cluster& cluster, const std::string& node) {
  if (const auto context = cluster.node(node).context(); context && !cluster.node(node).paused())
    cluster.node(node).call([&] { metadata::init_cluster(*context, [](const auto&) {}); });
}

/// Returns the counter's new value, or -1 if the request fails.
std::int64_t increment(simulated_cluster& cluster, const std::string& node) {
  const auto call = cluster.client_at(node).call<counter::Add, counter::Total>([](auto request) {
    request.setName("x");
    request.setAmount(1);
  });
  (void)cluster.advance_until([&] { return call.completed(); }, 10s);
  return call.done() ? call.reply().getValue() : -1;
}

/// Restarts `node` with a file that lists the sorted `names`.
void restart_with_file(simulated_cluster& cluster, const std::string& node,
                       const std::vector<std::string>& names, bool auto_init = false,
                       const std::string& further_settings = {}, const std::string& users = {}) {
  auto config = simulated_config("counter");
  config.auto_init = auto_init;
  edit_origin(config).settings = parse_settings(further_settings);
  edit_origin(config).file_users = users;
  const auto program =
      make_program({.name = "counter", .services = {record_counter_service()}}, config);
  cluster.node(node).set_next_program(
      [names, program](caf::actor_system& system, const starting_node_ptr& context) {
        cluster_view listed;
        for (const auto& each : names) listed.nodes.push_back({node_id_of(each), each});
        context->views = std::make_shared<view_cell>();
        context->views->publish(listed);
        return program(system, context);
      });
  cluster.node(node).upgrade();
  cluster.node(node).restart();
}

class Init : public testing::TestWithParam<replication_pattern> {};

TEST_P(Init, NodesWaitUntilTheCommand) {
  simulated_cluster cluster{manual({.replication = GetParam()}), record_counter_service};
  EXPECT_EQ(increment(cluster, "b"), -1);
  EXPECT_THAT(cluster.world().timeline().text(1000),
              HasSubstr("b has no data, and waits for a cluster; if the cluster is new"));
  ASSERT_EQ(obstacle_of(cluster.init("b")), "");
  cluster.node("c").crash();  // The groups exist by now, and continue with a majority.
  EXPECT_EQ(increment(cluster, "b"), 1);
  const auto id = id_of(cluster, "a");
  EXPECT_EQ(obstacle_of(cluster.init("a")), "");
  cluster.node("c").restart_empty();
  EXPECT_EQ(obstacle_of(cluster.init("c")), "");
  EXPECT_EQ(id_of(cluster, "c"), id);
  EXPECT_EQ(increment(cluster, "b"), 2);
}

TEST_P(Init, AWipedDirectoryDoesNotCreateAGroupAgain) {
  simulated_cluster cluster{{.replication = GetParam(), .replicas = 1}, record_counter_service};
  ASSERT_EQ(increment(cluster, "a"), 1);
  cluster.advance(1s);
  auto& owner = cluster.node(cluster.leader());
  const auto volume = owner.disk().back_up();
  owner.restart_empty();
  cluster.advance(1s);
  owner.restart();
  EXPECT_EQ(increment(cluster, owner.name()), -1);
  EXPECT_THAT(cluster.world().timeline().text(1000), HasSubstr("no node has any data of counter"));
  owner.crash();
  owner.disk().restore(volume, false);
  owner.start();
  EXPECT_EQ(increment(cluster, owner.name()), 2);
}

INSTANTIATE_TEST_SUITE_P(Patterns, Init,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

TEST(RefusedInit, NamesTheObstacleAndHasNoLaterEffect) {
  simulated_cluster cluster{manual(), record_counter_service};
  cluster.node("a").crash();
  EXPECT_THAT(obstacle_of(cluster.init("b")), HasSubstr("no reply from a;"));
  cluster.node("a").start();
  cluster.node("c").crash();
  EXPECT_THAT(obstacle_of(cluster.init("b")), HasSubstr("no reply from c;"));
  cluster.node("c").start();
  cluster.advance(2s);
  EXPECT_TRUE(is_waiting(cluster, "a"));
  restart_with_file(cluster, "c", {"a", "c"});
  EXPECT_THAT(obstacle_of(cluster.init("b")), HasSubstr("files of a and c list different nodes"));
  restart_with_file(cluster, "c", {"a", "b", "c"});
  cluster.node("c").disk().fail_writes();
  EXPECT_THAT(obstacle_of(cluster.init("b")), HasSubstr("c cannot store the cluster id"));
}

TEST(AutoInit, NeedsTheSettingOnEveryNode) {
  simulated_cluster cluster{{}, record_counter_service};
  restart_with_file(cluster, "c", {"a", "b", "c"}, /*auto_init=*/false);
  cluster.advance(4s);
  EXPECT_THAT(cluster.world().timeline().text(1000), HasSubstr("auto_init is off on c"));
  EXPECT_EQ(obstacle_of(cluster.init("c")), "");
}

// Node a's file would become the cluster's, which would then ask nobody to log in.
TEST(AutoInit, RefusesFilesWithOtherSettings) {
  simulated_cluster cluster{{}, record_counter_service};
  restart_with_file(cluster, "c", {"a", "b", "c"}, /*auto_init=*/true,
                    "[cluster]\nusers = 'users.toml'\n");
  cluster.advance(4s);
  EXPECT_TRUE(is_waiting(cluster, "a"));
  EXPECT_THAT(obstacle_of(cluster.init("b")), HasSubstr("files of a and c differ in cluster."));
}

TEST(AutoInit, RefusesFilesWithOtherUsers) {
  simulated_cluster cluster{{}, record_counter_service};
  user_table users;
  ASSERT_TRUE(users.add({"bob", user_role::operate, {}, {hash_secret("bob")}}));
  restart_with_file(cluster, "a", {"a", "b", "c"}, /*auto_init=*/true, {}, users.to_toml());
  EXPECT_THAT(obstacle_of(cluster.init("b")),
              HasSubstr("the users files of a and b differ in the user bob, whom only one lists"));
}

/// Interrupts `init` at the moment at which node b has stored the proposal.
struct InterruptedInit : testing::Test {
  void SetUp() override {
    start_init(cluster, "a");
    ASSERT_TRUE(cluster.advance_until([&] { return !proposal().is_none(); }, 1s));
    cluster.node("a").crash();
  }
  cluster_id proposal() { return cluster.node("b").context()->identity->origin().proposed_id; }

  simulated_cluster cluster{manual(), record_counter_service};
};

TEST_F(InterruptedInit, KeepsItsIdAlthoughTheInitiatorLosesItsDisk) {
  const auto proposed = proposal();
  cluster.node("a").restart_empty();
  ASSERT_EQ(obstacle_of(cluster.init("c")), "");
  EXPECT_EQ(id_of(cluster, "a"), proposed);
  EXPECT_EQ(increment(cluster, "a"), 1);
}

TEST_F(InterruptedInit, BindsANodeWhoseFileChanges) {
  restart_with_file(cluster, "b", {"b"});
  EXPECT_THAT(obstacle_of(cluster.init("b")), HasSubstr("interrupted init of a, b and c"));
}

TEST(RepeatedInit, SucceedsOnlyOnceTheMetadataGroupHasTheView) {
  simulated_cluster cluster{manual(), record_counter_service};
  start_init(cluster, "a");
  ASSERT_TRUE(cluster.advance_until([&] { return !id_of(cluster, "a").is_none(); }, 1s));
  for (const auto* each : {"b", "c"}) cluster.node(each).crash();
  EXPECT_THAT(obstacle_of(cluster.init("a")), HasSubstr("may be incomplete"));
  for (const auto* each : {"b", "c"}) cluster.node(each).start();
  EXPECT_EQ(obstacle_of(cluster.init("a")), "");
}

TEST(ConcurrentInit, GivesOneClusterDespiteFaults) {
  for (std::uint64_t seed = 1; seed <= test::soak_seeds(100); ++seed) {
    SCOPED_TRACE(seed);
    simulated_cluster cluster{manual({.seed = seed}), record_counter_service};
    auto& random = cluster.world().random();
    std::set<cluster_id> ids;
    for (int step = 0; step < 40; ++step) {
      const auto name = cluster.nodes()[random.next() % 3];
      const auto action = random.next() % 8;
      // A node loses its disk only while the initiator has not committed.
      if (action == 0 && ids.empty()) cluster.node(name).restart_empty();
      if (action == 1 || action == 2) cluster.node(name).restart();
      if (action > 2) start_init(cluster, name);
      cluster.advance(random.between(duration{0}, duration{3ms}));
      for (const auto& each : cluster.nodes())
        if (!is_waiting(cluster, each)) ids.insert(id_of(cluster, each));
    }
    ASSERT_EQ(obstacle_of(cluster.init("b")), "");
    cluster.run_liveness_phase();
    for (const auto& each : cluster.nodes()) ids.insert(id_of(cluster, each));
    EXPECT_EQ(ids.size(), 1u);
  }
}

}  // namespace
}  // namespace understudy
