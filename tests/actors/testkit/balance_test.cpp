// Tests leader balancing in a simulated cluster: the leaders of the partitions are spread evenly
// over the nodes, without unnecessary leadership transfers.
#include <understudy/testing.hpp>

#include "tests/support/record_counter.hpp"

#include <map>

namespace understudy {
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t balanced_partitions = 8;

simulated_cluster eight_on_three() {
  return simulated_cluster{{.seed = test_seed(), .partitions = balanced_partitions},
                           record_counter_service()};
}

std::map<std::string, int> leader_counts(const simulated_cluster& cluster) {
  std::map<std::string, int> count;
  for (std::uint32_t i = 0; i < balanced_partitions; ++i) ++count[cluster.leader(i)];
  return count;
}

/// Returns true if the three nodes lead at least two of the eight partitions each.
bool balanced(const simulated_cluster& cluster) {
  const auto count = leader_counts(cluster);
  if (count.size() != 3 || count.contains("")) return false;
  return std::ranges::all_of(count, [](const auto& each) { return each.second >= 2; });
}

std::vector<epoch> epochs(const simulated_cluster& cluster) {
  std::vector<epoch> all;
  for (std::uint32_t i = 0; i < balanced_partitions; ++i)
    all.push_back(cluster.latest_leadership(i)->epoch);
  return all;
}

TEST(Balance, IsReachedAtFirstStartAndStaysStable) {
  auto cluster = eight_on_three();
  ASSERT_TRUE(cluster.wait_for_leader());
  EXPECT_TRUE(balanced(cluster)) << "the first elections must already be balanced";
  const auto before = epochs(cluster);
  cluster.advance(2min);
  EXPECT_EQ(epochs(cluster), before);
}

TEST(Balance, IsRestoredWhenANodeReturns) {
  auto cluster = eight_on_three();
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  cluster.node("b").crash();
  cluster.advance(5s);
  EXPECT_EQ(leader_counts(cluster).size(), 2u) << "b leads nothing";
  cluster.node("b").start();
  EXPECT_TRUE(cluster.advance_until([&] { return balanced(cluster); }, 30s));
  cluster.advance(10s);
  EXPECT_TRUE(balanced(cluster));
  const auto before = epochs(cluster);
  cluster.advance(2min);
  EXPECT_EQ(epochs(cluster), before);
}

// Leadership does not move to a flapping node.
TEST(Balance, IgnoresAFlappingNode) {
  auto cluster = eight_on_three();
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  cluster.node("b").crash();
  cluster.advance(10s);
  const auto before = epochs(cluster);
  for (int i = 0; i < 10; ++i) {
    cluster.node("b").start();
    cluster.advance(1s);
    cluster.node("b").crash();
    cluster.advance(1s);
  }
  EXPECT_EQ(epochs(cluster), before);
}

TEST(Balance, KeepsALeaderThatAnOperatorChose) {
  auto cluster = eight_on_three();
  ASSERT_TRUE(cluster.wait_for_leader());
  cluster.advance(1s);
  const auto usual = cluster.leader(4);
  const std::string chosen = usual == "a" ? "b" : "a";
  cluster.request_leadership_transfer(chosen, 4);
  ASSERT_TRUE(cluster.advance_until([&] { return cluster.leader(4) == chosen; }, 5s));
  cluster.advance(1min);
  EXPECT_EQ(cluster.leader(4), chosen);
  cluster.node(chosen).crash();
  cluster.advance(2s);
  cluster.node(chosen).start();
  EXPECT_TRUE(cluster.advance_until([&] { return cluster.leader(4) == usual; }, 30s))
      << "the operator's choice ends when the chosen node fails";
}

}  // namespace
}  // namespace understudy
