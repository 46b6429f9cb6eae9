// Runs the counter service with many seeds under all kinds of faults. After every event,
// cluster_checks compares the replicas that have applied the same entries.
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"
#include "tests/support/soak.hpp"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

cluster_options under(intensity how, std::map<fault_kind, std::uint32_t> weights) {
  auto options = leaders(3, 1);
  options.plan = fault_plan{
      {}, 10s, generator_options{.level = how, .length = 10s, .weights = std::move(weights)}};
  return options;
}

// Unlike the swarm, destroys any number of disks.
TEST(LeaderLeaderSweep, ReplicasConvergeAfterAnyFault) {
  for (const auto how : {intensity::rough, intensity::brutal})
    sweep(under(how, {}), test::soak_seeds(60), [](const cluster_options& with) {
      simulated_cluster cluster{with, record_counter_service};
      writers clients{cluster, 20ms, 500};
      cluster.run_safety_phase();
      clients.end();
      cluster.run_liveness_phase();
    });
}

}  // namespace
}  // namespace understudy::leader_leader
