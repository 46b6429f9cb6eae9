// Tests in a simulated cluster the rate limit for taking and sending snapshots, and the limit on
// concurrent snapshot transfers.
#include "runtime/simulation/gtest.hpp"
#include "runtime/simulation/machine/sim_disk.hpp"
#include "runtime/storage/snapshot/snapshot_files.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t rate = 20'000;  // Bytes per second.

replica_limits slow_snapshots() {
  auto limits = tiny_snapshots();
  limits.snapshot_rate = rate;
  return limits;
}

/// Returns the time needed to transfer `bytes` at `rate`.
duration at_rate(std::uint64_t bytes) {
  return std::chrono::duration_cast<duration>(
      std::chrono::duration<double>{static_cast<double>(bytes) / static_cast<double>(rate)});
}

class SnapshotRate : public testing::Test {
 protected:
  void start(std::size_t nodes, const replica_limits& limits) {
    cluster.emplace(cluster_options{.nodes = nodes, .seed = test_seed()}, limits);
    cluster->work().stopped = true;
    ASSERT_TRUE(cluster->wait_for_leader(5s));
  }
  simulation& sim() { return cluster->sim(); }
  std::vector<std::string> followers() {
    auto names = sim().nodes();
    std::erase(names, cluster->leader());
    return names;
  }
  std::uint64_t reached(coverage_point point) { return sim().coverage().count(point); }
  void run_until_reached(coverage_point point, std::uint64_t times, duration limit) {
    ASSERT_TRUE(sim().run_until([&] { return reached(point) >= times; }, limit))
        << to_string(point) << " was reached " << reached(point) << " times";
  }
  call_result<Register> append(unsigned list) {
    return cluster->cluster().client_at(cluster->leader()).call<AppendOnce, Register>([&](auto to) {
      to.setKey(std::string(1000, 'k') + std::to_string(list));
    });
  }
  void expect_appended(unsigned list) {
    auto call = append(list);
    ASSERT_TRUE(sim().run_until([&] { return call.completed(); }, 5s));
    ASSERT_TRUE(call.done()) << call.error_message();
  }
  /// Creates `lists` lists of about one kilobyte each, then waits until no snapshot is in progress.
  void fill(unsigned lists) {
    for (unsigned i = 0; i < lists; ++i) expect_appended(i);
    sim().run_for(3 * at_rate(lists * 4000));  // The replicas take turns.
  }
  std::vector<snapshot_name> snapshots_at(const std::string& node, snapshot_kind kind) {
    auto found = list_snapshots(*cluster->disk_of(node), "lists/snapshots");
    if (!found) return {};
    std::erase_if(*found, [&](const snapshot_name& each) { return each.kind != kind; });
    return *found;
  }
  std::uint64_t bytes_of_newest(const std::string& node) {
    const auto taken = snapshots_at(node, snapshot_kind::local);
    if (taken.empty()) return 0;
    auto file =
        cluster->disk_of(node)->open(path_in("lists/snapshots", taken.front()), open_mode::read);
    return file ? *(*file)->size() : 0;
  }

  std::optional<sim_cluster> cluster;
};

// The log is compacted while a follower is down. The snapshot transfer respects the rate limit, and
// neither blocks writes nor causes an election.
TEST_F(SnapshotRate, TransferIsRateLimitedAndDoesNotBlockWrites) {
  start(3, slow_snapshots());
  const auto away = followers().front();
  const auto leads = cluster->leader();
  const auto epoch = cluster->leader_epoch();
  sim().node(away).crash();
  fill(60);
  const auto bytes = bytes_of_newest(leads);
  ASSERT_GT(bytes, rate) << "the snapshot must take more than a second";
  sim().node(away).start();
  run_until_reached(coverage_point::snapshot_transfer_started, 1, 5s);
  const auto began = sim().now();
  for (unsigned list = 0; list < 10; ++list) {
    auto write = append(list % 2);
    sim().run_for(50ms);
    EXPECT_TRUE(write.done()) << "the write waits for the snapshot: " << write.error_message();
  }
  EXPECT_EQ(reached(coverage_point::snapshot_installed), 0u);
  run_until_reached(coverage_point::snapshot_installed, 1, 60s);
  const auto took = sim().now() - began;
  EXPECT_GE(took, at_rate(bytes) * 9 / 10) << bytes << " bytes";
  EXPECT_LE(took, at_rate(bytes) * 12 / 10 + 200ms) << bytes << " bytes";
  EXPECT_EQ(cluster->leader(), leads);
  EXPECT_EQ(cluster->leader_epoch(), epoch);
  EXPECT_TRUE(
      cluster->cluster().advance_until([&] { return cluster->cluster().replicas_agree(); }, 5s))
      << cluster->cluster().describe_divergence();
}

// The rate limit also applies to snapshots that a replica writes to its own disk.
TEST_F(SnapshotRate, LocalSnapshotIsRateLimited) {
  start(3, slow_snapshots());
  const auto leads = cluster->leader();
  const auto epoch = cluster->leader_epoch();
  fill(60);
  const auto being_taken = [&] { return !snapshots_at(leads, snapshot_kind::partial).empty(); };
  ASSERT_FALSE(being_taken());
  for (unsigned list = 0; list < 200 && !being_taken(); ++list) expect_appended(list % 60);
  ASSERT_TRUE(being_taken());
  const auto began = sim().now();
  ASSERT_TRUE(sim().run_until([&] { return !being_taken(); }, 60s));
  const auto took = sim().now() - began;
  const auto bytes = bytes_of_newest(leads);
  ASSERT_GT(bytes, rate) << "the snapshot must take more than a second";
  EXPECT_GE(took, at_rate(bytes) * 9 / 10) << bytes << " bytes";
  EXPECT_LE(took, at_rate(bytes) * 12 / 10 + 200ms) << bytes << " bytes";
  EXPECT_EQ(cluster->leader_epoch(), epoch);
}

// Three of seven nodes lose their disks at once. The leader sends two snapshots and queues the
// third.
TEST_F(SnapshotRate, LimitsConcurrentTransfers) {
  auto limits = slow_snapshots();
  limits.snapshot_transfers_max = 2;
  start(7, limits);
  fill(30);
  auto empty = followers();
  empty.resize(3);
  for (const auto& name : empty) sim().node(name).restart_empty();
  std::ptrdiff_t most = 0;
  // The incoming file exists from the start of a transfer until the follower reports completion.
  const auto receives = [&](const std::string& name) {
    return !snapshots_at(name, snapshot_kind::incoming).empty();
  };
  const bool all = sim().run_until(
      [&] {
        most = std::max(most, std::ranges::count_if(empty, receives));
        return reached(coverage_point::admitted) >= empty.size();
      },
      60s);
  EXPECT_TRUE(all) << "admitted: " << reached(coverage_point::admitted);
  EXPECT_EQ(most, 2);
  EXPECT_GE(reached(coverage_point::snapshot_installed), 3u);
  EXPECT_GT(reached(coverage_point::snapshot_transfer_queued), 0u);
  EXPECT_EQ(reached(coverage_point::snapshot_transfer_aborted), 0u);
}

}  // namespace
}  // namespace understudy::test
