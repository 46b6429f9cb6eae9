// Sweeps of the list-append workload, which check deletes and the loss journals under faults.
#include "tests/actors/replication/multi_writer/append_workload.hpp"
#include "tests/support/soak.hpp"

namespace understudy::append_workload {
namespace {

using namespace std::chrono_literals;

/// Runs the workload with quorum reads and writes, and again with R = W = 1.
void sweep_both_levels(std::size_t filler_bytes, void (*check)(const history&)) {
  for (const auto level : {acknowledgement::quorum, acknowledgement::async}) {
    auto options = faulty_cluster(replication_pattern::leaderless);
    options.acknowledge = level;
    sweep(options, test::soak_seeds(8), [&](const cluster_options& run) {
      check(runner{run, filler_bytes}.run());
    });
  }
}

TEST(LeaderlessAppendSweep, DeletedWritesNeverReturn) {
  sweep_both_levels(12'000, check_deleted_writes_stay_deleted);
}

TEST(LeaderlessAppendSweep, JournalsListExactlyTheLostWrites) {
  sweep_both_levels(0, check_loss_journals);
}

}  // namespace
}  // namespace understudy::append_workload
