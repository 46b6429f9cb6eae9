#include "tests/system/determinism/cluster_hashes.hpp"

#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

namespace understudy::test {

std::uint64_t cluster_hash(std::uint64_t seed) {
  using namespace std::chrono_literals;
  sim_cluster cluster{
      {.nodes = 5, .seed = seed, .fault_intensity = intensity::brutal, .fault_duration = 3s}};
  cluster.start_clients();
  cluster.run();
  return cluster.sim().trace_hash();
}

}  // namespace understudy::test
