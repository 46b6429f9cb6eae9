// Records whose siblings together exceed the largest frame of a link.
#include "tests/actors/replication/leader_leader/cluster_fixture.hpp"

namespace understudy::leader_leader {
namespace {

using namespace std::chrono_literals;

/// Returns a service in which Add stores a record of `amount` bytes, and Get returns the size.
service blobs() {
  service s{"counter"};
  s.last_write_wins<counter::Get>();
  s.on<counter::Add, counter::Total>(
      [](counter::Add::Reader add) { return add.getName(); },
      [](record<counter::Get>& blob, counter::Add::Reader add, counter::Total::Builder) {
        blob.reset().setName(std::string(static_cast<std::size_t>(add.getAmount()), 'x'));
      });
  s.on<counter::Get, counter::Total>(
      [](counter::Get::Reader get) { return get.getName(); },
      [](record<counter::Get>& blob, counter::Get::Reader, counter::Total::Builder reply) {
        blob.read_only();
        reply.setValue(static_cast<std::int64_t>(blob.read().getName().size()));
      });
  return s;
}

constexpr std::int64_t sibling_bytes = 900'000;

/// Creates two siblings while c is down, and compacts the logs, so that c needs a snapshot.
void create_siblings(simulated_cluster& cluster) {
  ASSERT_TRUE(all_lead(cluster));
  cluster.node("c").crash();
  cluster.network().split({"a"}, {"b"});
  for (const auto* node : {"a", "b"}) add_now(cluster, node, "report", sibling_bytes);
  cluster.network().heal();
  for (int i = 0; i < 8; ++i) {
    cluster.advance(500ms);
    add_now(cluster, "a", "filler", 300'000);
  }
}

/// Stands in for the frame limit of a link, which would make the test slow at its real size.
void block_frames_above(simulated_cluster& cluster, double bytes, duration length) {
  cluster.network().start_burst(fault_kind::hold_large, bytes, length);
}

TEST(LeaderLeaderLargeRecords, SiblingsBeyondAFrameAreTransferredAndRestored) {
  simulated_cluster cluster{leaders(3, test_seed()), blobs};
  create_siblings(cluster);
  block_frames_above(cluster, 1.5 * sibling_bytes, 1h);
  cluster.network().set_loss(0.05);
  cluster.network().set_duplication(0.3);
  cluster.node("a").restart();
  cluster.node("c").start();
  cluster.advance(20s);
  ASSERT_TRUE(agree(cluster, 0s));
  cluster.node("c").restart();
  cluster.advance(5s);
  for (const auto* node : {"a", "c"}) EXPECT_EQ(value_at(cluster, node, "report"), sibling_bytes);
}

TEST(LeaderLeaderLargeRecords, AStalledTransferIsReported) {
  simulated_cluster cluster{leaders(3, test_seed()), blobs};
  create_siblings(cluster);
  block_frames_above(cluster, 10'000, 12s);
  cluster.node("c").start();
  const auto& timeline = cluster.world().timeline();
  cluster.advance(11s);
  EXPECT_GT(timeline.count("c cannot fetch the snapshot"), 0u);
  cluster.advance(20s);
  EXPECT_TRUE(agree(cluster, 0s));
}

}  // namespace
}  // namespace understudy::leader_leader
