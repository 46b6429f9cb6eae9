// Tests the window of snapshot transfers, and the catch-up over long links under each pattern.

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

}  // namespace
}  // namespace understudy
