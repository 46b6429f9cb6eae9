// Unit tests for `health_table`, which combines the health check results of several DNS nodes by
// majority vote.
#include "actors/failover/active_active/dns/health_table.hpp"

#include <gtest/gtest.h>

namespace understudy::dns {
namespace {

using namespace std::chrono_literals;
constexpr auto up = check_state::up;
constexpr auto down = check_state::down;
constexpr auto unknown = check_state::unknown;

struct HealthTable : testing::Test {
  health_table view{1, 400ms};
  time_point now{1h};
  const node_id b{2};
  const node_id c{3};

  bool is_healthy() { return view.count_votes().front().is_healthy(); }
  void receive_vote(node_id from, check_state state, std::uint64_t sequence = 1) {
    view.merge(from, {1, sequence}, {state}, now);
  }
};

TEST_F(HealthTable, UsesLocalResultWithoutPeers) {
  EXPECT_TRUE(is_healthy());  // A target without votes counts as healthy.
  EXPECT_FALSE(view.count_votes().front().has_votes());
  view.set_local(0, down);
  EXPECT_FALSE(is_healthy());
  view.set_local(0, up);
  EXPECT_TRUE(is_healthy());
}

TEST_F(HealthTable, FollowsMajority) {
  view.set_local(0, down);  // This node's health checker is broken.
  receive_vote(b, up);
  receive_vote(c, up);
  EXPECT_TRUE(is_healthy());
  receive_vote(b, down, 2);
  EXPECT_FALSE(is_healthy());
}

TEST_F(HealthTable, TreatsTieAsHealthy) {
  view.set_local(0, down);
  receive_vote(b, up);
  EXPECT_TRUE(is_healthy());
  view.set_local(0, up);
  receive_vote(b, down, 2);
  EXPECT_TRUE(is_healthy());
}

TEST_F(HealthTable, IgnoresUnknownVotes) {
  receive_vote(b, down);
  EXPECT_FALSE(is_healthy());
  receive_vote(c, unknown);
  EXPECT_FALSE(is_healthy());
}

TEST_F(HealthTable, ExpiresVotesOfUnreachablePeers) {
  view.set_local(0, down);
  receive_vote(b, up);
  now += 399ms;
  EXPECT_FALSE(view.expire(now));
  now += 1ms;
  EXPECT_TRUE(view.expire(now));
  EXPECT_FALSE(is_healthy());
}

TEST_F(HealthTable, IgnoresStaleAndDuplicateReports) {
  EXPECT_TRUE(view.merge(b, {1, 5}, {down}, now));
  EXPECT_FALSE(view.merge(b, {1, 5}, {up}, now));
  EXPECT_FALSE(view.merge(b, {1, 4}, {up}, now));
  EXPECT_FALSE(is_healthy());
  EXPECT_TRUE(view.merge(b, {2, 1}, {up}, now));  // Node b has restarted.
  EXPECT_FALSE(view.merge(b, {1, 6}, {down}, now));
  EXPECT_TRUE(view.merge(b, {1'000, 1}, {down}, now));
  // Node b has restarted again, with its clock set back.
  EXPECT_TRUE(view.merge(b, {3, 1}, {up}, now));
  EXPECT_FALSE(view.merge(b, {1'000, 2}, {down}, now));
  EXPECT_TRUE(is_healthy());
}

TEST_F(HealthTable, AcceptsReportWithDifferentTargetCount) {
  EXPECT_TRUE(view.merge(b, {1, 1}, {}, now));
  EXPECT_TRUE(view.merge(c, {1, 1}, {down, down, down}, now));
  EXPECT_FALSE(is_healthy());
}

}  // namespace
}  // namespace understudy::dns
