// Seed sweeps of active-passive groups under random faults in the simulator. UNDERSTUDY_SEED sets
// the first seed, and UNDERSTUDY_SEEDS sets the number of seeds per sweep.
//
// - With lease safety, two nodes never hold the address at the same time, provided that clock drift
//   stays within the configured bound.
// - With heartbeat safety, exactly one node holds the address after the faults have healed. The
//   test prints the total time with two holders.
#include "tests/actors/failover/active_passive/sim_group.hpp"
#include "tests/support/soak.hpp"
#include "tests/support/vip_checks.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <set>

namespace understudy::test {
namespace {

using namespace std::chrono_literals;
using active_passive::safety;

/// Returns a timing whose drift bound covers the fault plans, which let clocks drift by up to 5 %.
active_passive::group_timing drifting() {
  active_passive::group_timing timing;
  timing.drift_ppm = 55'000;
  return timing;
}

struct group_sweep {
  const char* name;
  std::uint64_t seeds;
  active_passive::safety safety;
  std::vector<std::string> nodes;
  std::string witness;
  intensity fault_intensity;
};

/// Sends a handover command to the active node every 700 ms during the faults.
void schedule_handovers(sim_group& group) {
  for (auto when = 500ms; when < 5s; when += 700ms)
    group.sim().after(when, [&group] {
      const auto holder = group.holder();
      if (holder.empty()) return;
      const auto& node = group.sim().node(holder);
      if (node.running() && !node.paused()) group.send(holder, active_passive::handover_command{});
    });
}

/// Randomly fails a node's health check or link for a few actor steps. All of these failures end
/// after 5 s.
void inject_brief_failures(sim_group& group) {
  group.sim().set_step_hook(
      [&group, failing = std::set<std::string>{}](const std::string& node) mutable {
        const bool over = group.sim().now() > 5s;
        const auto one_in = [&group](std::uint64_t many) {
          return group.sim().random().between(1, many) == 1;
        };
        if (failing.contains(node)) {
          if (!over && !one_in(10)) return;
          failing.erase(node);
          group.tracker().inject_event(node, {vip_event_kind::link_up, "e0 is up"});
          group.send_in_step(node, active_passive::health_changed{});
        } else if (!over && one_in(200)) {
          failing.insert(node);
          if (one_in(2))
            return group.send_in_step(node, active_passive::health_changed{"no answer"});
          group.tracker().inject_event(node, {vip_event_kind::link_down, "e0 is down"});
        }
      });
}

class ActivePassiveSweep : public ::testing::TestWithParam<group_sweep> {};

TEST_P(ActivePassiveSweep, IsSafeUnderFaultsAndLiveAfterHealing) {
  const auto& params = GetParam();
  duration total_overlap{0};
  std::uint64_t runs = 0;
  for_each_seed(1, soak_seeds(params.seeds), [&](std::uint64_t seed) {
    sim_group group{{.nodes = params.nodes,
                     .seed = seed,
                     .safety = params.safety,
                     .priorities = {{"a", 150}},
                     .witness = params.witness,
                     .timing = drifting()}};
    if (params.safety == safety::lease)
      group.sim().add_check("one active",
                            [&group] { return check_single_holder(group.tracker()); });
    schedule_handovers(group);
    inject_brief_failures(group);
    group.sim().run_with_faults(params.fault_intensity, 5s);
    if (!group.settles("", 20s))
      group.sim().fail("no node stays active after the faults have healed");
    group.sim().node(group.holder()).crash();
    if (!group.settles("", 20s)) group.sim().fail("no node took over after the faults have healed");
    for (const auto& seen : vip_overlaps(group.tracker())) total_overlap += seen.length;
    ++runs;
  });
  std::printf("%s: %llu runs, two active for %.3f s in sum\n", params.name,
              static_cast<unsigned long long>(runs),
              std::chrono::duration<double>(total_overlap).count());
  if (params.safety == safety::lease) {
    EXPECT_EQ(total_overlap, 0s);
  }
}

INSTANTIATE_TEST_SUITE_P(
    Sweep, ActivePassiveSweep,
    ::testing::Values(
        group_sweep{"LeaseThreeRough", 400, safety::lease, {"a", "b", "c"}, "", intensity::rough},
        group_sweep{"LeaseThreeBrutal", 600, safety::lease, {"a", "b", "c"}, "", intensity::brutal},
        group_sweep{
            "LeaseWitnessBrutal", 400, safety::lease, {"a", "b", "w"}, "w", intensity::brutal},
        group_sweep{"LeaseFiveBrutal",
                    200,
                    safety::lease,
                    {"a", "b", "c", "d", "e"},
                    "",
                    intensity::brutal},
        group_sweep{
            "HeartbeatTwoBrutal", 300, safety::heartbeat, {"a", "b"}, "", intensity::brutal},
        group_sweep{
            "HeartbeatThreeRough", 200, safety::heartbeat, {"a", "b", "c"}, "", intensity::rough}),
    [](const auto& params) { return params.param.name; });

}  // namespace
}  // namespace understudy::test
