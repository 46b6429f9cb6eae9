// Unit tests for `target_table`, which selects an instance by its state, ejection and drain.
#include "actors/failover/active_active/balancer/targets.hpp"

#include <gtest/gtest.h>

#include <set>

namespace understudy {
namespace {

using namespace std::chrono_literals;

constexpr time_point targets_start{1h};

class deterministic_random final : public random_source {
 public:
  std::uint64_t next() override { return (value_ += 0x9e3779b97f4a7c15) >> 7; }
  std::uint64_t secret() override { return next(); }

 private:
  std::uint64_t value_ = 0;
};

class Targets : public testing::Test {
 protected:
  using set = std::set<std::uint64_t>;

  Targets() {
    table.set_nodes({{{1}, "a"}, {{2}, "b"}, {{3}, "c"}});
    for (auto& each : table.all()) each.set_state(instance_state::running, targets_start);
  }

  target& at(std::uint64_t node) { return *table.find({node}); }
  set chosen(const std::vector<node_id>& excluded = {}) {
    set all;
    for (int i = 0; i < 50; ++i)
      if (const auto* each = table.choose(targets_start, random, excluded))
        all.insert(each->node.value);
    return all;
  }

  target_table table;
  deterministic_random random;
};

TEST_F(Targets, AreAllChosenWhenHealthy) {
  EXPECT_EQ(chosen(), (set{1, 2, 3}));
}

TEST_F(Targets, AreNeverChosenUnlessTheyRun) {
  at(1).set_state(instance_state::unreachable, targets_start);
  at(2).set_state(instance_state::starting, targets_start);
  EXPECT_EQ(chosen(), (set{3}));
  at(3).set_state(instance_state::down, targets_start);
  EXPECT_EQ(chosen(), set{});
}

TEST_F(Targets, AreAvoidedWhileTheyHoldMoreCalls) {
  auto in_flight = at(1).load;
  EXPECT_EQ(chosen(), (set{2, 3}));
  in_flight.reset();
  EXPECT_EQ(chosen(), (set{1, 2, 3}));
}

TEST_F(Targets, StartSlowlyWhenTheyReturn) {
  at(1).set_state(instance_state::down, targets_start);
  at(1).set_state(instance_state::running, targets_start);
  EXPECT_EQ(chosen(), (set{2, 3}));
}

TEST_F(Targets, AreChosenLastWhileTheirNodeIsDrained) {
  const auto draining = node_membership::draining;
  table.set_nodes({{.id = {1}, .name = "a", .membership = draining}, {{2}, "b"}, {{3}, "c"}});
  EXPECT_EQ(chosen(), (set{2, 3}));
  EXPECT_EQ(chosen({{2}, {3}}), (set{1}));
}

TEST_F(Targets, AreChosenLastIfTheirRepliesWouldComeTooLate) {
  at(2).is_too_far = true;
  at(3).is_too_far = true;
  EXPECT_EQ(chosen(), (set{1}));
  EXPECT_EQ(chosen({{1}}), (set{2, 3}));
}

TEST_F(Targets, KeepTheirStateWhenNodesLeaveAndJoin) {
  table.set_nodes({{{2}, "b"}, {{3}, "c"}, {{4}, "d"}});
  EXPECT_EQ(table.find({1}), nullptr);
  EXPECT_EQ(chosen(), (set{2, 3}));
}

TEST_F(Targets, AreEjectedAfterConsecutiveFailuresUpToLimit) {
  for (unsigned i = 1; i < target_health::failures_max; ++i)
    EXPECT_FALSE(table.record_failure(at(1), targets_start));
  EXPECT_TRUE(table.record_failure(at(1), targets_start));
  EXPECT_EQ(chosen(), (set{2, 3}));
  for (unsigned i = 0; i < target_health::failures_max; ++i)
    EXPECT_FALSE(table.record_failure(at(2), targets_start))
        << "two of three would be more than half";
  EXPECT_EQ(chosen(), (set{2, 3}));
  EXPECT_EQ(chosen({{2}, {3}}), (set{1})) << "an ejected target is the last resort";
}

}  // namespace
}  // namespace understudy
