// Tests that the simulation of a whole cluster under brutal faults is deterministic: the seed
// determines the trace, and no code reads the real clock or the kernel's randomness.
#include "runtime/simulation/gtest.hpp"
#include "tests/support/soak.hpp"
#include "tests/system/determinism/cluster_hashes.hpp"
#include "tests/system/determinism/syscall_counter.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <set>
#include <string>
#include <unistd.h>

namespace understudy::test {
namespace {

TEST(ClusterDeterminism, SameSeedProducesSameTrace) {
  std::set<std::uint64_t> different;
  for_each_seed(1, soak_seeds(hashed_seeds), [&](std::uint64_t seed) {
    const auto hash = cluster_hash(seed);
    EXPECT_EQ(hash, cluster_hash(seed)) << "seed " << seed;
    EXPECT_TRUE(different.insert(hash).second)
        << "seed " << seed << " produced the same trace as another seed";
  });
}

// The only allowed call comes from CAF's (disabled) logger, which records the creation time of the
// actor system.
TEST(ClusterDeterminism, NeverReadsRealClockOrRandomness) {
  std::string for_an_empty_run;
  {
    syscall_counter probe;
    simulation{{.nodes = {}}, {}};
    for_an_empty_run = probe.summary();
  }
  EXPECT_EQ(for_an_empty_run, "clock_gettime 1");
  syscall_counter probe;
  (void)cluster_hash(test_seed(1));
  EXPECT_EQ(probe.summary(), for_an_empty_run);
}

TEST(SyscallCounter, CountsCallsMadeThroughLibraries) {
  syscall_counter probe;
  (void)std::chrono::steady_clock::now();
  EXPECT_EQ(probe.summary(), "clock_gettime 1");
  (void)std::chrono::system_clock::now();
  (void)::getpid();
  (void)::time(nullptr);
  EXPECT_EQ(probe.summary(), "clock_gettime 2 time 1 getpid 1");
}

}  // namespace
}  // namespace understudy::test
