// Tests that a multi-writer replica which has been out of touch starts no work on outdated records.
#include "runtime/ports/disk.hpp"
#include "tests/actors/entity/courier_cluster.hpp"

namespace courier {
namespace {

using namespace std::chrono_literals;

/// Node a comes first in the order of the replicas, and so fires the timers whenever it can.
class Absence : public testing::TestWithParam<us::replication_pattern> {
 protected:
  static us::cluster_options options() {
    return {.seed = us::test_seed(),
            .timing = *us::timing::profile("lan"),
            .replication = GetParam(),
            .acknowledge = us::acknowledgement::async,
            .configure = [](us::cluster_config& config) {
              config.log.segment_bytes = 16 << 10;
              config.log.snapshot_bytes = 32 << 10;
              config.log.retain_bytes = 16 << 10;
            }};
  }

  void arm_at(const char* node, const std::string& key, unsigned delay_ms) {
    const auto fill = [&](auto request) { request.setDelayMs(delay_ms); };
    ASSERT_TRUE(cluster_.client_at(node).call<Arm>(us::ref<source>{key}, fill).wait().done());
  }
  void SetUp() override {
    cluster_.advance(2s);
    arm_at("a", "paid", 20'000);
    cluster_.advance(1s);
  }
  /// Cancels the timer at b, compacts the logs, and waits until the timer would be overdue.
  void cancel_and_wait() {
    cluster_.advance(1s);
    auto& client = cluster_.client_at("b");
    ASSERT_TRUE(client.call<Disarm>(us::ref<source>{"paid"}).wait().done());
    for (int i = 0; i < 400; ++i)
      client.call<Add>(us::ref<sink>{std::string(200, 'k') + std::to_string(i % 10)}).wait();
    cluster_.advance(30s);
  }
  std::uint64_t rings_at(const char* node, const char* key) {
    return cluster_.client_at(node).read(us::ref<source>{key}).wait().reply().getRings();
  }
  void expect_no_ring() {
    cluster_.advance(15s);
    ASSERT_TRUE(cluster_.advance_until([&] { return cluster_.replicas_agree(); }, 10s));
    for (const auto* node : {"a", "b", "c"}) EXPECT_EQ(rings_at(node, "paid"), 0u) << node;
    EXPECT_FALSE(cluster_.has_logged("out of touch")) << "the wait is no obstacle";
  }

  courier_cluster cluster_{options()};
};

TEST_P(Absence, RestartedReplicaFiresNoCancelledTimer) {
  ASSERT_TRUE(cluster_.node("a").stop());
  cancel_and_wait();
  cluster_.node("a").start();
  expect_no_ring();
  EXPECT_TRUE(cluster_.has_logged("a installed a snapshot"));
}

TEST_P(Absence, ReplicaWhoseLinksComeUpLateFiresNoCancelledTimer) {
  cluster_.node("a").crash();
  cancel_and_wait();
  cluster_.network().isolate_for({"a"}, 3s);
  cluster_.node("a").start();
  expect_no_ring();
}

TEST_P(Absence, ReplicaWaitsForPeersThatLoadTheirLogsSlowly) {
  cluster_.node("a").crash();
  cancel_and_wait();
  for (const auto* node : {"b", "c"}) {
    cluster_.node(node).crash();
    cluster_.node(node).start();
    cluster_.node(node).disk().hang();
  }
  cluster_.node("a").start();
  cluster_.advance(25s);
  for (const auto* node : {"b", "c"}) cluster_.node(node).disk().unhang();
  expect_no_ring();
}

TEST_P(Absence, PausedReplicaFiresNoCancelledTimer) {
  cluster_.node("a").pause();
  cancel_and_wait();
  cluster_.network().isolate_for({"a"}, 3s);
  cluster_.node("a").resume();
  expect_no_ring();
}

TEST_P(Absence, ReplicaWhoseDiskWasFullFiresNoCancelledTimer) {
  auto& disk = cluster_.node("a").disk();
  disk.capacity(disk.used_bytes());
  for (int i = 0; i < 200; ++i)
    cluster_.client_at("b").call<Add>(us::ref<sink>{std::string(200, 'f')}).wait();
  cancel_and_wait();
  disk.heal();
  expect_no_ring();
}

TEST_P(Absence, ReplicaThatReachesNoPeerFiresItsTimersAfterAWait) {
  for (const auto* node : {"a", "b", "c"}) cluster_.node(node).crash();
  cluster_.advance(30s);
  cluster_.node("a").start();
  cluster_.advance(2s);
  arm_at("a", "new", 1);  // The replica serves clients meanwhile.
  EXPECT_EQ(rings_at("a", "paid"), 0u);
  cluster_.advance(12s);
  EXPECT_EQ(rings_at("a", "paid"), 1u);
}

TEST_P(Absence, LaterWritesDoNotProlongTheWait) {
  cluster_.node("a").crash();
  cancel_and_wait();
  cluster_.network().set_delay(20ms, 20ms);
  cluster_.run_every(5ms, [this] {
    (void)cluster_.client_at("b").call<Add>(us::ref<sink>{"busy"});
    return true;
  });
  cluster_.node("a").start();
  cluster_.advance(8s);
  cluster_.node("c").crash();
  cluster_.network().isolate({"a"});
  cluster_.advance(2s);
  arm_at("a", "new", 1);
  cluster_.advance(5s);
  EXPECT_EQ(rings_at("a", "new"), 1u);
}

INSTANTIATE_TEST_SUITE_P(SeveralWriters, Absence,
                         testing::Values(us::replication_pattern::leader_leader,
                                         us::replication_pattern::leaderless));

}  // namespace
}  // namespace courier
