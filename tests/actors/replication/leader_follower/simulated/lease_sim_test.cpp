// Tests lease reads, and leaders with a stalled or full disk, in a simulated cluster.
#include "runtime/simulation/gtest.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

#include "tests/actors/replication/leader_follower/test_schema.capnp.h"

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

class Lease : public testing::Test {
 protected:
  void start(const acknowledge_policy& how, const replica_limits& limits = small_segments()) {
    cluster.emplace(cluster_options{.seed = test_seed()}, limits, how);
    cluster->work().stopped = true;
    ASSERT_TRUE(cluster->wait_for_leader(2s));
    cluster->sim().run_for(300ms);
    leader_name = cluster->leader();
  }
  call_result<Register> read(const std::string& at, const std::string& key = "list") {
    return cluster->cluster().client_at(at).call<Read, Register>(
        [&](Read::Builder what) { what.setKey(key); });
  }
  call_result<Register> append(const std::string& at) {
    return cluster->cluster().client_at(at).call<AppendOnce, Register>(
        [](auto what) { what.setKey("list"); });
  }
  std::string a_follower() const { return leader_name == "a" ? "b" : "a"; }
  std::uint64_t reached(coverage_point what) { return cluster->sim().coverage().count(what); }

  std::optional<sim_cluster> cluster;
  std::string leader_name;
};

constexpr acknowledge_policy lease{.read_lease = true};

// During the lease, an isolated leader serves reads without confirming its leadership.
TEST_F(Lease, ServesReadsWithoutHeartbeatRoundUntilExpiry) {
  start(lease);
  auto before = read(leader_name);  // Opens the client's session.
  cluster->sim().run_for(100ms);
  ASSERT_TRUE(before.done());
  cluster->sim().network().isolate({leader_name});
  auto in_lease = read(leader_name);
  cluster->sim().run_for(5ms);
  EXPECT_TRUE(in_lease.done());
  cluster->sim().run_for(150ms);
  auto after_it = read(leader_name);
  cluster->sim().run_for(50ms);
  EXPECT_FALSE(after_it.done());
}

TEST_F(Lease, ReadWithoutLeaseWaitsForHeartbeatRound) {
  start({});
  auto before = read(leader_name);
  cluster->sim().run_for(100ms);
  ASSERT_TRUE(before.done());
  cluster->sim().network().isolate({leader_name});
  auto alone = read(leader_name);
  cluster->sim().run_for(50ms);
  EXPECT_FALSE(alone.done());
  EXPECT_EQ(reached(coverage_point::read_by_lease), 0u);
}

/// An idle three-node cluster with read leases and an elected leader.
struct lease_cluster {
  explicit lease_cluster(std::uint64_t seed) : run({.seed = seed}, small_segments(), lease) {
    run.work().stopped = true;
    EXPECT_TRUE(run.wait_for_leader(2s));
    run.sim().run_for(300ms);
    old = run.leader();
    one = old == "a" ? "b" : "a";
    other = old == "c" || one == "c" ? "b" : "c";
  }

  /// Runs until a new leader is elected (returns true) or `limit` has passed (returns false).
  bool wait_for_new_leader(std::chrono::milliseconds limit) {
    const auto epoch = run.leader_epoch();
    for (auto waited = 0ms; waited < limit && run.leader_epoch() == epoch; ++waited)
      run.sim().run_for(1ms);
    return run.leader_epoch() != epoch;
  }

  sim_cluster run;
  std::string old, one, other;
};

// The leader is isolated. One follower restarts and forgets its lease grant, while the other
// follower is already campaigning. No leader may be elected before the lease expires.
TEST_F(Lease, LeaseGrantSurvivesRestart) {
  int elected = 0;
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    lease_cluster t{seed};
    auto& run = t.run;
    run.sim().network().split({t.old}, {t.other});
    run.sim().run_for(std::chrono::milliseconds{400 + seed});
    if (run.leader() != t.old) continue;
    run.sim().network().isolate({t.old});
    run.sim().node(t.one).crash();
    run.sim().node(t.one).restart();
    EXPECT_FALSE(t.wait_for_new_leader(120ms)) << "seed " << seed;
    elected += run.wait_for_leader(2s);
  }
  EXPECT_GT(elected, 10);
}

// A TimeoutNow arrives after the old leader has aborted the transfer, and the old leader is then
// cut off. The old leader must not serve reads from its lease.
TEST_F(Lease, IsInvalidAfterSendingTimeoutNow) {
  int elected = 0;
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    lease_cluster t{seed};
    auto& run = t.run;
    const auto read = [&] {
      return run.cluster().client_at(t.old).call<Read, Register>(
          [](Read::Builder what) { what.setKey("list"); });
    };
    auto before = read();
    run.sim().run_for(100ms);
    ASSERT_TRUE(before.done());
    const auto held_up = std::chrono::milliseconds{175 + seed % 20};
    run.sim().network().clog(t.old, t.one, held_up);
    run.cluster().request_leadership_transfer(t.one);
    run.sim().run_for(held_up - 1ms);
    run.sim().network().cut(t.one, t.old);
    run.sim().network().cut(t.other, t.old);
    if (!t.wait_for_new_leader(40ms)) continue;
    auto written = run.cluster().client_at(t.other).call<AppendOnce, Register>(
        [](auto what) { what.setKey("list"); });
    for (int i = 0; i < 40 && !written.completed(); ++i) run.sim().run_for(1ms);
    if (!written.done()) continue;
    ++elected;
    auto seen = read();
    run.sim().run_for(20ms);
    EXPECT_FALSE(seen.done()) << "seed " << seed << ": the old leader served a stale read";
  }
  EXPECT_GT(elected, 5);
}

// A leadership transfer does not wait for the lease grants to expire.
TEST_F(Lease, DoesNotDelayLeadershipTransfer) {
  start(lease);
  const auto to = a_follower();
  cluster->cluster().request_leadership_transfer(to);
  cluster->sim().run_for(60ms);
  EXPECT_EQ(cluster->leader(), to);
}

class StalledDisk : public Lease, public testing::WithParamInterface<bool> {};

TEST_P(StalledDisk, LeaderTransfersLeadership) {
  start({}, GetParam() ? synced_at_intervals(small_segments()) : small_segments());
  const auto stuck = leader_name;
  auto before = append(a_follower());
  cluster->sim().run_for(200ms);
  ASSERT_TRUE(before.done());
  cluster->sim().node(stuck).disk().hang();
  auto meanwhile = append(a_follower());
  cluster->sim().run_for(1s);
  EXPECT_EQ(cluster->leader(), stuck) << "a short stall must not change the leader";
  EXPECT_TRUE(meanwhile.done()) << "the followers' disks form a majority";
  for (int i = 0; i < 10; ++i) (void)append(a_follower());
  cluster->sim().run_for(2s);
  EXPECT_NE(cluster->leader(), stuck);
  EXPECT_GT(reached(coverage_point::disk_stalled), 0u);
  auto after = append(cluster->leader());
  cluster->sim().run_for(500ms);
  EXPECT_TRUE(after.done()) << after.error_message();
  cluster->sim().node(stuck).disk().unhang();
  cluster->sim().run_for(1s);
  auto mended = append(stuck);
  cluster->sim().run_for(500ms);
  EXPECT_TRUE(mended.done()) << mended.error_message();
}

INSTANTIATE_TEST_SUITE_P(Synced, StalledDisk, testing::Bool(),
                         [](const auto& with) { return with.param ? "AtIntervals" : "AtOnce"; });

// The leader keeps a batch open while earlier entries wait for the disk. No more requests arrive,
// so the leadership transfer itself must flush the batch.
TEST_F(Lease, LeaderWithStalledDiskFlushesOpenBatchForTransfer) {
  start({});
  auto before = append(a_follower());
  cluster->sim().run_for(200ms);
  ASSERT_TRUE(before.done());
  cluster->sim().node(leader_name).disk().hang();
  for (int i = 0; i < 4; ++i) {
    (void)append(leader_name);
    cluster->sim().run_for(20ms);
  }
  ASSERT_GT(reached(coverage_point::batch_kept_open), 0u);
  cluster->sim().run_for(3s);
  EXPECT_GT(reached(coverage_point::disk_stalled), 0u);
  EXPECT_EQ(reached(coverage_point::timeout_now_sent), 1u);
}

// A full disk does not count as stalled, because no other node would be a better leader. Reads
// continue, except for keys whose writes wait for disk space.
TEST_F(Lease, LeaderStaysWhenAllDisksAreFull) {
  start({});
  auto before = append(leader_name);
  cluster->sim().run_for(200ms);
  ASSERT_TRUE(before.done());
  for (const auto& name : cluster->sim().nodes()) {
    auto& disk = cluster->sim().node(name).disk();
    disk.capacity(disk.used_bytes());
  }
  std::size_t refused = 0;
  for (int i = 0; i < 60; ++i) {
    for (int j = 0; j < 200; ++j) (void)append(leader_name);
    auto write = append(leader_name);
    cluster->sim().run_for(100ms);
    refused += write.outcome() == outcome_kind::rejected;
  }
  EXPECT_GT(refused, 0u) << "the disks are full";
  EXPECT_EQ(cluster->leader(), leader_name);
  EXPECT_EQ(reached(coverage_point::disk_stalled), 0u);
  auto seen = read(leader_name, "another");
  cluster->sim().run_for(100ms);
  EXPECT_TRUE(seen.done()) << seen.error_message();
}

}  // namespace
}  // namespace understudy::test
