// What the people who run a cluster are told, and what they can do, whatever the pattern.
#include "apps/counter/counter_service.hpp"
#include "runtime/coverage.hpp"
#include "tests/testkit/simulated_kv.hpp"

#include <gmock/gmock.h>

#include "apps/counter/counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

class Told : public testing::TestWithParam<replication_pattern> {
 protected:
  static cluster_options three() { return {.nodes = 3, .seed = 1, .replication = GetParam()}; }
  static std::string events(simulated_cluster& cluster) {
    return cluster.world().timeline().text(5000);
  }
};

// A first start of a and b; c comes later.
TEST_P(Told, ANewClusterSaysForWhomItWaits) {
  simulated_cluster cluster{three(), counter_service};
  cluster.node("c").crash();
  auto early = cluster.client_at("a").call<counter::Get, counter::Total>([](auto) {});
  ASSERT_TRUE(cluster.advance_until([&] { return early.completed(); }, 10s));
  const std::string why = "waits for c: a new cluster begins once all nodes were reached";
  EXPECT_EQ(early.outcome(), outcome_kind::rejected);
  EXPECT_THAT(early.error_message(), HasSubstr(why));
  EXPECT_THAT(events(cluster), HasSubstr("a: " + why));
  cluster.node("c").start();
  ASSERT_TRUE(cluster.wait_for_leader());
  EXPECT_THAT(events(cluster), HasSubstr("counter begins empty"));
}

// Whoever has no space left deletes something. It helps as soon as the log forgets what came
// before.
TEST_P(Told, FullDisksTakeDeletesAndHaveSpaceAfterThem) {
  simulated_cluster cluster{three(), kv::make_service};
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  const auto set = [&](int i) {
    return run_command(cluster, "a", {"SET", std::to_string(i), std::string(1000, 'x')});
  };
  for (int i = 0; i < 100; ++i) ASSERT_EQ(set(i), "OK");
  for (const auto& node : cluster.nodes()) {
    auto& disk = cluster.node(node).disk();
    disk.capacity(disk.used_bytes() + 20'000);  // less than a further file of the log takes
  }
  std::string refused;
  for (int i = 0; i < 3000 && refused.empty(); ++i)
    if (const auto answer = set(i); answer != "OK") refused = answer;
  ASSERT_THAT(refused, HasSubstr("no space left"));
  EXPECT_EQ(run_command(cluster, "a", {"GET", "1"}), std::string(1000, 'x'));
  EXPECT_EQ(run_command(cluster, "a", {"DEL", "1"}), "1");
  EXPECT_EQ(run_command(cluster, "a", {"DEL", "1"}), "0");
  cluster.advance(1s);  // with leader-leader it takes only what b has got
  EXPECT_EQ(run_command(cluster, "b", {"FLUSHALL"}), "OK");
  ASSERT_TRUE(cluster.advance_until([&] { return set(1) == "OK"; }, 30s));
  EXPECT_TRUE(
      cluster.advance_until([&] { return run_command(cluster, "c", {"DBSIZE"}) == "1"; }, 10s));
}

// Another program fills the disk and takes what becomes free. The log is one file by then, which
// stays: a snapshot would cost space and give none.
TEST(FullDisk, GetsNoSnapshotThatFreesNothing) {
  simulated_cluster cluster{{.nodes = 3, .seed = 1}, kv::make_service};
  ASSERT_TRUE(cluster.wait_for_leader());
  const auto run = [&](const std::vector<std::string>& words) {
    auto call = begin_command(cluster, "a", words);
    for (int i = 0; i < 10'000 && !call.completed(); ++i) {
      for (const auto& node : cluster.nodes()) {
        auto& disk = cluster.node(node).disk();
        disk.capacity(disk.used_bytes() +
                      100'000);  // a snapshot has room, a further file of the log not
      }
      cluster.advance(1ms);
    }
    return call.done() ? "" : call.error_message();
  };
  constexpr int keys = 50;
  for (int i = 0; i < keys; ++i) ASSERT_EQ(run({"SET", std::to_string(i), "v"}), "");
  std::string refused;
  for (int i = 0; i < 3000 && refused.empty(); ++i)
    refused = run({"SET", "again and again", std::string(1000, 'x')});
  ASSERT_THAT(refused, HasSubstr("no space left"));
  const auto taken = [&] {
    return cluster.world().coverage().count(coverage_point::snapshot_created);
  };
  const auto before = taken();
  for (int i = 0; i < keys; ++i) EXPECT_EQ(run({"DEL", std::to_string(i)}), "");
  EXPECT_LE(taken() - before, 2 * cluster.nodes().size());
}

INSTANTIATE_TEST_SUITE_P(Each, Told,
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
