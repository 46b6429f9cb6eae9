// Unit tests for `target_table`, which selects the router's target by health, ejection and drain
// state.
#include "actors/failover/active_active/router/targets.hpp"

#include <gtest/gtest.h>

#include <set>

namespace understudy {
namespace {

using namespace std::chrono_literals;
using tier = target_table::tier;

constexpr time_point targets_start{1h};

class deterministic_random final : public random_source {
 public:
  std::uint64_t next() override { return (value_ += 0x9e3779b97f4a7c15) >> 7; }

 private:
  std::uint64_t value_ = 0;
};

class Targets : public testing::Test {
 protected:
  target_table table{{{{1}, "a"}, {{2}, "b"}, {{3}, "c"}}};
  deterministic_random random;

  Targets() {
    for (std::size_t i = 0; i < table.size(); ++i) {
      table[i].session = {i + 1};
      table[i].ever_connected = true;
    }
  }

  std::set<std::size_t> chosen(const target_table::exclusion_filter& excluded = {},
                               tier least = tier::any) {
    std::set<std::size_t> all;
    for (int i = 0; i < 50; ++i)
      if (auto at = table.choose(targets_start, random, excluded, least)) all.insert(*at);
    return all;
  }
  using set = std::set<std::size_t>;
};

TEST_F(Targets, AreAllChosenWhenHealthy) {
  EXPECT_EQ(chosen(), (set{0, 1, 2}));
}

TEST_F(Targets, AreSkippedWhenDownOrDraining) {
  table[0].health.suspect();
  EXPECT_EQ(chosen(), (set{1, 2}));
  table[1].draining = true;
  EXPECT_EQ(chosen(), (set{2}));
}

TEST_F(Targets, AreChosenLastWhileTheirNodeIsDrained) {
  const auto draining = node_membership::draining;
  EXPECT_TRUE(
      table.set_nodes({{.id = {1}, .name = "a", .membership = draining}, {{2}, "b"}, {{3}, "c"}})
          .empty());
  EXPECT_EQ(chosen(), (set{1, 2}));
  EXPECT_EQ(chosen([](std::size_t index) { return index != 0; }), (set{0}));
}

TEST_F(Targets, KeepTheirIndexesWhenNodesLeaveAndJoin) {
  table[0].in_flight[{7}] = {1};
  table[0].next_sequence = {8};
  EXPECT_EQ(table.set_nodes({{{2}, "b"}, {{3}, "c"}, {{4}, "d"}}), std::vector<std::size_t>{0});
  EXPECT_EQ(table.find({4}), 3u) << "a call still refers to the entry of a";
  EXPECT_EQ(chosen([](std::size_t index) { return index != 0; }), set{});
  table[0].in_flight.clear();
  EXPECT_TRUE(table.set_nodes({{{2}, "b"}, {{3}, "c"}, {{4}, "d"}, {{5}, "e"}}).empty());
  EXPECT_EQ(table.find({5}), 0u);
  EXPECT_EQ(table[0].next_sequence.value, 8u);
}

TEST_F(Targets, AreEjectedAfterConsecutiveFailuresUpToLimit) {
  for (unsigned i = 1; i < target_health::failures_max; ++i)
    EXPECT_FALSE(table.record_failure(0, targets_start));
  EXPECT_TRUE(table.record_failure(0, targets_start));
  EXPECT_EQ(chosen(), (set{1, 2}));
  for (unsigned i = 0; i < target_health::failures_max; ++i)
    EXPECT_FALSE(table.record_failure(1, targets_start)) << "two of three would be more than half";
  EXPECT_EQ(chosen(), (set{1, 2}));
}

TEST_F(Targets, AreAllUsedWhenNoneIsHealthy) {
  for (std::size_t i = 0; i < 3; ++i) table[i].health.suspect();
  EXPECT_EQ(chosen(), (set{0, 1, 2}));
  EXPECT_EQ(chosen({}, tier::healthy), (set{}));
  const auto not_first = [](std::size_t at) { return at == 0; };
  EXPECT_EQ(chosen(not_first), (set{1, 2}));
}

// The second selection excludes all targets, so no candidate of the first selection may be
// returned.
TEST_F(Targets, AreNotCarriedOverFromPreviousSelection) {
  EXPECT_EQ(chosen(), (set{0, 1, 2}));
  for (std::size_t i = 0; i < 3; ++i) table[i].health.suspect();
  EXPECT_EQ(chosen([](std::size_t) { return true; }), (set{}));
}

TEST_F(Targets, AreLastResortWhenDraining) {
  for (std::size_t i = 0; i < 3; ++i) table[i].draining = true;
  EXPECT_EQ(chosen(), (set{0, 1, 2}));
  table[0].draining = false;
  table[0].health.suspect();
  EXPECT_EQ(chosen(), (set{0}));
}

TEST_F(Targets, AreSkippedWithoutSession) {
  for (std::size_t i = 0; i < 3; ++i) table[i].session = {};
  EXPECT_EQ(chosen(), (set{}));
}

TEST_F(Targets, AreFoundByNodeId) {
  EXPECT_EQ(table.find({2}), 1u);
  EXPECT_EQ(table.find({9}), std::nullopt);
}

}  // namespace
}  // namespace understudy
