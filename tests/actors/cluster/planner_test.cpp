// Tests the planner and the node commands without actors. A model completes the moves.
#include "actors/cluster/metadata/node_rules.hpp"
#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/cluster/metadata/recovery_rules.hpp"
#include "actors/cluster/settings/settings_rules.hpp"
#include "runtime/config_file/failure_domains.hpp"
#include "runtime/node/cluster/view_codec.hpp"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>
#include <random>
#include <set>

namespace understudy::metadata {
namespace {

constexpr std::uint32_t rebuild_ms = 600'000;
const std::string metadata_name{metadata_group_name};

/// A cluster in which every move succeeds, unless the move needs an absent node.
struct planned_cluster {
  cluster_view view{.rebuild_after_ms = rebuild_ms};
  command_context context;
  std::size_t copies = 0;  ///< The number of replicas of user data that moves have started to copy.
  std::string pause_reason;

  /// Creates the nodes n000, n001 and so on, which take turns in `zones` zones.
  explicit planned_cluster(std::size_t nodes = 0, std::size_t zones = 0) {
    for (std::size_t i = 0; i < nodes; ++i)
      join(name_of(i), zones == 0 ? "" : "z" + std::to_string(i % zones));
  }

  static std::string name_of(std::size_t i) { return "n" + std::to_string(1000 + i).substr(1); }
  static node_id id(std::size_t i) { return node_id_of(name_of(i)); }

  peer& join(const std::string& name, const std::string& zone = {}, const std::string& host = {}) {
    return *view.nodes.insert(std::ranges::upper_bound(view.nodes, name, {}, &peer::name),
                              {.id = node_id_of(name), .name = name, .zone = zone, .host = host});
  }

  void place(const std::string& name, cluster_view::placement group, std::uint32_t partitions = 1) {
    group.partitions = initial_assignments(view, name, group, partitions);
    view.placements[name] = std::move(group);
  }

  assignment& first(const std::string& group) { return view.placements.at(group).partitions[0]; }

  /// Returns the reason for the rejection, or an empty string.
  std::string set(std::size_t node, node_membership next) {
    const auto outcome = set_membership(view, name_of(node), next, context);
    return outcome ? "" : outcome.error().text;
  }

  std::vector<move_report> completions() const {
    std::vector<move_report> reports;
    const auto is_present = [this](node_id node) { return !context.absent.contains(node); };
    for (const auto& [name, group] : view.placements)
      for (std::uint32_t i = 0; i < group.partitions.size(); ++i) {
        const auto& each = group.partitions[i];
        if (!each.is_moving() && each.retiring.empty()) continue;
        if (!std::ranges::all_of(each.joining, is_present)) continue;
        for (const auto node : each.involved_nodes())
          if (is_present(node)) reports.push_back({name, i, each.version, node, true});
      }
    return reports;
  }

  /// Runs the controller once. Returns true if an assignment or the node list has changed.
  bool step(const std::vector<move_report>& reports) {
    const auto nodes = view.nodes.size();
    ++view.version;
    pause_reason = reconcile(view, reports, context.absent).pause_reason;
    bool has_changed = nodes != view.nodes.size();
    for (const auto& [name, group] : view.placements)
      for (const auto& each : group.partitions) {
        if (each.version != view.version) continue;
        has_changed = true;
        if (name == metadata_name || group.is_lease()) continue;
        for (const auto node : each.joining) copies += each.since(node) == view.version;
      }
    return has_changed;
  }

  /// Runs the controller until nothing changes. Returns the number of copied replicas.
  std::size_t settle() {
    copies = 0;
    for (int round = 0; round < 2000; ++round)
      if (!step(completions())) return copies;
    ADD_FAILURE() << "the planner does not come to an end";
    return copies;
  }

  /// Returns for each node the number of partitions among whose first `ranks` replicas it is.
  std::map<node_id, std::size_t> counts(const std::string& group, std::size_t ranks = 999) const {
    std::map<node_id, std::size_t> found;
    for (const auto& each : view.nodes) found[each.id] = 0;
    for (const auto& each : view.placements.at(group).partitions)
      for (std::size_t i = 0; i < std::min(ranks, each.replicas.size()); ++i)
        ++found[each.replicas[i]];
    return found;
  }

  /// Returns the difference between the highest and the lowest count of a present node.
  std::size_t spread(const std::string& group, std::size_t ranks = 999) const {
    std::set<std::size_t> values;
    for (const auto& [node, count] : counts(group, ranks))
      if (!context.absent.contains(node)) values.insert(count);
    return *values.rbegin() - *values.begin();
  }

  std::size_t distinct(const assignment& of, std::string peer::*domain) const {
    std::set<std::string> found;
    for (const auto node : of.replicas) found.insert(view.find(node)->*domain);
    return found.size();
  }
};

using ids = std::vector<node_id>;
constexpr auto nth = planned_cluster::id;

TEST(Planner, RotatesOverInterchangeableNodes) {
  planned_cluster cluster{4};
  cluster.place("kv", {move_protocol::merge, 3}, 4);
  EXPECT_EQ(cluster.view.replicas_of("kv", 0), (ids{nth(0), nth(1), nth(2)}));
  EXPECT_EQ(cluster.view.replicas_of("kv", 3), (ids{nth(3), nth(0), nth(1)}));
}

TEST(Planner, StartsWithAssignmentsThatNeedNoMove) {
  planned_cluster cluster{9, 3};
  for (std::size_t i = 0; i < 3; ++i) cluster.view.nodes[i].weight = 2;
  cluster.place(metadata_name, {});
  cluster.place("kv", {move_protocol::consensus, 3}, 48);
  EXPECT_TRUE(plan_moves(cluster.view, {}).moves.empty());
  for (const auto& each : cluster.view.placements["kv"].partitions)
    EXPECT_EQ(cluster.distinct(each, &peer::zone), 3u);
  for (std::size_t i = 0; i < 9; ++i) {
    EXPECT_EQ(cluster.counts("kv")[nth(i)], i < 3 ? 24u : 12u);
    EXPECT_NEAR(static_cast<double>(cluster.counts("kv", 1)[nth(i)]), i < 3 ? 8 : 4, 1);
  }
  EXPECT_EQ(cluster.first(metadata_name).replicas.size(), 5u);
  EXPECT_EQ(cluster.distinct(cluster.first(metadata_name), &peer::zone), 3u);
}

TEST(Planner, SpreadsTheMetadataGroupFromTheStart) {
  planned_cluster cluster{6};
  for (std::size_t i = 0; i < 6; ++i) cluster.view.nodes[i].zone = std::to_string(i / 2);
  cluster.view.nodes[5].weight = 1000;
  cluster.place(metadata_name, {});
  EXPECT_EQ(cluster.distinct(cluster.first(metadata_name), &peer::zone), 3u);
}

void expect_few_moves(const std::string& event, std::size_t moves, std::size_t fewest) {
  const auto ratio = static_cast<double>(moves) / static_cast<double>(fewest);
  std::cout << event << ": " << moves << " moves, at least " << fewest << ", ratio " << ratio
            << '\n';
  EXPECT_GE(ratio, 1.0) << event;
  EXPECT_LE(ratio, 1.2) << event;
}

/// `zones` must divide 99, so that the zones of the first nodes are equal.
void check_moves_of_hundred_nodes(std::size_t zones) {
  planned_cluster cluster{99, zones};
  cluster.place("kv", {move_protocol::consensus, 3}, 3000);
  cluster.settle();
  // With three zones, each zone stores one replica of each partition.
  const std::size_t share = zones == 3 ? 3000 / 34 : 9000 / 100;
  cluster.join("n099", zones == 0 ? "" : "z0");
  expect_few_moves("join", cluster.settle(), share);
  const auto lost = cluster.counts("kv")[nth(42)];
  cluster.context.absent[nth(42)] = rebuild_ms;
  expect_few_moves("death", cluster.settle(), lost);
  EXPECT_EQ(cluster.counts("kv")[nth(42)], 0u);
  cluster.context.absent.clear();
  expect_few_moves("return", cluster.settle(), share);
  EXPECT_LE(cluster.spread("kv"), zones == 0 ? 1u : 3u);
  EXPECT_LE(cluster.spread("kv", 1), 2u);
}

TEST(Planner, MovesLittleAmongHundredNodes) {
  check_moves_of_hundred_nodes(0);
}

TEST(Planner, MovesLittleAmongHundredNodesInThreeZones) {
  check_moves_of_hundred_nodes(3);
}

TEST(Planner, GrowsFromThreeToSixNodesAndBackWithTheFewestMoves) {
  for (const auto kind : {move_protocol::consensus, move_protocol::merge}) {
    planned_cluster cluster{3};
    cluster.place("kv", {kind, 3}, 24);
    for (std::size_t i = 3; i < 6; ++i) cluster.join(planned_cluster::name_of(i));
    EXPECT_EQ(plan_moves(cluster.view, {}).moves.size(), 3 * moves_per_node_max);
    EXPECT_EQ(cluster.settle(), 36u);
    EXPECT_EQ(cluster.spread("kv"), 0u);
    EXPECT_LE(cluster.spread("kv", 1), 2u);
    for (std::size_t i = 0; i < 3; ++i) EXPECT_EQ(cluster.set(i, node_membership::leaving), "");
    EXPECT_EQ(cluster.settle(), 36u);
    EXPECT_EQ(cluster.view.nodes.size(), 3u);
    EXPECT_EQ(cluster.view.removed_nodes.size(), 3u);
  }
}

// tikv/pd#11135: a balancer moved one region back and forth among empty ones.
TEST(Planner, MovesNothingForAFlappingNodeOrAnUnevenRemainder) {
  planned_cluster cluster{7};
  cluster.place(metadata_name, {});
  cluster.place("kv", {move_protocol::consensus, 3}, 100);
  cluster.settle();
  for (std::size_t flap = 0; flap < 20; ++flap) {
    EXPECT_TRUE(plan_moves(cluster.view, {{nth(flap % 7), rebuild_ms - 1}}).moves.empty());
    EXPECT_TRUE(plan_moves(cluster.view, {}).moves.empty());
  }
}

TEST(Planner, RepairsTheMetadataGroupFirst) {
  planned_cluster cluster{4};
  cluster.place(metadata_name, {});
  cluster.place("0-sorts-first", {move_protocol::consensus, 3}, 4);
  const auto planned = plan_moves(cluster.view, {{nth(0), rebuild_ms}});
  ASSERT_GT(planned.moves.size(), 1u);
  EXPECT_EQ(planned.moves[0].group, metadata_name);
  EXPECT_EQ(planned.moves[0].add, nth(3));
  EXPECT_EQ(planned.moves[0].remove, nth(0));
}

TEST(Planner, PausesWhileMoreThanAThirdIsAbsentUnlessTheOperatorRemovesTheNodes) {
  planned_cluster cluster{8};
  cluster.place("kv", {move_protocol::consensus, 3}, 8);
  for (const std::size_t i : {0u, 3u, 5u}) cluster.context.absent[nth(i)] = rebuild_ms;
  EXPECT_EQ(cluster.settle(), 0u);
  EXPECT_TRUE(cluster.pause_reason.starts_with("3 of 8 nodes are unreachable"));
  EXPECT_EQ(cluster.set(0, node_membership::leaving), "");
  EXPECT_GT(cluster.settle(), 0u);
  EXPECT_EQ(cluster.view.removed_nodes, std::vector<std::string>{"n000"});
  // Partition 3 has lost its majority.
  EXPECT_TRUE(cluster.pause_reason.starts_with("partition 3 of \"kv\" cannot move"));
}

TEST(Planner, ReplacesADeadNodeOfThreeWithoutWaitingForTheRebuildTime) {
  planned_cluster cluster{3};
  cluster.place(metadata_name, {});
  cluster.place("kv", {move_protocol::consensus, 3}, 6);
  cluster.place("carts", {move_protocol::merge, 0}, 2);
  cluster.place("job", {move_protocol::lease});
  cluster.context.absent[nth(0)] = 6'000;
  EXPECT_EQ(cluster.set(0, node_membership::leaving),
            "cannot remove node n000: \"kv\" has replicas = 3, but only 2 nodes would remain; join "
            "another node first");
  cluster.join("n003");
  cluster.settle();
  EXPECT_EQ(cluster.set(0, node_membership::leaving), "");
  cluster.settle();
  EXPECT_EQ(cluster.view.find(nth(0)), nullptr);
  for (const auto& [name, group] : cluster.view.placements)
    for (const auto& each : group.partitions) EXPECT_EQ(each.involved_nodes().size(), 3u) << name;
  EXPECT_EQ(cluster.set(0, node_membership::leaving), "");
}

TEST(Planner, CancelsAMoveWhoseJoiningNodeStaysAbsent) {
  planned_cluster cluster{5};
  cluster.place("kv", {move_protocol::consensus, 3});
  ASSERT_EQ(cluster.set(0, node_membership::draining), "");
  cluster.step({});
  ASSERT_EQ(cluster.first("kv").joining, ids{nth(3)});
  cluster.context.absent[nth(3)] = 1'000;
  EXPECT_FALSE(cluster.step({}));
  cluster.context.absent[nth(3)] = 30'000;
  cluster.settle();
  EXPECT_EQ(cluster.first("kv").involved_nodes(), (ids{nth(4), nth(1), nth(2)}));
}

TEST(Planner, KeepsTheLeavingReplicaIfTheOthersHaveLostTheirQuorum) {
  planned_cluster cluster{3};
  cluster.place("kv", {move_protocol::consensus, 0});
  ASSERT_EQ(cluster.set(2, node_membership::draining), "");
  cluster.step({});
  ASSERT_EQ(cluster.first("kv").retiring, ids{nth(2)});
  cluster.context.absent[nth(0)] = rebuild_ms;
  cluster.step({});
  EXPECT_EQ(cluster.first("kv").replicas, (ids{nth(2), nth(1)}));
  EXPECT_EQ(cluster.first("kv").retiring, ids{nth(0)});
}

// redpanda-data/redpanda#8322: a cancellation waited for a dead node.
TEST(Planner, GivesEachDirectionOfAMoveBetweenTwoDeadNodesTime) {
  planned_cluster cluster{7};
  cluster.place("kv", {move_protocol::consensus, 3});
  cluster.context.absent[nth(0)] = rebuild_ms;
  cluster.step({});
  std::size_t reversals = 0;
  for (std::uint64_t ms = rebuild_ms; ms < rebuild_ms + 20'000; ms += 100) {
    cluster.context.absent = {{nth(0), ms}, {nth(3), ms}};
    reversals += cluster.step({});
  }
  EXPECT_GE(reversals, 1u);
  EXPECT_LE(reversals, 4u);
}

TEST(Planner, SizesTheBuiltInGroupsAndTheGroupsOnAllNodesByHosts) {
  planned_cluster cluster;
  for (std::size_t hosts = 1; hosts <= 8; ++hosts) {
    const auto host = "h" + std::to_string(hosts);
    for (const auto* process : {"-0", "-1"}) cluster.join(host + process, "", host);
    if (hosts == 1) {
      cluster.place(metadata_name, {});
      cluster.place("job", {move_protocol::lease});
      cluster.place("kv", {move_protocol::consensus, 0}, 4);
    }
    cluster.settle();
    EXPECT_EQ(cluster.first(metadata_name).replicas.size(), hosts < 3 ? 1u : hosts < 7 ? 3u : 5u);
    EXPECT_EQ(cluster.first("job").replicas.size(), std::min<std::size_t>(hosts, 5));
    EXPECT_EQ(cluster.distinct(cluster.first("kv"), &peer::host), hosts);
    EXPECT_EQ(cluster.spread("kv"), 0u);
  }
}

TEST(Planner, KeepsVirtualAddressesWithTheReplicasThatCanHoldThem) {
  planned_cluster cluster{3};
  cluster.view.nodes[2].can_hold_addresses = false;
  cluster.place("kv", {move_protocol::consensus, 3});
  cluster.place("kv-address", {move_protocol::lease, 0, "kv"});
  EXPECT_EQ(cluster.first("kv-address").replicas, (ids{nth(0), nth(1)}));
  cluster.join("n003");
  ASSERT_EQ(cluster.set(0, node_membership::leaving), "");
  cluster.settle();
  EXPECT_EQ(cluster.first("kv-address").replicas, (ids{nth(3), nth(1)}));
}

TEST(Planner, RemovesNoMultiWriterReplicaBeforeTheLastOneHasHandedOver) {
  planned_cluster cluster{5};
  cluster.place("kv", {move_protocol::merge, 3});
  cluster.first("kv").retiring = {nth(3)};
  ASSERT_EQ(cluster.set(0, node_membership::draining), "");
  EXPECT_TRUE(plan_moves(cluster.view, {}).moves.empty());
  const auto planned = plan_moves(cluster.view, {{nth(3), 1}});
  ASSERT_EQ(planned.moves.size(), 1u);
  EXPECT_EQ(planned.moves[0].add, nth(4));
}

TEST(Planner, WaitsForNoHandOverOfANodeThatLacksTheService) {
  planned_cluster cluster{5};
  cluster.place("kv", {move_protocol::merge, 3});
  cluster.first("kv").retiring = {nth(3)};
  cluster.view.nodes[3].missing_groups = {"kv"};
  ASSERT_EQ(cluster.set(3, node_membership::draining), "");
  const auto planned = plan_moves(cluster.view, {{nth(0), rebuild_ms}});
  ASSERT_EQ(planned.moves.size(), 1u);
  EXPECT_EQ(planned.moves[0].add, nth(4));
}

// scylladb/scylladb#23456: a removal hung with racks of unequal size.
TEST(NodeRules, RefusesAtOnceToDrainTheOnlyNodeOfARequiredZone) {
  planned_cluster cluster{5, 3};
  cluster.place("kv", {move_protocol::consensus, 3}, 10);
  EXPECT_TRUE(cluster.set(2, node_membership::draining).ends_with("in zone \"z2\" first"));
  EXPECT_EQ(cluster.set(0, node_membership::leaving), "");
  cluster.settle();
  EXPECT_EQ(cluster.view.find(nth(0)), nullptr);
  cluster.join("n005", "z3");
  EXPECT_EQ(cluster.set(2, node_membership::leaving), "");
  cluster.settle();
  EXPECT_EQ(cluster.view.find(nth(2)), nullptr);
}

// Raft would never remove the second replica beside two witnesses, so such a move could not end.
TEST(Planner, NeverLeavesAPartitionToAMajorityOfWitnesses) {
  planned_cluster cluster{5};
  cluster.place("kv", {move_protocol::consensus, 0});
  for (const std::size_t i : {2u, 3u}) cluster.view.nodes[i].is_witness = true;
  cluster.view.placements["kv"].partitions = {{.replicas = {nth(0), nth(1), nth(2)}}};
  EXPECT_EQ(cluster.view.nodes[1].id, nth(1));
  cluster.view.nodes[1].membership = node_membership::draining;
  for (const auto& each : plan_moves(cluster.view, {{nth(4), 1000}}).moves)
    EXPECT_TRUE(each.group != "kv" || each.remove.is_none());
}

TEST(RecoveryRules, NeedNoSurvivorThatRunsTheAddedService) {
  planned_cluster cluster{2};
  cluster.place("added", {move_protocol::consensus, 1});
  cluster.view.placements["added"].partitions[0].replicas = {nth(0)};
  cluster.view.nodes[1].missing_groups = {"added"};
  cluster.context.absent[nth(0)] = 1'000;
  const recovery_order order{{planned_cluster::name_of(0)},
                             cluster.view.version,
                             {{"added", 0, cluster.first("added").version, true}}};
  ASSERT_TRUE(apply_recovery(cluster.view, order, cluster.context));
  EXPECT_EQ(cluster.first("added").replicas, ids{nth(1)});
}

TEST(NodeRules, AcceptsOnlyDrainsThatThePlannerCanFinish) {
  for (unsigned seed = 0; seed < 3000; ++seed) {
    std::mt19937 random{seed};
    planned_cluster cluster;
    const std::size_t count = 2 + random() % 5;
    for (std::size_t i = 0; i < count; ++i) {
      const auto zone = "z" + std::to_string(random() % (1 + seed % 3));
      cluster.join(planned_cluster::name_of(i), zone, "h" + std::to_string(random() % 4));
      if (random() % 2 == 0) cluster.view.priorities[nth(i)] = static_cast<unsigned>(2 + i);
    }
    const auto hosts = count_failure_domains(cluster.view.nodes).hosts;
    cluster.place(
        "kv", {move_protocol::consensus, static_cast<std::uint32_t>(random() % (hosts + 1))}, 2);
    cluster.place("singleton", {move_protocol::lease, 0}, 1);
    cluster.settle();
    const auto drained = random() % count;
    if (!cluster.set(drained, node_membership::draining).empty()) continue;
    cluster.settle();
    for (const auto* group : {"kv", "singleton"})
      ASSERT_EQ(cluster.counts(group)[nth(drained)], 0u) << group << ", seed " << seed;
  }
}

TEST(NodeRules, KeepsALeaderAndOneNode) {
  planned_cluster cluster{3};
  cluster.place("kv", {move_protocol::consensus, 0});
  EXPECT_NE(cluster.set(7, node_membership::draining).find("no node \"n007\""), std::string::npos);
  cluster.view.nodes[2].is_witness = true;
  EXPECT_NE(cluster.set(0, node_membership::draining).find("be witnesses"), std::string::npos);
  for (const std::size_t i : {2u, 1u, 1u}) EXPECT_EQ(cluster.set(i, node_membership::draining), "");
  EXPECT_NE(cluster.set(0, node_membership::leaving).find("last active"), std::string::npos);
  cluster.settle();
  EXPECT_EQ(cluster.first("kv").replicas, ids{nth(0)});
  EXPECT_EQ(cluster.set(1, node_membership::active), "");
  cluster.settle();
  EXPECT_EQ(cluster.first("kv").replicas, (ids{nth(0), nth(1)}));
}

/// Returns the reason why `cluster` rejects the settings of one group, or an empty string.
std::string configure_group(planned_cluster& cluster, const std::string& name, move_protocol kind,
                            std::uint32_t replicas, std::size_t partitions) {
  capnp::MallocMessageBuilder builder;
  auto shared = builder.initRoot<message::ClusterCommand::Shared>();
  auto text = fmt::format(
      "[cluster]\nname = 'x'\n[moves]\nrebuild_after_seconds = {}\n[service.{}]\npartitions = "
      "{}\nreplication = '{}'\n",
      rebuild_ms / 1000, name, partitions,
      kind == move_protocol::consensus ? "leader-follower" : "leaderless");
  if (replicas != 0) text += fmt::format("replicas = {}\n", replicas);
  write_text({text, cluster.view.settings.version}, shared.initSettings());
  write_placement(name, {kind, replicas, {}, {partitions, assignment{.replicas = {nth(0)}}}},
                  shared.initPlacements(1)[0]);
  auto next = cluster.view;
  const auto outcome = update_shared(next, shared);
  if (outcome) cluster.view = next;
  return outcome ? "" : outcome.error().text;
}

TEST(NodeRules, ChangesReplicationFactorsAndPlacesNewGroups) {
  planned_cluster cluster{6};
  EXPECT_EQ(configure_group(cluster, "kv", move_protocol::consensus, 3, 6), "");
  EXPECT_EQ(configure_group(cluster, "carts", move_protocol::merge, 3, 6), "");
  EXPECT_EQ(cluster.settle(), 0u);
  for (const std::uint32_t replicas : {5u, 1u}) {
    EXPECT_EQ(configure_group(cluster, "kv", move_protocol::consensus, replicas, 6), "");
    cluster.settle();
    for (const auto& [node, count] : cluster.counts("kv")) EXPECT_EQ(count, replicas);
  }
  EXPECT_NE(configure_group(cluster, "kv", move_protocol::consensus, 7, 6), "");
  EXPECT_NE(configure_group(cluster, "kv", move_protocol::consensus, 1, 7), "");
  EXPECT_NE(configure_group(cluster, "kv", move_protocol::merge, 1, 6), "");
  EXPECT_EQ(configure_group(cluster, "carts", move_protocol::merge, 0, 6), "");
  EXPECT_EQ(cluster.settle(), 18u);
  EXPECT_EQ(configure_group(cluster, "carts", move_protocol::merge, 2, 6), "");
  cluster.settle();
  for (const auto& [node, count] : cluster.counts("carts")) EXPECT_EQ(count, 2u);
}

TEST(PlacementSettings, RejectTooFewNodesHostsOrZonesForTheReplicas) {
  const auto error = [](const std::vector<std::string>& nodes) -> std::string {
    std::string text = "[cluster]\nname = 'x'\n[service.kv]\nreplicas = 3\n";
    for (std::size_t i = 1; i <= nodes.size(); ++i)
      text += fmt::format("[[node]]\nname = 'n{0}'\naddress = '127.0.0.1:{0}'\ndata = '{0}'\n{1}\n",
                          i, nodes[i - 1]);
    const auto config = parse_config(text, "x.toml", {.services = {"kv"}, .frontend_keys = {}});
    return config ? "" : config.error().text;
  };
  EXPECT_EQ(error({"", ""}),
            "x.toml:4: service.kv.replicas: is 3, but the file has only 2 nodes; add [[node]] "
            "tables, or lower replicas");
  EXPECT_NE(error({"host = 'h'", "host = 'h'", ""}).find("only 2 hosts"), std::string::npos);
  EXPECT_NE(error({"zone = 'x'", "zone = 'x'", "zone = 'y'"}).find("only 2 zones"),
            std::string::npos);
  EXPECT_NE(error({"zone = 'a b'", "", ""}).find("not a valid name"), std::string::npos);
  EXPECT_EQ(error({"zone = 'x'", "zone = 'y'", "zone = 'eu-west.1'"}), "");
  EXPECT_EQ(error({"zone = 'x'", "zone = 'x'", "zone = 'x'"}), "");
}

/// Checks the changes that the planner proposes for the present state of `cluster`.
void check_plan(const planned_cluster& cluster) {
  std::set<std::pair<std::string, std::uint32_t>> changed;
  std::map<node_id, std::size_t> additions;
  for (const auto& each : plan_moves(cluster.view, cluster.context.absent).moves) {
    EXPECT_TRUE(changed.emplace(each.group, each.partition).second);
    if (each.what != planned_move::action::move || each.add.is_none()) continue;
    EXPECT_FALSE(cluster.view.find_assignment(each.group, each.partition)->involves(each.add));
    EXPECT_FALSE(cluster.context.absent.contains(each.add));
    EXPECT_EQ(cluster.view.find(each.add)->membership, node_membership::active);
    if (each.group != metadata_name && each.group != "job") {
      EXPECT_LE(++additions[each.add], moves_per_node_max);
    }
  }
}

/// Checks the placement rules of a cluster whose nodes are all present and whose moves have ended.
void check_settled(const planned_cluster& cluster) {
  std::set<std::string> hosts;
  std::set<std::string> zones;
  for (const auto& each : cluster.view.nodes) {
    EXPECT_NE(each.membership, node_membership::leaving);
    if (each.membership != node_membership::active) continue;
    hosts.insert(each.host);
    zones.insert(each.zone);
  }
  for (const auto& [name, group] : cluster.view.placements)
    for (const auto& each : group.partitions) {
      const auto size = group_size(name, group, hosts.size());
      EXPECT_EQ(each.involved_nodes().size(), size) << name;
      EXPECT_EQ(cluster.distinct(each, &peer::host), size) << name;
      EXPECT_EQ(cluster.distinct(each, &peer::zone), std::min(size, zones.size())) << name;
      for (const auto node : each.replicas)
        EXPECT_EQ(cluster.view.find(node)->membership, node_membership::active) << name;
    }
}

void run_random_history(unsigned seed) {
  std::mt19937 random{seed};
  const auto below = [&](std::size_t limit) {
    return static_cast<std::uint32_t>(random() % limit);
  };
  const auto zones = 1 + below(4);
  planned_cluster cluster;
  std::size_t joined = 0;
  const auto join = [&](std::size_t host) {
    cluster
        .join(planned_cluster::name_of(joined++), std::to_string(host % zones),
              std::to_string(host))
        .weight = 1 + below(3);
  };
  for (std::size_t host = 0; host < 3; ++host) join(host);
  cluster.place(metadata_name, {});
  cluster.place("job", {move_protocol::lease});
  cluster.place("kv", {move_protocol::consensus, below(4)}, 1 + below(12));
  cluster.place("carts", {move_protocol::merge, below(4)}, 1 + below(12));
  for (int event = 0; event < 60; ++event) {
    const auto node = below(joined);
    switch (below(8)) {
      case 0: join(below(10)); break;
      case 1: (void)cluster.set(node, static_cast<node_membership>(below(3))); break;
      case 2: cluster.context.absent[nth(node)] = below(2 * rebuild_ms); break;
      case 3:
      case 4: cluster.context.absent.erase(nth(node)); break;
      default: break;
    }
    check_plan(cluster);
    auto reports = cluster.completions();
    std::erase_if(reports, [&](const move_report&) { return below(2) == 0; });
    cluster.step(reports);
  }
  cluster.context.absent.clear();
  cluster.settle();
  check_settled(cluster);
}

TEST(Planner, EndsAndKeepsTheRulesInRandomHistories) {
  for (unsigned seed = 1; seed <= 150 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    run_random_history(seed);
  }
}

}  // namespace
}  // namespace understudy::metadata
