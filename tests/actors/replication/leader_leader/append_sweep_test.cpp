// Sweeps of the list-append workload, which check deletes and the loss journals under faults.
#include "tests/actors/replication/multi_writer/append_workload.hpp"
#include "tests/support/soak.hpp"

namespace understudy::append_workload {
namespace {

constexpr std::size_t filler_bytes = 12'000;

void sweep_leaders(std::uint64_t seeds, std::size_t filler, void (*check)(const history&)) {
  sweep(faulty_cluster(replication_pattern::leader_leader), test::soak_seeds(seeds),
        [&](const cluster_options& options) {
          check(runner{options, filler}.run());
        });
}

TEST(LeaderLeaderAppendSweep, DeletedWritesNeverReturn) {
  sweep_leaders(20, filler_bytes, check_deleted_writes_stay_deleted);
}

TEST(LeaderLeaderAppendSweep, JournalsListExactlyTheLostWrites) {
  sweep_leaders(30, 0, check_loss_journals);
}

TEST(LeaderLeaderAppendSweep, JournalsStayWithinTheirBoundsWhenLogsAreCompacted) {
  sweep_leaders(30, filler_bytes, check_loss_journals);
}

}  // namespace
}  // namespace understudy::append_workload
