// Tests the interface that all replication patterns share, with the same tests for each pattern:
// the partition manager and the commit hook. The backup tests cover exports and imports.

#include <understudy/testing.hpp>

#include "actors/cluster/partitions/partition_manager.hpp"
#include "runtime/node/limits/memory_account.hpp"
#include "tests/support/manual_controller.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include <map>
#include <numeric>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// The values of the counters, by stored key.
using counter_values = std::map<std::string, std::int64_t>;

std::int64_t total_of(std::string_view bytes) {
  auto words = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
  std::memcpy(words.begin(), bytes.data(), bytes.size());
  return capnp::FlatArrayMessageReader{words}.getRoot<counter::Total>().getValue();
}

counter_values read_all(const committed_records& records) {
  counter_values values;
  std::uint32_t cursor = 0;
  do {
    scan_budget budget;
    cursor = records.scan(cursor, budget, [&](std::string_view key, std::string_view value) {
      values[std::string{key}] = total_of(value);
    });
  } while (cursor != 0);
  return values;
}

/// The state that a user of the commit hook would derive from the events of one replica.
struct mirror {
  counter_values values;
  std::vector<std::int64_t> history;  ///< The values of all changes since the last reset.
  int resets = 0;
  int mismatches = 0;  ///< The number of events after which `values` differed from the records.
  bool compares = false;

  void apply(const commit_event& event) {
    if (event.is_reset) {
      ++resets;
      history.clear();
      values = read_all(event.records);
    }
    for (const auto& each : event.changes)
      if (each.value)
        history.push_back(values[std::string{each.key}] = total_of(*each.value));
      else
        values.erase(std::string{each.key});
    if (compares && history.size() % 16 == 0 && values != read_all(event.records)) ++mismatches;
  }
};

/// A simulated cluster of the counter service, with one mirror per node.
class observed_cluster {
 public:
  explicit observed_cluster(const cluster_options& options)
      : cluster(options, app_factory{[mirrors = mirrors_] {
                  return app{.name = "counter",
                             .services = {record_counter_service()},
                             .on_commit = [mirrors](const commit_event& event) {
                               (*mirrors)[event.node.name].apply(event);
                             }};
                }}) {
    EXPECT_TRUE(cluster.wait_for_leader());
    cluster.advance(2s);
  }

  mirror& mirror_at(const std::string& node) { return (*mirrors_)[node]; }

  call_result<counter::Total> start_add(const std::string& node, const std::string& name) {
    return cluster.client_at(node).call<counter::Add, counter::Total>([&](auto request) {
      request.setName(name);
      request.setAmount(1);
    });
  }

  /// Increments the counter `name` at `node`. Returns the new value, or -1 if the request fails.
  std::int64_t add(const std::string& node, const std::string& name) {
    const auto call = start_add(node, name);
    (void)cluster.advance_until([&] { return call.completed(); }, 10s);
    EXPECT_TRUE(call.done()) << call.error_message();
    return call.done() ? call.reply().getValue() : -1;
  }

  /// Creates `count` counters whose names take `name_bytes` bytes.
  void fill(const std::string& node, int count, std::size_t name_bytes) {
    for (int i = 0; i < count; ++i) add(node, long_name(i, name_bytes));
  }
  static std::string long_name(int number, std::size_t bytes) {
    return std::to_string(number) + std::string(bytes, '.');
  }

  bool runs_replica(const std::string& node) { return !cluster.node(node).replicas().empty(); }

  /// Gives `node` a newer view, in which `replicas` store the partition.
  void assign(const std::string& node, const std::vector<std::string>& replicas) {
    test::bypass_controller(cluster);
    auto next = *cluster.node(node).context()->view();
    ++next.version;
    auto& row = (next.placements["counter"].partitions = {{.version = next.version}})[0].replicas;
    for (const auto& each : replicas) row.push_back(node_id_of(each));
    test::give_view(cluster.node(node), next);
  }

 private:
  std::shared_ptr<std::map<std::string, mirror>> mirrors_ =
      std::make_shared<std::map<std::string, mirror>>();

 public:
  simulated_cluster cluster;
};

constexpr replication_pattern replicated_patterns[]{replication_pattern::leader_follower,
                                                    replication_pattern::leader_leader,
                                                    replication_pattern::leaderless};

class ReplicaInterface : public testing::TestWithParam<replication_pattern> {
 protected:
  static cluster_options options_for(replication_pattern pattern) {
    return {.seed = test_seed(), .replication = pattern};
  }

  observed_cluster run{options_for(GetParam())};
};

// -- The partition manager

TEST_P(ReplicaInterface, AViewThatKeepsTheAssignmentLeavesTheReplicaRunning) {
  run.assign("c", {"a", "b", "c"});
  run.cluster.advance(3s);
  EXPECT_EQ(run.mirror_at("c").resets, 1);
}

TEST_P(ReplicaInterface, AnOutdatedOrInvalidViewIsIgnored) {
  const auto context = run.cluster.node("c").context();
  auto outdated = *context->view();
  outdated.placements["counter"].partitions = {{.replicas = {node_id_of("a")}}};
  auto invalid = outdated;
  ++invalid.version;
  invalid.placements["counter"].partitions.clear();
  run.cluster.node("c").call([&] {
    change_view(*context, outdated);
    change_view(*context, invalid);
  });
  run.cluster.advance(3s);
  EXPECT_TRUE(run.runs_replica("c"));
  EXPECT_EQ(context->view()->version, outdated.version);
}

// -- The commit hook

TEST_P(ReplicaInterface, TheHookSeesEachChangeOnceAndInApplyOrder) {
  constexpr int rounds = 20;
  run.cluster.network().set_duplication(0.2);
  for (int i = 0; i < rounds; ++i) {
    for (const auto& node : run.cluster.nodes()) (void)run.start_add(node, "x");
    run.cluster.advance(3ms);
  }
  run.cluster.advance(3s);
  std::vector<std::int64_t> expected(3 * rounds);
  std::iota(expected.begin(), expected.end(), 1);
  for (const auto& node : run.cluster.nodes()) {
    EXPECT_EQ(run.mirror_at(node).history, expected) << node;
    EXPECT_EQ(run.mirror_at(node).resets, 1) << node;
  }
}

TEST_P(ReplicaInterface, TheHookReportsAnInstalledSnapshotAsAReset) {
  run.cluster.node("c").crash();
  ASSERT_TRUE(run.cluster.wait_for_leader_among({"a", "b"}));
  run.cluster.advance(2s);
  for (int round = 0; round < 12; ++round) run.fill("a", 40, 2000);
  run.cluster.node("c").start();
  run.cluster.advance(10s);
  EXPECT_EQ(run.mirror_at("c").resets, 3) << "two starts and one snapshot";
  EXPECT_EQ(run.mirror_at("c").values.size(), 40u);
  EXPECT_EQ(run.mirror_at("c").values, run.mirror_at("a").values);
}

TEST_P(ReplicaInterface, AMirrorBuiltFromTheHookMatchesTheRecordsUnderFaults) {
  for (const auto& node : run.cluster.nodes()) run.mirror_at(node).compares = true;
  int requests = 0;
  run.cluster.run_every(25ms, [this, requests]() mutable {
    for (const auto& node : run.cluster.nodes())
      if (run.cluster.node(node).running())
        (void)run.start_add(node, observed_cluster::long_name(++requests % 25, 1000));
    return run.cluster.now() < 11s;
  });
  run.cluster.run_safety_phase();
  run.cluster.run_liveness_phase();
  run.cluster.advance(10s);
  EXPECT_FALSE(run.mirror_at("a").values.empty());
  for (const auto& node : run.cluster.nodes()) {
    EXPECT_EQ(run.mirror_at(node).mismatches, 0) << node;
    EXPECT_EQ(run.mirror_at(node).values, run.mirror_at("a").values) << node;
  }
}

// -- The log's memory

TEST_P(ReplicaInterface, AHungDiskTakesNoEntriesBeyondTheAccountAndCatchesUpAtOnce) {
  constexpr std::size_t room = 200'000;
  const auto writer = run.cluster.leader();
  auto& slow = run.cluster.node(writer == "c" ? "b" : "c");
  memory_claim ballast{&*slow.context(), memory_use::log_writes};
  ballast.set(ballast.limit() - room);
  const auto held = [&] {
    return ballast.account().held(memory_use::log_writes) - ballast.bytes();
  };
  slow.disk().hang();
  run.fill(writer, 200, 10'000);
  run.cluster.advance(20s);
  EXPECT_GE(held(), room);
  EXPECT_LT(held(), room + (1u << 20)) << "one frame may overshoot";
  slow.disk().unhang();
  run.cluster.advance(1s);
  EXPECT_EQ(run.mirror_at(slow.name()).values.size(), 200u);
  EXPECT_EQ(held(), 0u);
}

TEST_P(ReplicaInterface, AWriterRejectsWritesThatItsDiskHasNoRoomFor) {
  auto& writer = run.cluster.node(run.cluster.leader());
  memory_claim ballast{&*writer.context(), memory_use::log_writes};
  ballast.set(ballast.limit());
  writer.disk().hang();
  std::vector<call_result<counter::Total>> calls;
  for (int i = 0; i < 200; ++i)
    calls.push_back(run.start_add(writer.name(), run.long_name(i, 10'000)));
  run.cluster.advance(50ms);
  EXPECT_LT(ballast.account().held(memory_use::log_writes) - ballast.bytes(), 1'200'000u)
      << "one batch may overshoot";
  writer.disk().unhang();
  EXPECT_TRUE(calls.front().wait().done()) << calls.front().error_message();
  EXPECT_TRUE(calls.back().wait().rejected());
  EXPECT_THAT(calls.back().error_message(), testing::HasSubstr("overloaded"));
}

INSTANTIATE_TEST_SUITE_P(Patterns, ReplicaInterface, testing::ValuesIn(replicated_patterns),
                         [](const auto& each) {
                           std::string name{traits_of(each.param).name};
                           std::ranges::replace(name, '-', '_');
                           return name;
                         });

}  // namespace
}  // namespace understudy
