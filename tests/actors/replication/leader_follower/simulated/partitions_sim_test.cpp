// Tests a partitioned service in a simulated cluster: per-partition loss journals, group commit,
// and the lease of a quiescent leader. sweep_test.cpp covers random faults.
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <numeric>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t partitions = 8;
constexpr std::uint32_t chosen = 2;

std::string key_of_chosen() {
  for (int i = 0;; ++i)
    if (auto key = std::to_string(i); partition_of(key, partitions) == chosen) return key;
}

// Node a is isolated. Each group that node a led journals the writes that only node a acknowledged.
// finish() compares the journals with all items and truncated entries.
TEST(PartitionedLosses, AreJournaledPerPartition) {
  sim_cluster run{{.seed = test_seed(), .partitions = partitions},
                  small_segments(),
                  {.mode = acknowledgement::async}};
  run.observe_truncations();
  ASSERT_TRUE(run.cluster().wait_for_leader());
  run.work().interval = 5ms;
  run.work().keys = 16;
  run.start_clients();
  run.sim().run_for(1s);
  int led = 0;
  for (std::uint32_t i = 0; i < partitions; ++i) led += run.cluster().leader(i) == "a";
  ASSERT_GT(led, 1);
  run.sim().network().isolate({"a"});
  run.sim().run_for(2s);
  run.sim().network().heal();
  run.sim().run_for(2s);
  auto directories = loss_directories(*run.disk_of("a"), "lists");
  ASSERT_TRUE(directories);
  ASSERT_EQ(directories->size(), partitions);
  int lost = 0;
  for (const auto& directory : *directories) {
    auto noted = read_journaled_losses(*run.disk_of("a"), directory);
    ASSERT_TRUE(noted);
    lost += std::ranges::any_of(*noted, [](const journaled_loss& each) {
      return each.kind == loss_kind::ACKNOWLEDGED && each.state == loss_state::LOST;
    });
  }
  EXPECT_EQ(lost, led);
  run.finish();
}

TEST(HotPartition, KeepsTheLogOfTheWholeServiceForALaggingFollower) {
  auto limits = tiny_snapshots();
  limits.retention = {.bytes = 512u << 10};
  limits.window_bytes = limits.append_bytes = 1024;
  // Each write takes about 2 KiB, and the partition's own share is 64 KiB.
  for (const auto& [writes, snapshots] : {std::pair{100, 0u}, std::pair{600, 1u}}) {
    sim_cluster run{{.seed = test_seed(), .partitions = partitions}, limits};
    run.work().stopped = true;
    ASSERT_TRUE(run.cluster().wait_for_leader());
    run.sim().run_for(5s);
    const auto leader = run.cluster().leader(chosen);
    auto key = std::string(1000, 'k');
    while (partition_of(key, partitions) != chosen) key += 'k';
    run.sim().node(leader == "a" ? "b" : "a").disk().set_slowdown(50);
    for (int i = 0; i < writes; ++i) {
      auto call = run.cluster().client_at(leader).call<AppendOnce, Register>(
          [&](auto to) { to.setKey(key); });
      ASSERT_TRUE(call.wait().done()) << call.error_message();
    }
    run.sim().run_for(5s);
    EXPECT_EQ(std::min<std::uint64_t>(
                  run.sim().coverage().count(coverage_point::snapshot_transfer_started), 1),
              snapshots)
        << writes << " writes";
  }
}

/// Node a leads all partitions that it stores.
class GroupCommit : public testing::Test {
 protected:
  void start(std::size_t nodes, std::uint32_t count, duration round_trip) {
    partition_count = count;
    run.emplace(cluster_options{.nodes = nodes,
                                .seed = test_seed(),
                                .timing = *timing::profile("lan"),
                                .partitions = count,
                                .replicas = 3,
                                .priorities = {{"a", 2}}});
    run->work().stopped = true;
    run->sim().network().set_delay(round_trip / 2, round_trip / 2);
    run->sim().run_for(20s);
  }
  call_result<Register> append(std::uint32_t partition) {
    while (partition_of(std::to_string(++last_key), partition_count) != partition) continue;
    return run->cluster().client_at("a").call<AppendOnce, Register>(
        [key = std::to_string(last_key)](auto to) { to.setKey(key); });
  }
  /// Lets further clients write to `partition` once per millisecond.
  void start_load(std::uint32_t partition) {
    run->cluster().run_every(1ms, [this, partition] {
      (void)append(partition);
      return true;
    });
    run->sim().run_for(300ms);
  }
  /// Returns the mean latency of a client that writes to `targets` in turns.
  duration latency_of(const std::vector<std::uint32_t>& targets) {
    constexpr std::size_t writes = 24;
    for (const auto each : targets) EXPECT_TRUE(append(each).wait().done());
    const auto began = run->sim().now();
    for (std::size_t i = 0; i < writes; ++i)
      EXPECT_TRUE(append(targets[i % targets.size()]).wait().done());
    const duration mean = (run->sim().now() - began) / writes;
    std::cout << "mean latency: " << mean / 1us << " us\n";
    return mean;
  }

  std::uint32_t partition_count = 1;
  std::uint64_t last_key = 0;
  std::optional<sim_cluster> run;
};

TEST_F(GroupCommit, OneClientWaitsForOneRoundTripAndOneSync) {
  for (const std::uint32_t count : {1u, 12u})
    for (const duration round_trip : {duration{100us}, duration{80ms}}) {
      start(3, count, round_trip);
      std::vector<std::uint32_t> all(count);
      std::iota(all.begin(), all.end(), 0);
      EXPECT_LT(latency_of(all), round_trip + 2ms) << count << " partitions";
    }
}

TEST_F(GroupCommit, PipelinesEntriesOnALongLink) {
  start(3, 1, 80ms);
  start_load(0);
  EXPECT_LT(latency_of({0}), 105ms);
}

TEST_F(GroupCommit, WaitsForTheCommitIfTheLinksAreNotTheCause) {
  start(3, 1, 100us);
  for (const auto* name : {"b", "c"}) run->sim().node(name).disk().set_slowdown(50);
  start_load(0);
  const auto sent = [this] { return run->sim().network().stats("a", "b").sent; };
  const auto before = sent();
  run->sim().run_for(1s);
  EXPECT_LT(sent() - before, 200u) << "an entry every 2 ms would be 500";
}

TEST_F(GroupCommit, PartitionInTroubleDelaysNoOther) {
  const std::function<void(const std::string&)> faults[] = {
      [this](const auto& name) { run->sim().node(name).disk().hang(); },
      [this](const auto& name) { run->sim().node(name).disk().set_slowdown(50); },
      [this](const auto& name) { run->sim().network().rules_for("a", name).extra_delay = 80ms; }};
  for (const auto& fault : faults) {
    start(5, 12, 100us);
    std::map<std::set<std::string>, std::uint32_t> by_members;
    for (std::uint32_t i = 0; i < partition_count; ++i)
      if (const auto members = run->cluster().members(i); run->cluster().leader(i) == "a")
        by_members[{members.begin(), members.end()}] = i;
    ASSERT_GE(by_members.size(), 2u);
    const auto& [members, troubled] = *by_members.begin();
    const auto other = by_members.rbegin()->second;
    start_load(troubled);
    const auto before = latency_of({other});
    for (const auto& name : members)
      if (name != "a") fault(name);
    for (int i = 0; i < 2; ++i, run->sim().run_for(500ms))
      EXPECT_LT(latency_of({other}), before + 500us);
  }
}

// A quiescent leader sends no heartbeat rounds, and unquiescing does not renew the lease. Another
// node may already lead when the old leader notices the network partition.
TEST(QuiescentLeader, HasNoLeaseAfterUnquiescing) {
  int elected = 0;
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    sim_cluster run{
        {.seed = seed, .partitions = partitions}, small_segments(), {.read_lease = true}};
    auto& cluster = run.cluster();
    run.work().stopped = true;
    ASSERT_TRUE(cluster.wait_for_leader());
    const auto former = cluster.leader(chosen);
    const std::string other = former == "a" ? "b" : "a";
    const auto append = [&](const std::string& at) {
      return cluster.client_at(at).call<AppendOnce, Register>(
          [](AppendOnce::Builder to) { to.setKey(key_of_chosen()); });
    };
    auto sessions = std::vector{append(former), append(other)};
    cluster.advance(3s);
    for (const auto& each : sessions) ASSERT_TRUE(each.done()) << each.error_message();
    cluster.network().isolate({former});
    const auto replaced = [&] {
      return cluster.leader(chosen) != former && !cluster.leader(chosen).empty();
    };
    if (!cluster.advance_until(replaced, 2s)) continue;
    auto written = append(other);
    if (!cluster.advance_until([&] { return written.done(); }, 100ms)) continue;
    ++elected;
    auto seen = cluster.client_at(former).call<Read, Register>(
        [](Read::Builder to) { to.setKey(key_of_chosen()); });
    cluster.advance(20ms);
    EXPECT_FALSE(seen.done()) << "seed " << seed << ": the old leader served a stale read";
  }
  EXPECT_GT(elected, 5);
}

}  // namespace
}  // namespace understudy::test
