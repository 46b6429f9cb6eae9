// Tests in a simulated cluster that age-based log retention also compacts the log of an idle
// service.
#include "runtime/simulation/gtest.hpp"
#include "runtime/storage/log/segment_files.hpp"
#include "tests/actors/replication/leader_follower/simulated/sim_cluster.hpp"

#include <gtest/gtest.h>

namespace understudy::test {

using namespace raft;
namespace {

using namespace std::chrono_literals;

replica_limits kept_for(duration age) {
  auto limits = tiny_snapshots();
  limits.retention = {.bytes = 1u << 30, .age = age};
  return limits;
}

TEST(Retention, CompactsLogOfIdleServiceByAge) {
  sim_cluster cluster{{.seed = test_seed()}, kept_for(1min)};
  const auto segments = [&](const std::string& node) {
    return list_segments(*cluster.disk_of(node), "lists/log")->size();
  };
  ASSERT_TRUE(cluster.wait_for_leader(2s));
  cluster.start_clients();
  cluster.sim().run_for(5s);
  cluster.work().stopped = true;
  cluster.sim().run_for(7s);
  for (const auto* node : {"a", "b", "c"})
    EXPECT_GT(segments(node), 8u) << node << " must keep segments within the size and age limits";
  cluster.sim().run_for(2min);
  for (const auto* node : {"a", "b", "c"})
    EXPECT_LE(segments(node), 4u)
        << node << " must keep only reserved segments and those after the snapshot";
  cluster.finish();
}

}  // namespace
}  // namespace understudy::test
