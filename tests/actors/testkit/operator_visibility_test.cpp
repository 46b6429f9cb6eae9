// Tests, for every replication pattern in simulation, what an operator sees during bootstrap and
// how an operator recovers from full disks.
#include "runtime/core/coverage.hpp"
#include "runtime/ports/disk.hpp"
#include "tests/actors/testkit/simulated_kv.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

class OperatorVisibility : public testing::TestWithParam<replication_pattern> {
 protected:
  static cluster_options three() { return {.nodes = 3, .seed = 1, .replication = GetParam()}; }
  static std::string events(simulated_cluster& cluster) {
    return cluster.world().timeline().text(5000);
  }
};

// Nodes a and b start for the first time, and c starts later.
TEST_P(OperatorVisibility, NewClusterReportsTheMissingNodes) {
  simulated_cluster cluster{three(), record_counter_service};
  cluster.node("c").crash();
  auto early = cluster.client_at("a").call<counter::Get, counter::Total>([](auto) {});
  ASSERT_TRUE(cluster.advance_until([&] { return early.completed(); }, 10s));
  EXPECT_EQ(early.outcome(), outcome_kind::rejected);
  EXPECT_THAT(early.error_message(), HasSubstr("a has no data, and waits for a cluster"));
  EXPECT_THAT(events(cluster), HasSubstr("waits for a cluster (no reply from c"));
  cluster.node("c").start();
  ASSERT_TRUE(cluster.wait_for_leader());
  EXPECT_THAT(events(cluster), HasSubstr("counter begins empty"));
}

// An operator frees space by deleting keys. The space becomes available once the log is compacted.
TEST_P(OperatorVisibility, FullDisksAcceptDeletesAndRecoverSpace) {
  simulated_cluster cluster{three(), kv::make_service};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  const auto set = [&](int i) {
    return run_command(cluster, "a", {"SET", std::to_string(i), std::string(1000, 'x')});
  };
  for (int i = 0; i < 100; ++i) ASSERT_EQ(set(i), "OK");
  for (const auto& node : cluster.nodes()) {
    auto& disk = cluster.node(node).disk();
    // Less than a new log segment needs.
    disk.capacity(disk.used_bytes() + 20'000, /*is_quota=*/true);
  }
  std::string rejection;
  for (int i = 0; i < 3000 && rejection.empty(); ++i)
    if (const auto answer = set(i); answer != "OK") rejection = answer;
  ASSERT_THAT(rejection, HasSubstr("no space left"));
  EXPECT_EQ(run_command(cluster, "a", {"GET", "1"}), std::string(1000, 'x'));
  EXPECT_EQ(run_command(cluster, "a", {"DEL", "1"}), "1");
  EXPECT_EQ(run_command(cluster, "a", {"DEL", "1"}), "0");
  cluster.advance(1s);  // With leader-leader, FLUSHALL deletes only the keys that b has received.
  EXPECT_EQ(run_command(cluster, "b", {"FLUSHALL"}), "OK");
  ASSERT_TRUE(cluster.advance_until([&] { return set(1) == "OK"; }, 30s));
  EXPECT_TRUE(
      cluster.advance_until([&] { return run_command(cluster, "c", {"DBSIZE"}) == "1"; }, 10s));
}

// Another program fills the disk and consumes any freed space. The log has only one segment, which
// cannot be deleted, so a snapshot would use space without freeing any.
TEST(FullDisk, SkipsSnapshotsThatFreeNoSpace) {
  simulated_cluster cluster{{.nodes = 3, .seed = 1}, kv::make_service};
  ASSERT_TRUE(cluster.wait_for_leader());
  const auto run = [&](const std::vector<std::string>& words) {
    auto call = begin_command(cluster, "a", words);
    for (int i = 0; i < 10'000 && !call.completed(); ++i) {
      for (const auto& node : cluster.nodes()) {
        auto& disk = cluster.node(node).disk();
        // Enough for a snapshot, but not for a new log segment.
        disk.capacity(disk.used_bytes() + 100'000, /*is_quota=*/true);
      }
      cluster.advance(1ms);
    }
    return call.done() ? "" : call.error_message();
  };
  constexpr int keys = 50;
  for (int i = 0; i < keys; ++i) ASSERT_EQ(run({"SET", std::to_string(i), "v"}), "");
  std::string rejection;
  for (int i = 0; i < 3000 && rejection.empty(); ++i)
    rejection = run({"SET", "again and again", std::string(1000, 'x')});
  ASSERT_THAT(rejection, HasSubstr("no space left"));
  const auto taken = [&] {
    return cluster.world().coverage().count(coverage_point::snapshot_created);
  };
  const auto before = taken();
  for (int i = 0; i < keys; ++i) EXPECT_EQ(run({"DEL", std::to_string(i)}), "");
  EXPECT_LE(taken() - before, 2 * cluster.nodes().size());
}

INSTANTIATE_TEST_SUITE_P(Each, OperatorVisibility,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless),
                         [](const auto& about) {
                           std::string name{traits_of(about.param).name};
                           std::erase(name, '-');
                           return name;
                         });

}  // namespace
}  // namespace understudy
