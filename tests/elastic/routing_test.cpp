// Tests the partition manager and the proxies under views that the tests pass by hand.

#include <understudy/testing.hpp>

#include "actors/node/partitions/partition_manager.hpp"
#include "actors/node/partitions/replica_directory.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <map>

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
                    event.records.scan(0, unlimited, [&](auto, auto) { ++size; });
                  };
                  return app{
                      .name = "counter", .services = {counter_service()}, .on_commit = on_commit};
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
  void edit_view(const std::string& node, const std::function<void(assignment&)>& edit,
                 bool is_provisional = false) {
    const auto context = cluster.node(node).context();
    auto next = *context->view();
    next.version = ++version_;
    next.is_provisional = is_provisional;
    auto& assigned = next.placements["counter"].partitions[0];
    assigned.version = next.version;
    edit(assigned);
    cluster.node(node).call([&] { change_view(*context, next); });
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
  std::uint64_t version_ = 100;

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
  run.assign(node);
  run.cluster.advance(1s);
  const auto files = run.files_of(node);
  ASSERT_THAT(files, testing::Contains("log"));
  run.cluster.node(node).kill();
  run.cluster.node(node).start();  // Starts with the view of the configuration.
  run.cluster.advance(2s);
  EXPECT_FALSE(run.runs_replica(node));
  EXPECT_EQ(run.files_of(node), files);
}

TEST(PartitionManager, AProvisionalViewStartsNoReplicaOfASubsetAndDeletesNothing) {
  counter_cluster run;
  const auto node = run.follower();
  run.edit_view(
      node, [](assignment&) {}, /*is_provisional=*/true);
  const auto waiting = run.start_add(node);
  run.cluster.advance(1s);
  EXPECT_FALSE(run.runs_replica(node));
  const auto rejected = run.start_add(node);
  EXPECT_EQ(run.await(rejected), -1);
  EXPECT_THAT(rejected.error_message(), testing::HasSubstr("is waiting for the cluster view"));
  run.edit_view(
      node, [](assignment& assigned) { assigned.replicas = {node_id_of("other")}; },
      /*is_provisional=*/true);
  run.cluster.advance(1s);
  EXPECT_THAT(run.files_of(node), testing::Contains("log"));
}

TEST(PartitionManager, APowerLossInADeletionLeavesAllFilesOrFinishesTheDeletion) {
  const directory_target removed{.since = 0, .assignment_version = 9, .may_delete = true};
  const directory_target older{.since = 1, .assignment_version = 1, .may_delete = true};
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

}  // namespace
}  // namespace understudy::routing_tests
