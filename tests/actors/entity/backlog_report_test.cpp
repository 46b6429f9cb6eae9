// Tests what a node tells its peers about its backlogs.
#include <understudy/config.hpp>
#include <understudy/testing.hpp>

#include "actors/entity/entity_host.hpp"
#include "actors/entity/work/outbox.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_limit.hpp"
#include "runtime/simulation/sim_node.hpp"

#include <gtest/gtest.h>

#include "tests/actors/entity/natural.capnp.h"

namespace understudy::entities {
namespace backlog_reports {
namespace {

using namespace std::chrono_literals;

struct exporter : entity<natural::Profile> {
  using requests = list<natural::Erase>;
  void on(natural::Erase::Reader) { erase(); }
};

class BacklogReport : public testing::Test {
 protected:
  static constexpr std::uint32_t partitions = 12;

  static app program() {
    service exports{"exports"};
    exports.add<exporter>("exporter");
    return {.name = "reports", .services = {exports}};
  }

  static void limit_memory(cluster_config& config) {
    for (auto& each : config.nodes) each.memory_max = 16U << 20;
  }

  /// Returns a partition that node a leads if `is_led`, and otherwise one that it follows.
  std::uint32_t partition_of_a(bool is_led) {
    const auto& node = *cluster_.node("a").context();
    for (std::uint32_t i = 0; i < partitions; ++i) {
      const auto leader = node.observed->leaders.find(replica_key("exports", {i, partitions}));
      if ((leader.leader == node.id) == is_led) return i;
    }
    throw std::runtime_error{"node a leads all partitions, or none"};
  }

  /// Makes node a alone count a dead letter in `partition` that takes the share, divided by
  /// `divisor`.
  void fill(std::uint32_t partition, unsigned divisor) {
    const auto& host = *cluster_.node("a").context()->entity_host;
    const auto letter = serialize<message::StoredMessage>([&](auto sent) {
      set_address(sent.initReceiver(), {"exports", "exporter"}, "hot");
      sent.initBody(static_cast<unsigned>(host.backlog_share() / divisor));
    });
    (void)host.find_service("exports")->index.update(partition, {partition, section::dead, "1"},
                                                     letter, /*get=*/{});
    cluster_.advance(1s);
  }

  bool is_full_for_b() { return cluster_.node("b").context()->observed->backlogs.is_any_full(); }

  simulated_cluster cluster_{
      {.seed = test_seed(), .partitions = partitions, .configure = limit_memory}, program()};
};

TEST_F(BacklogReport, LeavesOutAFollowerThatWasLeftBehind) {
  cluster_.advance(30s);
  const auto led = partition_of_a(/*is_led=*/true);
  fill(partition_of_a(/*is_led=*/false), /*divisor=*/1);
  fill(led, /*divisor=*/8);
  EXPECT_FALSE(is_full_for_b());

  fill(led, /*divisor=*/1);
  EXPECT_TRUE(is_full_for_b());
}

TEST_F(BacklogReport, UsesTheShareOfTheSmallestNode) {
  simulated_cluster unequal{{.seed = test_seed()}, program()};
  sim::limit_memory(unequal.node("b"), /*record_bytes=*/1U << 20);
  unequal.advance(3s);
  const auto small_limit = unequal.node("b").context()->memory->report().limit;
  EXPECT_LT(small_limit, unequal.node("a").context()->memory->report().limit);
  EXPECT_EQ(unequal.node("a").context()->entity_host->backlog_share(), backlog_share(small_limit));
}

}  // namespace
}  // namespace backlog_reports
}  // namespace understudy::entities
