// Seed sweeps over a simulated leader-follower cluster, which check safety under random faults and
// liveness after healing. UNDERSTUDY_SEED sets the first seed, and UNDERSTUDY_SEEDS the number of
// seeds per sweep. The swarm covers plain mixes of faults. These sweeps aim at narrow windows, or
// check what the swarm does not, such as the loss journal.
#include <understudy/testing.hpp>

#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"
#include "tests/support/soak.hpp"

#include <gtest/gtest.h>

#include <algorithm>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

/// Returns limits under which one small entry fills an AppendRequest and a few requests fill the
/// in-flight window.
replica_limits tight() {
  auto limits = small_segments();
  limits.window_bytes = 2048;
  limits.append_bytes = 1;
  limits.uncommitted_bytes = 64 << 10;
  limits.entry_bytes = 256;
  return limits;
}

struct sweep_kind {
  const char* name;
  std::uint64_t seeds;
  cluster_options how;
  replica_limits limits;
  acknowledge_policy acknowledge = {};
  std::vector<acknowledgement> modes = {};  ///< Per-request modes, chosen at random.
  bool transfers = false;  ///< Requests periodic leadership transfers to random nodes.
  bool busy = false;       ///< All clients read and write one list at a high rate.
  bool changes_members = false;
  bool stale_reads = false;  ///< Adds local and bounded follower reads.
  /// The node that must lead soon after healing, under load; empty means any node.
  std::string final_leader = {};
};

/// Returns options with frequent short faults from the start, so that leaders rarely last long.
cluster_options stormy(std::size_t nodes) {
  cluster_options how;
  how.nodes = nodes;
  how.plan = fault_plan{{},
                        10s,
                        generator_options{.level = intensity::brutal,
                                          .length = 10s,
                                          .gap_min = 20ms,
                                          .gap_max = 400ms,
                                          .lasts_min = 20ms,
                                          .lasts_max = 1200ms}};
  return how;
}

/// Returns stormy options that also replace disks and restore backups.
cluster_options lossy(std::size_t nodes) {
  auto how = stormy(nodes);
  how.plan->generate->weights[fault_kind::replace] = 4;
  how.plan->generate->weights[fault_kind::restore_backup] = 4;
  return how;
}

/// Returns options for a four-second run that injects only the given kinds of faults.
cluster_options only(std::size_t nodes, const std::vector<fault_kind>& kinds, duration shortest,
                     duration longest) {
  auto how = stormy(nodes);
  auto& recipe = *how.plan->generate;
  for (const auto& kind : all_fault_kinds()) recipe.weights[kind.kind] = 0;
  for (const auto kind : kinds) recipe.weights[kind] = 1;
  recipe.gap_min = recipe.lasts_min = shortest;
  recipe.gap_max = recipe.lasts_max = longest;
  recipe.length = how.plan->length = 4s;
  return how;
}

/// Returns options that isolate or pause leaders slightly longer than an election takes, with frame
/// loss. These faults expose stale replies from deposed leaders.
cluster_options deposing(std::size_t nodes) {
  return only(nodes,
              {fault_kind::partition, fault_kind::cut_one_way, fault_kind::partition_one_way,
               fault_kind::pause, fault_kind::clog, fault_kind::loss},
              200ms, 600ms);
}

/// Returns options that cut power while writes are queued on slow disks.
cluster_options blacking_out(std::size_t nodes) {
  return only(nodes, {fault_kind::slow_disk, fault_kind::crash}, 20ms, 300ms);
}

/// Disables faults that lose a disk, because no journal can report entries that existed only on a
/// lost disk.
cluster_options without_disk_loss(cluster_options how) {
  for (const auto kind : {fault_kind::replace, fault_kind::restore_backup, fault_kind::clone})
    how.plan->generate->weights[kind] = 0;
  return how;
}

/// Returns options with frequent power losses, which discard unsynced writes.
cluster_options with_power_losses(std::size_t nodes) {
  auto how = without_disk_loss(stormy(nodes));
  how.plan->generate->weights[fault_kind::crash] = 12;
  return how;
}

/// Adds faults that delay large messages, so that heartbeats, votes and requests overtake them.
cluster_options holding_large(cluster_options how) {
  how.plan->generate->weights[fault_kind::hold_large] = 8;
  return how;
}

/// Makes `witnesses` of the nodes witnesses, which store no records.
cluster_options with_witnesses(cluster_options how, std::size_t witnesses) {
  how.witnesses = witnesses;
  return how;
}

/// Gives node b the highest priority, and node a the lowest.
cluster_options with_priorities(const cluster_options& how) {
  auto with = without_disk_loss(how);
  with.priorities = {{"b", 100}, {"c", 2}};
  return with;
}

std::vector<sweep_kind> kinds_of_priorities() {
  const acknowledge_policy async{.mode = acknowledgement::async};
  sweep_kind three{"ThreeStormPriorities", 20, with_priorities(stormy(3)), tiny_snapshots()};
  sweep_kind five{"FiveStormPriorities", 15, with_priorities(stormy(5)), small_segments(), async};
  three.final_leader = five.final_leader = "b";
  // The target of a leadership transfer keeps the leadership, so this sweep expects no particular
  // final leader.
  sweep_kind moved{"ThreeStormPrioritiesTransfers", 20, with_priorities(stormy(3)),
                   small_segments()};
  moved.transfers = true;
  return {three, five, moved};
}

/// Runs several groups per node, most of which are idle most of the time.
cluster_options with_partitions(cluster_options how, std::uint32_t partitions) {
  how.partitions = partitions;
  return how;
}

std::vector<sweep_kind> kinds_of_partitions() {
  const acknowledge_policy async{.mode = acknowledgement::async};
  const acknowledge_policy lease{.read_lease = true};
  return {{"ThreeStormAsyncPartitions", 20, with_partitions(without_disk_loss(stormy(3)), 4),
           tiny_snapshots(), async},
          {"ThreeDeposedLeasePartitions", 15, with_partitions(deposing(3), 8), small_segments(),
           lease}};
}

std::vector<sweep_kind> kinds_of_witnesses() {
  const acknowledge_policy async{.mode = acknowledgement::async};
  const acknowledge_policy lease{.read_lease = true};
  return {{"ThreeStormWitnessAsync", 20, with_witnesses(without_disk_loss(stormy(3)), 1),
           small_segments(), async},
          {"FiveStormWitnessReads",
           20,
           with_witnesses(lossy(5), 2),
           tiny_snapshots(),
           lease,
           {},
           false,
           false,
           false,
           true}};
}

/// Returns the sweeps for follower reads and lease reads.
std::vector<sweep_kind> kinds_of_reads() {
  const acknowledge_policy lease{.read_lease = true};
  const acknowledge_policy lease_of_bad_clocks{.read_lease = true, .clock_drift_ppm = 50'000};
  return {
      {"ThreeDeposedReads", 20, deposing(3), small_segments(), {}, {}, false, true, false, true},
      {"ThreeStormLeaseTransfers", 20, stormy(3), small_segments(), lease, {}, true},
      {"ThreeDeposedLease", 20, deposing(3), small_segments(), lease, {}, false, true},
      {"FiveBrutalLease",
       15,
       {.nodes = 5, .fault_intensity = intensity::brutal},
       small_segments(),
       lease_of_bad_clocks,
       {},
       false,
       true,
       false,
       true}};
}

std::vector<sweep_kind> kinds_of_faults() {
  using mode = acknowledgement;
  const acknowledge_policy async{.mode = acknowledgement::async};
  const std::vector<mode> mixed{mode::async, mode::async, mode::quorum, mode::all};
  return {
      {"FiveBrutal", 20, {.nodes = 5, .fault_intensity = intensity::brutal}, small_segments()},
      {"ThreeStorm", 20, stormy(3), small_segments()},
      {"ThreeDeposed", 20, deposing(3), small_segments(), {}, {}, false, true},
      {"ThreeBlackouts", 20, blacking_out(3), small_segments(), {}, {}, false, true},
      {"ThreeStormSnapshots", 30, stormy(3), tiny_snapshots()},
      {"ThreeLoseDisksLarge", 20, holding_large(lossy(3)), tight()},
      {"ThreeStormAsync", 30, without_disk_loss(stormy(3)), small_segments(), async},
      {"FiveStormAsync", 20, without_disk_loss(stormy(5)), small_segments(), async},
      {"ThreeStormAsyncSnapshots", 60, without_disk_loss(stormy(3)), tiny_snapshots(), async},
      {"ThreeStormMixed", 20, without_disk_loss(stormy(3)), small_segments(), async, mixed},
      {"ThreeStormAsyncInterval", 20, without_disk_loss(stormy(3)),
       synced_at_intervals(small_segments()), async},
      {"ThreePowerlessInterval", 30, with_power_losses(3), synced_at_intervals(tiny_snapshots())},
      {"FivePowerlessInterval", 20, with_power_losses(5), synced_at_intervals(tiny_snapshots())},
      {"FiveLoseDisksMembers", 30, lossy(5), tiny_snapshots(), {}, {}, false, false, true},
      {"ThreeStormMembers", 20, stormy(3), small_segments(), {}, {}, false, false, true}};
}

/// Returns the sweeps that combine per-request modes, stale reads, membership changes, snapshots,
/// leadership transfers and priorities.
std::vector<sweep_kind> kinds_of_everything() {
  using mode = acknowledgement;
  const acknowledge_policy async{.mode = mode::async, .in_sync_lag = 300ms};
  const std::vector<mode> mixed{mode::async, mode::async, mode::quorum, mode::all};
  sweep_kind three{"ThreeStormEverything", 20, without_disk_loss(stormy(3)), tiny_snapshots(),
                   async};
  sweep_kind five{"FiveStormEverything", 20, with_witnesses(with_priorities(stormy(5)), 1),
                  tiny_snapshots(), async};
  sweep_kind large{"ThreeStormEverythingLarge", 20, holding_large(three.how), tight(), async};
  for (auto* kind : {&three, &five, &large}) {
    kind->modes = mixed;
    kind->transfers = kind->changes_members = kind->stale_reads = true;
  }
  return {three, five, large};
}

std::vector<sweep_kind> kinds() {
  auto all = kinds_of_faults();
  for (auto& kind : kinds_of_everything()) all.push_back(std::move(kind));
  for (auto& kind : kinds_of_reads()) all.push_back(std::move(kind));
  for (auto& kind : kinds_of_witnesses()) all.push_back(std::move(kind));
  for (auto& kind : kinds_of_priorities()) all.push_back(std::move(kind));
  for (auto& kind : kinds_of_partitions()) all.push_back(std::move(kind));
  return all;
}

std::vector<read_policy> stale_reads() {
  using kind = read_policy::kind;
  return {{.mode = kind::bounded, .staleness = 0ms},
          {.mode = kind::bounded, .staleness = 15ms},
          {.mode = kind::bounded, .staleness = 200ms},
          {.mode = kind::local}};
}

class Sweep : public ::testing::TestWithParam<sweep_kind> {
 protected:
  static bool keeps_disks(const fault_plan& plan) {
    return std::ranges::none_of(plan.faults, [](const fault& f) {
      return f.kind == fault_kind::replace || f.kind == fault_kind::restore_backup ||
             f.kind == fault_kind::clone;
    });
  }

  static void expect_final_leader(sim_cluster& cluster, const std::string& leader) {
    const auto leads = [&] { return cluster.leader() == leader; };
    if (!cluster.cluster().advance_until(leads, 40s))
      cluster.sim().fail(leader + " is not the leader 40 s after healing");
  }

  /// Checks that the sweeps together had something to compare. Skipped unless all sweeps ran
  /// all their seeds, as in a soak.
  static void TearDownTestSuite() {
    if (swept_ != kinds().size()) return;
    EXPECT_GT(truncated_, 0u) << "no run compared a loss journal with truncated entries";
    EXPECT_GT(truncated_in_partitions_, 0u)
        << "no partitioned run compared a loss journal with truncated entries";
    EXPECT_GT(kept_all_, 0u) << "no run survived a power loss with all acknowledged writes";
  }

  /// Runs in which power was lost but no acknowledged write could be lost.
  static inline std::uint64_t kept_all_ = 0;
  /// Truncated entries that were compared with loss journals.
  static inline std::uint64_t truncated_ = 0;
  static inline std::uint64_t truncated_in_partitions_ = 0;
  static inline std::size_t swept_ = 0;  ///< Sweeps that ran all their seeds.
};

TEST_P(Sweep, IsSafeUnderFaultsAndLiveAfterHealing) {
  const auto& kind = GetParam();
  std::uint64_t runs = 0;
  sweep(kind.how, soak_seeds(kind.seeds), [&](const cluster_options& how) {
    sim_cluster cluster{how, kind.limits, kind.acknowledge};
    cluster.work().modes = kind.modes;
    if (kind.busy) cluster.work().keys = 1;
    if (kind.busy) cluster.work().interval = 10ms;
    if (keeps_disks(cluster.cluster().plan())) cluster.observe_truncations();
    cluster.start_clients();
    if (kind.transfers)
      cluster.cluster().run_every(300ms, [&] {
        const auto& nodes = cluster.sim().nodes();
        cluster.cluster().request_leadership_transfer(
            nodes[cluster.sim().random().between(0, nodes.size() - 1)]);
        return true;
      });
    if (kind.stale_reads) cluster.work().reads = stale_reads();
    if (kind.changes_members) cluster.start_conf_changes();
    cluster.run();
    if (!kind.final_leader.empty()) expect_final_leader(cluster, kind.final_leader);
    cluster.finish();
    (kind.how.partitions > 1 ? truncated_in_partitions_ : truncated_) +=
        cluster.truncations().truncated_count();
    const auto& seen = cluster.sim().coverage();
    if (seen.count(coverage_point::power_lost) > 0 && !cluster.majority_lost_power()) ++kept_all_;
    ++runs;
  });
  if (runs >= kind.seeds) ++swept_;
}

// Followers are repeatedly isolated and reconnected. The leader always reaches a majority, so
// pre-vote must prevent any election. Half of the runs have no writes, so that all logs are equally
// up to date (Raft thesis, 4.2.3 and 9.6).
TEST(StableSweep, KeepsLeaderWhileFollowersDisconnectAndReconnect) {
  sweep({.nodes = 5, .plan = fault_plan{{}, 10s, {}}}, 10, [](const cluster_options& how) {
    sim_cluster cluster{how};
    if (!cluster.wait_for_leader(2s)) cluster.sim().fail("no leader");
    const auto leads = cluster.leader();
    const auto epoch = cluster.leader_epoch();
    if (how.seed % 2 == 0) cluster.start_clients();
    for (int i = 0; i < 12; ++i) {
      auto away = cluster.sim().nodes();
      std::erase(away, leads);
      std::swap(away.front(), away[cluster.sim().random().between(0, away.size() - 1)]);
      away.resize(1);
      const auto lasts = cluster.sim().random().between(100, 800);
      cluster.sim().network().isolate_for(away, lasts * 1ms);
      cluster.sim().run_for(lasts * 1ms + 200ms);
      if (cluster.leader() != leads || cluster.leader_epoch() != epoch)
        cluster.sim().fail(leads + " was deposed by a follower that came back");
    }
    cluster.heal_and_expect_progress();
    cluster.finish();
  });
}

INSTANTIATE_TEST_SUITE_P(LeaderFollower, Sweep, ::testing::ValuesIn(kinds()),
                         [](const auto& with) { return with.param.name; });

}  // namespace
}  // namespace understudy::test
