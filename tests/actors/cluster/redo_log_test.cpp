// Tests the redo log in whole nodes, with every pattern that has change logs.
#include <understudy/simulated_cluster.hpp>

#include "runtime/storage/redo/redo_file.hpp"
#include "tests/support/record_counter.hpp"

#include <gtest/gtest.h>

#include "tests/support/record_counter.capnp.h"

namespace understudy {
namespace {

class ClusterWithRedoLogs : public testing::TestWithParam<replication_pattern> {
 protected:
  static constexpr int counter_count = 24;

  static cluster_options options() {
    cluster_options made;
    made.partitions = 8;
    made.replication = GetParam();
    made.acknowledge = acknowledgement::quorum;
    return made;
  }

  /// Adds 1 to every counter at once, and waits for the acknowledgements.
  void increment_all() {
    std::vector<call_result<counter::Total>> calls;
    for (int i = 0; i < counter_count; ++i)
      calls.push_back(cluster_.client_at("a").call<counter::Add, counter::Total>([i](auto add) {
        add.setName(std::to_string(i));
        add.setAmount(1);
      }));
    for (auto& call : calls) ASSERT_TRUE(call.wait().done()) << call.error_message();
    ++acknowledged_;
  }
  bool all_nodes_have_a_redo() {
    return std::ranges::all_of(cluster_.nodes(), [this](const std::string& name) {
      return cluster_.node(name).disk().list(redo_directory).size() == 2;
    });
  }
  void write_through_the_redo_logs() {
    for (int i = 0; i < 200 && !all_nodes_have_a_redo(); ++i) increment_all();
    ASSERT_TRUE(all_nodes_have_a_redo());
    for (int i = 0; i < 10; ++i) increment_all();
  }
  void expect_acknowledged_totals() {
    for (int i = 0; i < counter_count; ++i) {
      auto total = cluster_.client_at("b").call<counter::Get, counter::Total>(
          [i](auto get) { get.setName(std::to_string(i)); });
      ASSERT_TRUE(total.wait().done()) << total.error_message();
      EXPECT_EQ(total.reply().getValue(), acknowledged_) << "counter " << i;
    }
  }

  simulated_cluster cluster_{options(), record_counter_service};
  std::int64_t acknowledged_ = 0;
};

TEST_P(ClusterWithRedoLogs, KeepsAcknowledgedWritesWhenAllNodesLosePower) {
  for (int outage = 0; outage < 2; ++outage) {
    write_through_the_redo_logs();
    for (const auto& name : cluster_.nodes()) cluster_.node(name).crash();
    for (const auto& name : cluster_.nodes()) cluster_.node(name).start();
    cluster_.advance(std::chrono::seconds{2});
    expect_acknowledged_totals();
  }
}

TEST_P(ClusterWithRedoLogs, NeedsNoRedoLogAfterAnOrderlyStop) {
  write_through_the_redo_logs();
  for (const auto& name : cluster_.nodes()) cluster_.node(name).request_stop();
  cluster_.advance(std::chrono::seconds{20});
  for (const auto& name : cluster_.nodes()) {
    auto& disk = cluster_.node(name).disk();
    for (const auto& file : disk.list(redo_directory))
      ASSERT_TRUE(disk.remove(std::string{redo_directory} + "/" + file));
    disk.sync_directory(redo_directory);
    disk.lose_unsynced();
    cluster_.node(name).start();
  }
  cluster_.advance(std::chrono::seconds{2});
  expect_acknowledged_totals();
}

INSTANTIATE_TEST_SUITE_P(Patterns, ClusterWithRedoLogs,
                         testing::Values(replication_pattern::leader_follower,
                                         replication_pattern::leader_leader,
                                         replication_pattern::leaderless));

}  // namespace
}  // namespace understudy
