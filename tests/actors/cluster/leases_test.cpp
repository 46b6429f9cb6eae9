// Tests moves of lease granters. After every event, the tests check that at most one instance of a
// singleton holds a lease, and that epochs never go back.
//
// In the tests `Granters`, the test is the controller and passes each view to each node, so that
// any node can be outdated. The tests `ElasticLeases` run whole nodes with the metadata group.
#include <understudy/simulated_cluster.hpp>

#include "actors/application/singleton/lease.hpp"
#include "actors/application/singleton/singleton.hpp"
#include "actors/cluster/metadata/placement/move_steps.hpp"
#include "actors/failover/active_passive/addresses/address_follows_leader.hpp"
#include "actors/failover/active_passive/roles.hpp"
#include "actors/node/program.hpp"
#include "actors/replication/replica/replica_interface.hpp"
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_vip_manager.hpp"
#include "runtime/supervision/supervisor.hpp"
#include "tests/support/record_counter.hpp"
#include "tests/support/vip_checks.hpp"

#include <caf/actor_system.hpp>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <set>

#include "tests/support/record_counter.capnp.h"

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using node_names = std::vector<std::string>;

/// Records the instances of the singleton "clock".
class instance_history {
 public:
  struct instance {
    std::string node;
    std::uint64_t start_count = 0;
    understudy::epoch epoch;
    start_reason reason = start_reason::first;
    std::shared_ptr<const singleton_lease> lease;
    bool has_ended = false;
  };

  void attach(simulation& sim) {
    sim_ = &sim;
    sim.add_check("one instance", [this] { return find_violation(); });
    sim.set_leader_locator([this] { return holder(); });
  }

  /// The singleton, which replies to `Add` with its epoch.
  struct epoch_clock : actor {
    using requests = list<counter::Add>;
    explicit epoch_clock(instance_history* owner) : history(owner) {}

    ~epoch_clock() override {
      if (added != nullptr) added->has_ended = true;
    }

    void start() {
      const auto& context = start_context();
      added = &history->all.emplace_back(instance{node().name,
                                                  history->sim_->node(node().name).start_count(),
                                                  context.epoch, context.reason, context.lease});
    }
    void on(counter::Add::Reader, counter::Total::Builder reply) {
      reply.setValue(static_cast<std::int64_t>(start_context().epoch.value));
    }

    instance_history* history;
    instance* added = nullptr;
  };

  app_actor definition() { return on_one_node<epoch_clock>("clock", this); }

  static singleton_config settings() {
    auto config = default_singleton("clock", {});
    config.drift_ppm = 55'000;  // The fault plans let clocks drift by up to 5 %.
    return config;
  }

  /// Returns the node of the instance that holds a lease, or an empty string.
  std::string holder() const {
    const auto found = holders();
    return found.empty() ? "" : found.front();
  }

  std::deque<instance> all;

 private:
  node_names holders() const {
    node_names found;
    for (const auto& each : all) {
      if (each.has_ended) continue;
      const auto& node = sim_->node(each.node);
      if (node.context() && node.start_count() == each.start_count &&
          each.lease->is_valid(node.context()->ports.clock->now()))
        found.push_back(each.node);
    }
    return found;
  }

  std::optional<std::string> find_violation() const {
    if (const auto found = holders(); found.size() > 1)
      return "instances run on " + found[0] + " and " + found[1];
    if (all.size() < 2) return std::nullopt;
    const auto& [previous, last] = std::tie(all[all.size() - 2], all.back());
    if (last.epoch > previous.epoch || (last.epoch == previous.epoch && last.node == previous.node))
      return std::nullopt;
    return "epoch " + to_string(last.epoch) + " follows epoch " + to_string(previous.epoch);
  }

  simulation* sim_ = nullptr;
};

/// Takes the place of the view agent, and collects the reports about moves.
class report_collector final : public node_actor {
 public:
  report_collector(caf::actor_config& config, node_ptr context, std::vector<move_report>* reports)
      : node_actor(config, std::move(context)), reports_(reports) {}

  caf::behavior make_behavior() override {
    register_as(view_agent_key());
    return serve({}, {[this](const move_report& report) { reports_->push_back(report); }});
  }

 private:
  std::vector<move_report>* reports_;
};

/// Six nodes that run only the singleton, with a controller that never fails.
class granter_group {
 public:
  explicit granter_group(const node_names& granters, std::uint64_t seed = test_seed())
      : sim({.nodes = {"a", "b", "c", "d", "e", "f"},
             .seed = seed,
             .auto_start = false,
             .restart_delay = 200ms},
            std::bind_front(&granter_group::start, this)) {
    instances.attach(sim);
    auto& first = views_.emplace_back(cluster_view{.version = first_view_version(1)});
    for (const auto& each : sim.nodes()) first.nodes.push_back({node_id_of(each), each});
    first.placements["clock"] = {.protocol = move_protocol::lease, .partitions = {assignment{}}};
    for (const auto& each : granters)
      first.placements["clock"].partitions[0].replicas.push_back(node_id_of(each));
    for (const auto& each : sim.nodes()) sim.node(each).start();
    tick();
    EXPECT_TRUE(gets_holder());
    sim.run_for(1s);
  }

  const assignment& row() const { return *views_.back().find_assignment("clock", 0); }
  std::uint64_t next_version() const { return views_.back().version + 1; }
  /// Starts a move. An empty name means no node.
  void move(const std::string& add, const std::string& remove) {
    const auto id = [](const std::string& name) {
      return name.empty() ? node_id{} : node_id_of(name);
    };
    commit(metadata::begin_move(move_protocol::lease, row(), id(add), id(remove), next_version()));
  }
  void cancel() { commit(metadata::cancel_move(move_protocol::lease, row(), next_version())); }
  bool reaches(move_phase step) {
    return sim.run_until([&] { return row().step == step; }, 20s);
  }
  bool gets_holder() {
    return sim.run_until([&] { return !instances.holder().empty(); }, 20s);
  }
  /// Returns the granters, starting with the holder.
  node_names granters() const {
    node_names names;
    for (const auto each : row().replicas) names.push_back(views_.back().find(each)->name);
    std::stable_partition(names.begin(), names.end(),
                          [&](auto& each) { return each == instances.holder(); });
    return names;
  }
  template <class Message>
  void send(const std::string& name, Message message) {
    auto& node = sim.node(name);
    node.call([&] { post(node.context()->registry->find(replica_key("clock")), message); });
  }
  /// Restarts `name` with an empty disk. The node gets its next view from the node `source`.
  void lose_disk(const std::string& name, const std::string& source) {
    stored_[name] = stored_[source];
    sim.node(name).restart_empty();
  }

  instance_history instances;
  std::set<std::string> outdated;  ///< The nodes that receive no new views.

 private:
  caf::actor start(caf::actor_system& system, const node_ptr& node) {
    node->views->publish(views_[stored_[node->name]]);
    supervisor_spec spec;
    spec.name = "node";
    spec.children = {{.name = "reports",
                      .start =
                          [this, node](caf::actor_system& actors) {
                            return actors.spawn<report_collector>(node, &reports_);
                          }},
                     {.name = "singleton", .start = [this, node](caf::actor_system& actors) {
                        return spawn_singleton(actors, node, instances.definition(),
                                               instance_history::settings());
                      }}};
    return spawn_supervisor(system, node, std::move(spec)).root;
  }

  void commit(const std::optional<assignment>& next) {
    if (!next) return;
    views_.push_back(views_.back());
    views_.back().version = next->version;
    views_.back().placements["clock"].partitions = {*next};
  }

  void tick() {
    std::erase_if(reports_, [&](auto& each) { return each.assignment_version != row().version; });
    commit(metadata::advance_move(move_protocol::lease, row(), reports_, next_version()));
    for (const auto& name : sim.nodes()) {
      auto& node = sim.node(name);
      if (outdated.contains(name) || stored_[name] + 1 == views_.size() || !node.running() ||
          node.paused() || sim.random().between(0, 1) == 0)
        continue;
      stored_[name] = views_.size() - 1;
      node.context()->views->publish(views_.back());
      send(name, view_changed{node.context()->view()});
    }
    sim.after(20ms, [this] { tick(); });
  }

  std::deque<cluster_view> views_;
  std::map<std::string, std::size_t> stored_;  ///< Each node's view, as an index into `views_`.
  std::vector<move_report> reports_;

 public:
  simulation sim;
};

TEST(Granters, HolderKeepsItsLeaseFromOneGranterToFiveAndBack) {
  granter_group group{{"a"}};
  const std::pair<const char*, const char*> moves[]{{"b", ""},  {"c", ""}, {"d", "b"}, {"e", ""},
                                                    {"f", ""},  {"", "c"}, {"", "d"},  {"", "e"},
                                                    {"b", "f"}, {"", "b"}};
  for (const auto& [add, remove] : moves) {
    group.move(add, remove);
    ASSERT_TRUE(group.row().is_moving());
    ASSERT_TRUE(group.reaches(move_phase::none)) << add << " " << remove;
  }
  group.sim.run_for(3s);
  EXPECT_EQ(group.instances.holder(), "a");
  EXPECT_EQ(group.instances.all.size(), 1u);
}

TEST(Granters, HolderKeepsItsLeaseWhileAnotherGranterIsDown) {
  granter_group group{{"a", "b", "c"}};
  const auto names = group.granters();
  group.sim.node(names[2]).crash();
  group.move("d", names[1]);
  ASSERT_TRUE(group.reaches(move_phase::none));
  group.sim.run_for(3s);
  EXPECT_EQ(group.instances.holder(), names[0]);
  EXPECT_EQ(group.instances.all.size(), 1u);
}

TEST(Granters, HolderHandsOverBeforeItsMoveEnds) {
  for (const auto& granters : {node_names{"a"}, node_names{"a", "b", "c"}}) {
    granter_group group{granters};
    group.move("d", group.instances.holder());
    ASSERT_TRUE(group.reaches(move_phase::none));
    EXPECT_TRUE(group.instances.all.front().has_ended);
    ASSERT_TRUE(group.gets_holder());
    EXPECT_EQ(group.instances.all.back().reason, start_reason::takeover);
  }
}

TEST(Granters, MoveIsCancelledIfTheJoiningNodeDiesInAnyStep) {
  for (const auto step : {move_phase::copying, move_phase::switching})
    for (const auto& granters : {node_names{"a"}, node_names{"a", "b", "c"}}) {
      granter_group group{granters};
      const auto before = group.row().replicas;
      group.move("d", granters.size() == 1 ? "" : group.granters()[1]);
      ASSERT_TRUE(group.reaches(step));
      group.sim.node("d").crash();
      group.sim.run_for(3s);
      group.cancel();
      ASSERT_TRUE(group.reaches(move_phase::none));
      EXPECT_EQ(group.row().replicas, before);
      EXPECT_TRUE(group.gets_holder());
    }
}

TEST(Granters, OutdatedHolderGetsNoGrantFromAnUpdatedGranter) {
  granter_group group{{"a", "b", "c"}};
  const auto names = group.granters();
  group.outdated = {names[0]};
  group.move("d", names[0]);
  ASSERT_TRUE(group.reaches(move_phase::switching));
  group.sim.run_for(500ms);
  group.sim.network().isolate({names[0], names[1]});
  group.sim.run_for(5s);
  EXPECT_TRUE(group.instances.holder() == names[2] || group.instances.holder() == "d");
}

TEST(Granters, NewGranterWaitsForALeaseThatItHasNotGranted) {
  granter_group group{{"a", "b", "c"}};
  const auto names = group.granters();
  group.outdated = {names[0]};
  group.sim.network().split({names[0]}, {names[2], "d"});
  group.sim.network().split({names[1]}, {names[2]});
  group.sim.run_for(3s);
  ASSERT_EQ(group.instances.holder(), names[0]);
  group.move("d", names[0]);
  ASSERT_TRUE(group.reaches(move_phase::none));
  group.sim.run_for(2s);
  ASSERT_TRUE(group.gets_holder());
  EXPECT_NE(group.instances.holder(), names[0]);
}

TEST(Granters, NewGranterStoresTheHighestEpoch) {
  granter_group group{{"a", "b", "c"}};
  const auto names = group.granters();
  for (const auto& each : {names[2], std::string{"d"}})
    group.send(each, active_passive::maintenance_changed{true});
  group.sim.run_for(500ms);
  group.sim.node(names[2]).crash();
  for (int i = 0; i < 3; ++i) {
    group.send(group.instances.holder(), active_passive::handover_command{});
    group.sim.run_for(1s);
  }
  group.send(names[1], active_passive::maintenance_changed{true});
  group.sim.node(names[0]).crash();
  group.sim.node(names[2]).start();
  group.move("d", names[0]);
  ASSERT_TRUE(group.reaches(move_phase::none));
  // Heartbeats also carry the epoch, so all nodes must lose their memory.
  for (const auto& each : group.sim.nodes()) group.sim.node(each).crash();
  for (const auto& each : {names[2], std::string{"d"}}) group.sim.node(each).start();
  group.sim.run_for(500ms);
  group.send("d", active_passive::maintenance_changed{false});
  EXPECT_TRUE(group.gets_holder());
}

TEST(Granters, LostDiskDoesNotReviveAnOldAssignment) {
  granter_group group{{"a", "b", "c"}};
  group.outdated = {"b"};
  group.sim.network().isolate({"b"});
  group.move("d", "a");
  ASSERT_TRUE(group.reaches(move_phase::none));
  group.outdated = {"a", "b"};
  group.sim.network().heal();
  group.sim.network().isolate({"a", "b"});
  group.lose_disk("a", "b");
  group.sim.run_for(10s);
  EXPECT_TRUE(group.instances.holder() == "c" || group.instances.holder() == "d");
}

TEST(Granters, GranterWithALostDiskCountsAgainAfterItHasMerged) {
  granter_group group{{"a", "b", "c"}};
  group.move("d", group.granters()[1]);
  ASSERT_TRUE(group.reaches(move_phase::none));
  group.sim.run_for(1s);
  group.lose_disk("d", "d");
  group.sim.run_for(3s);
  EXPECT_EQ(group.instances.all.size(), 1u);
  group.sim.node(group.instances.holder()).crash();
  EXPECT_TRUE(group.gets_holder());
}

/// Starts or cancels a random move, and makes random nodes outdated.
void disturb(granter_group& group) {
  auto& random = group.sim.random();
  const auto pick = [&](const node_names& from) {
    return from[random.between(0, from.size() - 1)];
  };
  if (random.between(0, 5) == 0)
    group.outdated = {pick(group.sim.nodes()), pick(group.sim.nodes())};
  if (random.between(0, 5) == 0) group.outdated.clear();
  if (random.between(0, 19) == 0) return group.cancel();
  const auto kind = random.between(0, 3);
  // A single granter would be a majority that loses its disk.
  if (kind == 0 && group.row().replicas.size() == 2) return;
  group.move(kind == 0 ? "" : pick(group.sim.nodes()), kind == 1 ? "" : pick(group.granters()));
}

TEST(GrantersSweep, NeverHasTwoHoldersUnderRandomMovesAndFaults) {
  std::size_t granter_changes = 0;
  for_each_seed(1, 60, [&](std::uint64_t seed) {
    granter_group group{{"a", "b", "c"}, seed};
    group.sim.set_disk_loss_guard(
        [is_first = true](const std::string&) mutable { return std::exchange(is_first, false); });
    for (auto when = 100ms; when < 15s; when += 200ms)
      group.sim.after(when, [&] {
        const bool was_moving = group.row().is_moving();
        disturb(group);
        granter_changes += !was_moving && group.row().is_moving() ? 1u : 0u;
      });
    group.sim.run_with_faults(seed % 2 == 0 ? intensity::rough : intensity::brutal, 15s);
    group.outdated.clear();
    if (!group.reaches(move_phase::none)) group.sim.fail("the move does not end");
    group.sim.run_for(2s);
    if (!group.gets_holder()) group.sim.fail("no instance runs");
  });
  EXPECT_GT(granter_changes, 0u);
}

/// Whole nodes with the singleton, and with a service whose leader holds a virtual address.
class leased_cluster {
 public:
  leased_cluster(std::size_t nodes, std::uint64_t seed)
      : cluster(options_of(nodes, seed), make_node_program(nodes), "counter") {
    instances.attach(cluster.world());
    addresses.attach(cluster.world());
    cluster.world().add_check("one address", [this] { return check_single_holder(addresses); });
    EXPECT_TRUE(is_served());
  }

  /// Runs until an instance runs and the service's leader holds the address.
  bool is_served() {
    return cluster.advance_until(
        [this] {
          return !instances.holder().empty() && addresses.holders() == node_names{cluster.leader()};
        },
        30s);
  }

  node_names granters(const std::string& group) const {
    const auto view = cluster.view();
    node_names names;
    for (const auto each : view->replicas_of(group, 0)) names.push_back(view->find(each)->name);
    std::ranges::sort(names);
    return names;
  }

  /// Returns true if the singleton replies to a client on `node`.
  bool replies_at(const std::string& node) {
    const auto call =
        cluster.client_at(node).call<counter::Add>(ref<instance_history::epoch_clock>{});
    return cluster.advance_until([&] { return call.completed(); }, 10s) && call.done();
  }

  /// Restarts all nodes in turn, with or without the singleton and the address.
  void upgrade_all(bool has_leases) {
    const auto view = cluster.view();
    for (const auto& each : view->nodes) {
      auto& node = cluster.node(each.name);
      node.set_next_program(
          has_leases ? make_node_program(3)
                     : make_program({.name = "counter", .services = {record_counter_service()}},
                                    simulated_config("counter", options_of(3, 0))));
      node.upgrade();
      node.restart();
      cluster.advance(1s);
    }
  }

  instance_history instances;
  vip_tracker addresses;
  simulated_cluster cluster;

 private:
  static cluster_options options_of(std::size_t nodes, std::uint64_t seed) {
    return {.nodes = nodes, .seed = seed, .replicas = nodes < 3 ? 0u : 3u};
  }

  node_program make_node_program(std::size_t nodes) {
    auto config = simulated_config("counter", options_of(nodes, 0));
    auto& service = config.services.front();
    service.failover = failover_pattern::active_passive;
    service.addresses = address_config{default_group({}, 5), {*parse_ip_prefix("10.0.0.100/24")}};
    service.addresses->drift_ppm = instance_history::settings().drift_ppm;
    config.singletons.push_back(instance_history::settings());
    const app application{.name = "counter",
                          .services = {record_counter_service()},
                          .actors = {instances.definition()}};
    return make_program(application, config, [this](const node_ptr& node, const std::string&) {
      return addresses.make_manager(node);
    });
  }
};

TEST(ElasticLeases, InstanceKeepsRunningWhileOneNodeGrowsToSix) {
  leased_cluster run{1, test_seed()};
  for (const auto* each : {"b", "c", "d", "e", "f"}) run.cluster.join(each);
  ASSERT_TRUE(run.cluster.wait_for_moves());
  EXPECT_EQ(run.granters("clock").size(), 5u);
  for (const auto& each : run.cluster.nodes()) EXPECT_TRUE(run.replies_at(each)) << each;
  EXPECT_EQ(run.instances.all.size(), 1u);
  run.cluster.node("a").crash();
  EXPECT_TRUE(run.is_served());
}

TEST(ElasticLeases, DroppedGroupsDelayNoRemovalAndReturnAfterARollback) {
  leased_cluster run{4, test_seed()};
  ASSERT_TRUE(run.cluster.wait_for_moves());
  run.upgrade_all(false);
  run.cluster.set_membership("a", node_membership::leaving);
  ASSERT_TRUE(run.cluster.wait_for_moves());
  run.upgrade_all(true);
  ASSERT_TRUE(run.cluster.wait_for_moves());
  ASSERT_TRUE(run.is_served());
  EXPECT_EQ(run.granters("clock"), (node_names{"b", "c", "d"}));
  EXPECT_EQ(run.granters(leader_address_name("counter")), (node_names{"b", "c", "d"}));
}

/// Joins three nodes and removes the first three nodes, all at once (akka/akka-core#27488).
void replace_all_nodes(leased_cluster& run) {
  for (const auto* each : {"d", "e", "f"}) run.cluster.join(each);
  for (const auto* each : {"a", "b", "c"})
    run.cluster.set_membership(each, node_membership::leaving);
}

TEST(ElasticLeases, SingletonAndAddressSurviveTheRemovalOfAllGranters) {
  leased_cluster run{3, test_seed()};
  replace_all_nodes(run);
  ASSERT_TRUE(run.cluster.wait_for_moves());
  ASSERT_TRUE(run.is_served());
  EXPECT_EQ(run.granters("clock"), (node_names{"d", "e", "f"}));
  EXPECT_EQ(run.granters(leader_address_name("counter")), (node_names{"d", "e", "f"}));
  for (const auto& each : run.instances.all) EXPECT_NE(each.reason, start_reason::failover);
  EXPECT_TRUE(run.replies_at("f"));
  EXPECT_LT(longest_vip_gap(run.addresses, 3s, run.cluster.now()), 500ms);
}

TEST(ElasticLeasesSweep, RemovingAllGrantersUnderFaultsNeverGivesTwoHolders) {
  for_each_seed(1, 6, [](std::uint64_t seed) {
    leased_cluster run{3, seed};
    replace_all_nodes(run);
    run.cluster.run_safety_phase();
    run.cluster.run_liveness_phase();
    if (!run.is_served()) run.cluster.world().fail("the singleton or the address has no holder");
  });
}

}  // namespace
}  // namespace understudy::test
