// Tests a partitioned service in a simulated cluster: per-partition loss journals, and the lease of
// a quiescent leader. sweep_test.cpp covers random faults.
#include "actors/replication/replica/partition_files.hpp"
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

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
