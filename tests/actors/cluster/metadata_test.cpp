// Tests the metadata group, the controller and the spreading of views in a simulated cluster.
#include <understudy/simulated_cluster.hpp>
#include <understudy/testing.hpp>

#include "actors/cluster/metadata/controller_rules.hpp"
#include "actors/cluster/metadata/metadata_group.hpp"
#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/node/program.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

namespace understudy {
namespace {

using namespace std::chrono_literals;

simulated_cluster stateless_elastic_cluster(std::size_t nodes = 3,
                                            std::uint64_t seed = test_seed()) {
  return {{.nodes = nodes, .seed = seed}, app{.name = "counter"}};
}

std::uint64_t view_version_at(simulated_cluster& cluster, const std::string& node) {
  return cluster.node(node).context()->view()->version;
}

/// Sends a command through `node`, and returns the rejection, or "done".
std::string command_result(simulated_cluster& cluster, const std::string& node,
                           const std::function<void(message::ClusterCommand::Builder)>& fill) {
  std::string text;
  cluster.node(node).call([&] {
    send_cluster_command(*cluster.node(node).context(), fill,
                         [&](auto reply) { text = reply ? "done" : reply.error().text; });
  });
  EXPECT_TRUE(cluster.advance_until([&] { return !text.empty(); }, 10s));
  return text;
}

TEST(MetadataGroup, CommitsTheFirstViewAndARestartedNodeStartsFromIt) {
  for (const std::size_t nodes : {1u, 2u, 3u, 4u}) {
    auto cluster = stateless_elastic_cluster(nodes);
    ASSERT_TRUE(cluster.wait_for_moves());
    EXPECT_EQ(cluster.view()->version, first_view_version(1));
    for (const auto& name : cluster.nodes()) cluster.node(name).crash();
    cluster.node(cluster.nodes().back()).start();
    EXPECT_EQ(view_version_at(cluster, cluster.nodes().back()), first_view_version(1));
  }
}

TEST(MetadataGroup, ANodeFetchesAMissedViewFromAnyPeerWithoutAController) {
  auto cluster = stateless_elastic_cluster(5);
  ASSERT_TRUE(cluster.wait_for_moves());
  cluster.node("e").crash();
  cluster.join("f");
  ASSERT_TRUE(cluster.wait_for_moves());
  for (const auto* name : {"a", "b", "c"}) cluster.node(name).crash();
  cluster.node("e").start();
  cluster.advance(1s);
  EXPECT_EQ(view_version_at(cluster, "e"), cluster.view()->version);
  EXPECT_TRUE(cluster.node("e").context()->has_node(node_id_of("f")));
}

TEST(MetadataGroup, ACommandWithoutAMajorityFailsWithAdvice) {
  auto cluster = stateless_elastic_cluster();
  ASSERT_TRUE(cluster.wait_for_moves());
  const auto describe = [](auto command) { command.setDescribe(); };
  EXPECT_EQ(command_result(cluster, "c", describe), "done");
  for (const auto* name : {"a", "b"}) cluster.node(name).crash();
  cluster.advance(1s);
  EXPECT_THAT(command_result(cluster, "c", describe),
              testing::HasSubstr("the metadata group (a, b, c) has not replied in time"));
}

TEST(MetadataGroup, ARejectedCommandChangesNothing) {
  auto cluster = stateless_elastic_cluster();
  ASSERT_TRUE(cluster.wait_for_moves());
  EXPECT_THAT(command_result(cluster, "b", [](auto command) { command.setDrain("nobody"); }),
              testing::HasSubstr("nobody"));
  cluster.advance(1s);
  EXPECT_EQ(cluster.view()->version, first_view_version(1));
}

TEST(MetadataGroup, RejectsTheWriteOfADeposedController) {
  simulated_cluster cluster{{.nodes = 1, .seed = test_seed()}, [] {
                              auto copy = service{"copy"};
                              detail::service_access::requests(copy) =
                                  metadata::make_service().requests();
                              return copy;
                            }};
  ASSERT_TRUE(cluster.wait_for_leader());
  const auto write = [&](std::uint64_t expected) {
    return cluster.client_at("a")
        .call<message::WriteMetadata, message::ClusterMetadata>([&](auto request) {
          request.setExpectedVersion(expected);
          request.initMetadata().setViewVersion(expected + 1);
        })
        .wait()
        .done();
  };
  EXPECT_TRUE(write(0));
  EXPECT_FALSE(write(0));
  EXPECT_TRUE(write(1));
}

TEST(MetadataGroup, AnAddedServiceWithReplicasWaitsForItsPlacement) {
  auto cluster = stateless_elastic_cluster(4);
  ASSERT_TRUE(cluster.wait_for_moves());
  const auto upgraded = make_program({.name = "counter", .services = {record_counter_service()}},
                                     simulated_config("counter", {.replicas = 3}));
  for (const auto& name : cluster.nodes()) {
    cluster.node(name).set_next_program(upgraded);
    cluster.node(name).upgrade();
    cluster.node(name).crash();
  }
  for (const auto* name : {"c", "d"}) cluster.node(name).start();  // No metadata majority.
  cluster.advance(3s);
  EXPECT_TRUE(cluster.node("c").replicas().empty());
  for (const auto* name : {"a", "b"}) cluster.node(name).start();
  ASSERT_TRUE(
      cluster.advance_until([&] { return cluster.view()->placements.contains("counter"); }, 10s));
  ASSERT_TRUE(cluster.wait_for_moves());
  EXPECT_EQ(cluster.view()->find_assignment("counter", 0)->replicas.size(), 3u);
}

// Each node replaces the users that it has read, while nodes crash.
TEST(MetadataGroup, LosesNoAcknowledgedChangeOfTheUsers) {
  auto cluster = stateless_elastic_cluster(3);
  ASSERT_TRUE(cluster.wait_for_moves());
  const auto acknowledged = std::make_shared<std::vector<std::string>>();
  for (std::size_t round = 0; round < 60; ++round) {
    if (round % 10 == 3) cluster.node(cluster.nodes()[round / 10 % 3]).crash();
    if (auto& host = cluster.node(cluster.nodes()[round / 10 % 3]);
        round % 10 == 8 && !host.running())
      host.start();
    for (const auto& name : cluster.nodes()) {
      const auto node = cluster.node(name).context();
      if (!node) continue;
      const auto entry = "[user." + name + std::to_string(round) + "]\nrole = 'read'\n";
      const versioned_text next{node->view()->users.text + entry, node->view()->users.version};
      cluster.node(name).call([&] {
        send_cluster_command(
            *node, [&](auto command) { write_text(next, command.initUpdateShared().initUsers()); },
            [acknowledged, entry](const auto& reply) {
              if (reply) acknowledged->push_back(entry);
            });
      });
    }
    cluster.advance(std::chrono::milliseconds{10 + round % 5 * 40});
  }
  cluster.advance(10s);
  EXPECT_GT(acknowledged->size(), 5u);
  for (const auto& name : cluster.nodes())
    for (const auto& each : *acknowledged)
      EXPECT_NE(cluster.node(name).context()->view()->users.text.find(each), std::string::npos)
          << each;
}

TEST(Controller, IgnoresAReportAboutAnotherVersionOfTheAssignment) {
  const auto a = node_id_of("a"), b = node_id_of("b");
  cluster_view view{.version = 9, .nodes = {{a, "a"}, {b, "b"}}};
  const auto moving = *metadata::begin_move(move_protocol::consensus, {.replicas = {a}}, b, {}, 8);
  view.placements["kv"].partitions = {moving};
  (void)metadata::reconcile(view, {{"kv", 0, 7, a, true}}, {});
  EXPECT_TRUE(view.find_assignment("kv", 0)->is_moving());
  (void)metadata::reconcile(view, {{"kv", 0, 8, a, true}}, {});
  EXPECT_FALSE(view.find_assignment("kv", 0)->is_moving());
}

TEST(MetadataSweep, NodesJoinUnderFaults) {
  for (std::uint64_t seed = test_seed(); seed < test_seed() + 6; ++seed) {
    SCOPED_TRACE(seed);
    auto cluster = stateless_elastic_cluster(3, seed);
    for (int i = 0; i < 3; ++i)
      cluster.world().after(i * 2s + 1s, [&cluster, i] { cluster.join("n" + std::to_string(i)); });
    cluster.run_safety_phase();
    cluster.world().heal_all();
    ASSERT_TRUE(cluster.wait_for_moves());
    EXPECT_EQ(cluster.view()->nodes.size(), 6u);
  }
}

}  // namespace
}  // namespace understudy
