// Tests the partition manager and the proxies: first under views that the tests pass by hand, and
// then together with entities while the controller moves the replicas.

#include <understudy/testing.hpp>

#include "actors/admin/status/admin_actor.hpp"
#include "actors/cluster/partitions/partition_manager.hpp"
#include "actors/cluster/partitions/replica_directory.hpp"
#include "actors/entity/entity_host.hpp"
#include "runtime/node/crashes/crash_ledger.hpp"
#include "runtime/storage/quarantine.hpp"
#include "tests/actors/entity/courier_cluster.hpp"
#include "tests/support/manual_controller.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <set>

#include "tests/support/record_counter.capnp.h"

namespace understudy::routing_tests {
namespace {

using namespace std::chrono_literals;
using names = std::vector<std::string>;

/// The resets that the commit hook of one node has seen, as the number of records of each,
/// or -1 for a deletion.
using reset_sizes = std::vector<int>;

/// A simulated cluster of the counter service, whose only partition has three replicas.
class counter_cluster {
 public:
  explicit counter_cluster(cluster_options options)
      : cluster(options, app_factory{[resets = resets_] {
                  const auto on_commit = [resets](const commit_event& event) {
                    if (!event.is_reset) return;
                    auto& size = (*resets)[event.node.name].emplace_back(event.is_deleted ? -1 : 0);
                    scan_budget unlimited{SIZE_MAX};
                    (void)event.records.scan(0, unlimited, [&](auto, auto) { ++size; });
                  };
                  return app{.name = "counter",
                             .services = {record_counter_service()},
                             .on_commit = on_commit};
                }}) {
    EXPECT_TRUE(cluster.wait_for_leader());
    cluster.advance(1s);
    const auto view = cluster.node("a").context()->view();
    for (const auto& each : cluster.nodes())
      (view->find_assignment("counter", 0)->involves(node_id_of(each)) ? replicas : proxies)
          .push_back(each);
  }
  explicit counter_cluster(replication_pattern pattern = replication_pattern::leader_follower)
      : counter_cluster({.nodes = pattern == replication_pattern::leader_leader ? 3u : 5u,
                         .seed = test_seed(),
                         .replication = pattern,
                         .replicas = pattern == replication_pattern::leader_leader ? 0u : 3u}) {}

  call_result<counter::Total> start_add(const std::string& node, std::int64_t amount = 1,
                                        const submit_options& options = {}) {
    return cluster.client_at(node).call<counter::Add, counter::Total>(
        [&](auto request) {
          request.setName("x");
          request.setAmount(amount);
        },
        options);
  }
  /// Returns the counter's value in the reply, or -1 if the request fails.
  std::int64_t await(const call_result<counter::Total>& call) {
    (void)cluster.advance_until([&] { return call.completed(); }, 10s);
    return call.done() ? call.reply().getValue() : -1;
  }
  std::int64_t add(const std::string& node) { return await(start_add(node)); }
  std::int64_t get(const std::string& node, read_policy reads) {
    return await(cluster.client_at(node).call<counter::Get, counter::Total>(
        [](auto request) { request.setName("x"); }, {.reads = reads}));
  }

  /// Gives `node` a newer view with `edit` applied to the partition's assignment.
  void edit_view(const std::string& node, const std::function<void(assignment&)>& edit) {
    if (version_ == 0) {
      test::bypass_controller(cluster);
      version_ = cluster.view()->version;
    }
    auto next = *cluster.node(node).context()->view();
    next.version = ++version_;
    auto& assigned = next.placements["counter"].partitions[0];
    assigned.version = next.version;
    edit(assigned);
    test::give_view(cluster.node(node), next);
  }
  /// Removes `node` from the assignment in the node's own view.
  void unassign(const std::string& node) {
    edit_view(node, [&](assignment& assigned) { std::erase(assigned.replicas, node_id_of(node)); });
  }
  /// Adds `node` to the assignment in the node's own view, as a new replica.
  void assign(const std::string& node) {
    edit_view(node, [&](assignment& assigned) {
      if (!assigned.has_replica(node_id_of(node))) assigned.replicas.push_back(node_id_of(node));
      assigned.added_at[node_id_of(node)] = assigned.version;
    });
  }

  std::string follower() const { return replicas[replicas[0] == cluster.leader() ? 1 : 0]; }
  bool runs_replica(const std::string& node) { return !cluster.node(node).replicas().empty(); }
  /// Returns the files of the node's replica, apart from the loss journal.
  names files_of(const std::string& node, const std::string& directory = "counter") {
    auto files = cluster.node(node).disk().list(directory);
    std::erase(files, "losses");
    return files;
  }
  const reset_sizes& resets_at(const std::string& node) { return (*resets_)[node]; }

 private:
  std::shared_ptr<std::map<std::string, reset_sizes>> resets_ =
      std::make_shared<std::map<std::string, reset_sizes>>();
  std::uint64_t version_ = 0;  ///< 0 until the test has edited a view.

 public:
  simulated_cluster cluster;
  names replicas;
  names proxies;
};

// -- The directory of a replica

class ReplicaDirectory : public testing::TestWithParam<replication_pattern> {
 protected:
  counter_cluster run{GetParam()};
  const std::string directory = traits_of(GetParam()).directory("counter");
};

TEST_P(ReplicaDirectory, IsDeletedWhenANewerViewNoLongerInvolvesTheNode) {
  const auto node = run.follower();
  EXPECT_EQ(run.add(node), 1);
  run.cluster.advance(1s);
  run.unassign(node);
  run.cluster.advance(3s);
  EXPECT_FALSE(run.runs_replica(node));
  EXPECT_EQ(run.files_of(node, directory), names{});
  EXPECT_EQ(run.resets_at(node), (reset_sizes{0, -1}));
  EXPECT_EQ(run.cluster.world().timeline().count("child_restarts"), 0u);
}

TEST_P(ReplicaDirectory, IsReportedAsDeletedOnceTheHookIsNoLongerParked) {
  const auto node = run.follower();
  const auto context = run.cluster.node(node).context();
  const crash_record crash{
      .node = node_id_of(run.proxies.empty() ? run.replicas[2] : run.proxies[0]),
      .handler = "on_commit",
      .subject = {},
      .at = context->ports.clock->now(),
      .release = context->crashes->release()};
  run.cluster.node(node).call([&] { accept_announced_crash(*context, crash); });
  run.unassign(node);
  run.cluster.advance(3s);
  EXPECT_EQ(run.resets_at(node), (reset_sizes{0}));
  run.cluster.advance(80s);
  EXPECT_EQ(run.resets_at(node), (reset_sizes{0, -1}));
}

TEST_P(ReplicaDirectory, IsReportedAsDeletedIfTheManagerFailsAtThatMoment) {
  const auto node = run.follower();
  EXPECT_EQ(run.add(node), 1);
  test::bypass_controller(run.cluster);
  const auto context = run.cluster.node(node).context();
  auto next = *context->view();
  auto& assigned = next.placements["counter"].partitions[0];
  assigned.version = ++next.version;
  std::erase(assigned.replicas, context->id);
  run.cluster.node(node).call([&] {
    (void)store_view(*context->ports.disk, next);
    context->views->publish(next);
    kill_now(context->registry->find(partition_manager_key()));
  });
  run.cluster.advance(3s);
  EXPECT_EQ(run.resets_at(node), (reset_sizes{0, -1}));
}

INSTANTIATE_TEST_SUITE_P(Routing, ReplicaDirectory,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

// scylladb/scylladb#16752
TEST(PartitionManager, AFormerReplicaThatIsAddedAgainStartsEmpty) {
  counter_cluster run;
  const auto node = run.follower();
  EXPECT_EQ(run.add(node), 1);
  run.cluster.advance(1s);
  run.cluster.network().isolate({node});
  run.assign(node);  // The node has missed the view that removed it.
  run.cluster.advance(2s);
  ASSERT_TRUE(run.runs_replica(node));
  EXPECT_EQ(run.cluster.node(node).replicas()[0]->view().last_index.value, 0u);
  run.cluster.network().heal();
  EXPECT_EQ(run.add(node), 2);
  EXPECT_TRUE(run.cluster.advance_until([&] { return run.cluster.replicas_agree(); }, 5s));
}

// cockroachdb/cockroach#17198
TEST(PartitionManager, AnOlderViewDoesNotDeleteAReplicaThatHasJustArrived) {
  counter_cluster run;
  const auto node = run.proxies[0];
  const auto older = run.cluster.node(node).context()->view();
  run.assign(node);
  run.cluster.advance(1s);
  const auto files = run.files_of(node);
  ASSERT_THAT(files, testing::Contains("log"));
  ASSERT_TRUE(store_view(*run.cluster.node(node).context()->ports.disk, *older));
  run.cluster.node(node).kill();
  run.cluster.node(node).start();
  run.cluster.advance(2s);
  EXPECT_FALSE(run.runs_replica(node));
  EXPECT_EQ(run.files_of(node), files);
}

TEST(PartitionManager, APowerLossInADeletionLeavesAllFilesOrFinishesTheDeletion) {
  const directory_target removed{.since = 0, .assignment_version = 9};
  const directory_target older{.since = 1, .assignment_version = 1};
  counter_cluster run;
  auto& node = run.cluster.node(run.follower());
  run.add(run.follower());
  node.kill();
  const auto original = node.disk().back_up();
  const auto open_disk = [&](std::uint64_t operations) {
    auto access = std::make_shared<sim::disk_access>(node.disk());
    access->fail_after(operations);
    return sim::make_disk_port(access);
  };
  bool is_complete = false;
  for (std::uint64_t operations = 0; !is_complete; ++operations) {
    node.disk().restore(original, false);
    is_complete = !!update_replica_directory(open_disk(operations), "counter", removed);
    node.disk().lose_unsynced();
    ASSERT_TRUE(update_replica_directory(open_disk(UINT64_MAX), "counter", older));
    if (is_complete || node.disk().back_up().size() != original.size()) {
      EXPECT_EQ(run.files_of(node.name()), names{}) << operations;
    }
  }
}

TEST(PartitionManager, ADeletionKeepsTheWholeLogUntilItsLossesAreJournaled) {
  const directory_target removed{.since = 0, .assignment_version = 9};
  counter_cluster run;
  auto& node = run.cluster.node(run.follower());
  run.add(run.follower());
  node.kill();
  const auto storage = sim::make_disk_port(std::make_shared<sim::disk_access>(node.disk()));
  const auto segments = *storage->list("counter/log");
  const auto disk_full = [] { return status{failure{errc::disk_full, "no room"}}; };
  EXPECT_FALSE(update_replica_directory(storage, "counter", removed, disk_full));
  EXPECT_THAT(run.files_of(node.name()), testing::UnorderedElementsAre("deleting", "log"));
  EXPECT_EQ(*storage->list("counter/log"), segments);
  EXPECT_TRUE(update_replica_directory(storage, "counter", removed, [] { return status{done{}}; }));
  EXPECT_EQ(run.files_of(node.name()), names{});
}

TEST(PartitionManager, ADeletionKeepsTheFilesThatARepairHasSetAside) {
  const directory_target removed{.since = 0, .assignment_version = 9};
  sim::disk_image image{sim::random_stream{1}};
  const auto storage = sim::make_disk_port(std::make_shared<sim::disk_access>(image));
  ASSERT_TRUE(quarantine_replica(storage, "counter", quarantine_state::unexamined));
  ASSERT_TRUE(storage->make_directory("counter/log"));
  ASSERT_TRUE(update_replica_directory(storage, "counter", removed));
  EXPECT_EQ(image.list("counter"), names{"log.damaged"});
  EXPECT_TRUE(is_up_to_date(*inspect_replica_directory(*storage, "counter"), removed));
}

// -- Proxies

TEST(Proxy, ServesWritesAndAllReadPolicies) {
  counter_cluster run;
  const auto node = run.proxies[0];
  EXPECT_FALSE(run.runs_replica(node));
  EXPECT_EQ(run.files_of(node), names{});
  EXPECT_EQ(run.add(node), 1);
  for (const auto mode : {read_policy{}.mode, read_policy::kind::bounded, read_policy::kind::local})
    EXPECT_EQ(run.get(node, {.mode = mode}), 1);
}

TEST(Proxy, ServesLocalReadsWithoutALeader) {
  counter_cluster run;
  EXPECT_EQ(run.add(run.proxies[0]), 1);
  run.cluster.advance(1s);
  const auto survivor = run.follower();
  for (const auto& each : run.replicas)
    if (each != survivor) run.cluster.node(each).kill();
  run.cluster.advance(2s);
  EXPECT_EQ(run.get(run.proxies[0], {.mode = read_policy::kind::local}), 1);
}

TEST(Proxy, FailsOverAsFastAsAFollower) {
  for (const bool kills : {true, false}) {
    counter_cluster run;
    const auto follower = run.follower();
    run.add(follower);
    run.add(run.proxies[0]);
    if (kills)
      run.cluster.node(run.cluster.leader()).kill();
    else
      run.cluster.network().isolate({run.cluster.leader()});
    const auto through_proxy = run.start_add(run.proxies[0]);
    EXPECT_GT(run.add(follower), 0);
    run.cluster.advance(20ms);
    EXPECT_TRUE(through_proxy.done());
  }
}

TEST(Proxy, AStaleLeaderCostsNoTimeout) {
  counter_cluster run;
  run.add(run.proxies[0]);
  run.cluster.advance(12s);  // The subscription ends.
  ASSERT_TRUE(run.cluster.transfer_leadership(run.follower()));
  run.cluster.advance(1s);
  const auto started_at = run.cluster.now();
  EXPECT_EQ(run.add(run.proxies[0]), 2);
  EXPECT_LT(run.cluster.now() - started_at, 50ms);
}

// cockroachdb/cockroach#15543
TEST(Proxy, GivesUpALastKnownLeaderThatDropsAllFrames) {
  counter_cluster run;
  run.add(run.proxies[0]);
  run.cluster.advance(7s);
  run.cluster.network().isolate({run.cluster.leader()});
  run.cluster.advance(2s);
  const auto started_at = run.cluster.now();
  EXPECT_EQ(run.add(run.proxies[0]), 2);
  EXPECT_LT(run.cluster.now() - started_at, 50ms);
}

TEST(Proxy, SubscribesOnlyWhileClientsUseIt) {
  counter_cluster run;
  int subscriptions = 0;
  run.cluster.network().set_observer([&](const sim::frame_event& sent) {
    subscriptions += sent.type == capnp::typeId<message::WatchLeader>() ? 1 : 0;
  });
  const auto count_for = [&](duration length) {
    subscriptions = 0;
    run.cluster.advance(length);
    return subscriptions;
  };
  run.cluster.advance(6s);  // The gateways have opened their sessions at the start.
  EXPECT_EQ(count_for(2s), 0);
  run.add(run.proxies[0]);
  EXPECT_THAT(count_for(7s), testing::AllOf(testing::Gt(0), testing::Le(3 * 6)));
  EXPECT_EQ(count_for(3s), 0);
  run.cluster.network().set_observer({});
}

TEST(Proxy, PassesALeadershipTransferToTheCurrentLeader) {
  counter_cluster run;
  auto& node = run.cluster.node(run.proxies[0]);
  run.add(node.name());
  run.cluster.advance(7s);
  ASSERT_TRUE(run.cluster.transfer_leadership(run.follower()));  // The idle proxy misses this.
  run.cluster.advance(1s);
  const auto target = run.follower();
  std::optional<transfer_outcome> outcome;
  node.call([&] {
    post(node.context()->registry->find(admin_key()),
         leader_transfer_command{
             "counter", {}, node_id_of(target), 3s, [&](const transfer_outcome& result) {
               outcome = result;
             }});
  });
  ASSERT_TRUE(run.cluster.advance_until([&] { return outcome.has_value(); }, 5s));
  EXPECT_EQ(outcome->status, transfer_outcome::kind::done) << outcome->text;
  EXPECT_EQ(run.cluster.leader(), target);
}

TEST(Proxy, FindsALeaderThatItsViewDoesNotList) {
  counter_cluster run;
  const std::vector stale{node_id_of(run.proxies[1]), node_id_of(run.follower())};
  run.edit_view(run.proxies[0], [&](assignment& assigned) { assigned.replicas = stale; });
  const auto started_at = run.cluster.now();
  EXPECT_EQ(run.add(run.proxies[0]), 1);
  EXPECT_LT(run.cluster.now() - started_at, 100ms);
}

TEST(Proxy, RepeatsTheSameRequestIdAfterNotHere) {
  counter_cluster run;
  const auto node = run.proxies[0];
  const auto leader = run.cluster.leader();
  EXPECT_EQ(run.add(node), 1);
  run.cluster.network().cut(leader, node);  // Loses the reply and the notices.
  const auto call = run.start_add(node);
  run.cluster.advance(50ms);
  ASSERT_FALSE(call.completed());
  for (const auto& each : run.replicas)
    if (each != leader) run.cluster.network().cut(each, node);
  run.unassign(leader);
  run.cluster.advance(150ms);
  run.cluster.network().heal_link(leader, node);
  run.cluster.advance(1s);
  run.cluster.network().heal();
  EXPECT_EQ(run.await(call), 2);
  EXPECT_EQ(run.add(node), 3);
}

TEST(Proxy, ReplacesAReplicaAndIsReplacedWithoutAFailedRequest) {
  counter_cluster run;
  const auto node = run.cluster.leader();
  std::vector<call_result<counter::Total>> calls;
  for (int i = 0; i < 600; ++i) {
    if (i == 100) run.unassign(node);
    if (i == 300) run.assign(node);
    calls.push_back(run.start_add(node));
    run.cluster.advance(3ms);
  }
  run.cluster.advance(500ms);
  EXPECT_EQ(std::ranges::count_if(calls, [](const auto& each) { return each.done(); }), 600);
  EXPECT_EQ(run.add(node), 601);
  EXPECT_TRUE(run.runs_replica(node));
}

TEST(Proxy, AJoiningReplicaForwardsBeforeTheLeaderHasAddedIt) {
  counter_cluster run;
  run.assign(run.proxies[0]);
  run.cluster.advance(1s);
  ASSERT_TRUE(run.runs_replica(run.proxies[0]));
  EXPECT_EQ(run.add(run.proxies[0]), 1);
  EXPECT_EQ(run.get(run.proxies[0], {.mode = read_policy::kind::bounded}), 1);
}

TEST(Proxy, NeverRetriesALeaderLeaderWriteAtAnotherReplica) {
  counter_cluster run{replication_pattern::leader_leader};
  run.unassign("c");
  run.cluster.advance(2s);
  run.cluster.network().cut("b", "c");
  EXPECT_EQ(run.add("c"), 1);
  run.cluster.network().heal();
  run.cluster.advance(500ms);
  run.cluster.network().cut("a", "c");
  const auto in_doubt = run.start_add("c");
  EXPECT_EQ(run.await(in_doubt), -1);
  EXPECT_EQ(run.add("c"), 3);
}

// -- Moves

using courier::courier_cluster;

/// Calls `step` with a client of a random running node every `interval`, while the object exists.
class random_load {
 public:
  random_load(simulated_cluster& cluster, duration interval,
              std::function<void(simulated_client&, int)> step) {
    cluster.run_every(interval, [&cluster, step, count = std::weak_ptr{count_}] {
      const auto number = count.lock();
      if (!number) return false;
      const auto& nodes = cluster.nodes();
      auto& node = cluster.node(nodes[cluster.world().random().between(0, nodes.size() - 1)]);
      if (node.running() && !node.paused() && node.context()->registry->find(admin_key()))
        step(cluster.client_at(node.name()), ++*number);
      return true;
    });
  }

 private:
  std::shared_ptr<int> count_ = std::make_shared<int>(0);
};

/// Increments and reads counters, and checks that the replies are linearizable.
class counter_history {
 public:
  explicit counter_history(simulated_cluster& cluster) : cluster_(cluster) {}

  void start_call(simulated_client& client, int number) {
    poll();
    const auto name = std::to_string(number % 7);
    const bool adds = number % 3 != 0;
    const auto fill = [&](auto request) {
      request.setName(name);
      if constexpr (requires { request.setAmount(1); }) request.setAmount(1);
    };
    const submit_options reads{
        .reads = {number % 2 == 0 ? read_policy{}.mode : read_policy::kind::bounded}};
    auto& counter = counters_[name];
    counter.started += adds ? 1 : 0;
    pending_.push_back({adds ? client.call<counter::Add, counter::Total>(fill)
                             : client.call<counter::Get, counter::Total>(fill, reads),
                        name, adds, counter.seen});
  }

  /// Checks the completed calls. A reply must not be older than a reply that preceded the call, and
  /// no two increments may return the same value.
  void poll() {
    std::erase_if(pending_, [this](const pending_call& each) {
      if (!each.result.completed()) return false;
      if (!each.result.done()) {
        failures.push_back(each.result.error_message());
        return true;
      }
      auto& counter = counters_[each.name];
      const auto value = each.result.reply().getValue();
      EXPECT_GE(value, each.seen_before + (each.adds ? 1 : 0)) << cluster_.now().count();
      EXPECT_LE(value, counter.started);
      EXPECT_TRUE(!each.adds || counter.returned.insert(value).second) << value;
      counter.seen = std::max(counter.seen, value);
      ++successes;
      return true;
    });
  }

  int successes = 0;
  names failures;

 private:
  struct counter_state {
    std::int64_t started = 0;  ///< The number of submitted increments.
    std::int64_t seen = 0;     ///< The highest value of any reply.
    std::set<std::int64_t> returned;
  };
  struct pending_call {
    call_result<counter::Total> result;
    std::string name;
    bool adds = false;
    std::int64_t seen_before = 0;
  };

  simulated_cluster& cluster_;
  std::map<std::string, counter_state> counters_;
  std::vector<pending_call> pending_;
};

/// Returns the number of partitions of `service` of which `node` has a log.
std::size_t logs_at(simulated_cluster& cluster, const std::string& node,
                    const std::string& service) {
  const auto& disk = cluster.node(node).disk();
  const auto directory = service + "/partitions";
  return static_cast<std::size_t>(std::ranges::count_if(
      disk.list(directory),
      [&](const auto& each) { return disk.is_directory(directory + "/" + each + "/log"); }));
}

class LeaderFollowerMoves : public testing::TestWithParam<std::uint32_t> {};

TEST_P(LeaderFollowerMoves, FailNoRequestWhileNodesJoinAndDrain) {
  simulated_cluster cluster{{.seed = test_seed(), .partitions = 4, .replicas = GetParam()},
                            record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  ASSERT_TRUE(cluster.wait_for_leader());
  counter_history history{cluster};
  {
    const random_load load{cluster, 10ms, std::bind_front(&counter_history::start_call, &history)};
    for (const auto* name : {"d", "e"}) cluster.join(name);
    ASSERT_TRUE(cluster.wait_for_moves());
    for (const auto* name : {"a", "b"}) cluster.set_membership(name, node_membership::draining);
    ASSERT_TRUE(cluster.wait_for_moves());
    cluster.advance(1s);
  }
  cluster.advance(6s);
  history.poll();
  EXPECT_EQ(history.failures, names{});
  EXPECT_GT(history.successes, 100);
  EXPECT_EQ(logs_at(cluster, "a", "counter"), 0u);
  EXPECT_EQ(logs_at(cluster, "e", "counter"), 4u);
}

INSTANTIATE_TEST_SUITE_P(Routing, LeaderFollowerMoves, testing::Values(0u, 3u));

// cockroachdb/cockroach#24067
TEST(PartitionManager, ANodeThatWasDownWhileItsReplicasMovedFreesItsDisk) {
  simulated_cluster cluster{{.nodes = 4, .seed = test_seed(), .partitions = 2, .replicas = 3},
                            record_counter_service};
  ASSERT_TRUE(cluster.wait_for_moves());
  ASSERT_TRUE(cluster.wait_for_leader());
  ASSERT_GT(logs_at(cluster, "d", "counter"), 0u);
  cluster.node("d").crash();
  cluster.set_membership("d", node_membership::draining);
  const auto is_assigned = [&](std::uint32_t partition) {
    return cluster.view()->find_assignment("counter", partition)->involves(node_id_of("d"));
  };
  ASSERT_TRUE(cluster.advance_until([&] { return !is_assigned(0) && !is_assigned(1); }, 60s));
  cluster.node("d").start();
  EXPECT_TRUE(cluster.advance_until([&] { return logs_at(cluster, "d", "counter") == 0; }, 5s));
}

class EntityMoves : public testing::TestWithParam<replication_pattern> {
 protected:
  void set_membership(const std::string& node, node_membership next) {
    cluster.set_membership(node, next);
    ASSERT_TRUE(cluster.wait_for_moves()) << node;
  }

  courier_cluster cluster{{.nodes = 4,
                           .seed = test_seed(),
                           .partitions = 2,
                           .replication = GetParam(),
                           .replicas = GetParam() == replication_pattern::leader_leader ? 0u : 3u,
                           .acknowledge = acknowledgement::quorum}};
};

TEST_P(EntityMoves, KeepWatchesTimersAndDeadLetters) {
  ASSERT_TRUE(cluster.wait_for_moves());
  cluster.advance(1s);
  std::uint64_t seen = 0;
  auto watch = cluster.client_at("a").watch(ref<courier::sink>{"k"},
                                            [&](const update<courier::Sink>& changed) {
                                              EXPECT_FALSE(changed.is_stale());
                                              if (changed.exists())
                                                seen = changed.state().getCount();
                                            });
  const auto expect_update = [&](std::uint64_t count) {
    EXPECT_TRUE(cluster.emit("from", "k").done());
    EXPECT_TRUE(cluster.advance_until([&] { return seen >= count; }, 2s)) << count;
  };
  expect_update(1);
  ASSERT_TRUE(cluster.arm("timer", 3000).done());
  ASSERT_TRUE(cluster.emit("other", "bad", courier::Behavior::REJECT, /*as_note=*/true).done());
  set_membership("a", node_membership::draining);
  expect_update(2);
  set_membership("a", node_membership::active);
  set_membership("b", node_membership::draining);
  expect_update(3);
  cluster.advance(3s);
  EXPECT_GE(cluster.state<courier::source>("timer").getRings(), 1u);
  EXPECT_EQ(cluster.dead_letter_count(), 1u);
  EXPECT_EQ(
      cluster.node("b").context()->entity_host->services().front().index.status().dead_letters, 0u);
  watch.cancel();
}

// scylladb/scylladb#16752
TEST_P(EntityMoves, BringBackNoDeletedRecordAfterAPowerLoss) {
  ASSERT_TRUE(cluster.wait_for_moves());
  cluster.advance(1s);
  const auto call_all = [&](auto start) {
    for (int i = 0; i < 40; ++i)
      (void)start(cluster.client_at("c"), ref<courier::sink>{std::to_string(i)});
    cluster.advance(1s);
  };
  for (int round = 0; round < 3; ++round)
    call_all([](simulated_client& client, const auto& to) {
      return client.call<courier::Add>(to, [](auto add) { add.setAmount(1); });
    });
  set_membership("a", node_membership::draining);
  call_all(
      [](simulated_client& client, const auto& to) { return client.call<courier::Erase>(to); });
  set_membership("a", node_membership::active);
  set_membership("b", node_membership::draining);
  cluster.node("a").crash();
  cluster.node("a").start();
  cluster.run_liveness_phase();
  for (int i = 0; i < 40; ++i)
    EXPECT_EQ(cluster.client_at("a")
                  .read(ref<courier::sink>{std::to_string(i)})
                  .wait()
                  .reply()
                  .getCount(),
              0u);
}

INSTANTIATE_TEST_SUITE_P(Routing, EntityMoves,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

// -- The table of leaders

class leader_recorder final : public node_actor {
 public:
  leader_recorder(caf::actor_config& config, node_ptr context, std::vector<node_id>& seen)
      : node_actor(config, std::move(context)), seen_(seen) {}

 private:
  caf::behavior make_behavior() override {
    node().observed->leaders.subscribe(replica_key("counter"), handle());
    return serve({},
                 {[this](const partition_leader& current) { seen_.push_back(current.leader); }});
  }

  std::vector<node_id>& seen_;
};

TEST(LeaderTable, ASubscriptionSurvivesTheRestartOfTheReplica) {
  std::vector<node_id> seen;
  counter_cluster run;
  const auto leader = node_id_of(run.cluster.leader());
  auto& node = run.cluster.node(run.follower());
  node.spawn([&](caf::actor_system& system, const node_ptr& context) -> caf::actor {
    return system.spawn<leader_recorder>(context, seen);
  });
  node.call([&] { kill_now(node.context()->registry->find(replica_key("counter"))); });
  run.cluster.advance(2s);
  seen.erase(std::unique(seen.begin(), seen.end()), seen.end());
  EXPECT_EQ(seen, (std::vector{leader, node_id{}, leader}));
}

// -- Sweeps

/// The parameter is true if a node joins and another node drains during the faults.
class ProxySweep : public testing::TestWithParam<bool> {
 protected:
  static cluster_options options() {
    return {.nodes = 5, .fault_duration = 4s, .partitions = 2, .replicas = 3};
  }

  static void run_faults(simulated_cluster& cluster,
                         std::function<void(simulated_client&, int)> step) {
    ASSERT_TRUE(cluster.wait_for_moves());
    {
      const random_load load{cluster, 25ms, std::move(step)};
      if (GetParam()) cluster.join("f");
      if (GetParam()) cluster.set_membership("b", node_membership::draining);
      cluster.run_safety_phase();
      cluster.world().heal_all();
      ASSERT_TRUE(cluster.wait_for_moves());
    }
    cluster.advance(6s);  // Lets the calls end and the timers fire.
    cluster.run_liveness_phase(30s);
  }
};

TEST_P(ProxySweep, IsLinearizable) {
  sweep(options(), 3, [](const cluster_options& seeded) {
    simulated_cluster cluster{seeded, record_counter_service};
    counter_history history{cluster};
    run_faults(cluster, std::bind_front(&counter_history::start_call, &history));
    history.poll();
    history.failures.clear();
    int number = 0;
    for (const auto& node : cluster.nodes())
      for (int i = 0; i < 7; ++i) history.start_call(cluster.client_at(node), ++number);
    cluster.advance(1s);
    const auto before = history.successes;
    history.poll();
    EXPECT_EQ(history.successes - before, number) << testing::PrintToString(history.failures);
  });
}

TEST_P(ProxySweep, HandlesMessagesAndTimersExactlyOnce) {
  sweep(options(), 2, [](const cluster_options& seeded) {
    courier_cluster cluster{seeded};
    run_faults(cluster, [](simulated_client& client, int number) {
      const ref<courier::source> from{std::to_string(number % 4)};
      if (number % 3 != 0)
        return (void)client.call<courier::Emit>(from,
                                                [&](auto emit) { emit.setTo("to " + from.key()); });
      (void)client.call<courier::Arm>(from, [&](auto arm) {
        arm.setDelayMs(300);
        arm.setName(std::to_string(number));
      });
    });
    for (const std::string key : {"0", "1", "2", "3"}) {
      const auto from = cluster.state<courier::source>(key);
      const auto to = cluster.state<courier::sink>("to " + key);
      EXPECT_EQ(to.getCount(), from.getSent());
      EXPECT_EQ(from.getAnswered(), from.getSent());
      EXPECT_EQ(to.getMisordered() + from.getMisordered(), 0u);
      EXPECT_EQ(from.getRings(), from.getArmed());
    }
  });
}

INSTANTIATE_TEST_SUITE_P(Routing, ProxySweep, testing::Bool());

}  // namespace
}  // namespace understudy::routing_tests
