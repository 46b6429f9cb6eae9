// Tests the window of snapshot transfers, and under each pattern the catch-up over long links and
// the turns for writing snapshots.

#include <understudy/testing.hpp>

#include "actors/replication/replica/snapshots/transfer_window.hpp"
#include "tests/support/record_counter.hpp"

#include <gtest/gtest.h>

#include "messages/snapshot.capnp.h"
#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

TEST(TransferWindow, FillsAnyLinkAndKeepsItsQueueShort) {
  constexpr int chunks = 2000;
  constexpr auto round_trip = 80ms;
  for (const auto chunk_time : {2ms, 40ms, 100ms, 1000ms}) {
    transfer_window window;
    time_point now{}, link_free_at{};
    window.on_acknowledged(0, now - round_trip, now);
    std::deque<std::pair<time_point, time_point>> inflight;  // The times of a chunk and its reply.
    for (int i = 0; i < chunks; ++i) {
      while (window.is_open(inflight.size())) {
        ASSERT_LE(link_free_at - now, 2 * round_trip) << chunk_time.count();
        link_free_at = std::max(link_free_at, now) + chunk_time;
        inflight.emplace_back(now, link_free_at + round_trip);
      }
      now = inflight.front().second;
      window.on_acknowledged(1, inflight.front().first, now);
      inflight.pop_front();
    }
    EXPECT_LT(now - time_point{}, chunks * chunk_time * 5 / 4) << chunk_time.count();
  }
}

TEST(TransferWindow, HoldsOnlyOneChunkWhenMemoryIsScarce) {
  const auto account = std::make_shared<memory_account>(256u << 20);
  memory_claim transfer{account, memory_use::links}, queue{account, memory_use::links};
  transfer.set(1);
  EXPECT_TRUE(has_room_for_chunk(transfer));
  queue.set(queue.limit());
  EXPECT_FALSE(has_room_for_chunk(transfer));
  transfer.set(0);
  EXPECT_TRUE(has_room_for_chunk(transfer));
}

/// Node c lacks 8 MiB of records, and starts behind round trips of 80 ms.
class DistantReplica : public testing::TestWithParam<replication_pattern> {
 protected:
  void SetUp() override {
    cluster.advance(5s);
    cluster.node("c").kill();
    cluster.advance(5s);
    for (int i = 0; i < 256; ++i) ASSERT_TRUE(write(std::to_string(i) + std::string(32'768, 'x')));
    cluster.advance(2s);
    cluster.network().set_delay(40ms, 40ms);
    cluster.network().set_observer([this](const sim::frame_event& sent) {
      if (sent.type == capnp::typeId<message::SnapshotChunk>() && sent.bytes > 500)
        chunk_times.push_back(cluster.now());
    });
    cluster.node("c").start();
  }
  bool write(const std::string& name) {
    const auto fill = [name](auto request) { request.setName(name); };
    return cluster.client_at("a").call<counter::Add, counter::Total>(fill).wait().done();
  }
  bool catches_up() {
    cluster.advance(5s);
    return cluster.advance_until([this] { return cluster.replicas_agree(); }, 60s);
  }

  std::vector<duration> chunk_times;
  simulated_cluster cluster{{.seed = test_seed(),
                             .timing = *timing::profile("lan"),
                             .replication = GetParam(),
                             .configure =
                                 [](cluster_config& config) {
                                   config.log.segment_bytes = config.log.snapshot_bytes =
                                       config.log.retain_bytes = 1u << 20;
                                 }},
                            record_counter_service};
};

TEST_P(DistantReplica, ReceivesSeveralChunksPerRoundTripWhileClientsWrite) {
  for (int i = 0; i < 50; ++i, cluster.advance(50ms)) EXPECT_TRUE(write("small"));
  ASSERT_TRUE(catches_up());
  ASSERT_GE(chunk_times.size(), 10u);
  EXPECT_LT((chunk_times.back() - chunk_times.front()) / 80ms, std::ssize(chunk_times) / 2);
}

TEST_P(DistantReplica, ResumesAfterLostChunksAndARestart) {
  cluster.network().set_loss(0.1);
  cluster.network().set_duplication(0.2);
  ASSERT_TRUE(cluster.advance_until([this] { return chunk_times.size() >= 10; }, 30s));
  cluster.node("c").crash();
  cluster.node("c").start();
  EXPECT_TRUE(catches_up()) << cluster.describe_divergence();
}

INSTANTIATE_TEST_SUITE_P(Patterns, DistantReplica,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

/// The records take 1 MiB, and a snapshot takes an eighth of the time between two snapshots.
class SnapshotTurns : public testing::TestWithParam<replication_pattern> {
 protected:
  struct snapshot {
    std::string node;
    duration began, ended;
  };

  /// Writes steadily at node a. Recognizes the chunks of a snapshot by the growth of the disks.
  void run_load(duration length) {
    for (const auto end = cluster.now() + length; cluster.now() < end;) {
      std::map<std::string, std::uint64_t> before;
      for (const auto& name : cluster.nodes()) before[name] = used_bytes_at(name);
      const auto key = std::to_string(++writes % 128) + std::string(8192, 'x');
      (void)cluster.client_at("a").call<counter::Add, counter::Total>(
          [key](auto request) { request.setName(key); });
      cluster.advance(64ms);
      for (const auto& name : cluster.nodes())
        if (used_bytes_at(name) > before[name] + (200u << 10)) on_chunk(name);
    }
  }
  std::uint64_t used_bytes_at(const std::string& name) {
    return cluster.node(name).disk().used_bytes();
  }
  void on_chunk(const std::string& name) {
    const auto now = cluster.now();
    for (auto& each : snapshots)
      if (each.node == name && now - each.ended < 1s) return void(each.ended = now);
    snapshots.push_back({name, now, now});
  }
  std::size_t overlapping() const {
    return static_cast<std::size_t>(std::ranges::count_if(snapshots, [this](const snapshot& x) {
      return std::ranges::any_of(snapshots, [&](const snapshot& y) {
        return x.node != y.node && x.began < y.ended && y.began < x.ended;
      });
    }));
  }

  std::uint64_t writes = 0;
  std::vector<snapshot> snapshots;
  simulated_cluster cluster{{.seed = test_seed(),
                             .timing = *timing::profile("lan"),
                             .replication = GetParam(),
                             .configure =
                                 [](cluster_config& config) {
                                   config.log.segment_bytes = 64u << 10;
                                   config.log.snapshot_bytes = config.log.retain_bytes = 1u << 20;
                                   config.log.snapshot_rate = 1u << 20;
                                 }},
                            record_counter_service};
};

TEST_P(SnapshotTurns, RarelyOverlapOverManyRoundsAndRestarts) {
  cluster.advance(5s);
  run_load(80s);
  for (const auto* name : {"b", "c", "a"}) {
    cluster.node(name).kill();
    if (name != std::string{"a"})
      run_load(20s);  // The replica returns through a snapshot transfer.
    cluster.node(name).start();
    run_load(40s);
  }
  std::cout << overlapping() << " of " << snapshots.size() << " snapshots overlap\n";
  EXPECT_GE(snapshots.size(), 65u);
  EXPECT_LE(overlapping() * 10, snapshots.size());
}

INSTANTIATE_TEST_SUITE_P(Patterns, SnapshotTurns,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

}  // namespace
}  // namespace understudy
