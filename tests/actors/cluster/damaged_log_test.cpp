// Tests whole nodes whose change logs have lost records, with every pattern that has change logs.
#include <understudy/testing.hpp>

#include "runtime/storage/log/recovery.hpp"
#include "tests/support/record_counter.hpp"

#include <gmock/gmock.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

using namespace std::chrono_literals;

/// The log of a stopped or running node, and the ways to damage it.
class log_on_disk {
 public:
  log_on_disk(sim::disk_image& image, std::string directory)
      : disk_(sim::make_disk_port(std::make_shared<sim::disk_access>(image))),
        image_(image),
        directory_(std::move(directory)),
        segments_(scan_log(*disk_, directory_)->segments) {}

  std::size_t segment_count() const { return segments_.size(); }
  void cut_newest() { resize_newest({segments_.back().content.end / 2}); }
  void empty_newest() { resize_newest({0}); }
  void zero_newest_tail() {
    resize_newest({segments_.back().content.last_group_offset, segments_.back().size});
  }
  void delete_newest() { remove(segments_.back().name.text()); }
  void delete_middle() { remove(segments_.at(1).name.text()); }
  void delete_oldest() { remove(segments_.front().name.text()); }
  void delete_all() {
    for (const auto& name : image_.list(directory_)) remove(name);
  }
  void flip_oldest() {
    ASSERT_TRUE(image_.corrupt_byte(path_in(directory_, segments_.front().name), 500));
  }

 private:
  void resize_newest(std::initializer_list<std::uint64_t> sizes) {
    auto file = disk_->open(path_in(directory_, segments_.back().name), open_mode::read_write);
    for (const auto size : sizes) ASSERT_TRUE((*file)->truncate(size) && (*file)->sync());
  }
  void remove(const std::string& name) {
    ASSERT_TRUE(disk_->remove(directory_ + "/" + name) && disk_->sync_directory(directory_));
  }

  std::shared_ptr<disk> disk_;
  sim::disk_image& image_;
  std::string directory_;
  std::vector<recovered_segment> segments_;
};

using log_damage = void (log_on_disk::*)();
const std::map<std::string, log_damage> log_damages{{"cut", &log_on_disk::cut_newest},
                                                    {"emptied", &log_on_disk::empty_newest},
                                                    {"zeroed", &log_on_disk::zero_newest_tail},
                                                    {"newest deleted", &log_on_disk::delete_newest},
                                                    {"middle deleted", &log_on_disk::delete_middle},
                                                    {"oldest deleted", &log_on_disk::delete_oldest},
                                                    {"all deleted", &log_on_disk::delete_all}};

/// A cluster whose logs have small segments, and counters that are each written once.
class cluster_with_small_segments : public simulated_cluster {
 public:
  cluster_with_small_segments(replication_pattern pattern, std::size_t nodes,
                              std::uint64_t snapshot_bytes = 64u << 20)
      : simulated_cluster({.nodes = nodes,
                           .seed = test_seed(),
                           .replication = pattern,
                           .acknowledge = acknowledgement::quorum,
                           .configure =
                               [snapshot_bytes](cluster_config& config) {
                                 config.log.segment_bytes = 16384;
                                 config.log.snapshot_bytes = snapshot_bytes;
                               }},
                          record_counter_service) {
    advance(2s);
  }

  void write(int count) {
    for (const auto end = written_ + count; written_ < end; ++written_) {
      const auto call = client_at("a").call<counter::Add, counter::Total>([this](auto add) {
        add.setName(name_of(written_));
        add.setAmount(1);
      });
      ASSERT_TRUE(call.wait().done()) << call.error_message();
    }
  }
  /// Returns how many reads through `reader` found their write, and how many missed it.
  std::pair<int, int> read_all(const std::string& reader) {
    std::vector<call_result<counter::Total>> calls;
    for (int i = 0; i < written_; ++i)
      calls.push_back(client_at(reader).call<counter::Get, counter::Total>(
          [i](auto get) { get.setName(name_of(i)); }));
    std::pair<int, int> counts;
    for (const auto& call : calls)
      if (call.wait().done()) ++(call.reply().getValue() == 1 ? counts.first : counts.second);
    return counts;
  }
  void expect_all_writes() {
    advance(10s);
    for (const auto& name : nodes()) EXPECT_EQ(read_all(name), std::pair(written_, 0)) << name;
  }
  std::string log_directory() {
    for (const auto& name : node("a").disk().list("counter"))
      if (node("a").disk().is_directory("counter/" + name + "/log"))
        return "counter/" + name + "/log";
    return "counter/log";
  }
  log_on_disk log_of(const std::string& name) { return {node(name).disk(), log_directory()}; }

 private:
  static std::string name_of(int number) { return std::to_string(number) + std::string(500, '.'); }

  int written_ = 0;
};

class ClusterWithDamagedLog : public testing::TestWithParam<replication_pattern> {};

// Nodes b and c are a majority, but only a still has all writes (nats-io/nats-server#7567).
TEST_P(ClusterWithDamagedLog, WaitsForTheReplicaThatHasTheLostEntries) {
  for (const auto& [name, damage] : log_damages)
    for (const bool is_killed : {true, false}) {
      SCOPED_TRACE(name + (is_killed ? " after a kill" : " after a stop"));
      cluster_with_small_segments cluster{GetParam(), 3};
      ASSERT_TRUE(cluster.node("c").stop());
      cluster.write(70);
      cluster.node("a").kill();
      if (is_killed) cluster.node("b").kill();
      ASSERT_TRUE(is_killed || cluster.node("b").stop());
      ASSERT_GE(cluster.log_of("b").segment_count(), 3u);
      (cluster.log_of("b").*damage)();
      for (const auto* node : {"b", "c"}) cluster.node(node).start();
      cluster.advance(10s);
      // A leader-leader read promises no freshness.
      if (GetParam() != replication_pattern::leader_leader) {
        EXPECT_EQ(cluster.read_all("c").second, 0);
      }
      cluster.node("a").start();
      cluster.expect_all_writes();
    }
}

TEST_P(ClusterWithDamagedLog, RestartsWithAMajorityAfterAPowerFailure) {
  cluster_with_small_segments cluster{GetParam(), 3};
  for (int outage = 1; outage <= 5; ++outage) {
    cluster.write(15);
    for (const auto& name : cluster.nodes()) cluster.node(name).crash();
    for (const auto* name : {"a", "b"}) cluster.node(name).start();
    cluster.advance(5s);
    EXPECT_EQ(cluster.read_all("a"), std::pair(15 * outage, 0));
    cluster.node("c").start();
  }
}

TEST_P(ClusterWithDamagedLog, RepairsTheLogOfARunningNode) {
  for (const auto* name : {"cut", "emptied", "zeroed", "newest deleted", "all deleted"}) {
    SCOPED_TRACE(name);
    cluster_with_small_segments cluster{GetParam(), 3};
    cluster.write(40);
    cluster.advance(2s);
    (cluster.log_of("b").*log_damages.at(name))();
    cluster.write(2);
    cluster.expect_all_writes();
    // Without node a, the quorum needs node b, whose disk must be whole again.
    for (const auto& node : cluster.nodes()) cluster.node(node).kill();
    for (const auto* node : {"b", "c"}) cluster.node(node).start();
    cluster.advance(5s);
    EXPECT_EQ(cluster.read_all("b"), std::pair(42, 0));
  }
}

TEST_P(ClusterWithDamagedLog, DoesNotServeFromItsOnlyReplica) {
  for (const auto& [name, damage] : log_damages) {
    SCOPED_TRACE(name);
    cluster_with_small_segments cluster{GetParam(), 1};
    cluster.write(70);
    cluster.node("a").kill();
    (cluster.log_of("a").*damage)();
    for (int start = 0; start < 2; ++start) {
      cluster.node("a").restart();
      cluster.advance(5s);
      EXPECT_EQ(cluster.read_all("a"), std::pair(0, 0));
    }
  }
}

TEST_P(ClusterWithDamagedLog, DoesNotStartEmptyAfterAllLogsWereDeleted) {
  cluster_with_small_segments cluster{GetParam(), 3};
  cluster.write(5);
  for (const auto& name : cluster.nodes()) cluster.node(name).kill();
  for (const auto& name : cluster.nodes()) cluster.log_of(name).delete_all();
  for (const auto& name : cluster.nodes()) cluster.node(name).start();
  cluster.advance(5s);
  EXPECT_EQ(cluster.read_all("a"), std::pair(0, 0));
  for (const auto& name : cluster.nodes()) cluster.node(name).restart();
  cluster.advance(5s);
  EXPECT_EQ(cluster.read_all("a"), std::pair(0, 0)) << "the new logs must not hide the loss";
}

TEST_P(ClusterWithDamagedLog, LosesNothingWithLogThatASnapshotCovers) {
  for (const std::size_t nodes : {1, 3})
    for (const auto damage :
         {&log_on_disk::flip_oldest, &log_on_disk::delete_oldest, &log_on_disk::delete_middle}) {
      cluster_with_small_segments cluster{GetParam(), nodes, 50'000};
      cluster.write(150);
      cluster.advance(5s);
      for (const auto& name : cluster.nodes()) {
        cluster.node(name).kill();
        (cluster.log_of(name).*damage)();
      }
      for (const auto& name : cluster.nodes()) cluster.node(name).start();
      cluster.expect_all_writes();
      for (const auto& name : cluster.nodes())
        EXPECT_FALSE(cluster.node(name).disk().is_directory(cluster.log_directory() + ".damaged"));
    }
}

INSTANTIATE_TEST_SUITE_P(Patterns, ClusterWithDamagedLog,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

}  // namespace
}  // namespace understudy
