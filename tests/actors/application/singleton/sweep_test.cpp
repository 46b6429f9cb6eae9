// Seed sweeps of a singleton under random faults and continuous load in the simulator.
// UNDERSTUDY_SEED sets the first seed, and UNDERSTUDY_SEEDS sets the number of seeds per sweep.
//
// - With a lease, two instances never run at the same time, provided that clock drift stays within
//   the configured bound.
// - Each request has exactly one outcome, which agrees with the recorded executions.
// - After the faults have healed, one instance runs and replies.
#include "tests/actors/application/singleton/ticket_cluster.hpp"

#include <gtest/gtest.h>

#include <cstdio>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;

struct singleton_sweep {
  const char* name;
  std::uint64_t seeds;
  bool lease;
  std::vector<std::string> nodes;
  intensity fault_intensity;
};

/// Requests a handover of the singleton every 900 ms during the faults.
void schedule_handovers(ticket_cluster& cluster) {
  for (auto when = 700ms; when < 6s; when += 900ms)
    cluster.sim().after(when, [&cluster] {
      const auto at = cluster.instance_node();
      if (at.empty()) return;
      const auto& node = cluster.sim().node(at);
      if (node.running() && !node.paused()) cluster.request_handover();
    });
}

class SingletonSweep : public ::testing::TestWithParam<singleton_sweep> {};

TEST_P(SingletonSweep, IsSafeUnderFaultsAndReportsCorrectOutcomes) {
  const auto& params = GetParam();
  std::size_t requests = 0;
  std::size_t done = 0;
  std::size_t unknown = 0;
  std::size_t instances = 0;
  for_each_seed(1, params.seeds, [&](std::uint64_t seed) {
    // The fault plans let clocks drift by up to 5 %.
    ticket_cluster cluster{
        {.nodes = params.nodes, .seed = seed, .lease = params.lease, .drift_ppm = 55'000}};
    // A node that has lost its disk has no stored epoch, so epoch numbers may repeat. Two
    // simultaneous instances are still forbidden.
    const bool disks_are_lost = seed % 4 < 2;
    if (disks_are_lost)
      cluster.log().one_epoch_at_a_time = false;
    else
      cluster.sim().set_disk_loss_guard([](const std::string&) { return false; });
    if (params.lease)
      cluster.sim().add_check("single instance", [&] { return cluster.check_single_instance(); });
    ASSERT_TRUE(cluster.sim().run_until([&] { return !cluster.instance_node().empty(); }, 10s));
    cluster.load(25ms);
    schedule_handovers(cluster);
    cluster.sim().run_with_faults(params.fault_intensity, 6s);
    cluster.stop_load();
    if (!cluster.settles("", 20s))
      cluster.sim().fail("no instance stays running after the faults have healed");
    auto last = cluster.take_ticket(params.nodes.front());
    cluster.sim().run_for(7s);
    if (!last.done())
      cluster.sim().fail("the instance does not reply after the faults have healed: " +
                         last.error_message());
    if (const auto violation = cluster.check_outcomes(); !violation.empty())
      cluster.sim().fail(violation);
    requests += cluster.requests().size();
    done += cluster.count(outcome_kind::done);
    unknown += cluster.count(outcome_kind::unknown);
    instances += cluster.log().instances.size();
  });
  std::printf("%s: %zu requests: %zu done, %zu unknown, %zu rejected; %zu instances\n", params.name,
              requests, done, unknown, requests - done - unknown, instances);
  EXPECT_GT(done, requests / 4);
}

INSTANTIATE_TEST_SUITE_P(
    Sweep, SingletonSweep,
    ::testing::Values(
        singleton_sweep{"LeaseThreeBrutal", 200, true, {"a", "b", "c"}, intensity::brutal},
        singleton_sweep{"HeartbeatTwoBrutal", 60, false, {"a", "b"}, intensity::brutal}),
    [](const auto& params) { return params.param.name; });

}  // namespace
}  // namespace understudy::test
